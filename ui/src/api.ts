// One request to the agent, and what its failure means.
import { agent, api, base } from './agent';

// Shared by all tabs. One origin may serve several clusters under different paths.
const tokenKey = `pharos-token ${base}`;
export const token = {
  get: () => localStorage.getItem(tokenKey) ?? '',
  set: (value: string) => (value ? localStorage.setItem(tokenKey, value) : localStorage.removeItem(tokenKey)),
};
addEventListener('storage', (event) => event.key === tokenKey && location.reload());

export type FailureKind = 'unreachable' | 'timeout' | 'expired' | 'forbidden' | 'failed';

export class Failure extends Error {
  constructor(readonly kind: FailureKind, message: string) {
    super(message.trim().replace(/^./, (first) => first.toUpperCase()).replace(/[^.]$/, '$&.'));
  }
}

export type Query = Record<string, string | number | undefined>;

export function url(path: string, query: Query = {}): URL {
  const address = new URL(path, api);
  for (const [name, value] of Object.entries(query)) if (value !== undefined && value !== '') address.searchParams.set(name, String(value));
  return address;
}

/** For `?dc=`: nothing for the agent's own datacenter. */
export const dcOf = (dc: string) => (dc === agent.Datacenter ? undefined : dc);

function failureOf(response: Response, text: string): Failure {
  // The API never answers in HTML.
  if (response.headers.get('Content-Type')?.includes('html') || [502, 504].includes(response.status)) {
    return new Failure('unreachable', `A proxy answered in its place (HTTP ${response.status}).`);
  }
  if (response.status !== 401 && response.status !== 403) return new Failure('failed', text || `The agent returned HTTP ${response.status}.`);
  if (text.includes('ACL not found')) return new Failure('expired', 'The token has expired or was deleted.');
  const permission = /lacks permission '([^']+)'/.exec(text)?.[1];
  return new Failure('forbidden', permission ? `An ACL token with the permission ${permission} is required.` : text);
}

export interface Options {
  method?: string;
  body?: object; // A Blob is sent as it is, anything else as JSON.
  seconds?: number; // The deadline.
  accepts?: number[]; // Error statuses whose body is an answer.
  signal?: AbortSignal;
  secret?: string; // In place of the stored token.
}

/** Throws a Failure for everything but an answer of the agent. */
export async function request(address: URL, { method, body, seconds = 20, accepts, signal, secret = token.get() }: Options = {}): Promise<{ headers: Headers; content: Blob }> {
  const deadline = AbortSignal.timeout(seconds * 1000);
  let response: Response, content: Blob;
  try {
    response = await fetch(address, {
      method, body: body instanceof Blob ? body : body && JSON.stringify(body), cache: 'no-store', headers: secret ? { 'X-Consul-Token': secret } : {}, signal: signal ? AbortSignal.any([signal, deadline]) : deadline,
    });
    content = await response.blob();
  } catch {
    throw deadline.aborted ? new Failure('timeout', `No response within ${seconds} s.`) : new Failure('unreachable', 'The connection failed.');
  }
  // A 404 without an index is about the endpoint, not the data.
  const accepted = accepts?.includes(response.status) && (response.status !== 404 || response.headers.has('X-Consul-Index'));
  const isAnswer = (response.ok || accepted) && !content.type.includes('html');
  if (!isAnswer) throw failureOf(response, await content.text());
  return { headers: response.headers, content };
}

/** Asks the agent to do something, and returns its answer. */
export async function send(method: string, path: string, query: Query = {}, body?: object): Promise<string> {
  return (await request(url(path, query), { method, body })).content.text();
}
