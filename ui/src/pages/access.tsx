// Access control: tokens, policies, roles and auth methods.
import { useState } from 'preact/hooks';
import { agent } from '../agent';
import { dcOf, send, token } from '../api';
import { Action } from '../dialog';
import { age, clock, num } from '../format';
import { useRead, type Read } from '../live';
import { Button, Command, Input, Mark, Nothing, Section, Table, Top } from '../parts';
import { useMayWrite } from '../rights';
import { to, type Route } from '../route';
import { Shown } from '../shown';
import { useTitle } from '../title';
import { Methods, type Method, type Rule } from './methods';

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
  AuthMethod?: string;
  CreateTime?: string;
  ExpirationTime?: string;
  ExpirationTTL?: string;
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
const labels: Record<string, string> = { ServiceIdentities: 'services', NodeIdentities: 'nodes', Policies: 'policies', Roles: 'roles' };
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

const endOf = (entry: Entry) => entry.ExpirationTime ? Date.parse(entry.ExpirationTime) : Number.MAX_SAFE_INTEGER;
const expiryOf = (entry: Entry) => !entry.ExpirationTime ? 'never' : endOf(entry) > Date.now() ? `in ${age(new Date(), endOf(entry))}` : 'expired';

// The agent's rule for its own tokens: the last quarter of the lifetime, at most 30 days. Workloads log in again by themselves.
function expiresSoon(entry: Entry): boolean {
  const end = endOf(entry);
  return !entry.AuthMethod && end - Date.now() < Math.min(30 * 86_400_000, (end - Date.parse(entry.CreateTime ?? '')) / 4);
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
        if (field === 'ServiceIdentities') return <label>Service identities (may register these services and discover others)<Input value={registers} placeholder="web, web-admin" onValue={setRegisters} /></label>;
        const change = (event: { currentTarget: { value: string } }) => setChanged({ ...changed, [field]: event.currentTarget.value });
        return <label>{field}{field === 'Rules' ? <textarea rows={8} spellcheck={false} value={now.Rules ?? ''} placeholder={'service_prefix "" { policy = "read" }'} onInput={change} /> : <input value={now[field] ?? ''} onInput={change} />}</label>;
      })}
      {!id && kind.one === 'token' && <label>Lifetime (empty: never expires)<Input value={now.ExpirationTTL ?? ''} placeholder="30m, 720h" onValue={(value) => setChanged({ ...changed, ExpirationTTL: value.trim() || undefined })} /></label>}
    </Action>
  );
}

const shownMax = 100;
const methodsTab = 'auth-methods';
const titleOf = (tab: string) => tab.replace('-', ' ').replace(/^./, (first) => first.toUpperCase());

function Entries({ kind, read, found, lists, self, writes, onChange }: { kind: Kind; read: Read<Entry[]>; found: Entry[]; lists: Lists; self: Read<Entry>; writes: boolean; onChange: () => void }) {
  const [open, setOpen] = useState<Entry | null>(null), [leaving, setLeaving] = useState<Entry | null>(null);
  const isToken = kind.one === 'token', own = self.data?.AccessorID;
  const close = () => { setOpen(null); setLeaving(null); onChange(); };
  const rank = (entry: Entry) => idOf(entry) === own ? 0 : expiresSoon(entry) ? 1 : entry.AuthMethod ? 3 : 2;
  const sorted = [...found].sort((a, b) => rank(a) - rank(b) || endOf(a) - endOf(b) || nameOf(a).localeCompare(nameOf(b)));
  // Until the token in use is known, it could be any of them.
  const mayDelete = (entry: Entry) => writes && !isFixed(entry) && (!isToken || (!!own && idOf(entry) !== own));
  return (
    <Section title={titleOf(kind.many)} note={kind.means} right={writes && <Button onClick={() => setOpen({ Description: '' })}>New {kind.one}…</Button>}>
      <Shown read={read} what={`the ${kind.many}`}>{(all) => !found.length ? <Nothing>{all.length ? `No ${kind.many} match.` : 'None'}</Nothing> : (
        <Table label={titleOf(kind.many)} columns={[{ name: 'Name', width: 'w-28' }, 'Details', ...(isToken ? [{ name: 'Expires', width: 'w-since', number: true }] : []), { name: 'ID', width: 'w-28' }, { name: '', width: 'w-dns' }]}>
          {sorted.slice(0, shownMax).map((entry) => (
            <tr key={idOf(entry)}>
              <td class="entry">
                {expiresSoon(entry) && <Mark state="warning" label="expires soon" />}
                {writes ? <Button class="plain" onClick={() => setOpen(entry)}>{nameOf(entry)}</Button> : nameOf(entry)}
                {idOf(entry) === own && <span class="second"> (your token)</span>}
              </td>
              <td class="below">
                {kind.fields.slice(1).map((field) => textOf(entry, field) && <div><span class="quiet">{labels[field]}</span> {textOf(entry, field)}</div>)}
                {entry.AuthMethod && <div><span class="quiet">auth method</span> {entry.AuthMethod}</div>}
              </td>
              {isToken && <td class={`n${entry.ExpirationTime ? '' : ' quiet'}`} title={entry.ExpirationTime && clock(entry.ExpirationTime)}>{expiryOf(entry)}</td>}
              <td class="mono off">{idOf(entry)}</td>
              <td class="n">{mayDelete(entry) && <Button class="plain" aria-label={`Delete ${nameOf(entry)}…`} onClick={() => setLeaving(entry)}>Delete…</Button>}</td>
            </tr>
          ))}
        </Table>
      )}</Shown>
      {found.length > shownMax && <p class="more">{num(found.length - shownMax)} more. Search to narrow the list.</p>}
      {open && <Editor kind={kind} entry={open} lists={lists} onClose={close} />}
      {leaving && <Action title={`Delete ${kind.one} ${nameOf(leaving)}?`} verb={`Delete ${kind.one}`} danger onClose={close} run={() => send('DELETE', `v1/acl/${kind.one}/${idOf(leaving)}`)}><p>The permissions it grants are revoked immediately.</p></Action>}
    </Section>
  );
}

