// What Registration and Watcher share: a loop that keeps a stream open to the first agent that works.
'use strict';
const { once } = require('node:events');
const { setTimeout: delay } = require('node:timers/promises');
const { addressesOf, endpointOf } = require('./agents');
const { startCall } = require('./call');
const { PharosError, status } = require('./error');
const { HEALTH_CHECK } = require('./messages');

const CLOSE_TIMEOUT_MS = 1000;
const BACKOFF_MIN_MS = 50, BACKOFF_MAX_MS = 1000;
const PROBE_INTERVAL_MS = 1000, PROBE_TIMEOUT_MS = 2000;
const RESPONSE_TIMEOUT_MS = 20000; // For the first response of a stream.
const AVOID_AFTER_REFUSAL_MS = 5000;

/** Waits for 75 to 125 percent of the time. False if the signal comes first. @param {number} ms @param {AbortSignal} signal */
const sleep = (ms, signal) => delay(ms * (0.75 + Math.random() / 2), true, { signal }).catch(() => false);

/** One attempt at one agent. */
class Stream {
  established = false;
  cutOff = false;
  /** The better agent for which it was ended, or -1. */
  moveTo = -1;
  /** Aborted with the reason why it ended. */
  controller = new AbortController();
  /** Set once the call has started. @type {((request: object) => void) | undefined} */
  send;

  /** @param {number} agent An index into the addresses. */
  constructor(agent) {
    this.agent = agent;
  }

  /** Only the first call counts. @param {number} code @param {string} details */
  end(code, details) {
    this.controller.abort(new PharosError(code, details));
  }
}

/**
 * @typedef {object} Protocol What Registration and Watcher add to Failover.
 * @property {import('./call').Method} method
 * @property {(stream: Stream) => object | Promise<object>} firstRequest
 * @property {(stream: Stream, response: any) => void} receive Handles any response but the agent's state.
 * @property {(stream: Stream, error: PharosError) => boolean} ended Returns whether the error is final.
 * @property {() => void} [tick] Called about once a second while there is a stream.
 */

class Failover {
  #service;
  #agents;
  #onError;
  #protocol;
  #stream = new Stream(0);
  #closer = new AbortController();
  /** @type {PharosError | null} */
  #error = new PharosError(status.UNAVAILABLE, 'no agent has responded yet');
  /** @type {PharosError | null} */
  #final = null;
  /** @type {Set<() => void>} */
  #waiters = new Set();
  /** By agent. @type {number[]} */
  #avoidUntil = [];

