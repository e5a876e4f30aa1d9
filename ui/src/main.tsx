import { render } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { agent } from './agent';
import { Finder } from './finder';
import { clock, num } from './format';
import { Keys } from './keys';
import { retryNow, token, useConnection, useLeader, useRead, type Connection } from './live';
import { Mark, Top } from './parts';
import { Access, LogIn } from './pages/access';
import { Ask } from './pages/ask';
import { Changes } from './pages/changes';
import { Cluster } from './pages/cluster';
import { Dns } from './pages/dns';
import { Node, Nodes } from './pages/nodes';
import { Overview } from './pages/overview';
import { Service } from './pages/service';
import { Services } from './pages/services';
import { go, to, useRoute, type Route } from './route';
import { useTitle } from './title';
import './style.css';

const pages = [['overview', 'Overview'], ['services', 'Services'], ['nodes', 'Nodes'], ['dns', 'DNS'], ['cluster', 'Cluster']] as const;

const absent: Record<string, string> = { kv: 'no key-value store', intentions: 'no intentions', acls: 'ACLs disabled', peers: 'no peerings', 'auth-methods': 'no auth methods' };

function Absent({ route }: { route: Route }) {
  const what = absent[route.page];
  useTitle(what ? 'Not available' : 'Page not found');
  return <Top title={what ? `Pharos has ${what}` : `Page not found: ${route.page}`}>{what ? 'It provides service discovery and DNS. ' : ''}<a href={to(route.dc, ['overview'])}>Overview</a></Top>;
}

function Page({ route }: { route: Route }) {
  switch (route.page) {
    case 'overview': return <Overview route={route} />;
    case 'services': return route.parts.length ? <Service key={route.parts[0]} route={route} /> : <Services route={route} />;
    case 'nodes': return route.parts.length ? <Node key={route.parts[0]} route={route} /> : <Nodes route={route} />;
    case 'ask': return <Ask route={route} />;
    case 'dns': return <Dns route={route} />;
    case 'cluster': return <Cluster route={route} />;
    case 'changes': return <Changes route={route} />;
    case 'acls': return agent.Acl ? <Access route={route} /> : <Absent route={route} />;
    case 'login': return <LogIn onDone={() => (location.href = to(route.dc, ['overview']))} />;
    default: return <Absent route={route} />;
  }
}

/** Seconds until then, or since then, counted on. */
function useSeconds(time: Date | undefined): number {
  const [, tick] = useState(0);
  useEffect(() => {
    if (!time) return;
    const timer = setInterval(() => tick((n) => n + 1), 1000);
    return () => clearInterval(timer);
  }, [time]);
  return time ? Math.round(Math.abs(Date.now() - time.getTime()) / 1000) : 0;
}

/** One notice at a time, the worst. */
function Notice({ connection, dc }: { connection: Connection; dc: string }) {
  const retry = useSeconds(connection.retryAt);
  if (connection.lostSince) {
    return <div class="notice" role="alert"><Mark state="critical" /><strong>This agent is not responding.</strong><span>Showing data from {clock(connection.lostSince)}. Retrying in {retry} s. <button type="button" class="plain" onClick={retryNow}>Retry now</button></span></div>;
  }
  if (agent.Acl && !connection.open && !token.get()) {
    return <div class="notice soft" role="alert"><Mark state="warning" /><strong>You are not logged in, so some data may be hidden.</strong><span><a href={to(dc, ['login'])}>Log in</a></span></div>;
  }
  if (connection.refused && agent.Acl) {
    return <div class="notice soft" role="alert"><Mark state="warning" /><strong>{token.get() ? 'Your token lacks permission for part of this page.' : 'This agent requires a token.'}</strong><span><a href={to(dc, ['login'])}>Log in{token.get() && ' with another token'}</a></span></div>;
  }
  if (connection.refused) {
    return <div class="notice" role="alert"><Mark state="critical" /><strong>This agent refused some of this page's requests.</strong><span>Check settings such as http_config.block_endpoints.</span></div>;
  }
  if (connection.leaderlessSince) {
    return <div class="notice" role="alert"><Mark state="critical" /><strong>The cluster has no leader.</strong><span>Showing data from {clock(connection.leaderlessSince)}. DNS queries are answered from memory; registrations and other writes are unavailable. <a href={to(dc, ['cluster'])}>Cluster</a></span></div>;
  }
  if (connection.lastContactMs >= 10_000) {
    return <div class="notice soft" role="alert"><Mark state="warning" /><strong>This agent has had no contact with a leader for {num(connection.lastContactMs / 1000)} s.</strong><span>Its answers may be stale.</span></div>;
  }
  return null;
}

function App() {
  const route = useRoute();
  const connection = useConnection();
  const lost = !!connection.lostSince;
  const old = lost || !!connection.leaderlessSince;
  const away = useSeconds(connection.lostSince);
  useLeader(route.dc);
  const datacenters = useRead<string[]>('v1/catalog/datacenters', {}, { every: 60 }).data ?? [agent.Datacenter];
  const known = datacenters.includes(route.dc) ? datacenters : [...datacenters, route.dc];
  const current = route.page === 'changes' ? 'overview' : route.page;
  return (
    <>
      <a class="skip" href="#main" onClick={(event) => { event.preventDefault(); document.querySelector<HTMLElement>('#main')?.focus(); }}>Skip to content</a>
      <header class="bar">
        <a class="name" href={to(route.dc, ['overview'])}>Pharos</a>
        <select aria-label="Datacenter" value={route.dc} onChange={(event) => go(to(event.currentTarget.value, [route.page]))}>{known.map((dc) => <option>{dc}</option>)}</select>
        <nav aria-label="Pages">{pages.map(([id, text]) => <a href={to(route.dc, [id])} data-label={text} aria-current={id === current ? 'page' : undefined}>{text}</a>)}</nav>
        <Finder dc={route.dc} />
        {agent.Acl && (token.get() ? <button type="button" class="plain" onClick={() => { token.set(''); location.reload(); }}>Log out</button> : <a href={to(route.dc, ['login'])}>Log in</a>)}
        <span class={`live${lost ? ' lost' : ''}`} role="status"><span class="agent">{agent.Node},</span> {lost ? `no response for ${away} s` : 'live'}</span>
      </header>
      {route.page !== 'login' && <Notice connection={connection} dc={route.dc} />}
      <main id="main" tabIndex={-1} class={old ? 'old' : ''}><Page key={`${route.dc} ${route.page}`} route={route} /></main>
      <Keys dc={route.dc} />
    </>
  );
}

const theme = new URLSearchParams(location.search).get('theme');
if (theme) document.documentElement.dataset.theme = theme;
render(<App />, document.body);
