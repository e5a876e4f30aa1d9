// What does DNS answer for it now? Which instances are left out, and why?
import { useEffect, useState } from 'preact/hooks';
import { Deregister, Maintenance } from '../actions';
import { agent, api } from '../agent';
import { age, clock, count, num } from '../format';
import { dcOf, useRead, type Read } from '../live';
import { Filter, Mark, Section, Table, Tags, Top, useSteady } from '../parts';
import { useMay } from '../rights';
import { go, to, type Route } from '../route';
import type { Explained, Group, HealthEntry, InstanceRow, Instances } from '../shapes';
import { useTitle } from '../title';
import { nameOf } from '../words';
import { listQuery, NoneFits } from './services';

const shownReply = 8;

/** The records of a reply in dig's manner, and the steps that say most. */
function Answer({ route, name, tags, seen }: { route: Route; name: string; tags: string[]; seen?: Date }) {
  const [tag, setTag] = useState(''), [type, setType] = useState('A');
  const asked = nameOf(name, route.dc, tag);
  const read = useRead<Explained>('v1/dns/explain', { name: asked, type, at: seen?.getTime() }, {});
  const explained = read.data;
  const records = (explained?.Reply ?? '').replace(/\t+/g, '  ').split('\n').filter((line) => line && !line.startsWith(';') && line.toLowerCase().startsWith(asked.toLowerCase()));
  const topics = ['catalog', 'panic', 'failover', 'order', 'ttl', 'limit', 'chain', 'reply'];
  const left = (explained?.Instances ?? []).filter((instance) => !instance.Taken && (instance.Check || !tag));
  const bad = explained?.Rcode && explained.Rcode !== 'NOERROR';
  return (
    <section>
      <div class="section-head middle">
        <h2>Current DNS answer</h2>
        <div class="question">
          <select class="mono" aria-label="Name" value={tag} onChange={(event) => setTag(event.currentTarget.value)}>
            {['', ...tags].map((each) => <option value={each}>{nameOf(name, route.dc, each)}</option>)}
          </select>
          <select aria-label="Type" value={type} onChange={(event) => setType(event.currentTarget.value)}>{['A', 'AAAA', 'SRV', 'TXT'].map((each) => <option>{each}</option>)}</select>
        </div>
        <div class="right"><a href={to(route.dc, ['ask'], { name: asked, type })}>More lookup options</a></div>
      </div>
      <div class="answer">
        <pre class={`reply${bad ? ' bad' : ''}`}>{records.length ? records.slice(0, shownReply).join('\n') : explained ? (bad ? explained.Rcode : 'no records of this type') : ' '}{records.length > shownReply && <span class="quiet">{`\nand ${records.length - shownReply} more`}</span>}</pre>
        <dl class="facts">
          {left.length > 0 && <><dt>excluded</dt><dd>{left.slice(0, 3).map((instance) => `${instance.ID} on ${instance.Node}: ${instance.Output || instance.Check || 'no address for this type'}`).join('; ')}{left.length > 3 && `; and ${left.length - 3} more`}</dd></>}
          {explained?.Steps.filter((step) => topics.includes(step.Topic)).map((step) => <><dt>{step.Topic}</dt><dd>{step.Text}</dd></>)}
        </dl>
      </div>
    </section>
  );
}

function Groups({ route, name }: { route: Route; name: string }) {
  const read = useRead<Group[]>('v1/ui/instances', { dc: dcOf(route.dc), service: name, group: 'output', stale: '1' }, { every: 10 });
  if (!read.data?.length) return null;
  return (
    <Section title="Why instances are excluded" note="outputs that differ only in numbers and addresses are grouped">
      <Table label="Why instances are excluded" columns={[{ name: 'Output' }, { name: 'Instances', number: true }, { name: 'Distinguishing attributes' }]}>
        {read.data.map((group) => {
          // The longest part without a gap finds them all.
          const word = group.Output.split('…').sort((a, b) => b.length - a.length)[0]?.trim() ?? '';
          return (
            <tr key={group.Output}>
              <td class="out"><Mark state="critical" /><a class="light" href={to(route.dc, ['services', name], { filter: word ? `output:"${word.replaceAll('"', '')}"` : '' })}>{group.Output || 'no output'}</a></td>
              <td class="n">{num(group.Count)}</td>
              <td class="below">{group.Shared.length ? group.Shared.map((shared) => (
                <span class="shared"><a href={to(route.dc, ['services', name], { filter: shared.Key === 'tag' ? `tag:${shared.Value}` : `meta.${shared.Key}:${shared.Value}` })}>{shared.Key} {shared.Value}</a> <span class="quiet">{num(shared.Count)} of {num(group.Count)}</span></span>
              )) : <span class="quiet">none</span>}</td>
            </tr>
          );
        })}
      </Table>
    </Section>
  );
}