  /** @param {string} service @param {import('pharos-client').CommonOptions} options @param {Protocol} protocol */
  constructor(service, { agents = {}, onError }, protocol) {
    this.#service = `pharos.discovery.v1.${service}`;
    this.addresses = addressesOf(agents);
    this.#agents = { ...agents, addresses: this.addresses };
    this.#onError = onError ?? ((/** @type {PharosError} */ error) => console.error(`${this.#service}: ${error.message}`));
    this.#protocol = protocol;
    this.done = Promise.resolve().then(() => this.#run()); // After the caller's constructor has returned.
  }

  get error() {
    return this.#final ?? this.#error;
  }

  get closing() {
    return this.#closer.signal.aborted;
  }

  /** @param {object} [lastRequest] After it, the agent gets time to end the stream. */
  async close(lastRequest) {
    const { send, controller } = this.#stream;
    const lingerMs = lastRequest && send && !controller.signal.aborted ? CLOSE_TIMEOUT_MS : 0;
    if (lastRequest && lingerMs && !this.closing) send?.(lastRequest);
    this.#closer.abort();
    this.#final = new PharosError(status.CANCELLED, 'closed');
    this.changed();
    const timer = setTimeout(() => this.#stream.end(status.CANCELLED, 'closed'), lingerMs);
    await this.done;
    clearTimeout(timer);
  }

  /** @param {() => boolean} isDone @param {number} timeoutMs @returns {Promise<void>} */
  waitUntil(isDone, timeoutMs, reason = () => this.error) {
    return new Promise((resolve, reject) => {
      const finish = (/** @type {PharosError | null} */ error) => {
        clearTimeout(timer);
        this.#waiters.delete(check);
        if (error) reject(error);
        else resolve();
      };
      const check = () => (this.#final || isDone()) && finish(this.#final);
      const expire = () => finish(new PharosError(status.DEADLINE_EXCEEDED, `timed out: ${reason()?.message ?? 'the agent has not responded yet'}`));
      const timer = timeoutMs < 2 ** 31 ? setTimeout(expire, timeoutMs) : undefined;
      this.#waiters.add(check);
      check();
    });
  }

  changed() {
    for (const check of this.#waiters) check();
  }

  /** @param {Stream} stream */
  establish(stream) {
    if (!stream.established) this.#error = null;
    stream.established = true;
  }

  /** What a callback throws is an uncaught exception, and leaves the stream intact. @param {() => void} callback */
  notify(callback) {
    queueMicrotask(() => this.closing || callback());
  }

  /** @param {PharosError} error */
  report(error) {
    this.notify(() => this.#onError(error));
  }

  async #run() {
    /** The last failure of each agent. @type {unknown[]} */
    const reported = [];
    /** By agent. They explain more than another agent's being down. @type {(PharosError | null)[]} */
    const refusals = [];
    for (let agent = 0, backoff = BACKOFF_MIN_MS; !this.#final;) {
      const stream = this.#stream = new Stream(agent), began = performance.now();
      const { code, details } = await this.#follow(stream);
      const error = new PharosError(code, `${this.addresses[agent]}: ${details}`);
      if (stream.established) refusals.length = 0;
      refusals[agent] = !stream.established && code !== status.UNAVAILABLE ? error : null;
      if (refusals[agent]) this.#avoidUntil[agent] = performance.now() + AVOID_AFTER_REFUSAL_MS;
      this.#error = refusals.find(Boolean) ?? error;
      if (this.#protocol.ended(stream, error)) this.#final ??= error;
      this.changed();
      if (stream.established) reported[agent] = null;
      if (stream.moveTo >= 0) {
        agent = stream.moveTo;
        continue;
      }
      // The text of a connection error varies from attempt to attempt.
      const kind = code === status.UNAVAILABLE ? code : details;
      if (reported[agent] !== kind) this.report(error);
      reported[agent] = kind;
      if (stream.established && performance.now() - began > BACKOFF_MAX_MS) backoff = BACKOFF_MIN_MS;
      await sleep(backoff, this.#closer.signal);
      agent = (agent + 1) % this.addresses.length;
      backoff = Math.min(2 * backoff, BACKOFF_MAX_MS);
    }
  }

  /** Runs a stream, and returns why it ended. @param {Stream} stream @returns {Promise<PharosError>} */
  async #follow(stream) {
    const { signal } = stream.controller;
    try {
      const request = await this.#protocol.firstRequest(stream);
      stream.send = startCall(endpointOf(this.#agents, this.addresses[stream.agent]), this.#protocol.method, stream.controller, (response) => {
        if (response.agentState) this.#setAgentState(stream, response.agentState);
        else this.#protocol.receive(stream, response);
        this.changed();
      });
      stream.send(request);
      await this.#supervise(stream);
    } catch (error) {
      // Such as a malformed key or certificate.
      stream.end(status.FAILED_PRECONDITION, error instanceof PharosError ? error.details : String(error));
    }
    return signal.reason;
  }

  /** @param {Stream} stream @param {{cutOff: boolean, reason: string}} state */
  #setAgentState(stream, { cutOff, reason }) {
    stream.cutOff = cutOff;
    // A reason alone means that the watched datacenter is unreachable. Another agent would not help.
    const details = cutOff ? `the agent is cut off: ${reason}` : reason;
    this.#error = details ? new PharosError(status.UNAVAILABLE, `${this.addresses[stream.agent]}: ${details}`) : null;
    if (this.#error) this.report(this.#error);
  }

  /** Returns when the stream has ended. Ends it if it gets no response, or if there is a better agent. @param {Stream} stream */
  async #supervise(stream) {
    const deadline = performance.now() + RESPONSE_TIMEOUT_MS, { signal } = stream.controller;
    while (await sleep(PROBE_INTERVAL_MS, signal)) {
      this.#protocol.tick?.();
      const { established, cutOff } = stream;
      const better = await this.#betterAgent(stream);
      if (signal.aborted || established !== stream.established || cutOff !== stream.cutOff) continue;
      stream.moveTo = better;
      if (better >= 0) stream.end(status.UNAVAILABLE, `moving to ${this.addresses[better]}`);
      if (!established && performance.now() > deadline) stream.end(status.UNAVAILABLE, `no response within ${RESPONSE_TIMEOUT_MS / 1000} s`);
    }
  }

  /** -1 if there is none. @param {Stream} stream */
  async #betterAgent({ agent, established, cutOff, controller: { signal } }) {
    const candidates = established && !cutOff ? 1 : this.addresses.length;
    if (candidates > 1 && !established && await this.#isServing(agent, signal)) return -1; // It is only slow.
    for (let other = 0; other < candidates; other++) {
      if (other !== agent && await this.#isServing(other, signal)) return other;
    }
    return -1;
  }

  /** @param {number} agent @param {AbortSignal} signal */
  async #isServing(agent, signal) {
    if (signal.aborted || performance.now() < this.#avoidUntil[agent]) return false;
    const probe = new AbortController(), ended = once(probe.signal, 'abort');
    const cancel = () => probe.abort(), timer = setTimeout(cancel, PROBE_TIMEOUT_MS);
    signal.addEventListener('abort', cancel);
    let serving = false;
    try {
      startCall(endpointOf(this.#agents, this.addresses[agent]), HEALTH_CHECK, probe, (response) => (serving = response))(this.#service);
      await ended;
    } catch {
      cancel(); // A stream to this agent would report the reason.
    }
    clearTimeout(timer);
    signal.removeEventListener('abort', cancel);
    return serving;
  }
}

module.exports = { Failover, Stream };
