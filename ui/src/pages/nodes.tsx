// Which nodes are there, do they answer, what is on them, and what do clients lose?
import { useState } from 'preact/hooks';
import { ForceLeave, Maintenance } from '../actions';
import { agent } from '../agent';
import { dcOf } from '../api';
import { age, clock, count, millis, num, term } from '../format';
import { useRead, type Read } from '../live';
import { LostNames, useLoss } from '../loss';
import { Button, Filter, Folded, Mark, Nothing, Section, Table, Top, useSteady } from '../parts';
import { useMayWrite } from '../rights';
import { to, type Route } from '../route';
import type { Check, Instances, NodeRow, PageOf, State } from '../shapes';
import { Shown } from '../shown';
import { useTitle } from '../title';
import { checkText, served } from '../words';
import { Checks, InstanceTable, instanceStates } from './instances';
import { isEmpty, listQuery, NoneFits } from './services';
import { Sessions } from './sessions';

// A node is critical if it is so itself, and not just one of its services.
function stateOf(row: NodeRow): State {
  if (row.State !== 'critical' || !row.Failing?.ServiceID) return row.State;
  return row.Maintenance ? 'maintenance' : 'warning';
}

const metaOf = (row: NodeRow) => Object.entries(row.Meta).filter(([, value]) => value);

export function Nodes({ route }: { route: Route }) {
  const read = useRead<PageOf<NodeRow>>('v1/ui/nodes', listQuery(route), { held: true });
  const { area, rows, offer } = useSteady(read, (row) => row.Node);
  const states = read.data?.States;
  useTitle(states?.Failed ? `${num(states.Failed)} failed` : 'Nodes');
  return (
    <Shown read={read} what="the nodes" page empty={isEmpty(route)}>{(page) => <>
      <Top title="Nodes" />
      <Filter route={route} read={read} hint="Name, address, or meta.zone:b" states={[
        { name: 'All', status: '', count: states?.All }, { name: 'Failed', status: 'failed', count: states?.Failed }, { name: 'With critical checks', status: 'failing', count: states?.Failing },
        { name: 'Warning', status: 'warning', count: states?.Warning }, { name: 'Maintenance', status: 'maintenance', count: states?.Maintenance },
      ]} />
      {offer}
      <div ref={area}>
        <Table label="Nodes" route={route} waiting={read.state === 'loading'} columns={[
          { name: 'Node', width: 'w-16', sort: 'name' }, { name: 'Address', width: 'w-address' }, { name: 'Agent', width: 'w-count' }, { name: 'In DNS', width: 'w-count', number: true, sort: 'status' }, 'First failing check', { name: 'Round trip', width: 'w-since', number: true }, { name: 'Metadata', width: 'w-16' },
        ]}>
          {rows.map((row) => (
            <tr key={row.Node}>
              <td><Mark state={stateOf(row)} /><a class="line" href={to(route.dc, ['nodes', row.Node])} title={row.Node}>{row.Node}</a></td>
              <td class="mono"><span class="line">{row.Address}</span></td>
              <td class={row.Member === 'failed' ? 'bad' : 'second'}>{row.Member === 'none' ? 'no agent' : row.Member}{row.Server && ', server'}</td>
              <td class="n">{num(row.InDns)} <span class="quiet">of {num(row.Instances)}</span>{!!row.ApiOnly && <div class="quiet">{num(row.ApiOnly)} API only</div>}</td>
              <td class="below out">{row.Failing && <Folded title={checkText(row.Failing)}>{row.Member === 'failed' ? row.Failing.Output : `${row.Failing.Status === 'maintenance' && row.Failing.ServiceID ? `${row.Failing.ServiceID} ` : ''}${checkText(row.Failing)}`}</Folded>}</td>
              <td class="n second off">{row.RoundTripMs === null || dcOf(route.dc) || row.Node === agent.Node ? '' : millis(row.RoundTripMs)}</td>
              <td class="second off"><span class="line">{metaOf(row).map(([key, value]) => `${key} ${value}`).join(', ')}</span></td>
            </tr>
          ))}
        </Table>
      </div>
      {!page.Rows.length && <NoneFits route={route} what="node" />}
    </>}</Shown>
  );
}

function titleOf(node: NodeRow, partial?: boolean): string {
  const { Node: name, Instances: all } = node, out = all - served(node);
  const where = !node.ApiOnly ? 'in DNS' : node.InDns ? 'in DNS or the API' : 'in the API';
  if (node.Member === 'failed') return `${name} has not responded${node.Since ? ` since ${clock(node.Since)}` : ''}`;
  if (node.Maintenance) return `${name} is in maintenance`;
  const instance = partial ? 'readable instance' : 'instance';
  if (all === 1) return `${name}: its only ${instance} is ${out ? 'excluded' : where}`;
  if (out) return `${name}: ${num(out)} of ${count(all, instance)} ${out === 1 ? 'is' : 'are'} excluded`;
  return `${name}: ${all ? `all ${count(all, instance)} are ${where}` : `no ${instance}s`}`;
}

