// Sentences that several pages say.
import type { ComponentChildren } from 'preact';
import { agent } from './agent';
import { count, num } from './format';
import { Names } from './parts';
import type { Change, Failing, InstanceRow, Problem, Served } from './shapes';
import { to } from './route';

/** The name that DNS answers for a service. */
export function nameOf(service: string, dc: string, tag = ''): string {
  return `${tag ? `${tag}.` : ''}${service}.service.${dc === agent.Datacenter ? '' : `${dc}.`}${agent.Domain}`;
}

export const served = (row: Partial<Served>) => (row.InDns ?? 0) + (row.ApiOnly ?? 0);
export const isServed = (row: InstanceRow) => row.InDns || !!row.ApiOnly;
/** How many instances of its service are served without this one. */
export const othersServed = (row: InstanceRow) => row.ServiceInDns + (row.ServiceApiOnly ?? 0) - Number(isServed(row));

export const whyApiOnly = (service: string) => `DNS cannot query a name that ${service.includes('.') ? 'contains a dot' : 'exceeds 63 bytes'}`;

/** What clients get of what is wrong: a word in front, the rest, and whether the word is loud. */
export type Effect = [string, ComponentChildren, boolean];

/** The services that a node's problem takes instances from, but for `except`. */
export function Affected({ dc, problem, except }: { dc: string; problem: Problem; except?: string }) {
  const names = problem.Services.filter((name) => name !== except);
  return <Names names={names} total={problem.ServicesTotal - (problem.Services.length - names.length)} rest={to(dc, ['nodes', problem.Name], { status: 'left-out' })} />;
}

export function gets(dc: string, problem: Problem, partial?: boolean): Effect {
  // Instances that the token cannot read may be healthy.
  const none = partial ? 'No readable instance in DNS' : 'NXDOMAIN';
  const { Kind: kind, Registered: all, InDns: inDns, Critical: critical, Maintenance: rests, Warning: warning } = problem;
  if (kind === 'recursor') return problem.State === 'critical' ? ['SERVFAIL', 'for external names that are not cached', true] : ['no answers from this server', 'names that other servers resolve still work', false];
  const lost = problem.NotResolving.length > 0 && <Names names={problem.NotResolving} />;
  if (kind === 'node') {
    const excluded = `${count(all - inDns, 'instance is', 'instances are')} excluded`;
    if (lost) return [none, <>for {lost}; {excluded}</>, true];
    return all > inDns ? [excluded, <>affecting <Affected dc={dc} problem={problem} /></>, false] : partial ? ['no readable instance is excluded', '', false] : ['no impact', all ? 'this excludes none of its instances' : 'nothing is registered on this node', false];
  }
  if (problem.ApiOnly !== undefined) return [`${num(problem.ApiOnly)} of ${count(all, 'instance')}`, `through the API only${warning ? `; ${num(warning)} with a warning` : ''}`, !problem.ApiOnly];
  if (problem.Steered) {
    const healthy = `${num(inDns)} of ${count(all, 'instance')}`;
    return lost ? [none, <>for {lost}; {healthy} healthy</>, true] : [healthy, 'healthy; the name is steered', false];
  }
  if (lost && inDns) return [none, <>for {lost}; {num(inDns)} of {num(all)} instances are in DNS</>, true];
  if (problem.Hidden) return [`${num(inDns)} of ${num(all)} instances`, `${num(problem.Hidden)} hidden from DNS`, !inDns];
  const warned = all - inDns - critical - rests; // Excluded by only_passing.
  if (inDns === 0) {
    const state = [critical && 'critical', rests && 'in maintenance', warned && 'excluded for a warning'].filter(Boolean).join(' or ');
    return [none, all === 1 ? `${partial ? 'the one readable' : 'its only'} instance is ${state}` : `all ${num(all)} instances are ${state}`, true];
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
  const drained = cause && cause.Kind !== 'maintenance' && problem.Maintenance ? 'in maintenance; ' : '';
  return drained + [front, output].filter(Boolean).join(': ');
}

/** A check by its name, as generated IDs say nothing. */
export const checkText = (failing: Failing) => [failing.Status === 'maintenance' ? 'in maintenance' : failing.Name || failing.CheckID, failing.Output].filter(Boolean).join(': ');

const said: Record<string, string> = {
  registered: 'registered', changed: 're-registered', deregistered: 'deregistered', critical: 'became critical', warning: 'has a warning',
  passing: 'recovered', maintenance: 'put in maintenance', 'maintenance-ended': 'maintenance ended',
};

export function saying(change: Change): string {
  const what = happening(change), { State: state } = change;
  // The change alone would hide that something else is wrong.
  return !state || state === 'passing' || state === 'left' || state === change.Change ? what : `${what} (${state === 'maintenance' ? 'in maintenance' : state})`;
}

function happening(change: Change): string {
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
