// Requests to the key/value store.
import { dcOf, request, send, url } from './api';
import { useRead } from './live';
import type { KeyEntry } from './shapes';

// Slashes are encoded too, or the browser would resolve `..` in a name.
const pathOf = (key: string) => `v1/kv/${encodeURIComponent(key)}`;

/** The names in a folder, with its prefix. Those of folders end with a slash. */
export const useNames = (dc: string, prefix: string) => useRead<string[]>(pathOf(prefix), { dc: dcOf(dc), stale: '1', keys: '1', separator: '/' }, {
  held: true, confidential: true, accepts: [404], parse: (text) => (JSON.parse(text || '[]') as string[]).filter((name) => name.startsWith(prefix)),
});

/** The data is null if there is no such key. */
export const useEntry = (dc: string, key: string) => useRead<KeyEntry | null>(pathOf(key), { dc: dcOf(dc), stale: '1' }, {
  // Flags have 64 bits, more than a number holds.
  held: true, confidential: true, accepts: [404], parse: (text) => (JSON.parse(text.replace(/("Flags":\s*)(\d+)/, '$1"$2"') || '[]') as KeyEntry[]).find((entry) => entry.Key === key) ?? null,
});

/** Whether it was written: only if the key still has that index, or does not exist and the index is 0. */
export async function writeKey(dc: string, key: string, value: Blob, flags: string, index: number): Promise<boolean> {
  // A proxy would clean such a path, and another key would be written.
  if (/^\/|\/\/|(^|\/)\.\.?(\/|$)/.test(key)) throw new Error('A name must not contain a leading or doubled slash, or "." or ".." between slashes.');
  return (await send('PUT', pathOf(key), { dc: dcOf(dc), cas: index, flags }, value)).trim() === 'true';
}

// Deletions are transactions: the name is in the body, where no proxy can change it.
async function transact(dc: string, KV: object): Promise<void> {
  const { content } = await request(url('v1/txn', { dc: dcOf(dc) }), { method: 'PUT', body: [{ KV }], accepts: [409] });
  const what = (JSON.parse(await content.text()) as { Errors: { What: string }[] | null }).Errors?.[0]?.What;
  if (what) throw new Error(what.endsWith('index is stale') ? 'Not deleted: the key has changed. Cancel to see its current value.' : what);
}

export const deleteKey = (dc: string, { Key, ModifyIndex }: KeyEntry) => transact(dc, { Verb: 'delete-cas', Key, Index: ModifyIndex });
export const deleteFolder = (dc: string, prefix: string) => transact(dc, { Verb: 'delete-tree', Key: prefix });