/** The checks of an instance with their whole output, and what can be done about it. */
function Open({ route, row, seen }: { route: Route; row: InstanceRow; seen?: Date }) {
  const quote = (text: string) => JSON.stringify(text);
  const read = useRead<HealthEntry[]>(`v1/health/service/${encodeURIComponent(row.Service)}`, {
    dc: dcOf(route.dc), stale: '1', filter: `Service.ID == ${quote(row.ID)} and Node.Node == ${quote(row.Node)}`, at: seen?.getTime(),
  });
  const entry = read.data?.[0];
  const [doing, setDoing] = useState<'rest' | 'leave' | ''>('');
  const checks = (entry?.Checks ?? []).slice().sort((a, b) => (a.Status === 'passing' ? 1 : 0) - (b.Status === 'passing' ? 1 : 0));
  const resting = checks.some((check) => check.CheckID === `_service_maintenance:${row.ID}`);
  const own = route.dc === agent.Datacenter && row.Node === agent.Node;
  const may = useMay('service', 'write', row.Service) && agent.MayWrite;
  return (
    <tr class="inside">
      <td colSpan={7}>
        <div class="body">
          <div>
            <Table label={`Checks of ${row.ID}`} columns={[{ name: 'Check' }, { name: 'Kind' }, { name: 'Output' }]}>
              {checks.map((check) => (
                <tr key={check.CheckID}>
                  <td><Mark state={check.Type === 'maintenance' ? 'maintenance' : check.Status} inline />{check.CheckID}</td>
                  <td class="second nowrap">{check.CheckID === 'serfHealth' ? 'gossip' : [check.Type, check.Interval && `every ${check.Interval}`].filter(Boolean).join(', ')}</td>
                  <td class="below out whole">{check.Output || check.Notes}</td>
                </tr>
              ))}
            </Table>
          </div>
          <div>
            <dl class="facts">
              <dt>Last health change</dt><dd>{row.Since ? clock(row.Since) : 'before this agent started'}</dd>
              <dt>Agent</dt><dd>{own ? `${agent.Node} (this agent)` : row.Node}</dd>
              <dt>Weight</dt><dd>{row.Weight}</dd>
              {Object.entries(row.Meta).map(([key, value]) => <><dt>{key}</dt><dd>{value}</dd></>)}
            </dl>
            {may ? (
              <div class="actions">
                {own && <button type="button" onClick={() => setDoing('rest')}>{resting ? 'End maintenance…' : 'Maintenance…'}</button>}
                <button type="button" onClick={() => setDoing('leave')}>Deregister…</button>
              </div>
            ) : <p class="second">{agent.MayWrite ? 'Changes require a token with write permission for this service.' : 'This agent does not accept writes from your address (allow_write_http_from).'}</p>}
            {doing === 'rest' && <Maintenance id={row.ID} name={row.ID} resting={resting} stays={row.ServiceInDns - (row.InDns ? 1 : 0)} of={row.ServiceRegistered} onClose={() => setDoing('')} />}
            {doing === 'leave' && <Deregister row={row} own={own} dc={route.dc} failed={entry?.Checks.some((check) => check.CheckID === 'serfHealth' && check.Status === 'critical') ?? false} onClose={() => setDoing('')} />}
          </div>
        </div>
      </td>
    </tr>
  );
}

export function InstanceTable({ route, read, open, ofNode }: { route: Route; read: Read<Instances>; open?: string; ofNode?: boolean }) {
  const { area, rows, offer } = useSteady(read.data?.Rows, (row) => `${row.Node}/${row.ID}`, location.search);
  return (
    <>
      {offer}
      <div ref={area}>
        <Table label="Instances" waiting={read.waiting} columns={[
          { name: 'Instance', width: 'w-16' }, ofNode ? { name: 'Service', width: 'w-12' } : { name: 'Node', width: 'w-12' }, { name: 'Address', width: 'w-address' }, { name: 'Tags', width: 'w-8' }, { name: 'Version', width: 'w-8' }, { name: 'DNS', width: 'w-dns' }, { name: 'Checks' },
        ]}>
          {rows.map((row) => {
            const key = `${row.Node}/${row.ID}`, opened = key === open;
            const self = to(route.dc, opened ? ['services', row.Service] : ['services', row.Service, 'instances', row.Node, row.ID]) + location.search;
            return (
              <>
                <tr key={key} class={opened ? 'opened' : ''}>
                  <td><Mark state={row.State} /><a class="line" href={self} aria-expanded={ofNode ? undefined : opened} title={row.ID}>{row.ID}</a></td>
                  <td class="off">{ofNode ? <a class="plain line" href={to(route.dc, ['services', row.Service])}>{row.Service}</a> : <a class="plain line" href={to(route.dc, ['nodes', row.Node])} title={row.Node}>{row.Node}</a>}</td>
                  <td class="mono"><span class="line" title={`${row.Address}:${row.Port}`}>{row.Address}{row.Port ? `:${row.Port}` : ''}</span></td>
                  <td class="off"><span class="line"><Tags tags={row.Tags} /></span></td>
                  <td class="second off"><span class="line">{row.Meta.version ?? ''}</span></td>
                  <td>{row.InDns ? 'in DNS' : 'excluded'}</td>
                  <td class={`below ${row.Failing && row.State !== 'maintenance' ? 'out' : 'second'}`}><span class="line" title={row.Failing?.Output}>{!row.Failing ? (row.Checks ? count(row.Checks, 'check passes', 'checks pass') : 'no checks') : row.State === 'maintenance' ? `in maintenance${row.Failing.Output && `: ${row.Failing.Output}`}` : `${row.Failing.Output || row.Failing.CheckID}`}</span></td>
                </tr>
                {opened && !ofNode && <Open key={`${key} open`} route={route} row={row} seen={read.at} />}
              </>
            );
          })}
        </Table>
      </div>
    </>
  );
}

