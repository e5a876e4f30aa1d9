// Drives the Node library with the commands that tests/support/libraries.py lists.
import { createInterface } from 'node:readline';
import { PharosError, Registration, Watcher, xdsBootstrap } from 'pharos-client';

/** @type {import('pharos-client').Agents} */
let agents = {};
/** @type {Registration | undefined} */
let registration;
/** @type {Watcher | undefined} */
let watcher;

/** @param {PharosError | null | undefined} error */
const status = (error) => (error ? `${error.code} ${error.details}` : 'OK');

/** Each returns its answer, or nothing for OK. @type {Record<string, (...words: string[]) => unknown>} */
const commands = {
  token: (token) => void (agents = { token }),
  register: (service, ...ports) => void (registration = new Registration(ports.map((port) => ({ service, port: Number(port) })), { agents })),
  set: (service, port, key) => registration?.set({ service, port: Number(port), meta: key ? { [key]: 'x' } : {} }),
  remove: (id) => registration?.remove(id),
  health: (id, health, ...output) => registration?.setHealth(id, /** @type {import('pharos-client').Health} */ (health), output.join(' ')),
  wait: (ms) => registration?.wait(Number(ms)),
  held: () => registration?.held,
  error: () => status(registration?.error),
  close: async () => void await Promise.all([registration?.close(), watcher?.close()]),
  watch: (service, ...filter) => void (watcher = new Watcher(service, { filter: filter.join(' '), agents })),
  instances: () => watcher?.instances.map(({ address, port }) => `${address}:${port}`).sort().join(' '),
  stale: () => watcher?.stale,
  'watch-error': () => status(watcher?.error),
  xds: () => xdsBootstrap(agents),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...words] = line.split(' ');
  let answer;
  try {
    answer = await commands[name](...words) ?? 'OK';
  } catch (error) {
    if (!(error instanceof PharosError)) throw error;
    answer = status(error);
  }
  console.log(String(answer).replaceAll('\n', ' '));
}
await commands.close(); // The process must then end by itself.