function NodeDetails({ route, node, read }: { route: Route; node: NodeRow; read: Read<Instances> }) {
  const name = node.Node, local = !dcOf(route.dc), failed = node.Member === 'failed';
  const checks = useRead<Check[]>(`v1/health/node/${encodeURIComponent(name)}`, { dc: dcOf(route.dc), stale: '1', filter: 'ServiceID == ""' }, { every: 10, after: read.index, aside: true });
  const [doing, setDoing] = useState<'leave' | 'drain' | ''>(''), [mayRemove] = useMayWrite('operator'), [mayDrain] = useMayWrite('node', name);
  const loss = useLoss(route.dc, name, undefined, read.index);
  const dnsName = `${name}.node.${local ? '' : `${route.dc}.`}${agent.Domain}`;
  const actions = <>
    {node.Member === 'alive' && mayDrain && <Button onClick={() => setDoing('drain')}>{node.Maintenance ? 'End maintenance…' : 'Maintenance…'}</Button>}
    {local && failed && mayRemove && <Button onClick={() => setDoing('leave')}>Force leave…</Button>}
  </>;
  return (
    <>
      <Top path={<a href={to(route.dc, ['nodes'])}>Nodes</a>} title={titleOf(node, read.partial)} actions={actions}>
        {failed && `No agent can reach this node by gossip, so its ${count(node.Instances, 'instance is', 'instances are')} excluded from DNS until it responds again.`}
      </Top>
      {node.Instances > 0 && <section class="close" aria-label="Affected names"><LostNames read={loss} without="this node" /></section>}
      <Section title="Instances on this node">
        <Shown read={read} what="the instances" empty={isEmpty(route)}>{(page) => <>
          <Filter route={route} read={read} hint="Instance, service, or tag:v4" states={instanceStates(page)} />
          {page.Rows.length ? <InstanceTable route={route} read={read} ofNode /> : <NoneFits route={route} what="instance" />}
        </>}</Shown>
      </Section>
      <div class="columns">
        <Section title="Node checks">
          <Shown read={checks} what="the checks">{(all) => all.length ? <Checks label="Node checks" checks={all} /> : <Nothing>None</Nothing>}</Shown>
        </Section>
        <Section title="Details">
          <dl class="facts">
            <dt>Address</dt><dd class="mono">{node.Address}</dd>
            {node.Server && <><dt>Role</dt><dd>server</dd></>}
            <dt>DNS name</dt><dd><a class="mono" href={to(route.dc, ['ask'], { name: dnsName })}>{dnsName}</a>{failed && ', which still resolves because node lookups ignore health'}</dd>
            {local && name !== agent.Node && node.RoundTripMs !== null && <><dt>Round trip</dt><dd>{millis(node.RoundTripMs)} from {agent.Node}</dd></>}
            {node.Since && <><dt>Status since</dt><dd>{clock(node.Since)}, {age(node.Since)} ago</dd></>}
            {metaOf(node).map(([key, value]) => <><dt>{key}</dt><dd>{value}</dd></>)}
            {node.ID && <><dt>ID</dt><dd class="mono">{node.ID}</dd></>}
          </dl>
        </Section>
      </div>
      <Sessions dc={route.dc} node={name} />
      {doing === 'leave' && <ForceLeave dc={route.dc} node={name} server={node.Server} onClose={() => setDoing('')} />}
      {doing === 'drain' && <Maintenance dc={route.dc} node={name} drained={node.Maintenance} onClose={() => setDoing('')} />}
    </>
  );
}

export function Node({ route }: { route: Route }) {
  const name = route.parts[0] ?? '';
  const read = useRead<Instances>('v1/ui/instances', { ...listQuery(route), node: name }, { held: true });
  const about = useRead<PageOf<NodeRow>>('v1/ui/nodes', { dc: dcOf(route.dc), stale: '1', filter: term('node', name), limit: 1 }, { every: 30, after: read.index });
  useTitle(about.data?.Rows[0]?.Member === 'failed' ? `${name} failed` : name);
  return (
    <Shown read={about} what={`the node ${name}`} page empty={(page) => !page.Rows.length}>{({ Rows: [node] }) => node ? <NodeDetails route={route} node={node} read={read} /> : (
      <Top path={<a href={to(route.dc, ['nodes'])}>Nodes</a>} title={`Node not found: ${name}`}><a href={to(route.dc, ['changes'], { filter: term('node', name) })}>Changes to {name}</a></Top>
    )}</Shown>
  );
}
