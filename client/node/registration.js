// Keeps instances registered.
'use strict';
const { containerId, localAddress, machineAddresses, serviceAddress } = require('./agents');
const { PharosError, status } = require('./error');
const { Failover } = require('./failover');
const { Lease } = require('./lease');
const { HEALTHS, HOLD } = require('./messages');
const { checkKeys, checkOptions } = require('./options');

/** @import { Health, InstanceSpec, RegistrationOptions } from 'pharos-client' */
/** @import { Stream } from './failover' */

const REMOTE_GRACE_MIN_MS = 1000; // Keeps the instances in DNS while they move back to the first agent.
// An agent would end the stream on a larger message.
const SPEC_BYTES_MAX = 4 << 20, OUTPUT_LENGTH_MAX = 1 << 20;
const REFUSALS = [status.INVALID_ARGUMENT, status.ALREADY_EXISTS, status.PERMISSION_DENIED, status.RESOURCE_EXHAUSTED];

/** Replaces unpaired surrogates, which an agent cannot parse. @param {string} text */
const wellFormed = (text) => Buffer.from(String(text)).toString();

/** @param {Health} health */
function healthNumber(health) {
  if (!HEALTHS.includes(health)) throw new TypeError(`the health is "${health}"; expected ${HEALTHS.join(', ')}`);
  return HEALTHS.indexOf(health) + 1;
}

/** @param {InstanceSpec} instance @returns {[string, import('./lease').Entry]} */
function entryOf(instance) {
  checkKeys('the instance', instance, ['service', 'id', 'port', 'address', 'tags', 'meta', 'weight', 'warningWeight', 'region', 'zone', 'health']);
  const { service, id = '', port = 0, address = '', tags = [], meta = {}, weight = 1, warningWeight = 1, region = '', zone = '', health = 'passing' } = instance;
  if (typeof service !== 'string') throw new TypeError(`the service is ${service}; expected a string`);
  if (!Number.isInteger(Number(port))) throw new TypeError(`the port is ${port}; expected an integer`);
  const spec = {
    service: wellFormed(service), id: wellFormed(id), port, address: wellFormed(address), tags: tags.map(wellFormed),
    meta: Object.fromEntries(Object.entries(meta).map((pair) => pair.map(wellFormed))),
    weights: { passing: weight, warning: warningWeight },
    locality: region || zone ? { region: wellFormed(region), zone: wellFormed(zone) } : null,
  };
  const bytes = HOLD.requestSerialize({ register: { instance: spec } }).length;
  if (bytes > SPEC_BYTES_MAX) throw new RangeError(`the instance has ${bytes} bytes; expected at most ${SPEC_BYTES_MAX}`);
  return [(spec.id || spec.service).toLowerCase(), { spec, health: healthNumber(health), output: '' }];
}

class Registration {
  #options;
  #lease;
  /** @type {Failover} */
  #failover;
  /** By agent. @type {Map<number, string>} */
  #leaseIds = new Map();
  /** Agents that refused the instances as a whole. @type {Set<number>} */
  #oneByOne = new Set();
  #statedAddress = serviceAddress();
  #containerId = this.#statedAddress ? '' : containerId();
  #homeAddress = '';
  /** The last report of any agent. */
  #maintenance = {};
  /** Set while the lease is open. @type {Stream | null} */
  #stream = null;

