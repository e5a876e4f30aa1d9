// How the state of a read appears. Pages get at its data through Shown, so none can present a failure as a fact.
import type { ComponentChildren } from 'preact';
import { agent } from './agent';
import { token } from './api';
import { clock } from './format';
import { retryNow, type PageState, type Read } from './live';
import { LogIn, logInLink } from './login';
import { Button, Mark, Nothing, Top } from './parts';
import { WithoutLeader } from './leaderless';

interface Props<T> {
  read: Read<T>;
  what: string; // Such as `the services`.
  page?: boolean; // It is the whole page, not one part.
  empty?: (data: T) => boolean; // If ACLs filter, that does not mean that there is nothing.
  needs?: string; // What would show it then.
  children: (data: T) => ComponentChildren;
}

export function Shown<T>({ read, what, page, empty, needs = 'the permissions service:read and node:read', children }: Props<T>) {
  const hidden = read.data !== undefined && read.partial && empty?.(read.data);
  if (read.data !== undefined && !hidden) {
    return page || read.state !== 'stale' ? <>{children(read.data)}</> : <div class="old">{children(read.data)}</div>;
  }
  if (read.state === 'loading') return page ? <Top title={'\u00a0'}>Loading {what}…</Top> : <Nothing>Loading…</Nothing>;
  const forbidden = hidden || read.state === 'forbidden';
  if (page && forbidden && agent.Acl && (!token.get() || read.fault?.kind === 'expired')) return <LogIn why={read.fault?.kind === 'expired' ? read.fault.message : undefined} />;
  const why = hidden ? `An ACL token with ${needs} is required.` : read.fault?.message;
  const title = `${forbidden ? 'No permission to read' : 'Cannot read'} ${what}`;
  return page ? <Top title={title}>{why}</Top> : <p class={`nothing${forbidden ? '' : ' bad'}`}>{title}. {why}</p>;
}

const headlines = {
  unreachable: 'This agent is not responding.', expired: 'Your token is no longer valid.', leaderless: 'No cluster leader.',
  timeout: 'This page cannot be updated.', failed: 'This page cannot be updated.', behind: 'This agent has lost contact with the leader.', forbidden: 'Permission denied.',
};

/** One notice at a time, the worst. */
export function Notice({ page, dc, clusterLink }: { page: PageState; dc: string; clusterLink: string }) {
  const { fault } = page;
  if (fault && (page.state === 'stale' || fault.kind === 'leaderless')) {
    const remote = dc !== agent.Datacenter && (fault.kind === 'timeout' || fault.kind === 'failed');
    return (
      <div class="notice" role="alert">
        <Mark state="critical" /><strong>{remote ? `Datacenter ${dc} is not responding.` : headlines[fault.kind]}</strong>
        <span>
          {page.at && `Showing data from ${clock(page.at)}. `}
          {fault.kind === 'leaderless' ? <><WithoutLeader dc={dc} /><a href={clusterLink}>Cluster</a></> : `${fault.message} `}
          {fault.kind === 'expired' ? <a href={logInLink(dc)}>Log in again</a> : fault.kind !== 'leaderless' && <Button class="plain" onClick={retryNow}>Retry now</Button>}
        </span>
      </div>
    );
  }
  if (!page.partial) return null;
  return (
    <div class="notice soft" role="alert">
      <Mark state="warning" /><strong>{token.get() ? 'Results are filtered by ACLs.' : 'You are not logged in, so some data may be hidden.'}</strong>
      <span>Lists and counts include only what you may read. <a href={logInLink(dc)}>Log in{token.get() && ' with another token'}</a></span>
    </div>
  );
}

const labels = { loading: 'loading', fresh: 'live', stale: 'stale', forbidden: 'no access', failed: 'no data' };

export function Liveness({ page }: { page: PageState }) {
  const text = page.state === 'fresh' && page.partial ? 'filtered' : labels[page.state];
  return <span class={`live ${text === 'live' ? 'fresh' : page.fault ? 'lost' : ''}`} role="status"><span class="agent">{agent.Node},</span> {text}</span>;
}
