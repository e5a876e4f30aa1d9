import { render } from 'preact';
import { agent } from './agent';
import { token } from './api';
import { Finder } from './finder';
import { Keys } from './keys';
import { usePageState, usePulse, useRead } from './live';
import { LogIn, logInLink } from './login';
import { Button, Top } from './parts';
import { Access, AccessOff } from './pages/access';
import { Ask } from './pages/ask';
import { Changes } from './pages/changes';
import { Cluster } from './pages/cluster';
import { Dns } from './pages/dns';
import { Store } from './pages/kv';
import { Node, Nodes } from './pages/nodes';
import { Overview } from './pages/overview';
import { Service } from './pages/service';
import { Services } from './pages/services';
import { AllSessions } from './pages/sessions';
import { go, to, useRoute, type Route } from './route';
import { Liveness, Notice } from './shown';
import { useTitle } from './title';
import './style.css';

const pages = [['overview', 'Overview'], ['services', 'Services'], ['nodes', 'Nodes'], ['kv', 'Keys'], ['dns', 'DNS'], ['cluster', 'Cluster'], ['acls', 'Access']] as const;

const absent: Record<string, string> = { intentions: 'no intentions', peers: 'no peerings' };

function Absent({ route }: { route: Route }) {
  const what = absent[route.page];
  useTitle(what ? 'Not available' : 'Page not found');
  return <Top title={what ? `Pharos has ${what}` : `Page not found: ${route.page}`}>{what ? 'It provides service discovery, DNS and a key/value store. ' : ''}<a href={to(route.dc, ['overview'])}>Overview</a></Top>;
}

function Page({ route }: { route: Route }) {
  switch (route.page) {
    case 'overview': return <Overview route={route} />;
    case 'services': return route.parts.length ? <Service key={route.parts[0]} route={route} /> : <Services route={route} />;
    case 'nodes': return route.parts.length ? <Node key={route.parts[0]} route={route} /> : <Nodes route={route} />;
    case 'kv': return <Store route={route} />;
    case 'sessions': return <AllSessions dc={route.dc} />;
    case 'ask': return <Ask route={route} />;
    case 'dns': return <Dns route={route} />;
    case 'cluster': return <Cluster route={route} />;
    case 'changes': return <Changes route={route} />;
    case 'acls': return agent.Acl ? <Access route={route} /> : <AccessOff />;
    case 'login': return <LogIn />;
    default: return <Absent route={route} />;
  }
}

function App() {
  const route = useRoute();
  const page = usePageState();
  usePulse(route.dc);
  const datacenters = useRead<string[]>('v1/catalog/datacenters', {}, { every: 60, aside: true }).data ?? [agent.Datacenter];
  const known = datacenters.includes(route.dc) ? datacenters : [...datacenters, route.dc];
  const current = route.page === 'changes' ? 'overview' : route.page === 'sessions' ? 'kv' : route.page;
  return (
    <>
      <a class="skip" href="#main" onClick={(event) => { event.preventDefault(); document.querySelector<HTMLElement>('#main')?.focus(); }}>Skip to content</a>
      <header class="bar">
        <a class="name" href={to(route.dc, ['overview'])}>Pharos</a>
        <select aria-label="Datacenter" value={route.dc} onChange={(event) => go(to(event.currentTarget.value, [route.page]))}>{known.map((dc) => <option>{dc}</option>)}</select>
        <nav aria-label="Pages">{pages.map(([id, text]) => <a href={to(route.dc, [id])} data-label={text} aria-current={id === current ? 'page' : undefined}>{text}</a>)}</nav>
        <Finder dc={route.dc} />
        {agent.Acl && (token.get() ? <Button class="plain" onClick={() => { token.set(''); location.reload(); }}>Log out</Button> : route.page !== 'login' && <a href={logInLink(route.dc)}>Log in</a>)}
        <Liveness page={page} />
      </header>
      {route.page !== 'login' && <Notice page={page} dc={route.dc} clusterLink={to(route.dc, ['cluster'])} />}
      <main id="main" tabIndex={-1} class={page.state === 'stale' ? 'old' : page.state === 'loading' ? 'unsure' : ''}><Page key={`${route.dc} ${route.page}`} route={route} /></main>
      <Keys dc={route.dc} />
    </>
  );
}

const theme = new URLSearchParams(location.search).get('theme');
if (theme) document.documentElement.dataset.theme = theme;
render(<App />, document.body);
