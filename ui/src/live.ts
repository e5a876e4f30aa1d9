// Reading from the agent. Browsers give a host six connections for all tabs together, so a tab holds one
// request at most, and none while it is hidden. What fails leaves the last data in place.
import { useEffect, useRef, useState } from 'preact/hooks';
import { agent, api } from './agent';

const tokenKey = 'pharos-token';
export const token = {
  get: () => sessionStorage.getItem(tokenKey) ?? '',
  set: (value: string) => (value ? sessionStorage.setItem(tokenKey, value) : sessionStorage.removeItem(tokenKey)),
};

export class Refused extends Error {
  constructor(readonly status: number, message: string) {
    super(message);
  }
}

export type Query = Record<string, string | number | undefined>;

export function url(path: string, query: Query = {}): URL {
  const address = new URL(path, api);
  for (const [name, value] of Object.entries(query)) if (value !== undefined && value !== '') address.searchParams.set(name, String(value));
  return address;
}

export const headers = (): HeadersInit => (token.get() ? { 'X-Consul-Token': token.get() } : {});

/** Asks the agent to do something; a refusal has its words. */
export async function send(method: string, path: string, query: Query = {}): Promise<string> {
  const response = await fetch(url(path, query), { method, headers: headers() });
  const text = await response.text();
  if (!response.ok) throw new Refused(response.status, text || `The agent returned HTTP ${response.status}`);
  return text;
}

// How the agent is, for the notice above all pages.
export interface Connection {
  lostSince?: Date; // No answer since then.
  retryAt?: Date;
  leaderlessSince?: Date; // No server leads; what is shown is from then.
  lastContactMs: number;
  open: boolean; // Without a token nothing is hidden but what is denied by name.
  refused: boolean; // Something on this page was not allowed; so it stays until it is loaded anew.
}
let connection: Connection = { lastContactMs: 0, open: true, refused: false };
const watchers = new Set<(now: Connection) => void>();
function note(change: Partial<Connection>): void {
  const next = { ...connection, ...change };
  if (JSON.stringify(next) === JSON.stringify(connection)) return;
  connection = next;
  watchers.forEach((watcher) => watcher(connection));
}
export function useConnection(): Connection {
  const [now, setNow] = useState(connection);
  useEffect(() => {
    watchers.add(setNow);
    setNow(connection);
    return () => void watchers.delete(setNow);
  }, []);
  return now;
}

// Whoever waits for the next try is woken by this.
const retries = new Set<() => void>();
export const retryNow = () => retries.forEach((retry) => retry());

// All reads of the page.
const reads = new Set<() => void>();

export interface Read<T> {
  data?: T;
  error?: Refused;
  at?: Date; // When the data came.
  waiting: boolean; // For the first answer to this very question.
  again: () => void;
}

interface How {
  held?: boolean; // The agent answers when something has changed.
  every?: number; // Else it is asked anew after so many seconds.
  accepts?: number[]; // Statuses that have an answer all the same.
}

const shortest = 1000, longestRetry = 30_000;

async function ask(address: URL, how: How, signal: AbortSignal): Promise<{ body: unknown; index: string | null }> {
  const response = await fetch(address, { signal, headers: headers() });
  if (!response.ok && !how.accepts?.includes(response.status)) throw new Refused(response.status, await response.text());
  const known = response.headers.get('X-Consul-Knownleader');
  note({ lostSince: undefined, retryAt: undefined, open: response.headers.get('X-Consul-Default-Acl-Policy') !== 'deny' });
  if (known !== null) {
    const silentMs = Number(response.headers.get('X-Consul-Lastcontact') ?? 0);
    note({ leaderlessSince: known === 'true' ? undefined : connection.leaderlessSince ?? new Date(Date.now() - silentMs), lastContactMs: Math.floor(silentMs / 10_000) * 10_000 });
  }
  return { body: await response.json(), index: response.headers.get('X-Consul-Index') };
}

/** Reads `path` for as long as the page shows it; null: not now. */
export function useRead<T>(path: string | null, query: Query = {}, how: How = {}): Read<T> {
  const address = path === null ? '' : url(path, query).href;
  const [state, setState] = useState<Omit<Read<T>, 'again'> & { of?: string }>({ waiting: true });
  const again = useRef(() => {});
  useEffect(() => {
    if (!address) return;
    let ended = false, failures = 0, index: string | null = null;
    let request = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    let wake = () => {};
    const pause = (ms: number) =>
      new Promise<void>((resolve) => {
        wake = resolve;
        timer = setTimeout(resolve, ms);
      }).finally(() => clearTimeout(timer));
    const retry = () => wake();
    const onVisible = () => {
      if (document.hidden) request.abort();
      else wake();
    };
    const run = async () => {
      while (!ended) {
        if (document.hidden) {
          await pause(3_600_000);
          continue;
        }
        const began = Date.now();
        try {
          request = new AbortController();
          const next = new URL(address);
          if (how.held && index !== null) {
            next.searchParams.set('index', index);
            next.searchParams.set('wait', '55s');
          }
          const answer = await ask(next, how, request.signal);
          if (ended) return;
          failures = 0;
          index = answer.index;
          setState({ data: answer.body as T, at: new Date(), waiting: false, of: address });
          if (how.held) await pause(Math.max(0, shortest - (Date.now() - began)));
          else await pause(how.every ? how.every * 1000 : 3_600_000);
        } catch (error) {
          if (ended) return;
          if (error instanceof DOMException && error.name === 'AbortError') continue;
          index = null;
          const refused = error instanceof Refused ? error : undefined;
          if (refused) {
            if (refused.status === 401 || refused.status === 403) note({ refused: true });
            setState((last) => ({ ...last, data: last.of === address ? last.data : undefined, error: refused, waiting: false, of: address }));
          }
          const wait = Math.min(longestRetry, 1000 * 2 ** failures++);
          if (!refused) note({ lostSince: connection.lostSince ?? new Date(), retryAt: new Date(Date.now() + wait) });
          await pause(wait);
        }
      }
    };
    again.current = () => {
      index = null;
      request.abort();
      wake();
    };
    const askAgain = again.current;
    reads.add(askAgain);
    retries.add(retry);
    document.addEventListener('visibilitychange', onVisible);
    void run();
    return () => {
      ended = true;
      request.abort();
      wake();
      reads.delete(askAgain);
      retries.delete(retry);
      document.removeEventListener('visibilitychange', onVisible);
    };
  }, [address]);
  return { ...state, waiting: state.of !== address, again: () => again.current() };
}

/** Has the page know within seconds that a datacenter's leader is lost, or is there again: a held request says
 *  neither before it ends. */
export function useLeader(dc: string): void {
  const leader = useRead<string>('v1/status/leader', { dc: dcOf(dc) }, { every: 5 }).data;
  const last = useRef(leader);
  useEffect(() => {
    if (last.current !== undefined && leader !== undefined && !last.current !== !leader) reads.forEach((again) => again());
    last.current = leader;
  }, [leader]);
}

/** For `?dc=`: nothing for the agent's own datacenter. */
export const dcOf = (dc: string) => (dc === agent.Datacenter ? undefined : dc);
