// Which nodes are there, do they answer, what is on them, and what do clients lose?
import { useState } from 'preact/hooks';
import { ForceLeave } from '../actions';
import { agent } from '../agent';
import { age, clock, count, millis, num } from '../format';
import { dcOf, useRead } from '../live';
import { Filter, Mark, Section, Table, Top, useSteady } from '../parts';
import { useMay } from '../rights';
import { to, type Route } from '../route';
import type { Check, Instances, NodeRow, PageOf } from '../shapes';
import { useTitle } from '../title';
import { InstanceTable } from './service';
import { listQuery, NoneFits } from './services';

export function Nodes({ route }: { route: Route }) {
  const read = useRead<PageOf<NodeRow>>('v1/ui/nodes', listQuery(route), { held: true });
  const { area, rows, offer } = useSteady(read.data?.Rows, (row) => row.Node, location.search);
  const states = read.data?.States;
  useTitle(states?.Failed ? `${num(states.Failed)} failed` : 'Nodes');
  return (
    <>
      <Top title="Nodes" />
      <Filter route={route} read={read} hint="Name, address, or meta.zone:b" states={[
        { name: 'All', status: '', count: states?.All }, { name: 'Failed', status: 'failed', count: states?.Failed }, { name: 'With critical checks', status: 'failing', count: states?.Failing },
        { name: 'Warning', status: 'warning', count: states?.Warning }, { name: 'Maintenance', status: 'maintenance', count: states?.Maintenance },
      ]} />
      {offer}
      <div ref={area}>
        <Table label="Nodes" route={route} waiting={read.waiting} columns={[
          { name: 'Node', width: 'w-16', sort: 'name' }, { name: 'Address', width: 'w-address' }, { name: 'Gossip', width: 'w-dns' }, { name: 'In DNS', width: 'w-count', number: true, sort: 'status' }, { name: 'First failing check' }, { name: 'Round trip', width: 'w-since', number: true }, { name: 'Metadata', width: 'w-16' },
        ]}>
          {rows.map((row) => (
            <tr key={row.Node}>
              <td><Mark state={row.State} /><a class="line" href={to(route.dc, ['nodes', row.Node])} title={row.Node}>{row.Node}</a></td>
              <td class="mono"><span class="line">{row.Address}</span></td>
              <td class={`off ${row.Member === 'failed' ? 'bad' : 'second'}`}>{row.Member === 'none' ? 'no agent' : row.Member}</td>
              <td class="n off">{num(row.InDns)} <span class="quiet">of {num(row.Instances)}</span></td>
              <td class="below out">{row.Failing && <span class="line" title={row.Failing.Output}>{row.Member === 'failed' ? '' : `${row.Failing.CheckID}: `}{row.Failing.Output || row.Failing.Status}</span>}</td>
              <td class="n second off">{row.RoundTripMs === null ? '' : millis(row.RoundTripMs)}</td>
              <td class="second off"><span class="line">{Object.entries(row.Meta).map(([key, value]) => `${key} ${value}`).join(', ')}</span></td>
            </tr>
          ))}
        </Table>
      </div>
      {read.data && !read.data.Rows.length && <NoneFits route={route} what="node" />}
    </>
  );
}

export function Node({ route }: { route: Route }) {
  const name = route.parts[0] ?? '';
  const read = useRead<Instances>('v1/ui/instances', { ...listQuery(route), node: name }, { held: true });
  const at = read.at?.getTime();
  const about = useRead<PageOf<NodeRow>>('v1/ui/nodes', { dc: dcOf(route.dc), stale: '1', filter: `node:"${name}"`, limit: 1, at }, { every: 30 });
  const checks = useRead<Check[]>(`v1/health/node/${encodeURIComponent(name)}`, { dc: dcOf(route.dc), stale: '1', filter: 'ServiceID == ""', at }, { every: 30 });
  const [leaving, setLeaving] = useState(false), mayRemove = useMay('operator', 'write') && agent.MayWrite;
  const node = about.data?.Rows[0];
  const failed = node?.Member === 'failed';
  useTitle(failed ? `${name} failed` : name);
  if (about.data && !node) return <Top path={<a href={to(route.dc, ['nodes'])}>Nodes</a>} title={`Node not found: ${name}`}><a href={to(route.dc, ['changes'], { filter: `node:${name}` })}>Changes to {name}</a></Top>;
  const out = (node?.Instances ?? 0) - (node?.InDns ?? 0);
  const title = !node ? name : failed ? `${name} has not responded${node.Since ? ` since ${clock(node.Since)}` : ''}` : out ? `${name}: ${num(out)} of ${count(node.Instances, 'instance is', 'instances are')} excluded` : node.Instances ? `${name}: all instances are in DNS` : `${name}: no registered instances`;
  const lost = (read.data?.Rows ?? []).filter((row) => row.ServiceInDns === 0);
  return (
    <>
      <Top path={<a href={to(route.dc, ['nodes'])}>Nodes</a>} title={title} actions={failed && mayRemove && route.dc === agent.Datacenter && <button type="button" onClick={() => setLeaving(true)}>Force leave…</button>}>
        {failed && `No agent can reach this node by gossip, so its ${count(node.Instances, 'instance is', 'instances are')} excluded from DNS until it responds again.`}
        {lost.length > 0 && ` Services with no instance in DNS: ${[...new Set(lost.map((row) => row.Service))].slice(0, 5).join(', ')}.`}
      </Top>
      <Section title="Instances on this node">
        {read.data?.Rows.length ? <InstanceTable route={route} read={read} ofNode /> : <p class="nothing">None</p>}
      </Section>
      <div class="columns">
        <Section title="Node checks">
          <Table label="Node checks" columns={[{ name: 'Check' }, { name: 'Output' }]}>
            {checks.data?.map((check) => <tr key={check.CheckID}><td><Mark state={check.Type === 'maintenance' ? 'maintenance' : check.Status} />{check.CheckID}</td><td class="below out whole">{check.Output || check.Notes}</td></tr>)}
          </Table>
        </Section>
        <Section title="Details">
          <dl class="facts">
            <dt>Address</dt><dd class="mono">{node?.Address}</dd>
            <dt>DNS name</dt><dd><a class="mono" href={to(route.dc, ['ask'], { name: `${name}.node.${agent.Domain}` })}>{name}.node.{agent.Domain}</a>{failed && ', which still resolves because node lookups ignore health'}</dd>
            {node?.RoundTripMs != null && <><dt>Round trip</dt><dd>{millis(node.RoundTripMs)} from {agent.Node}</dd></>}
            {node?.Since && <><dt>Last state change</dt><dd>{clock(node.Since)}, {age(node.Since)} ago</dd></>}
            {Object.entries(node?.Meta ?? {}).map(([key, value]) => <><dt>{key}</dt><dd>{value}</dd></>)}
            {node?.ID && <><dt>ID</dt><dd class="mono">{node.ID}</dd></>}
          </dl>
        </Section>
      </div>
      {leaving && node && <ForceLeave node={name} instances={node.Instances} lost={[...new Set(lost.map((row) => row.Service))]} onClose={() => setLeaving(false)} />}
    </>
  );
}