export function Access({ route }: { route: Route }) {
  const how = { every: 10 };
  const reads = { tokens: useRead<Entry[]>('v1/acl/tokens', {}, how), policies: useRead<Entry[]>('v1/acl/policies', {}, how), roles: useRead<Entry[]>('v1/acl/roles', {}, how) };
  const kind = route.parts[0] === methodsTab ? undefined : kinds.find((each) => each.many === route.parts[0]) ?? kinds[0];
  const methods = useRead<Method[]>('v1/acl/auth-methods', {}, how), rules = useRead<Rule[]>(kind ? null : 'v1/acl/binding-rules', {}, how);
  const self = useRead<Entry>('v1/acl/token/self', {}, { aside: true });
  const lists = { tokens: reads.tokens.data, policies: reads.policies.data, roles: reads.roles.data };
  const [writes, whyNot] = useMayWrite('acl'), [words, setWords] = useState('');
  useTitle('Access control');
  const fits = (...texts: (string | undefined)[]) => texts.join(' ').toLowerCase().includes(words.trim().toLowerCase());
  const found = (of: Kind) => lists[of.many]?.filter((entry) => fits(idOf(entry), entry.AuthMethod, ...of.fields.map((field) => textOf(entry, field))));
  const foundMethods = methods.data?.filter((method) => fits(method.Name, method.Type, method.Description));
  const tabs = [...kinds.map((each) => [each.many, found(each)] as const), [methodsTab, foundMethods] as const];
  const yours = token.get() && self.data && (self.data.ExpirationTime ? `Your token expires ${expiryOf(self.data).replace('expired', 'now')} (${clock(self.data.ExpirationTime)}). ` : 'Your token does not expire. ');
  return (
    <>
      <Shown read={reads.tokens} what="the ACLs" page>{(tokens) => <>
        <Top title="Access control">{dcOf(route.dc) && `These are the ACLs of ${agent.Datacenter}, this agent's datacenter. `}A token has the permissions of its policies and roles. {yours}{!writes && whyNot}</Top>
        <div class="filter">
          <Input type="search" data-key="f" aria-label="Search ACLs" placeholder="Name, description, identity, method or ID" value={words} onValue={setWords} />
          <div class="states">{tabs.map(([tab, rows]) => <a href={to(route.dc, ['acls', tab])} aria-current={tab === (kind?.many ?? methodsTab) ? 'true' : undefined}>{titleOf(tab)} <span>{rows && num(rows.length)}</span></a>)}</div>
        </div>
        {kind ? <Entries key={kind.many} kind={kind} read={reads[kind.many]} found={found(kind) ?? []} lists={lists} self={self} writes={writes} onChange={() => Object.values(reads).forEach((read) => read.again())} /> : (
          <Section title="Auth methods" note={<>let workloads log in for a token; change them with <code>pharos acl auth-method</code> and <code>binding-rule</code></>}>
            <Shown read={methods} what="the auth methods">{(all) => foundMethods?.length ? <Methods methods={foundMethods} rules={rules.data} tokens={tokens} /> : <Nothing>{all.length ? 'No auth methods match.' : 'None'}</Nothing>}</Shown>
          </Section>
        )}
      </>}</Shown>
      {reads.tokens.fault?.kind === 'forbidden' && yours && <p class="more">{yours}</p>}
    </>
  );
}

export function AccessOff() {
  useTitle('Access control');
  return <Top title="ACLs are disabled on this agent">It does not ask for tokens. <code>pharos setup secure</code> enables ACLs, TLS and gossip encryption.</Top>;
}
