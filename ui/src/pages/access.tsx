// Who may do what: tokens, the policies they have, and roles, which are policies under one name.
import { useState } from 'preact/hooks';
import { Action } from '../actions';
import { send } from '../api';
import { clock, num } from '../format';
import { useRead, type Read } from '../live';
import { Command, Section, Table, Top } from '../parts';
import { useMayWrite } from '../rights';
import { to, type Route } from '../route';
import { Shown } from '../shown';
import { useTitle } from '../title';

interface Link {
  ID?: string;
  Name: string;
}
interface Entry {
  ID?: string;
  AccessorID?: string;
  Name?: string;
  Description: string;
  Policies?: Link[];
  Roles?: Link[];
  ServiceIdentities?: { ServiceName: string }[];
  NodeIdentities?: { NodeName: string; Datacenter: string }[];
  Rules?: string;
  ExpirationTime?: string;
  SecretID?: string;
}
type Lists = Record<'tokens' | 'policies' | 'roles', Entry[] | undefined>;
interface Kind {
  one: string;
  many: keyof Lists;
  means: string;
  fields: ('Name' | 'Description' | 'Rules' | 'ServiceIdentities' | 'NodeIdentities' | 'Policies' | 'Roles')[];
}
const kinds: Kind[] = [
  { one: 'token', many: 'tokens', means: 'credentials for services and users', fields: ['Description', 'ServiceIdentities', 'NodeIdentities', 'Policies', 'Roles'] },
  { one: 'policy', many: 'policies', means: 'named sets of rules', fields: ['Name', 'Description', 'Rules'] },
  { one: 'role', many: 'roles', means: 'named sets of policies', fields: ['Name', 'Description', 'ServiceIdentities', 'NodeIdentities', 'Policies'] },
];
const heads = { Name: 'Name', Description: 'Description', Rules: 'Rules', ServiceIdentities: 'Service identities', NodeIdentities: 'Node identities', Policies: 'Policies', Roles: 'Roles' };
const idOf = (entry: Entry) => entry.AccessorID ?? entry.ID ?? '';
const nameOf = (entry: Entry) => entry.Name ?? (entry.Description || idOf(entry));
// What is always there: the management policy and the token of those who send none.
const isFixed = (entry: Entry) => idOf(entry).startsWith('00000000-0000-0000-0000-0000000000');
const services = (entry: Entry) => (entry.ServiceIdentities ?? []).map((identity) => identity.ServiceName).join(', ');

function textOf(entry: Entry, field: Kind['fields'][number]): string {
  if (field === 'ServiceIdentities') return services(entry);
  if (field === 'NodeIdentities') return (entry.NodeIdentities ?? []).map((identity) => `${identity.NodeName} (${identity.Datacenter})`).join(', ');
  return field === 'Policies' || field === 'Roles' ? (entry[field] ?? []).map((link) => link.Name).join(', ') : entry[field] ?? '';
}

/** Which of those that there are it has. */
function Choice({ name, of, chosen, onChange }: { name: string; of?: Entry[]; chosen: Link[]; onChange: (chosen: Link[]) => void }) {
  const has = (entry: Entry) => chosen.some((link) => link.Name === entry.Name);
  return (
    <fieldset>
      <legend>{name}</legend>
      {of?.length ? of.map((entry) => (
        <label class="row"><input type="checkbox" checked={has(entry)} onChange={() => onChange(has(entry) ? chosen.filter((link) => link.Name !== entry.Name) : [...chosen, { Name: entry.Name ?? '' }])} />{entry.Name}</label>
      )) : <p>None yet.</p>}
    </fieldset>
  );
}

function Editor({ kind, entry, lists, onClose }: { kind: Kind; entry: Entry; lists: Lists; onClose: () => void }) {
  const id = idOf(entry);
  // A list has no rules: they are read with the policy itself.
  const whole = useRead<Entry>(id && kind.one === 'policy' ? `v1/acl/policy/${id}` : null, {}, { aside: true });
  const lacksRules = !!id && kind.one === 'policy' && !whole.data;
  const [changed, setChanged] = useState<Partial<Entry>>({}), [registers, setRegisters] = useState(services(entry));
  const now = { ...entry, ...whole.data, ...changed };
  const run = () => {
    if (lacksRules) return Promise.reject(new Error(`The policy's rules have not been read. ${whole.fault?.message ?? ''}`));
    const names = registers.split(/[\s,]+/).filter(Boolean), before = entry.ServiceIdentities ?? [];
    const ServiceIdentities = names.map((ServiceName) => before.find((identity) => identity.ServiceName === ServiceName) ?? { ServiceName });
    return send('PUT', `v1/acl/${kind.one}${id && `/${id}`}`, {}, { ...now, ...(kind.one !== 'policy' && { ServiceIdentities }), SecretID: undefined });
  };
  const secretOf = (answer: string) => (
    <><p>Copy this token and store it safely. It will not be shown again.</p><Command text={(JSON.parse(answer) as Entry).SecretID ?? ''} /></>
  );
  return (
    <Action title={id ? `Edit ${kind.one} ${nameOf(entry)}` : `New ${kind.one}`} verb={`${id ? 'Save' : 'Create'} ${kind.one}`} onClose={onClose} run={run} done={!id && kind.one === 'token' ? secretOf : undefined}>
      {kind.fields.map((field) => {
        if (field === 'Policies' || field === 'Roles') return <Choice name={field} of={lists[field === 'Roles' ? 'roles' : 'policies']} chosen={now[field] ?? []} onChange={(links) => setChanged({ ...changed, [field]: links })} />;
        if (field === 'NodeIdentities') return !!entry.NodeIdentities?.length && <p>Node identities: {textOf(entry, field)}</p>;
        if (field === 'ServiceIdentities') return <label>Service identities (may register these services and discover others)<input value={registers} placeholder="web, web-admin" spellcheck={false} onInput={(event) => setRegisters(event.currentTarget.value)} /></label>;
        const change = (event: { currentTarget: { value: string } }) => setChanged({ ...changed, [field]: event.currentTarget.value });
        return <label>{field}{field === 'Rules' ? <textarea rows={8} spellcheck={false} value={now.Rules ?? ''} placeholder={'service_prefix "" { policy = "read" }'} onInput={change} /> : <input value={now[field] ?? ''} onInput={change} />}</label>;
      })}
    </Action>
  );
}

