// What does DNS answer for it now? Which instances are left out, and why?
import { useEffect, useRef, useState } from 'preact/hooks';
import { agent, api } from '../agent';
import { dcOf } from '../api';
import { age, count, num, term } from '../format';
import { useRead, type Read } from '../live';
import { Button, Filter, Mark, Names, Section, Table, Top } from '../parts';
import { go, to, type Route } from '../route';
import type { Explained, Group, Instances, Steering } from '../shapes';
import { Shown } from '../shown';
import { useTitle } from '../title';
import { isServed, nameOf, served, whyApiOnly } from '../words';
import { InstanceTable, instanceStates } from './instances';
import { listQuery, NoneFits } from './services';
import { steeredState, Targets } from './targets';

/** The records of a reply in dig's manner, and the steps that say most. */
function Answer({ route, name, tags, after }: { route: Route; name: string; tags: string[]; after?: string }) {
  const [tag, setTag] = useState(''), [type, setType] = useState('A'), [shownReply, setShownReply] = useState(8);
  const asked = nameOf(name, route.dc, tag);
  const read = useRead<Explained>('v1/dns/explain', { name: asked, type }, { after, every: 10, aside: true });
  const explained = read.data;
  const records = (explained?.Reply ?? '').replace(/\t+/g, '  ').split('\n').filter((line) => line && !line.startsWith(';') && line.toLowerCase().startsWith(asked.toLowerCase()));
  const topics = ['access', 'catalog', 'panic', 'failover', 'order', 'ttl', 'limit', 'chain', 'reply'];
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
        <div class="right"><a href={to(route.dc, ['ask'], { name: asked, type })}>Query options</a></div>
      </div>
      <Shown read={read} what="the DNS answer">{() => <div class="answer">
        <pre class={`reply${bad ? ' bad' : ''}`}>{records.length ? records.slice(0, shownReply).join('\n') : bad ? explained.Rcode : 'no records of this type'}{records.length > shownReply && <>{'\nand '}<Button class="plain" onClick={() => setShownReply(Infinity)}>{records.length - shownReply} more</Button></>}</pre>
        <dl class="facts">
          {left.length > 0 && <><dt>excluded</dt><dd>{count(left.length, 'instance')}; see below</dd></>}
          {explained?.Steps.filter((step) => topics.includes(step.Topic)).map((step) => <><dt>{step.Topic}</dt><dd>{step.Text}</dd></>)}
        </dl>
      </div>}</Shown>
    </section>
  );
}

function Groups({ route, name, excluded }: { route: Route; name: string; excluded: number }) {
  const read = useRead<Group[]>('v1/ui/instances', { dc: dcOf(route.dc), service: name, group: 'output', stale: '1' }, { every: 10, aside: true });
  if (!read.data?.length) return null;
  const others = read.data.reduce((rest, group) => rest - group.Count, excluded);
  return (
    <Section title="Why instances are excluded" note="outputs that differ only in numbers and addresses are grouped">
      <Table label="Why instances are excluded" columns={['Output', { name: 'Instances', number: true }, 'Distinguishing attributes']}>
        {read.data.map((group) => {
          // The longest part without a gap finds them all.
          const word = group.Output.split('…').sort((a, b) => b.length - a.length)[0]?.trim() ?? '';
          return (
            <tr key={group.Output}>
              <td class="out"><Mark state="critical" /><a class="light" href={to(route.dc, ['services', name], { filter: word ? term('output', word) : '' })}>{group.Output || 'no output'}</a></td>
              <td class="n">{num(group.Count)}</td>
              <td class="below">{group.Shared.length ? group.Shared.map((shared) => (
                <span class="shared"><a href={to(route.dc, ['services', name], { filter: term(shared.Key === 'tag' ? 'tag' : `meta.${shared.Key}`, shared.Value) })}>{shared.Key} {shared.Value}</a> <span class="quiet">{num(shared.Count)} of {num(group.Count)}</span></span>
              )) : <span class="quiet">none</span>}</td>
            </tr>
          );
        })}
      </Table>
      {others > 0 && <p class="more">{num(others)} more for other reasons: see <a href={to(route.dc, ['services', name], { status: 'left-out' })}>all excluded instances</a></p>}
    </Section>
  );
}

function Missing({ route, name }: { route: Route; name: string }) {
  const near = useRead<{ Services: { Name: string }[] }>('v1/ui/find', { dc: dcOf(route.dc), q: name.slice(0, Math.max(2, name.length - 2)), stale: '1' }, { aside: true });
  return (
    <>
      <Top path={<a href={to(route.dc, ['services'])}>Services</a>} title={`Service not found: ${name}`}>DNS answers <span class="mono">{nameOf(name, route.dc)}</span> with NXDOMAIN.</Top>
      <section><dl class="facts">
        <dt>Similar names</dt><dd><Shown read={near} what="the services">{({ Services: all }) => all.length ? all.map((service, i) => <>{i > 0 && ', '}<a href={to(route.dc, ['services', service.Name])}>{service.Name}</a></>) : 'none'}</Shown></dd>
        <dt>History</dt><dd><a href={to(route.dc, ['changes'], { filter: term('service', name) })}>Changes to {name}</a></dd>
      </dl></section>
    </>
  );
}

