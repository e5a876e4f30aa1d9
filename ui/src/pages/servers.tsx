// The servers on the overview, and what their health means for quorum.
import { dcOf } from '../api';
import { count, spaced } from '../format';
import { usePageState, useRead, type Read } from '../live';
import { Mark, Nothing, Section, Table } from '../parts';
import { to } from '../route';
import type { Health } from '../shapes';
import { Shown } from '../shown';

export interface Quorum {
  read: Read<Health>;
  known: boolean; // Only a leader knows the health of the servers.
  atRisk: boolean;
  verdict: string;
  reason: string;
}

export function useQuorum(dc: string): Quorum {
  const read = useRead<Health>('v1/operator/autopilot/health', { dc: dcOf(dc) }, { every: 5, accepts: [429], aside: true });
  if (usePageState().fault?.kind === 'leaderless') return { read, known: false, atRisk: true, verdict: 'No leader', reason: 'so writes fail' };
  if (!read.data?.Servers.some((server) => server.Leader)) {
    return { read, known: false, atRisk: false, verdict: 'Effect on quorum unknown', reason: read.state === 'forbidden' ? 'as it requires the permission operator:read' : 'as server health is unavailable' };
  }
  const voters = read.data.Servers.filter((server) => server.Voter), spare = read.data.FailureTolerance;
  const healthy = voters.filter((server) => server.Healthy).length, needed = Math.floor(voters.length / 2) + 1;
  const verdict = healthy < needed ? 'Quorum may be lost' : spare ? `Quorum survives ${count(spare, 'more failure')}` : 'One more failure loses quorum and stops writes';
  return { read, known: true, atRisk: !spare, verdict, reason: `with ${healthy} of ${count(voters.length, 'voter')} healthy and ${needed} needed` };
}

export function Servers({ dc, quorum: { read, known, atRisk, verdict, reason } }: { dc: string; quorum: Quorum }) {
  const servers = read.data?.Servers ?? [], unwell = servers.filter((server) => !server.Healthy).length;
  const note = !known ? 'Server health unavailable' : unwell ? `${unwell} of ${servers.length} unhealthy` : `Fault tolerance: ${read.data?.FailureTolerance}`;
  return (
    <Section title={<a class="plain" href={to(dc, ['cluster'])}>Servers</a>} right={read.data && note} bad={!known || unwell > 0}>
      <Shown read={read} what="server health">{() => !known ? <Nothing>Only a leader knows the health of the servers. <a href={to(dc, ['cluster'])}>What to do</a></Nothing> : <>
        <Table label="Servers" columns={['Server', 'Role', { name: 'Last contact', number: true }]}>
          {servers.map((server) => (
            <tr key={server.ID}>
              <td class="wrap"><Mark state={server.Healthy ? 'passing' : 'critical'} />{server.Name}</td>
              <td class="second nowrap">{server.Leader ? 'leader' : server.Voter ? 'follower' : 'non-voter'}</td>
              <td class="n second">{server.Leader ? '' : spaced(server.LastContact)}</td>
            </tr>
          ))}
        </Table>
        {(unwell > 0 || (atRisk && servers.length > 1)) && <p class="more">{verdict}, {reason}.</p>}
      </>}</Shown>
    </Section>
  );
}
