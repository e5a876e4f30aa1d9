// Reads that stay up to date, each in an explicit state, and what they say together about the page.
import { useEffect, useRef, useState } from 'preact/hooks';
import { agent } from './agent';
import { dcOf, Failure, request, token, url, type FailureKind, type Query } from './api';

/** Why a read is not fresh. */
export interface Fault {
  kind: FailureKind | 'leaderless' | 'behind';
  message: string;
}

export interface Read<T> {
  state: 'loading' | 'fresh' | 'stale' | 'forbidden' | 'failed';
  data?: T; // Fresh or stale; while loading, that of the previous filter or page.
  at?: Date; // When the data was last known to be true.
  index?: string;
  fault?: Fault;
  partial?: boolean; // ACLs may hide some of it.
  again: () => void;
}
type Result<T> = Omit<Read<T>, 'again'>;

interface How {
  held?: boolean; // The agent answers when something has changed.
  every?: number; // Else it is asked again after so many seconds.
  after?: string; // It is also asked again when this changes.
  accepts?: number[];
  parse?: (text: string) => unknown; // In place of JSON.parse.
  aside?: boolean; // If it fails, the rest of the page is still true.
  confidential?: boolean; // It does not stay on the screen after the token has ended.
  pulse?: 'agent' | 'datacenter'; // It asks for the leader, to learn that this is alive.
}

// A browser has six connections to a host for all its windows. Short waits leave them free often, and give every
// request a deadline.
const heldSeconds = 4, answerSeconds = 8, shortestMs = 1000, restMs = 250, longestRetryMs = 10_000, foreverMs = 3_600_000;
const behindMs = 10_000;

const spoilsAll = (fault?: Fault) => fault?.kind === 'unreachable' || fault?.kind === 'expired';

async function fetchResult<T>(address: string, how: How, last: Result<T>, signal: AbortSignal): Promise<Result<T>> {
  const next = new URL(address), holds = how.held && last.index;
  if (holds) {
    next.searchParams.set('index', holds);
    next.searchParams.set('wait', `${heldSeconds}s`);
  }
  try {
    const { headers, content } = await request(next, { signal, accepts: how.accepts, seconds: answerSeconds + (holds ? heldSeconds : 0) });
    const data = (how.parse ?? JSON.parse)(await content.text()) as T;
    const silentMs = Number(headers.get('X-Consul-Lastcontact') ?? 0);
    const anonymous = agent.Acl && !token.get() && headers.get('X-Consul-Default-Acl-Policy') === 'deny';
    const result = { data, index: headers.get('X-Consul-Index') ?? undefined, partial: anonymous || headers.has('X-Consul-Results-Filtered-By-ACLs') };
    const leaderless = how.pulse ? data === '' : headers.get('X-Consul-Knownleader') === 'false';
    if (!leaderless && silentMs < behindMs) return { ...result, state: 'fresh', at: new Date() };
    const fault: Fault = leaderless ? { kind: 'leaderless', message: 'No cluster leader.' } : { kind: 'behind', message: 'The agent has lost contact with the leader.' };
    return { ...result, state: 'stale', fault, at: last.state === 'stale' || how.pulse ? last.at : new Date(Date.now() - silentMs) };
  } catch (error) {
    let fault: Fault = error instanceof Failure ? { kind: error.kind, message: error.message } : { kind: 'failed', message: 'The response is not valid JSON.' };
    // Other requests may be slow because they wait for a leader or another datacenter.
    if (fault.kind === 'timeout' && how.pulse === 'agent') fault = { ...fault, kind: 'unreachable' };
    if (fault.kind === 'forbidden' || (fault.kind === 'expired' && how.confidential)) return { state: 'forbidden', fault };
    const keeps = last.data !== undefined && (!how.aside || spoilsAll(fault));
    return keeps ? { ...last, index: undefined, state: 'stale', fault } : { state: fault.kind === 'expired' ? 'forbidden' : 'failed', fault };
  }
}

// The reads of the page that is shown.
interface Reader {
  how: How;
  result: Result<unknown>;
  again: () => void;
}
const readers = new Set<Reader>();
const watchers = new Set<() => void>();
const tell = () => watchers.forEach((watcher) => watcher());
export const retryNow = () => readers.forEach((reader) => reader.again());

