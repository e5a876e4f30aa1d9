// The dialogs that show and delete one token, policy or role.
import type { ComponentChildren } from 'preact';
import { factsOf, idOf, nameOf, useWhole, type Entry, type Kind } from '../acl';
import { agent } from '../agent';
import { send } from '../api';
import { Action, Dialog } from '../dialog';
import { clock, count } from '../format';
import { useRead, type Read } from '../live';
import { Button } from '../parts';
import { useShortened } from '../shortened';
import { Shown } from '../shown';

export interface BindingRule {
  ID: string;
  Description: string;
  AuthMethod: string;
  Selector: string;
  BindType: string;
  BindName: string;
  BindVars?: { name: string };
}

/** Empty facts are left out. */
export function Facts({ facts }: { facts: (readonly [string, string | false | undefined])[] }) {
  return <dl class="facts">{facts.map(([label, text]) => text && <><dt>{label.replace(/^./, (first) => first.toUpperCase())}</dt><dd>{text}</dd></>)}</dl>;
}

export function allFactsOf(entry: Entry) {
  const { Name, Description, CreateTime, ExpirationTime } = entry;
  return [
    ['name', Name], ['description', Description], ...factsOf(entry), ['datacenters', entry.Rules !== undefined && !entry.Datacenters && 'all'],
    ['created', CreateTime && Date.parse(CreateTime) > 0 && clock(CreateTime)], ['expires', CreateTime && (ExpirationTime ? clock(ExpirationTime) : 'never')], ['ID', idOf(entry)],
  ] as const;
}

export function Whole({ entry }: { entry: Entry }) {
  return <>
    <Facts facts={[...allFactsOf(entry)]} />
    {entry.Rules !== undefined && (entry.Rules ? <pre class="stored" tabIndex={0}>{entry.Rules}</pre> : <p>It has no rules.</p>)}
  </>;
}

export const gone = (what: string) => `The ${what} has been deleted, or your token may no longer read it.`;

/** Shows what useWhole has read. */
export function Details<T>({ title, what, read, onClose, children }: { title: string; what: string; read: Read<T | null>; onClose: () => void; children: (data: T) => ComponentChildren }) {
  return (
    <Dialog title={title} onClose={onClose}>
      <div class="editor"><Shown read={read} what={`the ${what}`}>{(data) => (data ? children(data) : <p>{gone(what)}</p>)}</Shown></div>
      <div class="actions"><Button data-first onClick={onClose}>Close</Button></div>
    </Dialog>
  );
}

export interface EntryProps {
  kind: Kind;
  entry: Entry;
  onClose: () => void;
}

export function Viewer({ kind, entry, onClose }: EntryProps) {
  const read = useWhole<Entry>(`${kind.one}/${idOf(entry)}`);
  return <Details title={nameOf(entry)} what={kind.one} read={read} onClose={onClose}>{(whole) => <Whole entry={whole} />}</Details>;
}

/** `nameIfUser` returns false for a row that does not use the entry. */
function Users<Row>({ one, path, nameIfUser }: { one: string; path: string; nameIfUser: (row: Row) => string | false }) {
  const read = useRead<Row[]>(`v1/acl/${path}`, {}, { every: 3, aside: true });
  const names = (read.data ?? []).flatMap((row) => nameIfUser(row) || []), { rows, more } = useShortened(names.sort(), 10);
  return (
    <Shown read={read} what={`the ${one}s that use it`}>{() => !names.length ? <p>No {one} in {agent.Datacenter} uses it.</p> : <>
      <p>{count(names.length, `${one} uses`, `${one}s use`)} it:</p><ul>{rows.map((name) => <li>{name}</li>)}</ul>{more}
    </>}</Shown>
  );
}

export function Deletion({ kind, entry, onClose }: EntryProps) {
  const id = idOf(entry), links = (user: Entry) => [...user.Policies ?? [], ...user.Roles ?? []];
  const roleName = (role: Entry) => links(role).some((link) => link.ID === id) && nameOf(role);
  const roles = useRead<Entry[]>(kind.one === 'policy' ? 'v1/acl/roles' : null, {}, { every: 3, aside: true }).data?.filter(roleName).map(idOf) ?? [];
  const tokenName = (token: Entry) => {
    const through = links(token).find((link) => roles.includes(link.ID));
    return roleName(token) || (!!through && `${nameOf(token)} (through the role ${through.Name})`);
  };
  const ruleName = (rule: BindingRule) => rule.BindType === kind.one && rule.BindName === entry.Name && `${rule.Description || rule.ID} (auth method ${rule.AuthMethod})`;
  return (
    <Action title={`Delete ${kind.one} ${nameOf(entry)}?`} verb={`Delete ${kind.one}`} danger onClose={onClose} run={() => send('DELETE', `v1/acl/${kind.one}/${id}`)}>
      <p>The permissions it grants are revoked immediately.</p>
      {kind.one === 'policy' && <Users one="role" path="roles" nameIfUser={roleName} />}
      {kind.one !== 'token' && <><Users one="token" path="tokens" nameIfUser={tokenName} /><Users one="binding rule" path="binding-rules" nameIfUser={ruleName} /></>}
    </Action>
  );
}
