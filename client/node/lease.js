// The instances of a registration: what the program wants, what the agent has, and which request comes next.
'use strict';
const { PharosError, status } = require('./error');

/**
 * @typedef {{id: string, service: string, address: string, port: number}} Spec An InstanceSpec message. Never modified; compared by identity.
 * @typedef {{spec: Spec, health: number, output: string}} Entry
 */

/** @param {Entry | undefined} a @param {Entry} b */
const same = (a, b) => a?.spec === b.spec && a.health === b.health && a.output === b.output;

const SIBLING_MARK = '\0'; // In the keys of siblings. No valid ID has it.
/** @param {string} key @param {Entry} entry */
const siblingKey = (key, { spec }) => `${key}${SIBLING_MARK}${spec.address.toLowerCase()}:${Number(spec.port)}`;

/**
 * Does no I/O. The keys are IDs in lower case, because agents ignore their case.
 * A sibling is an initial instance whose default ID went to a later one with another address or port.
 */
class Lease {
  /** `open` is refused as a whole, so it lists only versions that were accepted before, or given at the start. */
  #accepted;
  /** @type {Map<string, Entry>} */
  #held = new Map();
  /** Accepted instances that the current agent refuses. @type {Map<string, PharosError>} */
  #missing = new Map();
  /** @type {Set<string>} */
  #postponed = new Set();
  /** Without an entry for a deregistration. @type {{key: string, entry?: Entry} | null} */
  #sent = null;
  /** The stated one, or this machine's while the agent is not the first. */
  #address = '';
  /** For the IDs of siblings: the default address, without which they wait, and the program's own. */
  siblings = { address: '', origin: '' };
  /** The last refused change. @type {PharosError | null} */
  refused = null;

  /** @param {[string, Entry][]} entries */
  constructor(entries) {
    /** The oldest change first. */
    this.wanted = new Map(entries);
    for (const [key, entry] of entries) {
      const sibling = siblingKey(key, entry);
      if (!entry.spec.id && sibling !== siblingKey(key, this.wanted.get(key) ?? entry)) this.wanted.set(sibling, entry);
    }
    this.#accepted = new Map([...this.wanted].map(([key, entry]) => [key, entry.spec]));
  }

  /** The key for an ID, and those of its siblings. @param {string} id */
  keysOf(id) {
    const prefix = id.toLowerCase() + SIBLING_MARK;
    return [id.toLowerCase(), ...[...this.wanted.keys()].filter((key) => key.startsWith(prefix))];
  }

  /** @param {string} key @param {Entry} entry */
  replace(key, entry) {
    const sibling = siblingKey(key, entry);
    this.put(!entry.spec.id && this.wanted.has(sibling) ? sibling : key, entry);
  }

  /** @param {string} key @param {Entry} entry */
  put(key, entry) {
    this.wanted.delete(key);
    this.wanted.set(key, entry);
    this.#postponed.delete(key);
  }

  /** @param {string} key */
  remove(key) {
    for (const table of [this.wanted, this.#accepted, this.#missing]) table.delete(key);
  }

  retryMissing() {
    this.#postponed.clear();
  }

  /** Starts over for a new stream, and returns the instances for its first message. @param {string} address @param {boolean} empty */
  open(address, empty) {
    this.#address = address;
    this.#sent = null;
    for (const table of [this.#held, this.#missing, this.#postponed]) table.clear();
    for (const [key, { health }] of empty ? [] : this.wanted) {
      const spec = this.#accepted.get(key);
      if (spec && (this.siblings.address || !key.includes(SIBLING_MARK))) this.#held.set(key, { spec, health, output: '' });
    }
    return [...this.#held].map(([key, entry]) => this.#forAgent(key, entry));
  }

  /** Why an accepted instance is not registered at this agent. */
  incomplete() {
    for (const error of this.#missing.values()) return error;
    const complete = [...this.#accepted.keys()].every((key) => this.#held.has(key));
    return complete ? null : new PharosError(status.UNAVAILABLE, 'not all instances are registered yet');
  }

  settled() {
    return !this.#sent && this.#held.size === this.wanted.size && [...this.wanted].every(([key, entry]) => same(this.#held.get(key), entry));
  }

  /** Null if there is nothing to send, or a request is in flight. */
  nextRequest() {
    if (this.#sent) return null;
    for (const [key, held] of this.#held) {
      const entry = this.wanted.get(key);
      if (entry && this.#id(key, entry).toLowerCase() === this.#id(key, held).toLowerCase()) continue;
      this.#sent = { key };
      return { deregister: { id: this.#id(key, held) } };
    }
    for (const [key, entry] of this.wanted) {
      if (same(this.#held.get(key), entry) || this.#postponed.has(key)) continue;
      if (this.#held.get(key)?.spec === entry.spec) {
        this.#sent = { key, entry };
        return { health: { id: this.#id(key, entry), health: entry.health, output: entry.output } };
      }
      this.#sent = { key, entry: { ...entry, output: '' } };
      return { register: { instance: this.#forAgent(key, entry) } };
    }
    return null;
  }

  /** Takes the outcome of the request in flight. Returns the error if it is news to the program. @param {PharosError | null} error */
  answer(error) {
    if (!this.#sent) return error;
    const { key, entry: sent } = this.#sent;
    const wanted = this.wanted.get(key), held = this.#held.get(key), accepted = this.#accepted.get(key);
    this.#sent = null;
    if (!sent) {
      this.#held.delete(key);
      if (error?.code === status.NOT_FOUND) return null;
    } else if (!error || held?.spec === sent.spec) { // A refused health report is not repeated.
      this.#held.set(key, sent);
      this.#missing.delete(key);
      if (wanted) this.#accepted.set(key, sent.spec);
    } else if (accepted === sent.spec) {
      const before = this.#missing.get(key);
      this.#missing.set(key, error);
      this.#postponed.add(key);
      return before?.message === error.message ? null : error;
    } else if (wanted?.spec === sent.spec) {
      // The health that came with the refused version is dropped with it. A later report stays.
      if (accepted) this.wanted.set(key, { ...(held && same(wanted, sent) ? held : wanted), spec: accepted });
      else this.wanted.delete(key);
    }
    this.refused = error ?? this.refused;
    return error;
  }

  /** Another machine's agent may have its own instance under the default ID. @param {string} key @param {Entry} entry */
  #id(key, { spec }) {
    if (key.includes(SIBLING_MARK)) {
      // Neither address is unique alone: containers share their host's, and other hosts reuse theirs.
      const address = spec.address || this.siblings.address, { origin } = this.siblings;
      return `${spec.service}@${address}:${Number(spec.port)}${origin && origin !== address ? `@${origin}` : ''}`;
    }
    return spec.id || (this.#address ? `${spec.service}@${this.#address}` : spec.service);
  }

  /** @param {string} key @param {Entry} entry */
  #forAgent(key, entry) {
    return { ...entry.spec, id: this.#id(key, entry), address: entry.spec.address || this.#address, health: entry.health };
  }
}

module.exports = { Lease };
