// Writes a token, policy or role, but never over a version that the user has not seen.
import { useState } from 'preact/hooks';
import { idOf, nameOf, save, useWhole, type Entry, type Link, type Lists } from '../acl';
import { Action, Warning } from '../dialog';
import type { Read } from '../live';
import { Button, Command, Input } from '../parts';
import { allFactsOf, Details, Facts, gone, Whole, type EntryProps } from './entry';

// What the form's fields hold. All other members are saved as they were read.
interface Draft {
  Name?: string;
  Description: string;
  Rules?: string;
  Policies: Link[];
  Roles: Link[];
  services: string;
}
const texts = ['Name', 'Description', 'Rules'] as const;

const draftOf = ({ Name, Description, Rules, Policies = [], Roles = [], ServiceIdentities = [] }: Entry): Draft => (
  { Name, Description, Rules, Policies, Roles, services: ServiceIdentities.map((identity) => identity.ServiceName).join(', ') }
);
const servicesOf = (draft: Draft) => [...new Set(draft.services.split(/[\s,]+/).filter(Boolean))];

function entryOf(base: Entry, draft: Draft): Entry {
  const { Name, Description, Rules, Policies, Roles } = draft;
  // An identity keeps its datacenters.
  const ServiceIdentities = servicesOf(draft).flatMap((ServiceName) => {
    const stored = base.ServiceIdentities?.filter((identity) => identity.ServiceName === ServiceName);
    return stored?.length ? stored : [{ ServiceName }];
  });
  // The API refuses members that a kind does not have, even if they are empty.
  const unlessEmpty = <T,>(list: T[]) => (list.length ? list : undefined);
  return { ...base, Name, Description, Rules, Policies: unlessEmpty(Policies), Roles: unlessEmpty(Roles), ServiceIdentities: unlessEmpty(ServiceIdentities) };
}

/** `theirs` with the changes that led from `base` to `mine`. What someone else has removed stays removed. */
function merge(base: Draft, mine: Draft, theirs: Draft): Draft {
  const mergeList = <T,>(listOf: (draft: Draft) => T[], keyOf: (item: T) => string) => {
    const has = (draft: Draft, item: T) => listOf(draft).some((each) => keyOf(each) === keyOf(item));
    return [...listOf(theirs).filter((item) => has(mine, item) || !has(base, item)), ...listOf(mine).filter((item) => !has(base, item) && !has(theirs, item))];
  };
  return {
    ...theirs, ...Object.fromEntries(texts.filter((field) => mine[field] !== base[field]).map((field) => [field, mine[field]])),
    Policies: mergeList((draft) => draft.Policies, (link) => link.ID), Roles: mergeList((draft) => draft.Roles, (link) => link.ID), services: mergeList(servicesOf, String).join(', '),
  };
}

// The API takes Go's durations, which have no days. The list shows `30 d` and `5 min`.
const durationOf = (text: string) => text.replace(/\s/g, '').replace('min', 'm').replace(/(\d*\.?\d+)d/g, (_, days: string) => `${Number(days) * 24}h`);

/** Which of those that there are it has. A chosen one that has been deleted is still offered, to be unchecked. */
function Choice({ name, of, chosen, onChange }: { name: string; of?: Entry[]; chosen: Link[]; onChange: (chosen: Link[]) => void }) {
  const known = (of ?? []).map((entry) => ({ ID: idOf(entry), Name: nameOf(entry) })), has = (links: Link[], link: Link) => links.some(({ ID }) => ID === link.ID);
  const all = [...known, ...chosen.filter((link) => !has(known, link))];
  return (
    <fieldset>
      <legend>{name}</legend>
      {all.map((link) => (
        <label key={link.ID} class="row"><input type="checkbox" checked={has(chosen, link)} onChange={() => onChange(has(chosen, link) ? chosen.filter(({ ID }) => ID !== link.ID) : [...chosen, link])} />{link.Name}</label>
      ))}
      {!of ? <p>The list has not been read.</p> : !all.length && <p>None yet.</p>}
    </fieldset>
  );
}

