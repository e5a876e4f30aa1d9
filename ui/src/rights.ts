// What the token may do: no more is offered.
import { useEffect, useState } from 'preact/hooks';
import { agent } from './agent';
import { send } from './api';

export interface Right {
  Resource: 'acl' | 'agent' | 'key' | 'node' | 'operator' | 'service' | 'session';
  Access: 'read' | 'write';
  Segment?: string; // The name that it is about; the others have none.
}
interface Verdict {
  allowed?: boolean; // Undefined: not known.
  why: string; // If it is not allowed.
}
interface Waiting extends Right {
  tell: (verdict: Verdict) => void;
}

const rightsPerRequest = 64; // The agent's limit.

// Those that are asked for together, as by one page, go in one request.
let waiting: Waiting[] = [];
async function askAll(): Promise<void> {
  const asked = waiting;
  waiting = [];
  try {
    // The rows of a list often ask for the same.
    const keyOf = ({ Resource, Access, Segment }: Right) => JSON.stringify({ Resource, Access, Segment }), keys = [...new Set(asked.map(keyOf))];
    const allowed = new Map<string, boolean>();
    for (let from = 0; from < keys.length; from += rightsPerRequest) {
      const some = keys.slice(from, from + rightsPerRequest);
      const answers = JSON.parse(await send('POST', 'v1/internal/acl/authorize', {}, new Blob([`[${some.join()}]`]))) as { Allow: boolean }[];
      some.forEach((key, i) => allowed.set(key, !!answers[i]?.Allow));
    }
    asked.forEach((right) => right.tell({ allowed: allowed.get(keyOf(right)), why: `Changes require an ACL token with the permission ${right.Resource}:${right.Access}.` }));
  } catch (failure) {
    // The agent refuses this POST whenever it refuses writes, such as from an origin that is not in allowed_origins.
    asked.forEach((right) => right.tell({ why: `Changes are unavailable. ${failure instanceof Error ? failure.message : ''}` }));
  }
}

function useVerdict(Resource: Right['Resource'], Access: Right['Access'], Segment?: string): Verdict {
  const [verdict, setVerdict] = useState<Verdict>({ allowed: !agent.Acl, why: '' });
  useEffect(() => {
    if (!agent.Acl) return;
    let ended = false;
    if (!waiting.length) queueMicrotask(() => void askAll());
    waiting.push({ Resource, Access, Segment, tell: (now) => !ended && setVerdict(now) });
    return () => void (ended = true);
  }, [Resource, Access, Segment]);
  return verdict;
}

/** For a control that only reads. It is also offered if the agent does not say whether the token may use it. */
export const useMayRead = (resource: Right['Resource'], access: Right['Access']) => useVerdict(resource, access).allowed ?? true;

/** Whether to offer a change, and else why not. */
export function useMayWrite(resource: Right['Resource'], segment?: string): [boolean, string] {
  const { allowed, why } = useVerdict(resource, 'write', segment);
  return agent.MayWrite ? [!!allowed, why] : [false, 'This agent does not accept writes from your address (allow_write_http_from).'];
}
