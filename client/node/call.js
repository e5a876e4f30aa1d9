// One gRPC call on a connection of its own, as in gRPC's PROTOCOL-HTTP2.md.
//
// @grpc/grpc-js (1.14) cannot abort a connection attempt. Each attempt at an unresponsive agent would leave a socket
// behind, and keep the process from exiting for minutes after close().
'use strict';
const http2 = require('node:http2');
const net = require('node:net');
const tls = require('node:tls');
const { PharosError, status } = require('./error');

const PREFIX_BYTES = 5; // A compression flag and a length.
const RESPONSE_BYTES_MAX = 64 << 20;

/**
 * @typedef {object} Endpoint
 * @property {string} authority
 * @property {{path: string} | {host: string, port: number}} socket
 * @property {tls.ConnectionOptions} [tls]
 * @property {Record<string, string>} metadata
 * @property {number} pingIntervalMs
 * @property {number} pingTimeoutMs
 *
 * @typedef {object} Method
 * @property {string} path
 * @property {boolean} requestStream
 * @property {(request: any) => Buffer} requestSerialize
 * @property {(bytes: Buffer) => any} responseDeserialize
 */

/** Null unless the headers end the call. @param {http2.IncomingHttpHeaders} headers */
function statusOf(headers) {
  if (headers['grpc-status'] === undefined) return null;
  const code = Number(headers['grpc-status']);
  if (code === status.OK) return null;
  const bytes = String(headers['grpc-message'] ?? '').replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
  return new PharosError(code, Buffer.from(bytes, 'latin1').toString());
}

/** @param {http2.ClientHttp2Stream} stream @param {(message: Buffer) => void} onMessage */
function messageReader(stream, onMessage) {
  let length = -1; // Of the next message, once its prefix has been read.
  return () => {
    for (;;) {
      const wanted = length < 0 ? PREFIX_BYTES : length;
      const bytes = wanted === 0 ? Buffer.alloc(0) : stream.read(wanted);
      if (!bytes || bytes.length < wanted) return;
      if (length >= 0) onMessage(bytes);
      length = length < 0 ? bytes.readUInt32BE(1) : -1;
      if (length > RESPONSE_BYTES_MAX) throw new RangeError(`a response has ${length} bytes; expected at most ${RESPONSE_BYTES_MAX}`);
    }
  };
}

/** @param {http2.ClientHttp2Session} session @param {Endpoint} endpoint @param {() => void} onSilence */
function keepAlive(session, { pingIntervalMs, pingTimeoutMs }, onSilence) {
  let unanswered = false;
  const timer = setInterval(() => {
    if (unanswered || session.destroyed) return;
    unanswered = true;
    // If the event loop was blocked, the answer may be waiting to be read.
    const deadline = setTimeout(() => setImmediate(() => unanswered && onSilence()), pingTimeoutMs).unref();
    session.ping(() => {
      unanswered = false;
      clearTimeout(deadline);
    });
  }, pingIntervalMs).unref();
  session.once('close', () => clearInterval(timer));
}

/**
 * Starts a call, and returns a function that sends a request. Aborting the controller closes the connection. If the
 * call ends first, the controller is aborted with a PharosError.
 * @param {Endpoint} endpoint @param {Method} method @param {AbortController} controller @param {(response: any) => void} onResponse
 */
function startCall(endpoint, method, controller, onResponse) {
  const { signal } = controller;
  signal.throwIfAborted();
  const fail = (/** @type {string} */ details) => controller.abort(new PharosError(status.UNAVAILABLE, details));
  const socket = endpoint.tls ? tls.connect({ ...endpoint.tls, ...endpoint.socket, ALPNProtocols: ['h2'] }) : net.connect(endpoint.socket);
  socket.setNoDelay(true);
  socket.on('error', (/** @type {NodeJS.ErrnoException} */ error) => fail(error.message || String(error.code)));
  signal.addEventListener('abort', () => setImmediate(() => socket.destroy()));

  const session = http2.connect(`${endpoint.tls ? 'https' : 'http'}://${endpoint.authority}`, { createConnection: () => socket });
  session.on('error', (error) => fail(error.message));
  session.once('connect', () => keepAlive(session, endpoint, () => fail(`no answer to a ping within ${endpoint.pingTimeoutMs} ms`)));

  const stream = session.request({ ':method': 'POST', ':path': method.path, 'content-type': 'application/grpc', te: 'trailers', ...endpoint.metadata });
  /** @type {PharosError | null} */
  let outcome = null;
  stream.on('response', (headers) => {
    outcome = statusOf(headers);
    if (headers[':status'] !== 200) fail(`the HTTP status is ${headers[':status']}; expected a gRPC server`);
  });
  stream.on('trailers', (headers) => (outcome = statusOf(headers)));
  const read = messageReader(stream, (bytes) => signal.aborted || onResponse(method.responseDeserialize(bytes)));
  stream.on('readable', () => {
    try {
      read();
    } catch (error) {
      controller.abort(new PharosError(status.INTERNAL, String(error)));
    }
  });
  const end = (/** @type {Error | undefined} */ error) => (outcome ? controller.abort(outcome) : fail(error?.message ?? 'the agent ended the stream'));
  stream.on('end', end).on('error', end).on('close', () => end(undefined));

  return (/** @type {unknown} */ request) => {
    const message = method.requestSerialize(request), prefix = Buffer.alloc(PREFIX_BYTES);
    prefix.writeUInt32BE(message.length, 1);
    if (stream.writable) stream.write(Buffer.concat([prefix, message]));
    if (!method.requestStream) stream.end();
  };
}

module.exports = { startCall };