const secretOf = (answer: string) => (
  <><p>Copy this token and store it safely. It will not be shown again.</p><Command text={(JSON.parse(answer) as Entry).SecretID ?? ''} /></>
);
const editedFacts = ['name', 'description', 'policies', 'roles'];

type Props = EntryProps & { lists: Lists };

/** `entry` is what the form starts with; `stored` follows it, unless it is new. */
function Form({ kind, entry, lists, stored, onClose }: Props & { stored?: Read<Entry | null> }) {
  // `base` is the version that saving replaces.
  const [base, setBase] = useState(entry), [draft, setDraft] = useState(() => draftOf(entry)), [lifetime, setLifetime] = useState('');
  const set = (change: Partial<Draft>) => setDraft({ ...draft, ...change });
  const isNewToken = !stored && kind.one === 'token', theirs = stored?.data, conflicts = !!theirs && theirs.Hash !== base.Hash;
  const run = () => save(kind, { ...entryOf(base, draft), ExpirationTTL: durationOf(lifetime) || undefined }).finally(stored?.again);
  const overwritten = texts.filter((field) => new Set([base[field], draft[field], theirs?.[field]]).size === 3);
  return (
    <Action title={stored ? `Edit ${kind.one} ${nameOf(base)}` : `New ${kind.one}`} verb={`${stored ? 'Save' : 'Create'} ${kind.one}`} onClose={onClose} run={run} done={isNewToken ? secretOf : undefined}>
      <div class="editor">
        {kind.one !== 'token' && <label>Name<Input value={draft.Name ?? ''} onValue={(Name) => set({ Name })} /></label>}
        <label>Description<input value={draft.Description} onInput={(event) => set({ Description: event.currentTarget.value })} /></label>
        {kind.one === 'policy' ? <label>Rules<textarea rows={8} spellcheck={false} value={draft.Rules ?? ''} placeholder={'service_prefix "" { policy = "read" }'} onInput={(event) => set({ Rules: event.currentTarget.value })} /></label> : <>
          <label>Service identities (may register these services and discover others)<Input value={draft.services} placeholder="web, web-admin" onValue={(services) => set({ services })} /></label>
          <Choice name="Policies" of={lists.policies} chosen={draft.Policies} onChange={(Policies) => set({ Policies })} />
        </>}
        {kind.one === 'token' && <Choice name="Roles" of={lists.roles} chosen={draft.Roles} onChange={(Roles) => set({ Roles })} />}
        {isNewToken && <label>Lifetime (empty: never expires)<Input value={lifetime} placeholder="30m, 12h, 30d" onValue={setLifetime} /></label>}
        {stored && !conflicts && <Facts facts={allFactsOf(entryOf(base, draft)).filter(([label]) => !editedFacts.includes(label))} />}
        {theirs === null && <Warning>{gone(kind.one)}</Warning>}
        {conflicts && <>
          <Warning>The {kind.one} was changed while you were editing. This is the current version:</Warning>
          <Whole entry={theirs} />
          {overwritten.length > 0 && <p><strong>You have both changed the {overwritten.join(' and ').toLowerCase()}. Your text would replace theirs.</strong></p>}
          <Button onClick={() => { setDraft(merge(draftOf(base), draft, draftOf(theirs))); setBase(theirs); }}>Apply my changes to this version</Button>
        </>}
      </div>
    </Action>
  );
}

// A list is seconds old and has no rules, so the form starts from a read of its own.
function StoredForm(props: Props) {
  const { kind, entry, onClose } = props, stored = useWhole<Entry>(`${kind.one}/${idOf(entry)}`), [first, setFirst] = useState<Entry>();
  if (!first && stored.data) setFirst(stored.data);
  return first ? <Form {...props} entry={first} stored={stored} /> : <Details title={nameOf(entry)} what={kind.one} read={stored} onClose={onClose}>{() => null}</Details>;
}

export const EntryEditor = (props: Props) => (idOf(props.entry) ? <StoredForm {...props} /> : <Form {...props} />);
