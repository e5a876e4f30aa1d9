// Rates, replies, time to answer, recursors, names and cache of this agent.
import { useState } from 'preact/hooks';
import { agent } from '../agent';
import { send } from '../api';
import { Action } from '../dialog';
import { DnsFigures } from '../figures';
import { count, millis, num, octets, percent, rate } from '../format';
import { useRead, type Read } from '../live';
import { Button, Input, Mark, Nothing, Section, Share, Table, Top } from '../parts';
import { useMayWrite } from '../rights';
import { to, type Route } from '../route';
import type { AskedNames, DnsCache, History } from '../shapes';
import { operands } from '../shell';
import { Shown } from '../shown';
import { useTitle } from '../title';

interface Metrics {
  Counters: { Name: string; Rate: number; Labels: Record<string, string> }[];
}

function Shares<T>({ title, head, read, rowsOf }: { title: string; head: string; read: Read<T>; rowsOf: (data: T) => [string, number][] }) {
  const table = (data: T) => {
    const rows = rowsOf(data).filter(([, value]) => value > 0).sort((a, b) => b[1] - a[1]), all = rows.reduce((sum, [, value]) => sum + value, 0);
    return rows.length ? (
      <Table label={title} columns={[{ name: head }, { name: 'QPS', number: true }, { name: 'Share', number: true }, { name: '', width: 'w-36' }]}>
        {rows.map(([name, value]) => (
          <tr key={name}><td>{name}</td><td class="n">{rate(value)}</td><td class="n second">{percent(value / all)}</td><td class="off"><Share share={value / all} bad={name === 'NXDOMAIN' || name === 'SERVFAIL'} /></td></tr>
        ))}
      </Table>
    ) : <Nothing>None in the last sample of 10 s</Nothing>;
  };
  return <Section title={title}><Shown read={read} what={title.toLowerCase()}>{table}</Shown></Section>;
}

function Names({ route, title, read }: { route: Route; title: string; read: Read<AskedNames> }) {
  return (
    <Section title={title}>
      <Shown read={read} what={title.toLowerCase()}>{(names) => !names.Counted ? <Nothing>Names are not counted (dns_config.count_names is off).</Nothing> : names.Rows.length ? (
        <Table label={title} columns={['Name', { name: 'QPS', number: true }]}>
          {names.Rows.slice(0, 10).map((row) => (
            <tr key={row.Name}>
              <td class="wrap"><a class="mono light" href={to(route.dc, ['ask'], { name: row.Name.replace(/(.)\.$/, '$1'), type: row.Type })}>{row.Name.replace(/(.)\.$/, '$1')}</a>{row.Rcode !== 'NOERROR' && <span class="quiet"> {row.Rcode}{row.Why && `, ${row.Why}`}</span>}</td>
              <td class="n">{rate(row.Rate)}</td>
            </tr>
          ))}
        </Table>
      ) : <Nothing>None in the last sample of 10 s</Nothing>}</Shown>
    </Section>
  );
}

function ForgetAnswers({ onClose }: { onClose: () => void }) {
  const [name, setName] = useState('');
  return (
    <Action title="Flush the DNS cache?" verb={name ? `Flush ${name}` : 'Flush all entries'} command={`pharos cache flush${name ? ` ${operands(name)}` : ''}`} onClose={onClose}
      run={() => send('DELETE', 'v1/dns/cache', { name })} done={(answer) => `Flushed ${count((JSON.parse(answer) as { Flushed: number }).Flushed, 'entry', 'entries')}.`}>
      <p>The next query for a flushed name goes to a recursor. This affects only {agent.Node}; each agent has its own cache.</p>
      <label>Domain, including subdomains (leave empty to flush everything)<Input value={name} placeholder="example.com" onValue={(value) => setName(value.trim())} /></label>
    </Action>
  );
}

