// Sentences that several pages say.
import { agent } from './agent';
import { count, list, num } from './format';
import type { Change, Failing, InstanceRow, Problem, Served } from './shapes';
import { to } from './route';

/** The name that DNS answers for a service. */
export function nameOf(service: string, dc: string, tag = ''): string {
  return `${tag ? `${tag}.` : ''}${service}.service.${dc === agent.Datacenter ? '' : `${dc}.`}${agent.Domain}`;
}

export const served = (row: Partial<Served>) => (row.InDns ?? 0) + (row.ApiOnly ?? 0);
export const isServed = (row: InstanceRow) => row.InDns || !!row.ApiOnly;
export const servedOfService = (row: InstanceRow) => row.ServiceInDns + (row.ServiceApiOnly ?? 0);
/** How many instances of its service are served without this one. */
export const othersServed = (row: InstanceRow) => servedOfService(row) - Number(isServed(row));

export const whyApiOnly = (service: string) => `DNS cannot query a name that ${service.includes('.') ? 'contains a dot' : 'exceeds 63 bytes'}`;

/** What clients get of what is wrong: a word in front, which may be loud, and the rest. */
export function gets(problem: Problem, partial?: boolean): [string, string, boolean] {
  const [front, rest, loud] = getsOfAll(problem);
  // Instances that the token cannot read may be healthy.
  return partial && front === 'NXDOMAIN' ? ['No readable instance in DNS', rest.replace('its only instance', 'the one readable instance'), loud] : [front, rest, loud];
}

function getsOfAll(problem: Problem): [string, string, boolean] {
  const { Kind: kind, Registered: all, InDns: inDns, Critical: critical, Maintenance: rests, Warning: warning } = problem;
  if (kind === 'recursor') return problem.State === 'critical' ? ['SERVFAIL', 'for external names that are not cached', true] : ['skipped', 'while other recursors respond', false];
  const lost = list(problem.NotResolving, problem.NotResolvingTotal);
  if (kind === 'node') {
    const excluded = `${count(all - inDns, 'instance is', 'instances are')} excluded`;
    if (lost) return ['NXDOMAIN', `for ${lost}; ${excluded}`, true];
    return all > inDns ? [excluded, `affecting ${list(problem.Services, problem.ServicesTotal)}`, false] : ['no impact', all ? 'its instances stay in DNS' : 'nothing is registered on this node', false];
  }
  if (problem.ApiOnly !== undefined) return [`${num(problem.ApiOnly)} of ${count(all, 'instance')}`, `through the API only${warning ? `; ${num(warning)} with a warning` : ''}`, !problem.ApiOnly];
  if (problem.Steered) {
    const healthy = `${num(inDns)} of ${count(all, 'instance')}`;
    return lost ? ['NXDOMAIN', `for ${lost}; ${healthy} healthy`, true] : [healthy, 'healthy; the name is steered', false];
  }
  if (lost && inDns) return ['NXDOMAIN', `for ${lost}; ${num(inDns)} of ${num(all)} instances are in DNS`, true];
  if (problem.Hidden) return [`${num(inDns)} of ${num(all)} instances`, `${num(problem.Hidden)} hidden from DNS`, !inDns];
  const warned = all - inDns - critical - rests; // Excluded by only_passing.
  if (inDns === 0) {
    const state = [critical && 'critical', rests && 'in maintenance', warned && 'excluded for a warning'].filter(Boolean).join(' or ');
    return ['NXDOMAIN', all === 1 ? `its only instance is ${state}` : `all ${num(all)} instances are ${state}`, true];
  }
  if (inDns < all) {
    const why = [critical && `${num(critical)} critical`, rests && `${num(rests)} in maintenance`, warned && `${num(warned)} excluded for a warning`].filter(Boolean).join(', ');
    return [`${num(inDns)} of ${num(all)} instances`, why, false];
  }
  return [all === 1 ? 'its only instance' : `all ${num(all)} instances`, warning ? `${num(warning)} with a warning` : 'though some are critical', false];
}

export function causeOf(problem: Problem): string {
  const { Cause: cause, Output: output } = problem;
  const front = cause?.Kind === 'maintenance' ? 'in maintenance' : cause?.Kind === 'check' ? cause.Name : '';
  const others = problem.CriticalChecksTotal ? `; ${cause?.Kind === 'maintenance' ? '' : 'also '}critical: ${list(problem.CriticalChecks, problem.CriticalChecksTotal)}` : '';
  const drained = cause && cause.Kind !== 'maintenance' && problem.Maintenance ? 'in maintenance; ' : '';
  return drained + [front, output].filter(Boolean).join(': ') + others;
}

/** A check by its name, as generated IDs say nothing. */
export const checkText = (failing: Failing) => [failing.Status === 'maintenance' ? 'in maintenance' : failing.Name || failing.CheckID, failing.Output].filter(Boolean).join(': ');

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
