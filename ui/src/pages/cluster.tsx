// May another server fail? Who leads, who is behind? Who is missing in the pool?
import { useState } from 'preact/hooks';
import { ForceLeave, LetLead, RemoveServer, saveSnapshot } from '../actions';
import { agent } from '../agent';
import { clock, count, num, spaced } from '../format';
import { dcOf, useRead } from '../live';
import { Mark, Section, Share, Table, Top } from '../parts';
import { useMay } from '../rights';
import { to, type Route } from '../route';
import type { Health, Member, PageOf, InstanceRow } from '../shapes';
import { useTitle } from '../title';
import { Datacenters } from './datacenters';

const statuses: Record<number, 'alive' | 'leaving' | 'left' | 'failed'> = { 1: 'alive', 2: 'leaving', 3: 'left', 4: 'failed' };
const means = {
  alive: '', leaving: 'about to leave', left: 'removed from the catalog with its services', failed: 'excluded from DNS until it responds again',
};

function Leaving({ dc, node, onClose }: { dc: string; node: string; onClose: () => void }) {
  const read = useRead<PageOf<InstanceRow>>('v1/ui/instances', { dc: dcOf(dc), node, stale: '1' });
  if (!read.data) return null;
  const lost = read.data.Rows.filter((row) => row.ServiceInDns === 0).map((row) => row.Service);
  return <ForceLeave node={node} instances={read.data.Total} lost={[...new Set(lost)]} onClose={onClose} />;
}

export function Cluster({ route }: { route: Route }) {
  const { dc } = route;
  const read = useRead<Health>('v1/operator/autopilot/health', { dc: dcOf(dc) }, { every: 5, accepts: [429] });
  const members = useRead<Member[]>('v1/agent/members', {}, { every: 10 });
  const [doing, setDoing] = useState<{ what: 'lead' | 'leave' | 'remove'; id: string; name: string } | null>(null);
  const servers = read.data?.Servers ?? [], well = servers.filter((server) => server.Healthy).length, tolerance = read.data?.FailureTolerance ?? 0;
  const newest = Math.max(0, ...servers.map((server) => server.LastIndex));
  const leader = servers.find((server) => server.Leader);
  const pool = members.data ?? [], of = (status: number) => pool.filter((member) => member.Status === status).length;
  const away = pool.filter((member) => member.Status !== 1).slice(0, 100);
  const versions = new Map<string, number>();
  for (const member of pool) if (member.Status === 1) versions.set(member.Tags.build ?? 'unknown', (versions.get(member.Tags.build ?? 'unknown') ?? 0) + 1);
  useTitle(read.error ? 'No leader' : well < servers.length ? count(servers.length - well, 'unhealthy server') : 'Cluster');
  const title = read.error ? 'Cannot determine server health' : !read.data ? '\u00a0' : servers.length === 1 ? `${servers[0]?.Name} is the only server` : `${num(well)} of ${count(servers.length, 'server')} ${well === 1 ? 'is' : 'are'} healthy`;
  const may = tolerance ? `The cluster tolerates ${count(tolerance, 'server failure')}. Beyond that, writes stop and DNS is served from memory.` : 'The cluster cannot tolerate a server failure: writes would stop, and DNS would be served from memory.';
  const mayRun = useMay('operator', 'write'), mayManage = useMay('acl', 'read'), maySave = useMay('acl', 'write');
  const writes = mayRun && agent.MayWrite && dc === agent.Datacenter;
  return (
    <>
      <Top title={title} actions={!read.error && <>{agent.Acl && mayManage && <a class="button" href={to(dc, ['acls'])}>Access</a>}{maySave && <button type="button" onClick={() => void saveSnapshot(dc)}>Save a snapshot</button>}{writes && servers.length > 1 && <button type="button" onClick={() => setDoing({ what: 'lead', id: '', name: '' })}>Transfer leadership…</button>}</>}>
        {read.error ? read.error.message : read.data && may}
      </Top>
      <Section title="Servers" note={leader && `Raft, term ${num(leader.LastTerm)}`}>
        <Table label="Servers" columns={[{ name: 'Server' }, { name: 'Role' }, { name: 'Address' }, { name: 'Last contact', number: true }, { name: 'Log index', number: true }, { name: 'Behind', number: true }, { name: 'Stable since' }, { name: 'Version' }, { name: '' }]}>
          {servers.map((server) => (
            <tr key={server.ID}>
              <td><Mark state={server.Healthy ? 'passing' : 'critical'} label={server.Healthy ? 'healthy' : 'unhealthy'} />{server.Name}</td>
              <td class={server.Leader ? '' : 'second'}>{server.Leader ? <strong>leader</strong> : server.Voter ? 'follower' : 'non-voter'}</td>
              <td class="mono off">{server.Address}</td>
              <td class="n">{server.Leader ? '' : spaced(server.LastContact)}</td>
              <td class="n off">{num(server.LastIndex)}</td><td class="n off">{num(newest - server.LastIndex)}</td>
              <td class="second off">{clock(server.StableSince)}</td><td class="second off">{server.Version}</td>
              <td class="n">{writes && !server.Healthy && server.SerfStatus !== 'alive' && <button type="button" class="plain" onClick={() => setDoing({ what: 'remove', id: server.ID, name: server.Name })}>Remove…</button>}</td>
            </tr>
          ))}
        </Table>
      </Section>
      {dc === agent.Datacenter && (
        <Section title="Gossip pool" note={`${num(of(1))} alive, ${num(of(4))} failed, ${num(of(3))} left`} right={<a href={to(dc, ['nodes'])}>All nodes</a>}>
          {away.length ? (
            <Table label="Members that are not alive" columns={[{ name: 'Member' }, { name: 'State' }, { name: 'Address' }, { name: 'Effect' }, { name: '' }]}>
              {away.map((member) => {
                const status = statuses[member.Status] ?? 'failed';
                return (
                  <tr key={member.Name}>
                    <td><Mark state={status === 'failed' ? 'critical' : 'left'} label={status} /><a href={to(dc, ['nodes', member.Name])}>{member.Name}</a></td>
                    <td class={status === 'failed' ? 'bad' : 'second'}>{status}</td><td class="mono off">{member.Addr}:{member.Port}</td><td class="below">{means[status]}</td>
                    <td class="n">{writes && status === 'failed' && <button type="button" class="plain" onClick={() => setDoing({ what: 'leave', id: '', name: member.Name })}>Force leave…</button>}</td>
                  </tr>
                );
              })}
            </Table>
          ) : <p class="nothing">All members are alive.</p>}
        </Section>
      )}
      <div class="columns">
        <Datacenters dc={dc} />
        <Section title="Versions">
          <Table label="Versions" columns={[{ name: 'Version' }, { name: 'Agents', number: true }, { name: '', width: 'w-36' }]}>
            {[...versions].sort((a, b) => b[1] - a[1]).map(([version, agents]) => <tr key={version}><td>{version.split(':')[0]}</td><td class="n">{num(agents)}</td><td class="off"><Share share={agents / of(1)} /></td></tr>)}
          </Table>
        </Section>
      </div>
      {doing?.what === 'lead' && <LetLead servers={servers} onClose={() => { setDoing(null); read.again(); }} />}
      {doing?.what === 'leave' && <Leaving dc={dc} node={doing.name} onClose={() => { setDoing(null); members.again(); }} />}
      {doing?.what === 'remove' && <RemoveServer id={doing.id} name={doing.name} tolerance={tolerance} onClose={() => { setDoing(null); read.again(); }} />}
    </>
  );
}