  /** @param {InstanceSpec | InstanceSpec[]} instances @param {RegistrationOptions} options */
  constructor(instances, options = {}) {
    checkOptions(options, ['graceMs', 'ttlMs']);
    this.#options = options;
    this.#lease = new Lease([instances].flat().map(entryOf));
    this.#failover = new Failover('Registration', options, {
      method: HOLD,
      firstRequest: (stream) => this.#openRequest(stream),
      receive: (stream, response) => this.#receive(stream, response),
      ended: (stream, { code }) => this.#ended(stream, code),
      tick: () => {
        this.#lease.retryMissing();
        this.#sendNext();
      },
    });
  }

  get held() {
    return !this.error;
  }

  get error() {
    return this.#failover.error ?? this.#lease.incomplete();
  }

  async wait(timeoutMs = Infinity) {
    await this.#failover.waitUntil(() => this.held && this.#lease.settled(), timeoutMs, () => this.error);
    const { refused } = this.#lease;
    this.#lease.refused = null;
    if (refused) throw refused;
  }

  /** @param {InstanceSpec} instance */
  set(instance) {
    this.#lease.replace(...entryOf(instance));
    this.#sendNext();
  }

  /** @param {string} id */
  remove(id) {
    for (const key of this.#lease.keysOf(id)) this.#lease.remove(key);
    this.#sendNext();
  }

  /** @param {string} id @param {Health} health */
  setHealth(id, health, output = '') {
    for (const key of this.#lease.keysOf(id)) {
      const spec = this.#lease.wanted.get(key)?.spec;
      if (!spec) throw new PharosError(status.NOT_FOUND, `the registration has no instance "${id}"`);
      this.#lease.put(key, { spec, health: healthNumber(health), output: wellFormed(String(output).slice(0, OUTPUT_LENGTH_MAX)) });
    }
    this.#sendNext();
  }

  close() {
    // DNS has the instances before the response to `open` arrives, so the lease need not be open yet.
    return this.#failover.close({ release: {} });
  }

  #sendNext() {
    const request = this.#stream && !this.#failover.closing && this.#lease.nextRequest();
    if (request) this.#stream?.send?.(request);
    this.#failover.changed();
  }

  /** @param {Stream} stream */
  async #openRequest({ agent }) {
    const fallback = agent !== 0;
    const own = (fallback && this.#homeAddress) || await localAddress(this.#failover.addresses[agent]);
    const address = this.#statedAddress || (fallback ? own : '');
    if (!this.#homeAddress) this.#lease.siblings = { address, origin: address || own };
    const empty = this.#oneByOne.has(agent);
    return { open: {
      leaseId: empty ? '' : this.#leaseIds.get(agent), ttlMs: this.#options.ttlMs,
      graceMs: Math.max(this.#options.graceMs ?? 0, fallback ? REMOTE_GRACE_MIN_MS : 0),
      instances: this.#lease.open(address, empty), containerId: this.#containerId,
      holderAddress: fallback && (this.#statedAddress || this.#homeAddress) ? '' : own,
      reportAgentState: true, maintenance: this.#maintenance, fallback, machineAddresses: fallback ? [] : machineAddresses(),
    } };
  }

  /**
   * @param {Stream} stream
   * @param {{opened?: {leaseId: string, nodeAddress: string}, error?: {code: number, message: string}, maintenance?: {nodeAddress: string}}} response
   */
  #receive(stream, { opened, error, maintenance }) {
    if (maintenance) {
      this.#maintenance = maintenance;
      this.#homeAddress = maintenance.nodeAddress || this.#homeAddress;
    } else if (opened) {
      this.#leaseIds.set(stream.agent, opened.leaseId);
      this.#oneByOne.delete(stream.agent);
      if (stream.agent === 0) this.#homeAddress = opened.nodeAddress;
      this.#lease.siblings.address ||= opened.nodeAddress;
      this.#stream = stream;
      this.#failover.establish(stream);
    } else if (error?.code === status.UNAVAILABLE) {
      stream.end(error.code, error.message); // The next stream repeats the change.
    } else {
      const news = this.#lease.answer(error ? new PharosError(error.code, error.message) : null);
      if (news) this.#failover.report(news);
    }
    this.#sendNext();
  }

  /** @param {Stream} stream @param {number} code */
  #ended(stream, code) {
    this.#stream = null;
    if (REFUSALS.includes(code) && this.#lease.wanted.size > 1 && !stream.established) this.#oneByOne.add(stream.agent);
    return code === status.ABORTED || (code === status.INVALID_ARGUMENT && this.#leaseIds.size === 0);
  }
}

module.exports = { Registration };