function Recursor({ upstream }: { upstream: DnsCache['Upstreams'][number] }) {
  const bad = upstream.State !== 'up', unknown = !bad && !upstream.Replies;
  const state = unknown ? (upstream.Queries ? 'no reply yet' : 'not asked yet') : upstream.Error ? `failing: ${upstream.Error}` : upstream.State;
  return (
    <tr>
      <td class="mono wrap"><Mark state={bad ? 'critical' : unknown ? 'unknown' : 'passing'} label={state} />{upstream.Address}{!upstream.IsRecursor && <span class="quiet"> forward zones only</span>}</td>
      <td class={bad ? 'bad' : 'second'}>{state}</td>
      <td class="n">{upstream.RoundTripMs === null || upstream.State === 'down' ? '' : millis(upstream.RoundTripMs)}</td>
      <td class="n off">{num(upstream.Queries)}</td><td class="n">{num(upstream.Failures)}</td>
      <td class="below second">{upstream.Lacks?.join(', ')}</td>
    </tr>
  );
}

export function Dns({ route }: { route: Route }) {
  const history = useRead<History>('v1/agent/metrics/history', {}, { every: 10 });
  const cache = useRead<DnsCache>('v1/dns/cache', {}, { every: 10, aside: true });
  const most = useRead<AskedNames>('v1/dns/names', { by: 'queries' }, { every: 10, aside: true });
  const failing = useRead<AskedNames>('v1/dns/names', { by: 'failures' }, { every: 10, aside: true });
  const metrics = useRead<Metrics>('v1/agent/metrics', {}, { every: 10, aside: true });
  const [forgetting, setForgetting] = useState(false), [mayForget] = useMayWrite('agent', agent.Node);
  const upstreams = cache.data?.Upstreams ?? [], bad = upstreams.filter((upstream) => upstream.State !== 'up').length;
  useTitle(bad ? `${bad} of ${upstreams.length} recursors failing` : 'DNS');
  const codes = ({ Series: series }: History) => ['NoError', 'NxDomain', 'ServFail', 'Refused', 'FormErr', 'NotImp'].map((name): [string, number] => [name.toUpperCase(), series[name]?.at(-1) ?? 0]);
  const types = ({ Counters: counters }: Metrics) => counters.filter((counter) => counter.Name === 'pharos.dns.questions').map((counter): [string, number] => [counter.Labels.type ?? '', counter.Rate]);
  const counted = cache.data, hits = counted?.Hits ?? 0, asked = hits + (counted?.Misses ?? 0);
  const facts: [string, string][] = [
    ['Entries', num(counted?.Entries ?? 0)], ['Memory', `${octets(counted?.Bytes ?? 0)} of ${octets(counted?.BytesMax ?? 0)}`], ['Hits', asked ? percent(hits / asked) : 'none yet'],
    ['Served stale', num(counted?.Stale ?? 0)], ['Prefetched', num(counted?.Prefetches ?? 0)], ['Evictions', num(counted?.Evictions ?? 0)],
  ];
  return (
    <>
      <Top title={`DNS on ${agent.Node}`}>These statistics cover this agent only. For cluster-wide totals, scrape all agents with Prometheus.</Top>
      <section><DnsFigures read={history} tall /></section>
      <Section title="Recursors" note={`resolve names outside ${agent.Domain}; counts since the agent started`}>
        <Shown read={cache} what="the recursors">{() => upstreams.length ? (
          <Table label="Recursors" columns={['Recursor', 'State', { name: 'Round trip', number: true }, { name: 'Queries', number: true }, { name: 'Failures', number: true }, 'Unsupported']}>
            {upstreams.map((upstream) => <Recursor key={upstream.Address} upstream={upstream} />)}
          </Table>
        ) : <Nothing>No recursors are configured, so queries for external names get REFUSED.</Nothing>}</Shown>
      </Section>
      <div class="columns">
        <Shares title="Response codes" head="Code" read={history} rowsOf={codes} />
        <Shares title="Query types" head="Type" read={metrics} rowsOf={types} />
        <Names route={route} title="Top names" read={most} />
        <Names route={route} title="Top failing names" read={failing} />
      </div>
      <Section title="Cache" note="responses from recursors; counts since the agent started" right={mayForget && <Button onClick={() => setForgetting(true)}>Flush cache…</Button>}>
        <Shown read={cache} what="the cache">{() => <dl class="numbers">{facts.map(([name, value]) => <div><dt>{name}</dt><dd>{value}</dd></div>)}</dl>}</Shown>
      </Section>
      {forgetting && <ForgetAnswers onClose={() => { setForgetting(false); cache.again(); }} />}
    </>
  );
}