/** Starts reading; the function that it returns stops that. */
function follow(address: string, reader: Reader, onResult: () => void): () => void {
  let ended = false, failures = 0, abort = new AbortController(), wake = () => {};
  const pause = (ms: number) => new Promise<void>((resolve) => {
    const timer = setTimeout(resolve, ms);
    wake = () => { clearTimeout(timer); resolve(); };
  });
  const show = (result: Result<unknown>) => {
    reader.result = result;
    onResult();
    tell();
  };
  reader.again = () => {
    reader.result = { ...reader.result, index: undefined };
    abort.abort();
    wake();
  };
  const onVisible = () => {
    // A hidden tab reads nothing, so what it has is not known to be true any more.
    if (document.hidden && reader.result.state === 'fresh') show({ ...reader.result, state: 'loading' });
    reader.again();
  };
  const run = async () => {
    while (!ended) {
      if (document.hidden) {
        await pause(foreverMs);
        continue;
      }
      const began = Date.now();
      abort = new AbortController();
      const result = await fetchResult(address, reader.how, reader.result, abort.signal);
      if (abort.signal.aborted) continue;
      show(result);
      const answered = !result.fault || result.fault.kind === 'leaderless' || result.fault.kind === 'behind';
      if (answered) failures = 0;
      if (!answered) await pause(Math.min(longestRetryMs, 1000 * 2 ** failures++));
      else if (reader.how.held) await pause(Math.max(restMs, shortestMs - (Date.now() - began)));
      else await pause((reader.how.every ?? 0) * 1000 || foreverMs);
    }
  };
  readers.add(reader);
  tell();
  document.addEventListener('visibilitychange', onVisible);
  void run();
  return () => {
    ended = true;
    reader.again();
    readers.delete(reader);
    tell();
    document.removeEventListener('visibilitychange', onVisible);
  };
}

/** Reads `path` for as long as the page shows it; null: not now. */
export function useRead<T>(path: string | null, query: Query = {}, how: How = {}): Read<T> {
  const address = path === null ? '' : url(path, query).href;
  const [shown, setShown] = useState<{ of: string; result: Result<unknown> }>();
  const current = useRef<Reader | undefined>(undefined);
  useEffect(() => {
    if (!address) return;
    const reader: Reader = { how, result: { state: 'loading' }, again: () => {} };
    current.current = reader;
    return follow(address, reader, () => setShown({ of: address, result: reader.result }));
  }, [address]);
  const after = useRef(how.after);
  useEffect(() => {
    if (how.after && how.after !== after.current) current.current?.again();
    after.current = how.after ?? after.current;
  }, [how.after]);
  const result = shown?.of === address ? shown.result : { state: 'loading' as const, data: shown?.result.data, partial: shown?.result.partial };
  return { ...(result as Result<T>), again: () => current.current?.again() };
}

/** What the reads of a page say together. */
export interface PageState {
  state: Read<unknown>['state'];
  fault?: Fault; // The worst.
  at?: Date; // Of the oldest data, if the page is stale.
  partial: boolean;
}

const gravity: Fault['kind'][] = ['unreachable', 'expired', 'leaderless', 'timeout', 'failed', 'behind', 'forbidden'];

function judgePage(): PageState {
  const all = [...readers], main = all.filter((reader) => !reader.how.aside).map((reader) => reader.result);
  const faults = all.flatMap(({ how, result }) => (result.fault && (!how.aside || spoilsAll(result.fault)) ? [result.fault] : []));
  const fault = faults.sort((a, b) => gravity.indexOf(a.kind) - gravity.indexOf(b.kind))[0];
  const partial = all.some(({ how, result }) => !how.pulse && !how.aside && result.partial);
  const lacking = all.find(({ how, result }) => !how.pulse && !how.aside && (result.state === 'failed' || result.state === 'forbidden'));
  if (lacking) return { state: lacking.result.state, fault, partial };
  if (!fault) return { state: !main.length || main.some((result) => result.state === 'loading') ? 'loading' : 'fresh', partial };
  const times = main.flatMap((result) => (result.at ? [result.at.getTime()] : []));
  return { state: 'stale', fault, partial, at: times.length ? new Date(Math.min(...times)) : undefined };
}

export function usePageState(): PageState {
  const [now, setNow] = useState(judgePage);
  useEffect(() => {
    const watcher = () => setNow((last) => {
      const next = judgePage();
      return JSON.stringify(next) === JSON.stringify(last) ? last : next;
    });
    watchers.add(watcher);
    watcher();
    return () => void watchers.delete(watcher);
  }, []);
  return now;
}

/** Notices within seconds that the agent, the datacenter or its leader is lost, or is back. */
export function usePulse(dc: string): void {
  const own = useRead<string>('v1/status/leader', {}, { every: 3, pulse: 'agent', aside: !!dcOf(dc) });
  const other = useRead<string>(dcOf(dc) ? 'v1/status/leader' : null, { dc }, { every: 3, pulse: 'datacenter' });
  const faulty = !!(own.fault ?? other.fault), was = useRef(faulty);
  useEffect(() => {
    if (was.current && !faulty) retryNow();
    was.current = faulty;
  }, [faulty]);
}
