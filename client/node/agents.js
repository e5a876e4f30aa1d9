// Where the agents are and how to authenticate, from options and environment variables.
'use strict';
const dgram = require('node:dgram');
const dns = require('node:dns/promises');
const { once } = require('node:events');
const fs = require('node:fs');
const net = require('node:net');
const os = require('node:os');
const { setTimeout: delay } = require('node:timers/promises');
const { PharosError, status } = require('./error');

/** @import { Agents } from 'pharos-client' */

const LOOKUP_TIMEOUT_MS = 2000; // A silent resolver must not delay the move to another agent.

/** @param {string} message */
const misconfigured = (message) => new PharosError(status.FAILED_PRECONDITION, message);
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
    return name ? fs.readFileSync(value(name)) : undefined;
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

/** The address that the environment states for instances, or an empty string. */
function serviceAddress() {
  const address = value('PHAROS_SERVICE_ADDRESS');
  const isValid = net.isIP(address) ? !/^[0:.]+$|%/.test(address) : /^([\w-]+\.)*\d*[A-Za-z_-][\w-]*\.?$/.test(address);
  if (!address || isValid) return address;
  throw misconfigured(`PHAROS_SERVICE_ADDRESS is "${address}"; expected an IP address or a host name, without a port, and neither 0.0.0.0 nor ::`);
}

/** @param {string} address */
function parse(address) {
  if (address.startsWith('unix:')) return { target: address, host: '', port: 0, secure: false };
  const [, scheme, target, host, port] = /^(?:(https?):\/\/)?(([^/]+):(\d+))\/?$/.exec(address) ?? [];
  if (!target) throw misconfigured(`the address is "${address}"; expected HOST:PORT, https://HOST:PORT or unix:///PATH`);
  const implied = Boolean(variable('GRPC_CACERT') || (port === '8503' && variable('CACERT')));
  return { target, host: host.replace(/^\[|\]$/g, ''), port: Number(port), secure: scheme ? scheme === 'https' : implied };
}

/** @param {string} host */
function tlsFromEnvironment(host) {
  const certificate = variable('CLIENT_CERT'), key = variable('CLIENT_KEY');
  if (!certificate !== !key) throw misconfigured(`only ${certificate || key} is set; expected both a client certificate and its key`);
  const servername = value(variable('TLS_SERVER_NAME')) || (net.isIP(host) ? '' : host);
  return { ca: readFile(caVariable()), cert: readFile(certificate), key: readFile(key), servername };
}

/** Reads the files again, so that renewed ones take effect. @param {Agents} agents @param {string} address @returns {import('./call').Endpoint} */
function endpointOf(agents, address) {
  const { target, host, port, secure } = parse(address);
  const several = addressesOf(agents).length > 1; // With one agent, there is no reason to give up on it early.
  return {
    authority: host ? target : 'localhost', socket: host ? { host, port } : { path: target.replace(/^unix:(\/\/)?/, '') },
    tls: agents.tls ?? (secure ? tlsFromEnvironment(host) : undefined), metadata: tokenMetadata(agents),
    pingIntervalMs: several ? 2000 : 10000, pingTimeoutMs: several ? 5000 : 20000,
  };
}

/** This machine's address on the route to a host; empty if there is none. Nothing is sent. @param {string} host */
async function addressTowards(host) {
  let probe;
  try {
    const remote = await Promise.race([dns.lookup(host), delay(LOOKUP_TIMEOUT_MS, null, { ref: false })]);
    if (!remote) return '';
    probe = dgram.createSocket(remote.family === 6 ? 'udp6' : 'udp4');
    probe.connect(9, remote.address);
    await once(probe, 'connect');
    return probe.address().address;
  } catch {
    return '';
  } finally {
    probe?.close();
  }
}

/** The same for an agent, or for the default route if it is at a loopback address or a Unix socket. @param {string} address */
async function localAddress(address) {
  const { host } = parse(address);
  const own = host && await addressTowards(host);
  if (own && !own.startsWith('127.') && own !== '::1') return own;
  // Documentation addresses (RFC 5737, RFC 3849) select the default route.
  return await addressTowards('192.0.2.1') || await addressTowards('2001:db8::1') || own;
}

/** The IP addresses of this machine, without those of Kubernetes Services. Empty if a sandbox hides them. */
function machineAddresses() {
  try {
    const links = Object.entries(os.networkInterfaces()).filter(([name]) => name !== 'kube-ipvs0');
    return links.flatMap(([, each]) => each ?? []).map((each) => each.address).slice(0, 256);
  } catch {
    return [];
  }
}

/** Container engines mount /etc/hostname from a folder that is named for the container. Empty elsewhere. */
function containerId() {
  try {
    return [...fs.readFileSync('/proc/self/mountinfo', 'latin1').matchAll(/^.*([0-9a-f]{64}).* \/etc\/hostname /gm)].at(-1)?.[1] ?? '';
  } catch {
    return '';
  }
}

/** @param {Agents} agents */
function xdsBootstrap(agents = {}) {
  if (agents.tls) throw misconfigured('the tls option cannot be written to an xDS bootstrap; set the TLS variables instead');
  const config = {
    ca_certificate_file: process.env[caVariable()],
    certificate_file: process.env[variable('CLIENT_CERT')],
    private_key_file: process.env[variable('CLIENT_KEY')],
  };
  const servers = addressesOf(agents).map(parse).map(({ target, secure }) => (
    { server_uri: target, channel_creds: [secure ? { type: 'tls', config } : { type: 'insecure' }], server_features: ['xds_v3'] }));
  return JSON.stringify({ xds_servers: servers, node: { id: os.hostname(), locality: {}, metadata: tokenMetadata(agents) } });
}

module.exports = { addressesOf, containerId, endpointOf, localAddress, machineAddresses, serviceAddress, xdsBootstrap };
