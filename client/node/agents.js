// Where the agents are and how to authenticate, from options and environment variables.
'use strict';
const dgram = require('node:dgram');
const dns = require('node:dns/promises');
const { once } = require('node:events');
const fs = require('node:fs');
const os = require('node:os');
const grpc = require('@grpc/grpc-js');
const { PharosError } = require('./error');

/** @import { Agents } from 'pharos-client' */

/** @param {string} message */
const misconfigured = (message) => new PharosError(grpc.status.FAILED_PRECONDITION, message);
/** @param {string[]} names */
const firstSet = (...names) => names.find((name) => process.env[name]) ?? '';
/** The name of the variable that is set, or an empty string. @param {string} suffix */
const variable = (suffix) => firstSet(`PHAROS_${suffix}`, `CONSUL_${suffix}`);
/** @param {string} name */
const value = (name) => process.env[name] ?? '';
const caVariable = () => variable('GRPC_CACERT') || variable('CACERT');

/** @param {string} name */
function readFile(name) {
  try {
    return name ? fs.readFileSync(value(name)) : null;
  } catch (error) {
    throw misconfigured(`cannot read ${name}: ${error}`);
  }
}

/** @param {Agents} agents */
function addressesOf(agents) {
  const listed = (String(agents.addresses ?? '') || value(variable('GRPC_ADDR'))).split(',').map((each) => each.trim()).filter(Boolean);
  return listed.length > 0 ? listed : [variable('GRPC_CACERT') ? '127.0.0.1:8503' : '127.0.0.1:8502'];
}

/** @param {Agents} agents @returns {Record<string, string>} */
function tokenMetadata(agents) {
  const name = firstSet('PHAROS_HTTP_TOKEN_FILE', 'PHAROS_HTTP_TOKEN', 'CONSUL_HTTP_TOKEN_FILE', 'CONSUL_HTTP_TOKEN');
  const token = agents.token || (name.endsWith('FILE') ? String(readFile(name)).trim() : value(name));
  if (!/^[ -~]*$/.test(token)) throw misconfigured('the token has invalid characters; expected printable ASCII');
  return token ? { 'x-consul-token': token } : {};
}

/** @param {string} address */
function parse(address) {
  if (address.startsWith('unix:')) return { target: address, secure: false };
  const [, scheme, target, host, port] = /^(?:(https?):\/\/)?(([^/]+):(\d+))\/?$/.exec(address) ?? [];
  if (!target) throw misconfigured(`the address is "${address}"; expected HOST:PORT, https://HOST:PORT or unix:///PATH`);
  const implied = Boolean(variable('GRPC_CACERT') || (port === '8503' && variable('CACERT')));
  return { target, host: host.replace(/^\[|\]$/g, ''), port: Number(port), secure: scheme ? scheme === 'https' : implied };
}

/**
 * Each stream has a new channel, which reads renewed certificates and skips gRPC's long reconnect delays.
 * @param {Agents} agents @param {string} address
 */
function connect(agents, address) {
  const { target, secure } = parse(address);
  const metadata = grpc.Metadata.fromHttp2Headers(tokenMetadata(agents));
  const several = addressesOf(agents).length > 1; // With one agent, there is no reason to give up on it early.
  /** @type {grpc.ChannelOptions} */
  const options = {
    'grpc.keepalive_time_ms': several ? 2000 : 10000, 'grpc.keepalive_timeout_ms': several ? 5000 : 20000,
    'grpc.max_receive_message_length': -1, 'grpc.use_local_subchannel_pool': 1, 'grpc.enable_http_proxy': 0,
    'grpc.enable_channelz': 0, 'grpc.enable_retries': 0, 'grpc.service_config_disable_resolution': 1,
  };
  let credentials = agents.credentials;
  if (secure && !credentials) {
    const certificate = variable('CLIENT_CERT'), key = variable('CLIENT_KEY'), name = variable('TLS_SERVER_NAME');
    if (!certificate !== !key) throw misconfigured(`only ${certificate || key} is set; expected both a client certificate and its key`);
    credentials = grpc.credentials.createSsl(readFile(caVariable()), readFile(key), readFile(certificate));
    if (name) options['grpc.ssl_target_name_override'] = value(name);
  }
  return { client: new grpc.Client(target, credentials ?? grpc.credentials.createInsecure(), options), metadata };
}

/** This machine's address on the route to an agent; empty if there is none. Nothing is sent. @param {string} address */
async function localAddress(address) {
  let probe;
  try {
    const { host, port } = parse(address);
    if (!host) return '';
    const remote = await dns.lookup(host);
    probe = dgram.createSocket(remote.family === 6 ? 'udp6' : 'udp4');
    probe.connect(port, remote.address);
    await once(probe, 'connect');
    return probe.address().address;
  } catch {
    return '';
  } finally {
    probe?.close();
  }
}

/** @param {Agents} agents */
function xdsBootstrap(agents = {}) {
  if (agents.credentials) throw misconfigured('credentials cannot be written to an xDS bootstrap; set the TLS variables instead');
  const config = {
    ca_certificate_file: process.env[caVariable()],
    certificate_file: process.env[variable('CLIENT_CERT')],
    private_key_file: process.env[variable('CLIENT_KEY')],
  };
  const servers = addressesOf(agents).map(parse).map(({ target, secure }) => (
    { server_uri: target, channel_creds: [secure ? { type: 'tls', config } : { type: 'insecure' }], server_features: ['xds_v3'] }));
  return JSON.stringify({ xds_servers: servers, node: { id: os.hostname(), locality: {}, metadata: tokenMetadata(agents) } });
}

module.exports = { addressesOf, connect, localAddress, xdsBootstrap };
