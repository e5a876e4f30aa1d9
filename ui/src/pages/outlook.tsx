// What will fail unless somebody acts: credentials that expire, and a store near its limit. The agent judges both, and
// reports them in /v1/agent/self, where `pharos doctor` reads them too.
import { agent } from '../agent';
import { dcOf } from '../api';
import { count } from '../format';
import { useRead, type Read } from '../live';
import { Mark, Nothing, Section, Table } from '../parts';
import type { AgentSelf, Fault, State } from '../shapes';
import { Shown } from '../shown';

export interface Trouble {
  name: Fault['Area'];
  state: State;
  effect: string;
  cause: string;
}

function troubleOf({ Area: name, Status: state, What: cause, Means: effect }: Fault, full: boolean): Trouble {
  if (name !== 'Store') return { name, state, effect, cause };
  return { name, state: full ? 'critical' : state, effect: `new keys, sessions and services are refused${full ? '' : ' at the limit'}`, cause };
}

/** The agent knows nothing of this about other datacenters. */
export const useSelf = (dc: string) => useRead<AgentSelf>(dcOf(dc) ? null : 'v1/agent/self', {}, { every: 10, aside: true });

export const troublesOf = (self?: AgentSelf) => Object.values(self?.Faults ?? {}).map((fault) => troubleOf(fault, !!self?.CauseCodes['state-full']));

function Verdicts({ self }: { self: AgentSelf }) {
  const troubles = troublesOf(self), store = troubles.find((trouble) => trouble.name === 'Store');
  const credentials = troubles.filter((trouble) => trouble.name === 'Credentials'), invalid = credentials.filter((trouble) => trouble.state === 'critical').length;
  const rows: [string, State | 'unknown', string][] = [
    invalid ? ['Credentials', 'critical', `${invalid} not valid`]
      : credentials.length ? ['Credentials', 'warning', count(credentials.length, 'expires soon', 'expire soon')] : ['Credentials', 'passing', 'none expires soon'],
    store ? ['Store', store.state, store.state === 'critical' ? 'full' : 'nearly full']
      : self.Stats.raft ? ['Store', 'passing', 'below 80% of its limit'] : ['Store', 'unknown', 'unknown: only servers report it'],
  ];
  return (
    <Table label="Expiry and capacity" columns={['Subject', 'State']}>
      {rows.map(([name, state, text]) => <tr key={name}><td><Mark state={state} />{name}</td><td class={state === 'critical' ? 'bad' : 'second'}>{text}</td></tr>)}
    </Table>
  );
}

export function Outlook({ dc, read }: { dc: string; read: Read<AgentSelf> }) {
  return (
    <Section title="Expiry and capacity" note={!dcOf(dc) && `on ${agent.Node} only`}>
      {dcOf(dc) ? <Nothing>Unknown to this agent. Open the interface of a server in {dc}.</Nothing>
        : <Shown read={read} what="credential expiry and store size">{(self) => <Verdicts self={self} />}</Shown>}
    </Section>
  );
}
