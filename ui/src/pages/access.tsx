// Who may do what: tokens, the policies they have, and roles, which are policies under one name.
import { useState } from 'preact/hooks';
import { agent } from '../agent';
import { clock } from '../format';
import { headers, token, url, useRead } from '../live';
import { Action } from '../actions';
import { Command, Mark, Section, Table, Top } from '../parts';
import { useMay } from '../rights';
import { to, type Route } from '../route';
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
  Rules?: string;
  ExpirationTime?: string;
  SecretID?: string;
}
type Lists = Record<'tokens' | 'policies' | 'roles', Entry[] | undefined>;
interface Kind {
  one: string;
  many: keyof Lists;
  means: string;
  fields: ('Name' | 'Description' | 'Rules' | 'ServiceIdentities' | 'Policies' | 'Roles')[];
}
const kinds: Kind[] = [
  { one: 'token', many: 'tokens', means: 'credentials for services and users', fields: ['Description', 'ServiceIdentities', 'Policies', 'Roles'] },
  { one: 'policy', many: 'policies', means: 'named sets of rules', fields: ['Name', 'Description', 'Rules'] },
  { one: 'role', many: 'roles', means: 'named sets of policies', fields: ['Name', 'Description', 'ServiceIdentities', 'Policies'] },
];
const heads = { Name: 'Name', Description: 'Description', Rules: 'Rules', ServiceIdentities: 'Service identities', Policies: 'Policies', Roles: 'Roles' };
const idOf = (entry: Entry) => entry.AccessorID ?? entry.ID ?? '';
const nameOf = (entry: Entry) => entry.Name ?? (entry.Description || idOf(entry));
// What is always there: the management policy and the token of those who send none.
const isFixed = (entry: Entry) => idOf(entry).startsWith('00000000-0000-0000-0000-0000000000');
const services = (entry: Entry) => (entry.ServiceIdentities ?? []).map((identity) => identity.ServiceName).join(', ');

function textOf(entry: Entry, field: Kind['fields'][number]): string {
  if (field === 'ServiceIdentities') return services(entry);
  return field === 'Policies' || field === 'Roles' ? (entry[field] ?? []).map((link) => link.Name).join(', ') : entry[field] ?? '';
}

