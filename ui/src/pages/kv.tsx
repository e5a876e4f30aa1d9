// Which keys are there, what do they hold, and who has locked them?
import { useMemo, useState } from 'preact/hooks';
import { download } from '../actions';
import { agent } from '../agent';
import { dcOf, token } from '../api';
import { Action } from '../dialog';
import { octets } from '../format';
import { Button, Filter, Nothing, Section, Table, Top, useSteady } from '../parts';
import { useMayWrite } from '../rights';
import { go, to, withQuery, type Route } from '../route';
import type { KeyEntry, PageOf } from '../shapes';
import { operands, quote } from '../shell';
import { Shown } from '../shown';
import { deleteFolder, deleteKey, useEntry, useNames } from '../store';
import { useTitle } from '../title';
import { fromBase64 } from '../values';
import { Editor, Value } from './editor';
import { Holder } from './sessions';

const isFolder = (name: string) => name.endsWith('/');
const folderOf = (name: string) => name.slice(0, name.lastIndexOf('/') + 1);
const parentOf = (prefix: string) => folderOf(prefix.slice(0, -1));
const toFolder = (dc: string, prefix: string) => to(dc, ['kv'], { prefix });
const toKey = (dc: string, key: string) => to(dc, ['kv'], { key });

// The command would drop a leading slash.
const deleteCommand = (dc: string, options: string, name: string) => (name.startsWith('/') ? undefined : `pharos kv delete ${dcOf(dc) ? `-datacenter=${quote(dc)} ` : ''}${options} ${operands(name)}`);

function Path({ dc, prefix }: { dc: string; prefix: string }) {
  const parts = prefix.split('/').slice(0, -1);
  return <><a href={toFolder(dc, '')}>Keys</a>{parts.map((part, i) => <> / <a href={toFolder(dc, `${parts.slice(0, i + 1).join('/')}/`)}>{part || '(no name)'}</a></>)}</>;
}

const rowsMax = 100;

/** The agent sends all names of a folder, so they are filtered and paged here. */
function pageOf(names: string[], prefix: string, query: URLSearchParams): PageOf<string> {
  const words = (query.get('filter') ?? '').toLowerCase().split(' ').filter(Boolean), status = query.get('status'), after = query.get('after');
  const matching = names.filter((name) => words.every((word) => name.slice(prefix.length).toLowerCase().includes(word)));
  const folders = matching.filter((name) => name !== prefix && isFolder(name)), keys = matching.filter((name) => name === prefix || !isFolder(name));
  const found = status === 'folders' ? folders : status === 'keys' ? keys : matching;
  const Before = after ? found.indexOf(after) + 1 || found.findLastIndex((name) => name < after) + 1 : 0, Rows = found.slice(Before, Before + rowsMax);
  return { Total: found.length, Before, Rows, Previous: found[Before - rowsMax - 1] ?? '', Next: Before + rowsMax < found.length ? Rows.at(-1) ?? '' : '', States: { All: matching.length, Folders: folders.length, Keys: keys.length } };
}

