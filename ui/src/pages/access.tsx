// Access control: tokens, policies, roles and auth methods.
import { useState } from 'preact/hooks';
import { factsOf, idOf, kinds, nameOf, type Entry, type Kind } from '../acl';
import { agent } from '../agent';
import { dcOf, token } from '../api';
import { age, clock, num } from '../format';
import { useRead, type Read } from '../live';
import { Button, Input, Mark, Nothing, Section, Table, Top } from '../parts';
import { useMayWrite } from '../rights';
import { to, type Route } from '../route';
import { useShortened } from '../shortened';
import { Shown } from '../shown';
import { useTitle } from '../title';
import { Deletion, Viewer, type BindingRule } from './entry';
import { EntryEditor } from './entry-editor';
import { Methods, type Method } from './methods';

// What is always there: the management policy and the token of those who send none.
const isFixed = (entry: Entry) => idOf(entry).startsWith('00000000-0000-0000-0000-0000000000');

const endOf = (entry: Entry) => entry.ExpirationTime ? Date.parse(entry.ExpirationTime) : Number.MAX_SAFE_INTEGER;
const expiryOf = (entry: Entry) => !entry.ExpirationTime ? 'never' : endOf(entry) > Date.now() ? `in ${age(new Date(), endOf(entry))}` : 'expired';

// The agent's rule for its own tokens: the last quarter of the lifetime, at most 30 days. Workloads log in again by themselves.
function expiresSoon(entry: Entry): boolean {
  const end = endOf(entry);
  return !entry.AuthMethod && end - Date.now() < Math.min(30 * 86_400_000, (end - Date.parse(entry.CreateTime ?? '')) / 4);
}

const methodsTab = 'auth-methods';
const titleOf = (tab: string) => tab.replace('-', ' ').replace(/^./, (first) => first.toUpperCase());

// The dialog that is open.
interface Doing {
  what: 'open' | 'delete';
  kind: Kind;
  entry: Entry;
}

function Entries({ kind, read, found, self, writes, onDo }: { kind: Kind; read: Read<Entry[]>; found: Entry[]; self: Read<Entry>; writes: boolean; onDo: (doing: Doing) => void }) {
  const isToken = kind.one === 'token', own = self.data?.AccessorID;
  const rank = (entry: Entry) => idOf(entry) === own ? 0 : expiresSoon(entry) ? 1 : entry.AuthMethod ? 3 : 2;
  const { rows, more } = useShortened([...found].sort((a, b) => rank(a) - rank(b) || endOf(a) - endOf(b) || nameOf(a).localeCompare(nameOf(b))));
  // Until the token in use is known, it could be any of them.
  const mayDelete = (entry: Entry) => writes && !isFixed(entry) && (!isToken || (!!own && idOf(entry) !== own));
  return (
    <Section title={titleOf(kind.many)} note={kind.means} right={writes && <Button onClick={() => onDo({ what: 'open', kind, entry: { Description: '' } })}>New {kind.one}…</Button>}>
      <Shown read={read} what={`the ${kind.many}`}>{(all) => !found.length ? <Nothing>{all.length ? `No ${kind.many} match.` : 'None'}</Nothing> : (
        <Table label={titleOf(kind.many)} columns={[{ name: 'Name', width: 'w-28' }, 'Details', ...(isToken ? [{ name: 'Expires', width: 'w-since', number: true }] : []), { name: 'ID', width: 'w-28' }, { name: '', width: 'w-dns' }]}>
          {rows.map((entry) => (
            <tr key={idOf(entry)}>
              <td class="entry">
                {expiresSoon(entry) && <Mark state="warning" label="expires soon" />}
                <Button class="plain" onClick={() => onDo({ what: 'open', kind, entry })}>{nameOf(entry)}</Button>
                {idOf(entry) === own && <span class="second"> (your token)</span>}
              </td>
              <td class="below">
                {!isToken && entry.Description && <div>{entry.Description}</div>}
                {factsOf(entry).map(([label, text]) => <div><span class="quiet">{label}</span> {text}</div>)}
              </td>
              {isToken && <td class={`n${entry.ExpirationTime ? '' : ' quiet'}`} title={entry.ExpirationTime && clock(entry.ExpirationTime)}>{expiryOf(entry)}</td>}
              <td class="mono off">{idOf(entry)}</td>
              <td class="n">{mayDelete(entry) && <Button class="plain" aria-label={`Delete ${nameOf(entry)}…`} onClick={() => onDo({ what: 'delete', kind, entry })}>Delete…</Button>}</td>
            </tr>
          ))}
        </Table>
      )}</Shown>
      {more}
    </Section>
  );
}

export function Access({ route }: { route: Route }) {
  const how = { every: 10 };
  const reads = { tokens: useRead<Entry[]>('v1/acl/tokens', {}, how), policies: useRead<Entry[]>('v1/acl/policies', {}, how), roles: useRead<Entry[]>('v1/acl/roles', {}, how) };
  const kind = route.parts[0] === methodsTab ? undefined : kinds.find((each) => each.many === route.parts[0]) ?? kinds[0];
  const methods = useRead<Method[]>('v1/acl/auth-methods', {}, how), rules = useRead<BindingRule[]>(kind ? null : 'v1/acl/binding-rules', {}, how);
  const self = useRead<Entry>('v1/acl/token/self', {}, { aside: true });
  const lists = { tokens: reads.tokens.data, policies: reads.policies.data, roles: reads.roles.data };
  const [writes, whyNot] = useMayWrite('acl'), [words, setWords] = useState(''), [doing, setDoing] = useState<Doing>();
  const close = () => { setDoing(undefined); Object.values(reads).forEach((read) => read.again()); };
  useTitle('Access control');
  const fits = (...texts: (string | undefined)[]) => texts.join(' ').toLowerCase().includes(words.trim().toLowerCase());
  const found = (of: Kind) => lists[of.many]?.filter((entry) => fits(idOf(entry), entry.Name, entry.Description, ...factsOf(entry).map(([, text]) => text)));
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
        {kind ? <Entries key={kind.many} kind={kind} read={reads[kind.many]} found={found(kind) ?? []} self={self} writes={writes} onDo={setDoing} /> : (
          <Section title="Auth methods" note={<>let workloads log in for a token; change them with <code>pharos acl auth-method</code> and <code>binding-rule</code></>}>
            <Shown read={methods} what="the auth methods">{(all) => foundMethods?.length ? <Methods methods={foundMethods} rules={rules.data} tokens={tokens} /> : <Nothing>{all.length ? 'No auth methods match.' : 'None'}</Nothing>}</Shown>
          </Section>
        )}
      </>}</Shown>
      {reads.tokens.fault?.kind === 'forbidden' && yours && <p class="more">{yours}</p>}
      {doing?.what === 'open' && (writes ? <EntryEditor {...doing} lists={lists} onClose={close} /> : <Viewer {...doing} onClose={close} />)}
      {doing?.what === 'delete' && <Deletion {...doing} onClose={close} />}
    </>
  );
}

export function AccessOff() {
  useTitle('Access control');
  return <Top title="ACLs are disabled on this agent">It does not ask for tokens. <code>pharos setup secure</code> enables ACLs, TLS and gossip encryption.</Top>;
}
