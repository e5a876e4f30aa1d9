// Which sessions does a node have, and which one holds a lock?
import { useState } from 'preact/hooks';
import { dcOf, send } from '../api';
import { Action } from '../dialog';
import { num } from '../format';
import { useRead } from '../live';
import { Button, Nothing, Section, Table } from '../parts';
import { useMayWrite } from '../rights';
import { to } from '../route';
import type { Session } from '../shapes';
import { Shown } from '../shown';

const useSessions = (dc: string, path: string) => useRead<Session[]>(`v1/session/${path}`, { dc: dcOf(dc), stale: '1' }, { every: 3, aside: true });
const isEmpty = (sessions: Session[]) => !sessions.length;
const needs = 'the permission session:read';
const fate = (session: Session) => (session.Behavior === 'delete' ? 'deleted' : 'released');
const checksOf = (session: Session) => [...session.NodeChecks ?? [], ...session.Checks ?? [], ...(session.ServiceChecks ?? []).map((check) => check.ID)].join(', ');

export function Holder({ dc, id }: { dc: string; id: string }) {
  const read = useSessions(dc, `info/${id}`);
  return (
    <Section title="Lock holder" note={<span class="mono">{id}</span>}>
      <Shown read={read} what="the session" empty={isEmpty} needs={needs}>{([session]) => !session ? <Nothing>The session has ended.</Nothing> : (
        <dl class="facts">
          <dt>Session</dt><dd>{session.Name || 'unnamed'}</dd>
          <dt>Node</dt><dd><a href={to(dc, ['nodes', session.Node])}>{session.Node}</a></dd>
          <dt>TTL</dt><dd>{session.TTL || 'none'}</dd>
          <dt>When it ends</dt><dd>the key is {fate(session)}</dd>
        </dl>
      )}</Shown>
    </Section>
  );
}

const shownMax = 100;

export function Sessions({ dc, node }: { dc: string; node: string }) {
  const read = useSessions(dc, `node/${encodeURIComponent(node)}`);
  const [writes] = useMayWrite('session', node), [ending, setEnding] = useState<Session>();
  const nameOf = (session: Session) => session.Name || session.ID;
  return (
    <Section title="Sessions">
      <Shown read={read} what="the sessions" empty={isEmpty} needs={needs}>{(all) => !all.length ? <Nothing>None</Nothing> : <>
        <Table label="Sessions" columns={[{ name: 'Name', width: 'w-28' }, 'ID', { name: 'Checks', width: 'w-20' }, { name: 'TTL', width: 'w-since', number: true }, { name: '', width: 'w-count' }]}>
          {all.slice(0, shownMax).map((session) => (
            <tr key={session.ID}>
              <td>{session.Name || 'unnamed'}</td>
              <td class="mono below">{session.ID}</td>
              <td class="second off">{checksOf(session)}</td>
              <td class="n">{session.TTL || 'none'}</td>
              <td class="n">{writes && <Button class="plain" aria-label={`Destroy ${nameOf(session)}…`} onClick={() => setEnding(session)}>Destroy…</Button>}</td>
            </tr>
          ))}
        </Table>
        {all.length > shownMax && <p class="more">{num(all.length - shownMax)} more are not shown.</p>}
      </>}</Shown>
      {ending && (
        <Action title={`Destroy session ${nameOf(ending)}?`} verb="Destroy session" danger onClose={() => { setEnding(undefined); read.again(); }} run={() => send('PUT', `v1/session/destroy/${ending.ID}`, { dc: dcOf(dc) })}>
          <p>The keys locked by <code>{ending.ID}</code> are {fate(ending)}. Other sessions can lock them {ending.LockDelay ? `after ${Math.min(60, ending.LockDelay / 1e9)} s` : 'immediately'}, even if the program that owns this session is still running.</p>
        </Action>
      )}
    </Section>
  );
}
