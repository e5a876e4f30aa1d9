// Which services are there, and how many of their instances are in DNS?
import { dcOf } from '../api';
import { age, clock, num } from '../format';
import { useRead } from '../live';
import { Filter, Folded, Mark, Nothing, Table, Tags, Top, useSteady } from '../parts';
import { to, type Route } from '../route';
import type { PageOf, ServiceRow } from '../shapes';
import { Shown } from '../shown';
import { useTitle } from '../title';
import { checkText, served, whyApiOnly } from '../words';

/** The settings of a list, as the agent takes them. */
export const listQuery = (route: Route) => ({
  dc: dcOf(route.dc), stale: '1', filter: route.query.get('filter') ?? '', status: route.query.get('status') ?? '', sort: route.query.get('sort') ?? '', after: route.query.get('after') ?? '',
});

/** Whether a list has no rows although nothing is filtered. */
export const isEmpty = (route: Route) => (page: PageOf<unknown>) => !page.States.All && !route.query.get('filter');

export function Services({ route }: { route: Route }) {
  const read = useRead<PageOf<ServiceRow>>('v1/ui/services', listQuery(route), { held: true });
  const { area, rows, offer } = useSteady(read, (row) => row.Name);
  const states = read.data?.States;
  const missing = states?.NotInDns ?? 0;
  useTitle(missing && !route.query.get('filter') ? `${num(missing)} not in DNS` : 'Services');
  return (
    <Shown read={read} what="the services" page empty={isEmpty(route)}>{(page) => <>
      <Top title="Services" />
      <Filter route={route} read={read} hint="Name, or tag:v2, node:app-11" states={[
        { name: 'All', status: '', count: states?.All }, { name: 'Not resolving', status: 'not-in-dns', count: states?.NotInDns }, { name: 'Degraded', status: 'partly', count: states?.Partly },
        { name: 'Warning', status: 'warning', count: states?.Warning }, { name: 'Maintenance', status: 'maintenance', count: states?.Maintenance },
        ...(route.query.get('status') === 'critical' ? [{ name: 'Critical', status: 'critical', count: page.Total }] : []),
      ]} />
      {offer}
      <div ref={area}>
        <Table label="Services" route={route} waiting={read.state === 'loading'} columns={[
          { name: 'Service', width: 'w-20', sort: 'name' }, { name: 'In DNS', width: 'w-count', number: true, sort: 'status' }, { name: 'Tags', width: 'w-16' }, 'First failing check', { name: 'Changed', width: 'w-since', number: true, sort: 'changed' },
        ]}>
          {rows.map((row) => (
            <tr key={row.Name}>
              <td><Mark state={row.State} label={row.State === 'critical' ? 'does not resolve' : row.State} /><a class="line" href={to(route.dc, ['services', row.Name])} title={row.Name}>{row.Name}</a></td>
              <td class={`n${served(row) ? '' : ' bad'}`}>{num(served(row))} <span class="quiet">of {num(row.Registered)}</span>{row.ApiOnly !== undefined && <div class="quiet" title={whyApiOnly(row.Name)}>API only</div>}{row.Steered && <div class="quiet" title="A resolver or splitter decides which instances the name has">steered</div>}</td>
              <td class="off"><Folded title={row.Tags.join('\n')}><Tags tags={row.Tags} />{row.TagsTotal > row.Tags.length && <> <a href={to(route.dc, ['services', row.Name])}>and {num(row.TagsTotal - row.Tags.length)} more</a></>}</Folded></td>
              <td class="below out">{row.Failing && <Folded title={checkText(row.Failing)}>{row.Failing.Node}: {checkText(row.Failing)}</Folded>}</td>
              <td class="n second off" title={row.Since ? clock(row.Since) : undefined}>{age(row.Since)}</td>
            </tr>
          ))}
        </Table>
      </div>
      {!page.Rows.length && <NoneFits route={route} what="service" />}
    </>}</Shown>
  );
}

export function NoneFits({ route, what }: { route: Route; what: string }) {
  const filter = route.query.get('filter') ?? '', status = route.query.get('status') ?? '';
  const words = filter.split(' ').filter(Boolean);
  if (!filter && !status) return <Nothing>No {what}s.</Nothing>;
  const without = (query: Record<string, string>) => to(route.dc, [route.page, ...route.parts], query);
  return (
    <Nothing>
      No {what}s match {filter && <code>{filter}</code>}{filter && status && ' and '}{status && <>the state {status.replaceAll('-', ' ')}</>}.{' '}
      {words.length > 1 && <>Try without the last word: <a href={without({ filter: words.slice(0, -1).join(' '), status })}>{words.slice(0, -1).join(' ')}</a>. </>}
      <a href={without({})}>Show all</a>
    </Nothing>
  );
}