function Missing({ route, name }: { route: Route; name: string }) {
  const near = useRead<{ Services: { Name: string }[] }>('v1/ui/find', { dc: dcOf(route.dc), q: name.slice(0, Math.max(2, name.length - 2)), stale: '1' });
  return (
    <>
      <Top path={<a href={to(route.dc, ['services'])}>Services</a>} title={`Service not found: ${name}`}>DNS answers <span class="mono">{nameOf(name, route.dc)}</span> with NXDOMAIN.</Top>
      <section><dl class="facts">
        <dt>Similar names</dt><dd>{near.data?.Services.length ? near.data.Services.map((service, i) => <>{i > 0 && ', '}<a href={to(route.dc, ['services', service.Name])}>{service.Name}</a></>) : 'none'}</dd>
        <dt>History</dt><dd><a href={to(route.dc, ['changes'], { filter: `service:${name}` })}>Changes to {name}</a></dd>
      </dl></section>
    </>
  );
}

export function Service({ route }: { route: Route }) {
  const [name = '', , node, id] = route.parts;
  const open = node && id ? `${node}/${id}` : undefined;
  const read = useRead<Instances>('v1/ui/instances', { ...listQuery(route), service: name }, { held: true });
  const all = read.data?.Registered ?? 0, inDns = read.data?.InDns ?? 0;
  const states = read.data?.States;
  useTitle(read.data && !inDns ? `${name} does not resolve` : inDns < all ? `${name}: ${num(inDns)} of ${num(all)}` : name);
  // An instance that is not on this page of the list is found by its name.
  const listed = !open || !read.data || read.data.Rows.some((row) => `${row.Node}/${row.ID}` === open);
  useEffect(() => {
    if (!listed && !route.query.get('filter') && id && node) go(`${to(route.dc, ['services', name, 'instances', node, id], { filter: `node:${node} ${id}` })}`, true);
  }, [listed]);
  if (read.data && read.data.Registered === undefined) return <Missing route={route} name={name} />;
  const left = all - inDns, rests = states?.Maintenance ?? 0;
  const newest = read.data?.Rows.filter((row) => !row.InDns && row.Since).map((row) => row.Since ?? '').sort().at(-1);
  const dashboard = agent.Dashboard.replaceAll('{{Service.Name}}', encodeURIComponent(name)).replaceAll('{{Datacenter}}', encodeURIComponent(route.dc));
  return (
    <>
      <Top path={<a href={to(route.dc, ['services'])}>Services</a>} actions={dashboard && <a class="button" href={new URL(dashboard, api).href} rel="noreferrer">Dashboard</a>}
        title={!read.data ? name : all === 1 ? `${name}: its only instance is ${inDns ? 'in DNS' : 'excluded from DNS'}` : inDns === all ? `${name}: all ${num(all)} instances are in DNS` : `${name}: ${num(inDns)} of ${num(all)} instances are in DNS`}>
        {left > 0 && !route.query.get('filter') && `${rests ? `${num(left - rests)} are critical, ${num(rests)} in maintenance` : `${num(left)} ${left === 1 ? 'is' : 'are'} critical`}${newest ? `. The last change was ${age(newest)} ago` : ''}.`}
      </Top>
      {left >= 10 && <Groups route={route} name={name} />}
      <Answer route={route} name={name} tags={read.data?.ServiceTags ?? []} seen={read.at} />
      <Section title="Instances">
        <Filter route={route} read={read} hint="Instance, node, address, or tag:v4" states={[
          { name: 'All', status: '', count: states?.All }, { name: 'Excluded', status: 'left-out', count: states?.LeftOut }, ...(states?.Warning ? [{ name: 'Warning', status: 'warning', count: states.Warning }] : []), ...(rests ? [{ name: 'Maintenance', status: 'maintenance', count: rests }] : []),
        ]} />
        <InstanceTable route={route} read={read} open={open} />
        {read.data && !read.data.Rows.length && <NoneFits route={{ ...route, parts: [name] }} what="instance" />}
      </Section>
    </>
  );
}