const shownMax = 100;

function Entries({ kind, read, lists, words, own, writes, onChange }: { kind: Kind; read: Read<Entry[]>; lists: Lists; words: string; own?: string; writes: boolean; onChange: () => void }) {
  const [open, setOpen] = useState<Entry | null>(null), [leaving, setLeaving] = useState<Entry | null>(null);
  const columns = kind.fields.filter((field) => field !== 'Rules');
  const close = () => { setOpen(null); setLeaving(null); onChange(); };
  const fits = (entry: Entry) => [idOf(entry), ...columns.map((field) => textOf(entry, field))].join(' ').toLowerCase().includes(words.trim().toLowerCase());
  const found = (read.data ?? []).filter(fits).sort((a, b) => Number(idOf(b) === own) - Number(idOf(a) === own));
  const title = kind.many.replace(/^./, (first) => first.toUpperCase());
  return (
    <Section title={title} note={kind.means} right={writes && <button type="button" onClick={() => setOpen({ Description: '' })}>New {kind.one}…</button>}>
      <Shown read={read} what={`the ${kind.many}`}>{() => !found.length ? <p class="nothing">{words ? `No ${kind.many} match.` : 'None'}</p> : (
        <Table label={title} columns={[...columns.map((field) => ({ name: heads[field] })), { name: 'ID' }, { name: '' }]}>
          {found.slice(0, shownMax).map((entry) => (
            <tr key={idOf(entry)}>
              {columns.map((field, i) => <td class={i ? 'below' : ''}>{i ? textOf(entry, field) : writes ? <button type="button" class="plain" onClick={() => setOpen(entry)}>{nameOf(entry)}</button> : nameOf(entry)}{!i && idOf(entry) === own && <span class="second"> (your token)</span>}</td>)}
              <td class="mono off">{idOf(entry)}{entry.ExpirationTime && `, expires ${clock(entry.ExpirationTime)}`}</td>
              <td class="n">{writes && !isFixed(entry) && <button type="button" class="plain" aria-label={`Delete ${nameOf(entry)}…`} onClick={() => setLeaving(entry)}>Delete…</button>}</td>
            </tr>
          ))}
        </Table>
      )}</Shown>
      {found.length > shownMax && <p class="more">{num(found.length - shownMax)} more. Search to narrow the list.</p>}
      {open && <Editor kind={kind} entry={open} lists={lists} onClose={close} />}
      {leaving && <Action title={`Delete ${kind.one} ${nameOf(leaving)}?`} verb={`Delete ${kind.one}`} danger onClose={close} run={() => send('DELETE', `v1/acl/${kind.one}/${idOf(leaving)}`)}><p>The permissions it grants are revoked immediately.{idOf(leaving) === own && ' You are logged in with this token.'}</p></Action>}
    </Section>
  );
}

export function Access({ route }: { route: Route }) {
  const how = { every: 10 };
  const reads = { tokens: useRead<Entry[]>('v1/acl/tokens', {}, how), policies: useRead<Entry[]>('v1/acl/policies', {}, how), roles: useRead<Entry[]>('v1/acl/roles', {}, how) };
  const own = useRead<Entry>('v1/acl/token/self', {}, { aside: true }).data?.AccessorID;
  const lists = { tokens: reads.tokens.data, policies: reads.policies.data, roles: reads.roles.data };
  const [writes, whyNot] = useMayWrite('acl'), [words, setWords] = useState('');
  useTitle('ACLs');
  return (
    <Shown read={reads.tokens} what="the ACLs" page>{() => <>
      <Top title="ACLs" path={<a href={to(route.dc, ['cluster'])}>Cluster</a>}>A token has the permissions of its policies and roles. If several rules match a name, the most specific one applies. {!writes && whyNot}</Top>
      <div class="filter"><input type="search" data-key="f" aria-label="Search ACLs" placeholder="Name, description, identity or ID" value={words} spellcheck={false} onInput={(event) => setWords(event.currentTarget.value)} /></div>
      {kinds.map((kind) => <Entries key={kind.many} kind={kind} read={reads[kind.many]} lists={lists} words={words} own={own} writes={writes} onChange={() => Object.values(reads).forEach((read) => read.again())} />)}
    </>}</Shown>
  );
}
