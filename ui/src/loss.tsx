// The names that clients lose with a node or an instance, as the agent computes them.
import { dcOf } from './api';
import { useRead, type Read } from './live';
import { Names } from './parts';
import type { Loss } from './shapes';
import { Shown } from './shown';

/** Of a whole node, or of its instance `id`. `after` is as for useRead. */
export const useLoss = (dc: string, node: string, id?: string, after?: string) => useRead<Loss>('v1/ui/lost', { dc: dcOf(dc), node, id, stale: '1' }, { every: 5, after, aside: true });

/** `without` names what goes away. It is a warning if the user is about to remove that. */
export function LostNames({ read, without, warns }: { read: Read<Loss>; without: string; warns?: boolean }) {
  // Instances that the token cannot read may be healthy.
  const verb = read.partial ? 'may' : 'will';
  return (
    <Shown read={read} what="the affected names">{({ NotResolving: lost, AtRisk: atRisk }) => <>
      {lost.length > 0 && <p><strong class="bad">{read.partial ? 'No readable instance in DNS' : 'Not resolving now'}:</strong> <Names names={lost} shown={12} /></p>}
      {atRisk.length > 0 && <p><strong class={warns ? 'bad' : ''}>Without {without}, these names {verb} stop resolving:</strong> <Names names={atRisk} shown={12} /></p>}
      {!atRisk.length && !lost.length && <p>No name{read.partial && ' that you may read'} depends on {without} alone.</p>}
    </>}</Shown>
  );
}
