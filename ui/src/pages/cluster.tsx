// May another server fail? Who leads, who is behind? Who is missing in the pool?
import { useState } from 'preact/hooks';
import { ForceLeave, LetLead, RemoveServer, saveSnapshot } from '../actions';
import { dcOf } from '../api';
import { clock, count, hostPort, num, spaced } from '../format';
import { usePageState, useRead } from '../live';
import { Button, Command, Mark, Nothing, Section, Share, Table, Top } from '../parts';
import { useMayRead, useMayWrite } from '../rights';
import { to, type Route } from '../route';
import type { Health, Member } from '../shapes';
import { useShortened } from '../shortened';
import { Shown } from '../shown';
import { useTitle } from '../title';
import { Datacenters } from './datacenters';

const statuses: Record<number, 'alive' | 'leaving' | 'left' | 'failed'> = { 1: 'alive', 2: 'leaving', 3: 'left', 4: 'failed' };
const means = {
  alive: '', leaving: 'about to leave', left: 'removed from the catalog with its services', failed: 'the leader excludes it from DNS until it responds again',
};

function Servers({ servers, known, onRemove }: { servers: Health['Servers']; known: boolean; onRemove?: (server: Health['Servers'][number]) => void }) {
  const newest = Math.max(0, ...servers.map((server) => server.LastIndex));
  if (!known) {
    return (
      <Table label="Servers" columns={['Server', 'Address', 'Health']}>
        {servers.map((server) => <tr key={server.ID}><td><Mark state="unknown" />{server.Name}</td><td class="mono">{server.Address}</td><td class="second">unknown</td></tr>)}
      </Table>
    );
  }
  return (
    <Table label="Servers" columns={['Server', 'Role', 'Address', { name: 'Last contact', number: true }, { name: 'Log index', number: true }, { name: 'Behind', number: true }, 'Stable since', 'Version', '']}>
      {servers.map((server) => (
        <tr key={server.ID}>
          <td><Mark state={server.Healthy ? 'passing' : 'critical'} label={server.Healthy ? 'healthy' : 'unhealthy'} />{server.Name}</td>
          <td class={`nowrap${server.Leader ? '' : ' second'}`}>{server.Leader ? <strong>leader</strong> : server.Voter ? 'follower' : 'non-voter'}</td>
          <td class="mono off">{server.Address}</td>
          <td class="n">{server.Leader ? '' : spaced(server.LastContact)}</td>
          <td class="n off">{num(server.LastIndex)}</td><td class="n off">{num(newest - server.LastIndex)}</td>
          <td class="second off">{server.Healthy && clock(server.StableSince)}</td><td class="second off">{server.Version}</td>
          <td class="n">{onRemove && !server.Healthy && server.SerfStatus !== 'alive' && <Button class="plain" onClick={() => onRemove(server)}>Remove…</Button>}</td>
        </tr>
      ))}
    </Table>
  );
}

function Pool({ dc, pool, partial, onLeave }: { dc: string; pool: Member[]; partial?: boolean; onLeave?: (name: string) => void }) {
  const away = pool.filter((member) => member.Status !== 1), { rows, more } = useShortened(away);
  if (!away.length) return <Nothing>All members{partial && ' that you may read'} are alive.</Nothing>;
  return <>
    <Table label="Members that are not alive" columns={['Member', 'State', 'Address', 'Effect', '']}>
      {rows.map((member) => {
        const status = statuses[member.Status] ?? 'failed';
        return (
          <tr key={member.Name}>
            <td><Mark state={status === 'failed' ? 'critical' : 'left'} label={status} /><a href={to(dc, ['nodes', member.Name])}>{member.Name}</a></td>
            <td class={status === 'failed' ? 'bad' : 'second'}>{status}</td><td class="mono off">{hostPort(member.Addr, member.Port)}</td><td class="below">{means[status]}</td>
            <td class="n">{onLeave && status === 'failed' && <Button class="plain" onClick={() => onLeave(member.Name)}>Force leave…</Button>}</td>
          </tr>
        );
      })}
    </Table>
    {more}
  </>;
}

function Versions({ pool }: { pool: Member[] }) {
  const alive = pool.filter((member) => member.Status === 1), versions = new Map<string, number>();
  for (const member of alive) {
    const version = member.Tags.build?.split(':')[0] ?? 'unknown';
    versions.set(version, (versions.get(version) ?? 0) + 1);
  }
  return (
    <Table label="Versions" columns={['Version', { name: 'Agents', number: true }, { name: '', width: 'w-36' }]}>
      {[...versions].sort((a, b) => b[1] - a[1]).map(([version, agents]) => <tr key={version}><td>{version}</td><td class="n">{num(agents)}</td><td class="off"><Share share={agents / alive.length} /></td></tr>)}
    </Table>
  );
}

