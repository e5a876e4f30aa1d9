// What it means for DNS that there is no leader, and why there is none.
import { agent } from './agent';
import { dcOf } from './api';
import { useRead } from './live';

interface Self {
  Stats: { catalog?: { state: string; why?: string } };
}

const cachedOnly = agent.OnDemand ? ' for names that this on-demand agent has cached, and returns SERVFAIL for others' : '';

function dnsWithoutLeader(state?: string): string {
  if (state === 'absent' || state === 'expired') return `This agent's catalog is ${state}, so DNS returns SERVFAIL`;
  return state ? `DNS keeps serving the last known data${cachedOnly}` : 'DNS answers may be stale or fail';
}

export function WithoutLeader({ dc }: { dc: string }) {
  const catalog = useRead<Self>(dcOf(dc) ? null : 'v1/agent/self', {}, { every: 5, aside: true }).data?.Stats.catalog;
  const why = catalog?.why?.replace(/^no server leads[;:]? ?/, '');
  return <>{dnsWithoutLeader(catalog?.state)}; writes are unavailable. {why && `Cause: ${why}. `}</>;
}
