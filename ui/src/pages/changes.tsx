// Who registered, withdrew or failed, and when?
import { clock } from '../format';
import { useRead } from '../live';
import { Filter, Folded, Mark, Table, Top } from '../parts';
import { to, type Route } from '../route';
import type { Changes as Page } from '../shapes';
import { Shown } from '../shown';
import { useTitle } from '../title';
import { detailOf, linkOf, saying } from '../words';
import { isEmpty, listQuery, NoneFits } from './services';

export function Changes({ route }: { route: Route }) {
  const read = useRead<Page>('v1/ui/changes', listQuery(route), { held: true });
  const states = read.data?.States;
  useTitle('Changes');
  return (
    <Shown read={read} what="the changes" page empty={isEmpty(route)}>{(page) => <>
      <Top path={<a href={to(route.dc, ['overview'])}>Overview</a>} title="Changes">Changes seen by this agent since {clock(page.KeptSince)}.</Top>
      <Filter route={route} read={read} hint="Name, or service:web, tag:v2, node:app-*" states={[
        { name: 'All', status: '', count: states?.All }, { name: 'Failed', status: 'failed', count: states?.Failed }, { name: 'Registered', status: 'registered', count: states?.Registered }, { name: 'Left', status: 'deregistered', count: states?.Deregistered },
      ]} />
      <Table label="Changes" waiting={read.state === 'loading'} columns={[{ name: 'Name', width: 'w-16' }, { name: 'Time', width: 'w-time' }, { name: 'Kind', width: 'w-20' }, { name: 'Change', width: 'w-16' }, 'Detail']}>
        {page.Rows.map((change) => (
          <tr key={`${change.Index} ${change.Node} ${change.Name} ${change.Change}`}>
            <td><Mark state={change.State ?? 'unknown'} /><a class="line" href={linkOf(route.dc, change)} title={change.Name}>{change.Name}</a></td>
            <td class="second" title={`index ${change.Index}`}>{clock(change.Time)}</td>
            <td class="second off">{change.Kind === 'node' ? 'node' : <span class="whole">instance of {change.Service} on {change.Node}</span>}</td>
            <td>{saying(change)}</td>
            <td class="below out"><Folded title={detailOf(change)}>{detailOf(change)}</Folded></td>
          </tr>
        ))}
      </Table>
      {!page.Rows.length && <NoneFits route={route} what="change" />}
    </>}</Shown>
  );
}
