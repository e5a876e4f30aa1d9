// Follows the instances of a service.
'use strict';
const { isDeepStrictEqual } = require('node:util');
const { status } = require('./error');
const { Failover } = require('./failover');
const { HEALTHS, WATCH } = require('./messages');
const { checkOptions } = require('./options');

/** @import { Instance, WatcherOptions } from 'pharos-client' */
/**
 * @typedef {{node: string, id: string}} Key
 * @typedef {Omit<Instance, 'health'> & {health: number, locality: {region: string, zone: string} | null}} InstanceMessage
 * @typedef {{index: string, epoch: string, full: boolean, more: boolean, changed: InstanceMessage[], removed: Key[]}} Response
 */

/** Sorts by node, then ID. @param {Key} key */
const keyOf = ({ node, id }) => `${node}\0${id}`;

/** @param {InstanceMessage} message @returns {Instance} */
function instanceOf({ service, id, node, datacenter, address, port, tags, meta, weight, locality, health }) {
  return { service, id, node, datacenter, address, port, tags, meta, weight,
    region: locality?.region ?? '', zone: locality?.zone ?? '', health: HEALTHS[health - 1] };
}

class Watcher {
  #request;
  #onChange;
  #failover;
  /** Of a change whose last message has yet to arrive. @type {Response[]} */
  #parts = [];
  /** @type {Map<string, Instance>} */
  #known = new Map();
  /** Null until the first one arrives. @type {Instance[] | null} */
  #list = null;

  /** @param {string} service @param {WatcherOptions} options */
  constructor(service, options = {}) {
    checkOptions(options, ['tags', 'filter', 'datacenter', 'onlyPassing', 'onChange']);
    const { tags, filter, datacenter, onlyPassing } = options;
    const selector = { service, tags, filter, datacenter, include: onlyPassing ? 'INCLUDE_PASSING' : 'INCLUDE_HEALTHY' };
    // Encoding it copies it, and throws on a field of the wrong type.
    this.#request = WATCH.requestDeserialize(WATCH.requestSerialize({ selector, reportAgentState: true }));
    this.#onChange = options.onChange;
    this.#failover = new Failover('Discovery', options, {
      method: WATCH,
      firstRequest: () => this.#request,
      receive: (stream, response) => this.#receive(stream, response),
      ended: (_, { code }) => {
        this.#parts = [];
        return code === status.INVALID_ARGUMENT && !this.#list;
      },
    });
  }

  get instances() {
    return [...this.#list ?? []];
  }

  get stale() {
    return Boolean(this.error);
  }

  get error() {
    return this.#failover.error;
  }

  async wait(timeoutMs = Infinity) {
    await this.#failover.waitUntil(() => Boolean(this.#list), timeoutMs);
    return this.instances;
  }

  close() {
    return this.#failover.close();
  }

  /** @param {import('./failover').Stream} stream @param {Response} response */
  #receive(stream, response) {
    this.#parts.push(response);
    if (response.more) return;
    for (const part of this.#parts.splice(0)) {
      if (part.full) this.#known.clear();
      for (const key of part.removed) this.#known.delete(keyOf(key));
      for (const message of part.changed) this.#known.set(keyOf(message), instanceOf(message));
    }
    this.#request = { ...this.#request, resumeIndex: response.index, resumeEpoch: response.epoch };
    const before = this.#list;
    const list = this.#list = [...this.#known].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, instance]) => instance);
    this.#failover.establish(stream);
    if (!isDeepStrictEqual(before, list)) this.#failover.notify(() => this.#onChange?.([...list]));
  }
}

module.exports = { Watcher };
