// The instances of a service or of a node, and one of them in full.
import { Fragment } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { Deregister, isThisAgent, Maintenance } from '../actions';
import { dcOf } from '../api';
import { clock, count, hostPort } from '../format';
import { useRead, type Read } from '../live';
import { Button, Folded, Mark, Nothing, Table, Tags, type StateLink, useSteady } from '../parts';
import { useMayWrite } from '../rights';
import { to, type Route } from '../route';
import type { Check, HealthEntry, InstanceRow, Instances } from '../shapes';
import { Shown } from '../shown';
import { checkText, isServed } from '../words';

export function instanceStates({ States: states }: Instances): StateLink[] {
  const rare = [{ name: 'Warning', status: 'warning', count: states.Warning }, { name: 'Maintenance', status: 'maintenance', count: states.Maintenance }];
  return [{ name: 'All', status: '', count: states.All }, { name: 'Excluded', status: 'left-out', count: states.LeftOut }, ...rare.filter((state) => state.count)];
}

export function Checks({ label, checks }: { label: string; checks: Check[] }) {
  return (
    <Table label={label} columns={[{ name: 'Check', width: 'w-36' }, { name: 'Type', width: 'w-16' }, 'Output']}>
      {checks.toSorted((a, b) => Number(a.Status === 'passing') - Number(b.Status === 'passing')).map((check) => (
        <tr key={check.CheckID}>
          <td><Mark state={check.Type === 'maintenance' ? 'maintenance' : check.Status} />{check.Name}{check.Name !== check.CheckID && <div class="mono quiet">{check.CheckID}</div>}</td>
          <td class="second">{check.CheckID === 'serfHealth' ? 'gossip' : [check.Type, check.Interval && `every ${check.Interval}`].filter(Boolean).join(', ')}</td>
          <td class="below">{check.Output && <div class="out whole">{check.Output}</div>}{check.Notes && <div class="second whole">Notes: {check.Notes}</div>}</td>
        </tr>
      ))}
    </Table>
  );
}

function Controls({ dc, row, checks }: { dc: string; row: InstanceRow; checks: Check[] }) {
  const [doing, setDoing] = useState<'rest' | 'leave' | ''>(''), [may, whyNot] = useMayWrite('service', row.Service);
  const resting = checks.some((check) => check.CheckID === `_service_maintenance:${row.ID}`);
  const gossip = checks.find((check) => check.CheckID === 'serfHealth');
  if (!may) return <p class="second">{whyNot}</p>;
  return (
    <div class="actions">
      {(gossip || isThisAgent(dc, row.Node)) && <Button onClick={() => setDoing('rest')}>{resting ? 'End maintenance…' : 'Maintenance…'}</Button>}
      <Button onClick={() => setDoing('leave')}>Deregister…</Button>
      {doing === 'rest' && <Maintenance dc={dc} node={row.Node} row={row} drained={resting} onClose={() => setDoing('')} />}
      {doing === 'leave' && <Deregister row={row} dc={dc} member={!gossip ? 'none' : gossip.Status === 'critical' ? 'failed' : 'alive'} onClose={() => setDoing('')} />}
    </div>
  );
}

