// Datacenters with their distance, and how many services of each do not resolve.
import { agent } from '../agent';
import { dcOf } from '../api';
import { millis, num } from '../format';
import { useRead } from '../live';
import { Mark, Section, Table } from '../parts';
import { to } from '../route';
import type { Problems } from '../shapes';
import { Shown } from '../shown';

interface Coordinate {
  Vec: number[];
  Adjustment: number;
  Height: number;
}
interface Area {
  Datacenter: string;
  AreaID: string;
  Coordinates: { Node: string; Coord: Coordinate }[] | null;
}

// As Serf has it: the distance in space, the heights, and the adjustments unless they make it negative.
function seconds(a: Coordinate, b: Coordinate): number {
  const space = Math.sqrt(a.Vec.reduce((sum, value, i) => sum + (value - (b.Vec[i] ?? 0)) ** 2, 0)) + a.Height + b.Height;
  const adjusted = space + a.Adjustment + b.Adjustment;
  return adjusted > 0 ? adjusted : space;
}

function roundTrip(areas: Area[], dc: string): string {
  const of = (name: string) => areas.find((area) => area.Datacenter === name && area.AreaID === 'wan')?.Coordinates ?? [];
  const all = of(agent.Datacenter).flatMap((own) => of(dc).map((other) => seconds(own.Coord, other.Coord))).sort((a, b) => a - b);
  const median = all[Math.floor(all.length / 2)];
  return median === undefined || dc === agent.Datacenter ? '' : millis(median * 1000);
}

function Row({ dc, areas }: { dc: string; areas: Area[] }) {
  const read = useRead<Problems>('v1/ui/problems', { dc: dcOf(dc), limit: 1, stale: '1' }, { every: 10, aside: true });
  const missing = read.data?.Services.NotInDns ?? 0;
  const unknown = { loading: 'loading', stale: read.fault?.kind === 'leaderless' ? 'no leader' : 'stale', forbidden: 'no access', failed: 'unreachable', fresh: read.partial ? 'filtered' : '' }[read.state];
  const bad = unknown === 'unreachable' || unknown === 'no leader' || (!unknown && missing > 0);
  const state = bad ? 'critical' : unknown ? 'unknown' : read.data?.Critical ? 'warning' : 'passing';
  return (
    <tr>
      <td><Mark state={state} /><a href={to(dc, ['overview'])}>{dc}</a></td>
      <td class="n second" data-label="Round trip">{read.state === 'fresh' ? roundTrip(areas, dc) : ''}</td>
      <td class={`n ${bad ? 'bad' : 'second'}`} data-label="Not resolving" title={read.fault?.message}>{unknown || num(missing)}</td>
    </tr>
  );
}

export function Datacenters() {
  const read = useRead<string[]>('v1/catalog/datacenters', {}, { every: 60, aside: true });
  const areas = useRead<Area[]>(read.data && read.data.length > 1 ? 'v1/coordinate/datacenters' : null, {}, { every: 60, aside: true });
  return (
    <Section title="Datacenters">
      <Shown read={read} what="the datacenters">{(names) => (
        <Table label="Datacenters" columns={['Datacenter', { name: 'Round trip', number: true }, { name: 'Not resolving', number: true }]}>
          {names.map((name) => <Row key={name} dc={name} areas={areas.data ?? []} />)}
        </Table>
      )}</Shown>
    </Section>
  );
}
