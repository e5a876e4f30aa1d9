// The four figures of an agent's DNS, of the last ten minutes.
import { agent } from './agent';
import { clock, micros, num, percent, rate } from './format';
import type { Read } from './live';
import { Figure, Nothing } from './parts';
import type { History } from './shapes';
import { Shown } from './shown';

const shown = 60; // Intervals of 10 s.

function average(values: (number | null)[]): number {
  const known = values.filter((value): value is number => value !== null);
  return known.length ? known.reduce((sum, value) => sum + value, 0) / known.length : 0;
}

export function DnsFigures({ read, tall }: { read: Read<History>; tall?: boolean }) {
  return <Shown read={read} what="DNS statistics">{(history) => history.Series.Queries?.length ? <Figures history={history} tall={tall} /> : <Nothing>No samples yet. The first is taken 10 s after the agent starts.</Nothing>}</Shown>;
}

function Figures({ history, tall }: { history: History; tall?: boolean }) {
  const all = (name: string) => history.Series[name] ?? [];
  const last = (name: string) => all(name).slice(-shown);
  const now = (name: string) => last(name).at(-1) ?? 0;
  const failures = (values: (n: string) => (number | null)[]) => values('NxDomain').map((value, i) => (value ?? 0) + (values('ServFail')[i] ?? 0));
  const failing = failures(last), failingNow = failing.at(-1) ?? 0;
  const queries = now('Queries'), share = queries ? failingNow / queries : 0;
  // Usual is what was before these ten minutes, or before the last one where there is no more.
  const earlier = all('NxDomain').length > shown ? failures(all).slice(0, -shown) : failing.slice(0, -6), before = average(earlier);
  const loud = share >= 0.01 && failingNow >= 3 * before && failingNow > 0;
  const p50 = last('P50Us').findLast((value) => value !== null), p99 = last('P99Us').findLast((value) => value !== null);
  const asked = now('CacheHits') + now('CacheMisses');
  const hits = last('CacheHits').map((value, i) => {
    const of = (value ?? 0) + (last('CacheMisses')[i] ?? 0);
    return of ? ((value ?? 0) / of) * 100 : null;
  });
  const hit = hits.findLast((value) => value !== null);
  const end = new Date(history.End);
  const minutes = (when: Date) => when.toTimeString().slice(0, 5);
  const times: [string, string] = [minutes(new Date(end.getTime() - (failing.length - 1) * 10_000)), minutes(end)];
  // A value that is older than the last interval says when it was measured.
  const when = (values: (number | null)[]) => {
    const age = values.length - 1 - values.findLastIndex((value) => value !== null);
    return age ? `at ${clock(new Date(end.getTime() - age * 10_000))}` : '';
  };
  const common = { tall, times };
  return (
    <div class="figures">
      <Figure {...common} label="Queries" value={rate(queries)} unit="QPS" also={queries ? `${Math.round((now('QueriesUdp') / queries) * 100)} % over UDP` : `none in the last 10 s`} lines={[{ values: last('Queries') }]} max={(top) => rate(top)} />
      <Figure {...common} label="NXDOMAIN, SERVFAIL" value={queries ? percent(share) : '0 %'} unit={`${rate(failingNow)} QPS`} bad={loud}
        also={loud && before > 0 ? `${num(Math.round(failingNow / before))} times the usual rate` : loud && earlier.length ? 'up from zero' : ''} lines={[{ values: failing, tone: loud ? 'bad' : undefined }]} max={(top) => rate(top)} />
      <Figure {...common} label="Latency" value={p50 == null ? 'none' : micros(p50)} unit={p50 == null ? '' : `median ${when(last('P50Us'))}`.trim()} also={p99 == null ? 'no samples' : `p99 ${micros(p99)}`} lines={[{ values: last('P99Us'), tone: 'faint' }, { values: last('P50Us') }]} max={micros} />
      <Figure {...common} label="Cache hits" value={hit == null ? 'none' : percent(hit / 100)} unit={hit == null ? '' : when(hits)} also={asked ? `${rate(now('Forwarded'))} external queries per second` : 'no external queries in the last 10 s'} lines={[{ values: hits }]} full={100} max={(top) => `${top} %`} />
    </div>
  );
}

export const ofAgent = `on this agent (${agent.Node}), last 10 minutes`;