function QuorumLost() {
  return (
    <Section title="What to do">
      <p class="second">Start the servers that are down; a majority of them must be running. If they are lost for good, stop a remaining server and make it the only one:</p>
      <Command text="pharos operator raft recover -data-dir /var/lib/pharos" />
    </Section>
  );
}

export function Cluster({ route }: { route: Route }) {
  const { dc } = route, local = !dcOf(dc);
  const read = useRead<Health>('v1/operator/autopilot/health', { dc: dcOf(dc) }, { every: 5, accepts: [429], aside: true });
  const members = useRead<Member[]>(local ? 'v1/agent/members' : null, {}, { every: 10, aside: true });
  const leaderless = usePageState().fault?.kind === 'leaderless';
  const [doing, setDoing] = useState<{ what: 'lead' | 'leave' | 'remove'; id: string; name: string } | null>(null);
  const servers = read.data?.Servers ?? [], well = servers.filter((server) => server.Healthy).length, tolerance = read.data?.FailureTolerance ?? 0;
  const leader = leaderless ? undefined : servers.find((server) => server.Leader);
  const of = (status: number) => num(members.data?.filter((member) => member.Status === status).length ?? 0);
  useTitle(leaderless ? 'No leader' : leader && well < servers.length ? count(servers.length - well, 'unhealthy server') : 'Cluster');
  const health = servers.length === 1 ? `${leader?.Name} is the only server` : `${num(well)} of ${count(servers.length, 'server')} ${well === 1 ? 'is' : 'are'} healthy`;
  const title = leaderless ? 'No cluster leader' : leader ? health : read.state === 'loading' ? '\u00a0' : 'Server health unavailable';
  const [mayRun, whyNot] = useMayWrite('operator'), maySave = useMayRead('acl', 'write');
  const writes = mayRun && local && !!leader;
  const actions = <>
    {maySave && leader && <Button onClick={() => void saveSnapshot(dc)}>Save a snapshot</Button>}
    {writes && well > 1 && <Button onClick={() => setDoing({ what: 'lead', id: '', name: '' })}>Transfer leadership…</Button>}
  </>;
  const isEmpty = (pool: Member[]) => !pool.length;
  return (
    <>
      <Top title={title} actions={actions}>
        {leaderless && 'Unless an election is in progress, the servers have no quorum.'}
        {leader && `Fault tolerance: ${tolerance}. Without a quorum, writes fail and DNS keeps serving the last known data. ${mayRun ? '' : whyNot}`}
      </Top>
      {leaderless && <QuorumLost />}
      <Section title="Servers" note={leader && `Raft, term ${num(leader.LastTerm)}`}>
        <Shown read={read} what="server health">{() => <Servers servers={servers} known={!!leader} onRemove={writes ? (server) => setDoing({ what: 'remove', id: server.ID, name: server.Name }) : undefined} />}</Shown>
      </Section>
      {local && (
        <Section title="Gossip pool" note={!!members.data?.length && `${of(1)} alive, ${of(4)} failed, ${of(3)} left${members.partial ? ' (filtered by ACLs)' : ''}`} right={<a href={to(dc, ['nodes'])}>All nodes</a>}>
          <Shown read={members} what="the members" empty={isEmpty}>{(pool) => <Pool dc={dc} pool={pool} partial={members.partial} onLeave={writes ? (name) => setDoing({ what: 'leave', id: '', name }) : undefined} />}</Shown>
        </Section>
      )}
      <div class="columns">
        <Datacenters />
        {local && <Section title="Versions"><Shown read={members} what="the members" empty={isEmpty}>{(pool) => <Versions pool={pool} />}</Shown></Section>}
      </div>
      {doing?.what === 'lead' && <LetLead servers={servers} onClose={() => { setDoing(null); read.again(); }} />}
      {doing?.what === 'leave' && <ForceLeave dc={dc} node={doing.name} server={members.data?.find((member) => member.Name === doing.name)?.Tags.role === 'consul'} onClose={() => { setDoing(null); members.again(); }} />}
      {doing?.what === 'remove' && <RemoveServer id={doing.id} name={doing.name} tolerance={tolerance} onClose={() => { setDoing(null); read.again(); }} />}
    </>
  );
}