async function write(method: string, path: string, body?: object): Promise<string> {
  const response = await fetch(url(path), { method, headers: headers(), body: body && JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return text;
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
  const whole = useRead<Entry>(id && kind.one === 'policy' ? `v1/acl/policy/${id}` : null);
  const [changed, setChanged] = useState<Partial<Entry>>({}), [registers, setRegisters] = useState(services(entry));
  const now = { ...entry, ...whole.data, ...changed };
  const run = () => {
    const names = registers.split(/[\s,]+/).filter(Boolean), before = entry.ServiceIdentities ?? [];
    const ServiceIdentities = names.map((ServiceName) => before.find((identity) => identity.ServiceName === ServiceName) ?? { ServiceName });
    return write('PUT', `v1/acl/${kind.one}${id && `/${id}`}`, { ...now, ...(kind.one !== 'policy' && { ServiceIdentities }), SecretID: undefined });
  };
  const secretOf = (answer: string) => (
    <><p>Copy this token and store it safely. It will not be shown again.</p><Command text={(JSON.parse(answer) as Entry).SecretID ?? ''} /></>
  );
  return (
    <Action title={id ? `Edit ${kind.one} ${nameOf(entry)}` : `New ${kind.one}`} verb={`${id ? 'Save' : 'Create'} ${kind.one}`} onClose={onClose} run={run} done={!id && kind.one === 'token' ? secretOf : undefined}>
      {kind.fields.map((field) => {
        if (field === 'Policies' || field === 'Roles') return <Choice name={field} of={lists[field === 'Roles' ? 'roles' : 'policies']} chosen={now[field] ?? []} onChange={(links) => setChanged({ ...changed, [field]: links })} />;
        if (field === 'ServiceIdentities') return <label>Service identities (may register these services and discover others)<input value={registers} placeholder="web, web-admin" spellcheck={false} onInput={(event) => setRegisters(event.currentTarget.value)} /></label>;
        const change = (event: { currentTarget: { value: string } }) => setChanged({ ...changed, [field]: event.currentTarget.value });
        return <label>{field}{field === 'Rules' ? <textarea rows={8} spellcheck={false} value={now.Rules ?? ''} placeholder={'service_prefix "" { policy = "read" }'} onInput={change} /> : <input value={now[field] ?? ''} onInput={change} />}</label>;
      })}
    </Action>
  );
}

function Entries({ kind, lists, writes, onChange }: { kind: Kind; lists: Lists; writes: boolean; onChange: () => void }) {
  const [open, setOpen] = useState<Entry | null>(null), [leaving, setLeaving] = useState<Entry | null>(null);
  const columns = kind.fields.filter((field) => field !== 'Rules');
  const close = () => { setOpen(null); setLeaving(null); onChange(); };
  const title = kind.many.replace(/^./, (first) => first.toUpperCase());
  return (
    <Section title={title} note={kind.means} right={writes && <button type="button" onClick={() => setOpen({ Description: '' })}>New {kind.one}…</button>}>
      {lists[kind.many]?.length === 0 ? <p class="nothing">None</p> : (
        <Table label={title} columns={[...columns.map((field) => ({ name: heads[field] })), { name: 'ID' }, { name: '' }]}>
          {lists[kind.many]?.map((entry) => (
            <tr key={idOf(entry)}>
              {columns.map((field, i) => <td class={i ? 'below' : ''}>{i ? textOf(entry, field) : writes ? <button type="button" class="plain" onClick={() => setOpen(entry)}>{nameOf(entry)}</button> : nameOf(entry)}</td>)}
              <td class="mono off">{idOf(entry)}{entry.ExpirationTime && `, expires ${clock(entry.ExpirationTime)}`}</td>
              <td class="n">{writes && !isFixed(entry) && <button type="button" class="plain" aria-label={`Delete ${nameOf(entry)}…`} onClick={() => setLeaving(entry)}>Delete…</button>}</td>
            </tr>
          ))}
        </Table>
      )}
      {open && <Editor kind={kind} entry={open} lists={lists} onClose={close} />}
      {leaving && <Action title={`Delete ${kind.one} ${nameOf(leaving)}?`} verb={`Delete ${kind.one}`} danger onClose={close} run={() => write('DELETE', `v1/acl/${kind.one}/${idOf(leaving)}`)}><p>The permissions it grants are revoked immediately.</p></Action>}
    </Section>
  );
}

export function Access({ route }: { route: Route }) {
  const reads = { tokens: useRead<Entry[]>('v1/acl/tokens'), policies: useRead<Entry[]>('v1/acl/policies'), roles: useRead<Entry[]>('v1/acl/roles') };
  const lists = { tokens: reads.tokens.data, policies: reads.policies.data, roles: reads.roles.data };
  const writes = useMay('acl', 'write') && agent.MayWrite;
  useTitle('Access');
  return (
    <>
      <Top title="Access" path={<a href={to(route.dc, ['cluster'])}>Cluster</a>}>{reads.tokens.error?.message ?? 'A token has the permissions of its policies and roles. If several rules match a name, the most specific one applies.'}</Top>
      {!reads.tokens.error && kinds.map((kind) => <Entries key={kind.many} kind={kind} lists={lists} writes={writes} onChange={() => Object.values(reads).forEach((read) => read.again())} />)}
    </>
  );
}

/** Takes a token for this tab; without one the page shows what everybody may see. */
export function LogIn({ onDone }: { onDone: () => void }) {
  const [secret, setSecret] = useState(''), [error, setError] = useState('');
  useTitle('Log in');
  const submit = async (event: Event) => {
    event.preventDefault();
    const response = secret ? await fetch(url('v1/acl/token/self'), { headers: { 'X-Consul-Token': secret } }).catch(() => null) : null;
    if (!response?.ok) return setError(!secret ? 'Enter a token.' : response ? 'The agent does not recognize this token.' : 'The agent is not responding.');
    token.set(secret);
    onDone();
  };
  return (
    <div class="login">
      <h1>Log in to {agent.Datacenter}</h1>
      <p>This agent requires a token. Ask your administrator for one, or use the value of <code>CONSUL_HTTP_TOKEN</code>.</p>
      <form onSubmit={(event) => void submit(event)}>
        <label>Token<input type="password" autocomplete="current-password" aria-describedby="why" aria-invalid={!!error} value={secret} onInput={(event) => setSecret(event.currentTarget.value.trim())} /></label>
        <div id="why" class="bad error" role="alert">{error && <><Mark state="critical" label="error" inline />{error}</>}</div>
        <button class="main">Log in</button>
      </form>
      <p>The token is stored in this tab until you close it.</p>
    </div>
  );
}