/** All that is registered of an instance, and what can be done about it. */
function Open({ dc, row, after }: { dc: string; row: InstanceRow; after?: string }) {
  const filter = `Service.ID == ${JSON.stringify(row.ID)} and Node.Node == ${JSON.stringify(row.Node)}`;
  const read = useRead<HealthEntry[]>(`v1/health/service/${encodeURIComponent(row.Service)}`, { dc: dcOf(dc), stale: '1', filter }, { after, every: 10, aside: true });
  const entry = read.data?.[0], place = useRef<HTMLTableRowElement>(null);
  useEffect(() => {
    place.current?.scrollIntoView({ block: 'nearest' });
    place.current?.previousElementSibling?.scrollIntoView({ block: 'nearest' });
  }, [!entry]);
  return (
    <tr class="inside" ref={place}>
      <td colSpan={7}>
        <div class="body">
          <div><Shown read={read} what="the checks">{() => entry?.Checks.length ? <Checks label={`Checks of ${row.ID}`} checks={entry.Checks} /> : <Nothing>No checks</Nothing>}</Shown></div>
          <div>
            <dl class="facts">
              <dt>ID</dt><dd class="mono">{row.ID}</dd>
              <dt>Node</dt><dd>{row.Node}{isThisAgent(dc, row.Node) && ' (this agent)'}</dd>
              <dt>Address</dt><dd class="mono">{hostPort(row.Address, row.Port)}</dd>
              {Object.entries(entry?.Service.TaggedAddresses ?? {}).map(([tag, { Address, Port }]) => <><dt>Address {tag}</dt><dd class="mono">{hostPort(Address, Port)}</dd></>)}
              {row.Tags.length > 0 && <><dt>Tags</dt><dd class="mono">{row.Tags.map((tag) => <div>{tag}</div>)}</dd></>}
              <dt>Status since</dt><dd>{row.Since ? clock(row.Since) : 'before this agent started'}</dd>
              <dt>Weight</dt><dd>{row.Weight}</dd>
              {Object.entries(row.Meta).map(([key, value]) => <><dt>{key}</dt><dd>{value}</dd></>)}
            </dl>
            {entry && <Controls dc={dc} row={row} checks={entry.Checks} />}
          </div>
        </div>
      </td>
    </tr>
  );
}

function checksText(row: InstanceRow): string {
  if (!row.Failing && !isServed(row)) return 'healthy, but it has no address or DNS may not read it';
  if (!row.Failing) return row.Checks ? count(row.Checks, 'check passes', 'checks pass') : 'no checks';
  if (row.State !== 'maintenance') return row.Failing.Output || checkText(row.Failing);
  return checkText(row.Failing) + (row.CriticalChecks ? `; ${count(row.CriticalChecks, 'critical check')}` : '');
}

export function InstanceTable({ route, read, open, ofNode }: { route: Route; read: Read<Instances>; open?: string; ofNode?: boolean }) {
  const { area, rows, offer } = useSteady(read, (row) => `${row.Node}/${row.ID}`);
  return (
    <>
      {offer}
      <div ref={area}>
        <Table label="Instances" waiting={read.state === 'loading'} columns={[
          { name: 'Instance', width: 'w-16' }, { name: ofNode ? 'Service' : 'Node', width: 'w-12' }, { name: 'Address', width: 'w-address' }, { name: 'Tags', width: 'w-16' }, { name: 'Version', width: 'w-8' }, { name: 'DNS', width: 'w-dns' }, 'Checks',
        ]}>
          {rows.map((row) => {
            const key = `${row.Node}/${row.ID}`, opened = key === open, other = ofNode ? row.Service : row.Node;
            const self = to(route.dc, opened ? ['services', row.Service] : ['services', row.Service, 'instances', row.Node, row.ID]) + (ofNode ? '' : location.search);
            return (
              <Fragment key={key}>
                <tr class={opened ? 'opened' : ''}>
                  <td class="whole-row"><Mark state={row.State} /><a class="line" href={self} aria-expanded={ofNode ? undefined : opened} title={row.ID}>{row.ID}</a></td>
                  <td><a class="plain line" href={to(route.dc, [ofNode ? 'services' : 'nodes', other])} title={other}>{other}</a></td>
                  <td class="mono"><span class="line" title={hostPort(row.Address, row.Port)}>{hostPort(row.Address, row.Port)}</span></td>
                  <td class="off"><Folded title={row.Tags.join('\n')}><Tags tags={row.Tags} /></Folded></td>
                  <td class="second off"><span class="line">{row.Meta.version ?? ''}</span></td>
                  <td>{row.InDns ? row.Steered ? 'steered' : 'in DNS' : row.ApiOnly ? 'API only' : 'excluded'}</td>
                  <td class={`below ${row.Failing && row.State !== 'maintenance' ? 'out' : 'second'}`}><Folded title={checksText(row)}>{checksText(row)}</Folded></td>
                </tr>
                {opened && !ofNode && <Open dc={route.dc} row={row} after={read.index} />}
              </Fragment>
            );
          })}
        </Table>
      </div>
    </>
  );
}
