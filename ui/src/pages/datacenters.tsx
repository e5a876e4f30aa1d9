// Datacenters with their distance, and how many services of each do not resolve.
import { agent } from '../agent';
import { millis, num } from '../format';
import { dcOf, useRead } from '../live';
import { Mark, Section, Table } from '../parts';
import { to } from '../route';
import type { Problems } from '../shapes';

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
  const read = useRead<Problems>('v1/ui/problems', { dc: dcOf(dc), limit: 1, stale: '1' }, { every: 30 });
  const missing = read.data?.Services.NotInDns;
  const state = read.error || missing ? 'critical' : 'passing';
  return (
    <tr>
      <td><Mark state={state} label={missing ? `${missing} services do not resolve` : state} /><a href={to(dc, ['overview'])}>{dc}</a></td>
      <td class="n second">{roundTrip(areas, dc)}</td>
      <td class={`n ${missing || read.error ? 'bad' : 'second'}`}>{read.error ? 'unreachable' : missing === undefined ? '' : num(missing)}</td>
    </tr>
  );
}

export function Datacenters({ dc }: { dc: string }) {
  const names = useRead<string[]>('v1/catalog/datacenters', {}, { every: 60 });
  const areas = useRead<Area[]>(names.data && names.data.length > 1 ? 'v1/coordinate/datacenters' : null, {}, { every: 60 });
  return (
    <Section title="Datacenters">
      <Table label="Datacenters" columns={[{ name: 'Datacenter' }, { name: 'Round trip', number: true }, { name: 'Not resolving', number: true }]}>
        {(names.data ?? [dc]).map((name) => <Row key={name} dc={name} areas={areas.data ?? []} />)}
      </Table>
    </Section>
  );
}
