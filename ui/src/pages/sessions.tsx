// Which sessions are there, and which one holds a lock?
import { useState } from 'preact/hooks';
import { dcOf, send } from '../api';
import { Action } from '../dialog';
import { useRead } from '../live';
import { Button, Nothing, Section, Table, Top } from '../parts';
import { useMayWrite } from '../rights';
import { to } from '../route';
import type { Session } from '../shapes';
import { useShortened } from '../shortened';
import { Shown } from '../shown';
import { useTitle } from '../title';

const useSessions = (dc: string, path: string, aside = true) => useRead<Session[]>(`v1/session/${path}`, { dc: dcOf(dc), stale: '1' }, { every: 3, aside });
const isEmpty = (sessions: Session[]) => !sessions.length;
const needs = 'the permission session:read';
const fate = (session: Session) => (session.Behavior === 'delete' ? 'deleted' : 'released');
const checksOf = (session: Session) => [...session.NodeChecks ?? [], ...session.Checks ?? [], ...(session.ServiceChecks ?? []).map((check) => check.ID)].join(', ');
const byName = new Intl.Collator('en', { numeric: true });
const delayOf = (session: Session) => Math.min(60, session.LockDelay / 1e9);
const NodeLink = ({ dc, session }: { dc: string; session: Session }) => <a href={to(dc, ['nodes', session.Node])}>{session.Node}</a>;

function Destroy({ dc, session, onDone }: { dc: string; session: Session; onDone: () => void }) {
  const [writes] = useMayWrite('session', session.Node), [asking, setAsking] = useState(false), name = session.Name || session.ID;
  return <>
    {writes && <Button class="plain" aria-label={`Destroy ${name}…`} onClick={() => setAsking(true)}>Destroy…</Button>}
    {asking && (
      <Action title={`Destroy session ${name}?`} verb="Destroy session" danger onClose={() => { setAsking(false); onDone(); }} run={() => send('PUT', `v1/session/destroy/${session.ID}`, { dc: dcOf(dc) })}>
        <p>The keys locked by <code>{session.ID}</code> are {fate(session)}. Other sessions can lock them {session.LockDelay ? `after ${delayOf(session)} s` : 'immediately'}, even if the program that owns this session is still running.</p>
      </Action>
    )}
  </>;
}

export function Holder({ dc, id }: { dc: string; id: string }) {
  const read = useSessions(dc, `info/${id}`), held = read.data?.[0];
  return (
    <Section title="Lock holder" note={<span class="mono">{id}</span>} right={held && <Destroy dc={dc} session={held} onDone={read.again} />}>
      <Shown read={read} what="the session" empty={isEmpty} needs={needs}>{([session]) => !session ? <Nothing>The session has ended.</Nothing> : (
        <dl class="facts">
          <dt>Session</dt><dd>{session.Name || 'unnamed'}</dd>
          <dt>Node</dt><dd><NodeLink dc={dc} session={session} /></dd>
          <dt>Checks</dt><dd>{checksOf(session) || 'none'}</dd>
          <dt>TTL</dt><dd>{session.TTL || 'none'}</dd>
          <dt>Lock delay</dt><dd>{delayOf(session)} s</dd>
          <dt>When it ends</dt><dd>the key is {fate(session)}</dd>
        </dl>
      )}</Shown>
    </Section>
  );
}

function SessionTable({ dc, sessions, withNodes, onChange }: { dc: string; sessions: Session[]; withNodes?: boolean; onChange: () => void }) {
  const { rows, more } = useShortened([...sessions].sort((a, b) => byName.compare(a.Name, b.Name)));
  if (!sessions.length) return <Nothing>None</Nothing>;
  return <>
    <Table label="Sessions" columns={[
      { name: 'Name', width: 'w-16' }, ...(withNodes ? [{ name: 'Node', width: 'w-12' }] : []), 'ID', { name: 'Checks', width: 'w-12' },
      ...['TTL', 'Lock delay', 'Its keys are'].map((name) => ({ name, width: 'w-since', number: true })), { name: '', width: 'w-since' },
    ]}>
      {rows.map((session) => (
        <tr key={session.ID}>
          <td>{session.Name || 'unnamed'}</td>
          {withNodes && <td><NodeLink dc={dc} session={session} /></td>}
          <td class="mono below">{session.ID}</td>
          <td class="second below">{checksOf(session)}</td>
          <td class="n">{session.TTL || 'none'}</td>
          <td class="n">{delayOf(session)} s</td>
          <td class="n">{fate(session)}</td>
          <td class="n"><Destroy dc={dc} session={session} onDone={onChange} /></td>
        </tr>
      ))}
    </Table>
    {more}
  </>;
}

export function Sessions({ dc, node }: { dc: string; node: string }) {
  const read = useSessions(dc, `node/${encodeURIComponent(node)}`);
  return <Section title="Sessions"><Shown read={read} what="the sessions" empty={isEmpty} needs={needs}>{(all) => <SessionTable dc={dc} sessions={all} onChange={read.again} />}</Shown></Section>;
}

/** A token may be able to read a session, but not its node. */
export function AllSessions({ dc }: { dc: string }) {
  const read = useSessions(dc, 'list', false);
  useTitle('Sessions');
  return (
    <Shown read={read} what="the sessions" page empty={isEmpty} needs={needs}>{(all) => <>
      <Top path={<a href={to(dc, ['kv'])}>Keys</a>} title="Sessions" />
      <section><SessionTable dc={dc} sessions={all} withNodes onChange={read.again} /></section>
    </>}</Shown>
  );
}