/** A name without instances of its own. */
function Alias({ route, name, steering, after }: { route: Route; name: string; steering: Read<Steering>; after?: string }) {
  return (
    <Shown read={steering} what={`the service ${name}`} page empty={(data) => !data.Targets.length}>{(data) => data.Targets.length ? (
      <>
        <Top path={<a href={to(route.dc, ['services'])}>Services</a>} title={`${name}: ${steeredState(data)}`}>This name has no {steering.partial && 'readable '}instances of its own.</Top>
        <Targets read={steering} />
        <Answer route={route} name={name} tags={[]} after={after} />
      </>
    ) : <Missing route={route} name={name} />}</Shown>
  );
}

function ServiceDetails({ route, read, page, steering }: { route: Route; read: Read<Instances>; page: Instances; steering: Read<Steering> }) {
  const [name = '', , node, id] = route.parts;
  const open = node && id ? `${node}/${id}` : undefined;
  const all = page.Registered ?? 0, inDns = served(page), left = all - inDns, rests = page.States.Maintenance ?? 0;
  const listed = page.Rows.some((row) => `${row.Node}/${row.ID}` === open), wasListed = useRef(''), loading = read.state === 'loading';
  useEffect(() => {
    if (!open || !node || !id || loading) return;
    if (listed) wasListed.current = open;
    // A link to an instance on a later page finds it by a filter. Otherwise, the user has moved on or the instance is gone.
    else if (wasListed.current !== open && !location.search) go(to(route.dc, ['services', ...route.parts], { filter: `${term('node', node)} ${term('', id)}` }), true);
    else go(to(route.dc, ['services', name]) + location.search, true);
  }, [open, listed, loading]);
  const lostTags = page.NotResolving?.filter((lost) => lost.length > name.length) ?? [];
  const newest = page.Rows.filter((row) => !isServed(row) && row.Since).map((row) => row.Since ?? '').sort().at(-1);
  const dashboard = agent.Dashboard.replaceAll('{{Service.Name}}', encodeURIComponent(name)).replaceAll('{{Datacenter}}', encodeURIComponent(route.dc));
  const instance = read.partial ? 'readable instance' : 'instance';
  const apiOnly = page.ApiOnly !== undefined, where = apiOnly || page.Steered ? 'healthy' : 'in DNS';
  const state = all === 1 ? `its only ${instance} is ${inDns ? where : apiOnly ? 'not healthy' : 'excluded from DNS'}` : `${left ? `${num(inDns)} of` : 'all'} ${count(all, instance)} ${inDns === 1 ? 'is' : 'are'} ${where}`;
  return (
    <>
      <Top path={<a href={to(route.dc, ['services'])}>Services</a>} title={`${name}: ${state}`} actions={dashboard && <a class="button" href={new URL(dashboard, api).href} rel="noreferrer">Dashboard</a>}>
        {apiOnly && `${whyApiOnly(name)}, so clients find this service through the API only. `}
        {page.Steered && steering.data && `Its name is ${steeredState(steering.data)}. `}
        {left > 0 && !route.query.get('filter') && `${count(left, 'instance is', 'instances are')} excluded${rests ? `, ${num(rests)} for maintenance` : ''}${newest ? `. The last change was ${age(newest)} ago` : ''}. `}
        {lostTags.length > 0 && <><strong class="bad">{read.partial ? 'No readable instance in DNS' : 'Not resolving now'}:</strong> <Names names={lostTags} shown={12} /></>}
      </Top>
      {(page.Steered || !!steering.data?.Subsets.length) && <Targets read={steering} />}
      {left >= 10 && <Groups route={route} name={name} excluded={left} />}
      {!apiOnly && <Answer route={route} name={name} tags={page.ServiceTags ?? []} after={read.index} />}
      <Section title="Instances">
        <Filter route={route} read={read} hint="Instance, node, address, or tag:v4" states={instanceStates(page)} />
        <InstanceTable route={route} read={read} open={open} />
        {!page.Rows.length && <NoneFits route={{ ...route, parts: [name] }} what="instance" />}
      </Section>
    </>
  );
}

export function Service({ route }: { route: Route }) {
  const name = route.parts[0] ?? '';
  const read = useRead<Instances>('v1/ui/instances', { ...listQuery(route), service: name }, { held: true });
  const all = read.data?.Registered ?? 0, inDns = served(read.data ?? {});
  const steering = useRead<Steering>('v1/ui/targets', { dc: dcOf(route.dc), service: name, stale: '1' }, { after: read.index, every: 5, aside: true });
  const targets = steering.data?.Targets ?? [];
  const fails = targets.length ? targets.every((target) => !target.Share && !target.Fault) : !inDns && !read.data?.Steered && steering.state !== 'loading';
  useTitle(read.data && fails && !read.partial && !steering.partial ? `${name} does not resolve` : inDns < all ? `${name}: ${num(inDns)} of ${num(all)}` : name);
  return (
    <Shown read={read} what={`the service ${name}`} page empty={(page) => page.Registered === undefined && !targets.length}>
      {(page) => page.Registered === undefined ? <Alias route={route} name={name} steering={steering} after={read.index} /> : <ServiceDetails route={route} read={read} page={page} steering={steering} />}
    </Shown>
  );
}