function Folder({ route, prefix }: { route: Route; prefix: string }) {
  const { dc } = route, read = useNames(dc, prefix);
  const page = useMemo(() => read.data && pageOf(read.data, prefix, route.query), [read.data, route]), states = page?.States;
  const { area, rows, offer } = useSteady({ ...read, data: page }, (name) => name);
  const [writes] = useMayWrite('key', prefix), [doing, setDoing] = useState<'create' | 'delete' | ''>('');
  // A token may be able to write only to a folder that does not exist yet.
  const creates = writes || (!prefix && agent.MayWrite && !!token.get());
  useTitle(prefix || 'Keys');
  return <>
    <Shown read={read} what="the keys" page empty={(names) => !names.length && !token.get()} needs="the permission key:read">{(names) => <>
      <Top path={prefix && <Path dc={dc} prefix={parentOf(prefix)} />} title={<span class="whole">{prefix || 'Keys'}</span>} actions={<>
        {!prefix && <a class="button" href={to(dc, ['sessions'])}>Sessions</a>}
        {creates && <Button onClick={() => setDoing('create')}>New key…</Button>}
        {writes && prefix && names.length > 0 && <Button onClick={() => setDoing('delete')}>Delete folder…</Button>}
      </>} />
      {!names.length ? <Nothing>{read.partial ? 'ACLs hide the keys in this folder. An ACL token with the permission key:read is required.' : 'No keys.'}</Nothing> : <>
        <Filter route={route} read={{ ...read, data: page }} hint="Name in this folder" states={[
          { name: 'All', status: '', count: states?.All }, { name: 'Folders', status: 'folders', count: states?.Folders }, { name: 'Keys', status: 'keys', count: states?.Keys },
        ]} />
        {offer}
        <div ref={area}>
          <Table label="Keys" columns={['Name', { name: 'Kind', width: 'w-count' }]}>
            {rows.map((name) => {
              const own = name === prefix, folder = !own && isFolder(name);
              return (
                <tr key={name}>
                  <td><a class="whole" href={(folder ? toFolder : toKey)(dc, name)}>{own ? name : name.slice(prefix.length)}</a></td>
                  <td class="second">{own ? "this folder's key" : folder ? 'folder' : 'key'}</td>
                </tr>
              );
            })}
          </Table>
        </div>
        {!page?.Rows.length && <Nothing>No {read.partial && 'readable '}names match. <a href={withQuery(route, { filter: '', status: '' })}>Show all</a></Nothing>}
      </>}
    </>}</Shown>
    {doing === 'create' && <Editor dc={dc} name={prefix} onSaved={(key) => go((isFolder(key) ? toFolder : toKey)(dc, key))} onClose={() => setDoing('')} />}
    {doing === 'delete' && (
      <Action title={`Delete folder ${prefix}?`} verb="Delete folder" danger command={deleteCommand(dc, '-recurse', prefix)} onClose={() => setDoing('')} run={() => deleteFolder(dc, prefix).then(() => go(toFolder(dc, parentOf(prefix))))}>
        <p>This deletes every key in {dc} that starts with <code class="whole">{prefix}</code>, including subfolders, locked keys and keys that the filter hides. It cannot be undone.</p>
      </Action>
    )}
  </>;
}

function Key({ dc, name }: { dc: string; name: string }) {
  const read = useEntry(dc, name), base64 = read.data?.Value ?? '', bytes = useMemo(() => fromBase64(base64), [base64]);
  const [writes, whyNot] = useMayWrite('key', name), [editing, setEditing] = useState(false), [leaving, setLeaving] = useState<KeyEntry>();
  const folder = folderOf(name), path = <Path dc={dc} prefix={folder} />;
  useTitle(name);
  // The dialogs stay open, whatever happens to the key.
  return <>
    <Shown read={read} what={`the key ${name}`} page>{(entry) => !entry ? <Top path={path} title={`Key not found: ${name}`} /> : <>
      <Top path={path} title={<span class="whole">{name}</span>} actions={<>
        {writes && <Button onClick={() => setEditing(true)}>Edit…</Button>}
        <Button onClick={() => download(new Blob([bytes], { type: 'application/octet-stream' }), name.slice(folder.length) || 'value')}>Download</Button>
        {writes && <Button onClick={() => setLeaving(entry)}>Delete…</Button>}
      </>}>{!writes && whyNot}</Top>
      <div class="columns wide-left">
        <Section title="Value" note={octets(bytes.length)}><Value entry={entry} /></Section>
        <div>
          {entry.Session && <Holder key={entry.Session} dc={dc} id={entry.Session} />}
          <Section title="Details">
            <dl class="facts">
              <dt>Flags</dt><dd>{entry.Flags}</dd>
              <dt>Create index</dt><dd>{entry.CreateIndex}</dd>
              <dt>Modify index</dt><dd>{entry.ModifyIndex}</dd>
              <dt>Lock index</dt><dd>{entry.LockIndex}{!entry.Session && ', not locked'}</dd>
            </dl>
          </Section>
        </div>
      </div>
    </>}</Shown>
    {editing && <Editor dc={dc} name={name} entry={read.data} onClose={() => { setEditing(false); read.again(); }} />}
    {leaving && (
      <Action title={`Delete key ${name}?`} verb="Delete key" danger command={deleteCommand(dc, `-cas -modify-index=${leaving.ModifyIndex}`, name)} onClose={() => setLeaving(undefined)} run={() => deleteKey(dc, leaving).then(() => go(toFolder(dc, folder)))}>
        <p>This deletes only this key in {dc}. It cannot be undone. {leaving.Session && <strong class="bad">The key is locked, and its holder loses the lock.</strong>}</p>
      </Action>
    )}
  </>;
}

export function Store({ route }: { route: Route }) {
  const key = route.query.get('key'), asked = route.query.get('prefix') ?? '';
  // Without its slash, `app` would include `apple`.
  const prefix = !asked || isFolder(asked) ? asked : `${asked}/`;
  return key ? <Key key={key} dc={route.dc} name={key} /> : <Folder key={prefix} route={route} prefix={prefix} />;
}
