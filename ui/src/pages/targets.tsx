// Where does a steered name lead, and with which shares?
import { count, num } from '../format';
import type { Read } from '../live';
import { Mark, Section, Table } from '../parts';
import { to } from '../route';
import type { Steering, Target } from '../shapes';
import { Shown } from '../shown';

export function steeredState({ Targets: targets }: Steering): string {
  const used = targets.filter((target) => target.Share > 0);
  if (!used.length) return 'steered, but no healthy target was found';
  return `steered to ${used.length === 1 ? used[0]?.Name : count(used.length, 'target')}`;
}

function noteOf(target: Target): string {
  return [
    target.Failover && (target.Share ? 'failover in use' : 'failover'), target.Share !== target.Weight && `configured: ${target.Weight} %`,
    target.Stale && 'stale data', target.Fault,
  ].filter(Boolean).join('; ');
}

function stateOf(target: Target) {
  if (!target.Weight) return 'left';
  if (!target.Healthy) return 'critical';
  return target.Healthy < target.Instances || target.Failover || target.Stale ? 'warning' : 'passing';
}

const Healthy = ({ of }: { of: { Healthy: number; Instances: number } }) => <>{num(of.Healthy)} <span class="quiet">of {num(of.Instances)}</span></>;

export function Targets({ read }: { read: Read<Steering> }) {
  return (
    <Shown read={read} what="the targets">{({ Targets: targets, Subsets: subsets }) => <>
      {targets.length > 0 && (
        <Section title="Targets" note="as its resolver and splitter divide the lookups now">
          <Table label="Targets" columns={[{ name: 'Target', width: 'w-36' }, { name: 'Share', width: 'w-count', number: true }, { name: 'Healthy', width: 'w-count', number: true }, 'Note']}>
            {targets.map((target) => (
              <tr>
                <td><Mark state={stateOf(target)} label={target.Weight ? stateOf(target) : 'unused'} /><a href={to(target.Datacenter, ['services', target.Service])}>{target.Name}</a></td>
                <td class="n">{target.Share} %</td>
                <td class="n">{target.Fault ? 'unknown' : <Healthy of={target} />}</td>
                <td class="below">{noteOf(target)}</td>
              </tr>
            ))}
          </Table>
        </Section>
      )}
      {subsets.length > 0 && (
        <Section title="Subsets">
          <Table label="Subsets" columns={[{ name: 'Subset', width: 'w-36' }, { name: 'Healthy', width: 'w-count', number: true }, 'Filter']}>
            {subsets.map((subset) => <tr key={subset.Name}><td>{subset.Name}</td><td class="n"><Healthy of={subset} /></td><td class="mono wrap below">{subset.Filter}</td></tr>)}
          </Table>
        </Section>
      )}
    </>}</Shown>
  );
}
