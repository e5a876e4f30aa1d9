// Sentences that several pages say.
import { agent } from './agent';
import { count, list, num } from './format';
import type { Change, Problem } from './shapes';
import { to } from './route';

/** The name that DNS answers for a service. */
export function nameOf(service: string, dc: string, tag = ''): string {
  return `${tag ? `${tag}.` : ''}${service}.service.${dc === agent.Datacenter ? '' : `${dc}.`}${agent.Domain}`;
}

/** What clients get of what is wrong: a word in front, which may be loud, and the rest. */
export function gets(problem: Problem): [string, string, boolean] {
  const { Kind: kind, Registered: all, InDns: inDns, Critical: critical, Maintenance: rests, Warning: warning } = problem;
  if (kind === 'recursor') return ['skipped', 'while other recursors respond', false];
  if (kind === 'node') {
    if (!all) return ['no impact', 'nothing is registered on this node', false];
    return [`${count(all, 'instance is', 'instances are')} excluded`, problem.Services.length ? `affecting ${list(problem.Services)}` : '', false];
  }
  if (problem.Hidden) return [`${num(inDns)} of ${num(all)} instances`, `${num(problem.Hidden)} hidden from DNS`, !inDns];
  if (inDns === 0) {
    if (problem.Cause) return ['NXDOMAIN', all === 1 ? `its only instance is on ${problem.Cause.Name}` : `all ${num(all)} instances are on failed nodes`, true];
    const state = critical === 0 && rests ? 'in maintenance' : rests ? 'critical or in maintenance' : critical ? 'critical' : 'without an address';
    return ['NXDOMAIN', all === 1 ? `its only instance is ${state}` : `all ${num(all)} instances are ${state}`, true];
  }
  if (inDns < all) {
    const why = [critical && `${num(critical)} critical`, rests && `${num(rests)} in maintenance`].filter(Boolean).join(', ');
    return [`${num(inDns)} of ${num(all)} instances`, why, false];
  }
  return [all === 1 ? 'its only instance' : `all ${num(all)} instances`, warning ? `${num(warning)} with a warning` : 'though some are critical', false];
}

const said: Record<string, string> = {
  registered: 'registered', changed: 're-registered', deregistered: 'deregistered', critical: 'became critical', warning: 'has a warning',
  passing: 'recovered', maintenance: 'put in maintenance', 'maintenance-ended': 'maintenance ended',
};

export function saying(change: Change): string {
  if (change.Kind === 'node' && !change.Detail.startsWith('check ')) {
    if (change.Change === 'critical') return 'failed';
    if (change.Change === 'passing') return 'recovered';
    if (change.Change === 'deregistered') return 'left';
  }
  return said[change.Change] ?? change.Change;
}

export const detailOf = (change: Change) => (change.Change === 'changed' ? `${change.To}, was ${change.From}` : change.Detail);

export const linkOf = (dc: string, change: Change) =>
  change.Kind === 'node' ? to(dc, ['nodes', change.Name]) : to(dc, ['services', change.Service, 'instances', change.Node, change.Name]);
