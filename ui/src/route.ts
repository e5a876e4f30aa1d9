// The address says all that can be set, so that a link shows the same to everybody.
import { useEffect, useState } from 'preact/hooks';
import { agent, base } from './agent';

export interface Route {
  dc: string;
  page: string;
  parts: string[]; // What follows the page, decoded.
  query: URLSearchParams;
}

// Proxies take `%2F` for a slash, so it is encoded twice.
const encode = (part: string) => encodeURIComponent(part).replaceAll('%2F', '%252F').replaceAll('%3A', ':');

/** A path of the interface; empty values are left out. */
export function to(dc: string, path: string[], query: Record<string, string | undefined> = {}): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) if (value) search.set(name, value);
  const text = search.toString();
  return base + [dc, ...path].map(encode).join('/') + (text ? `?${text}` : '');
}

// Consul's pages that show the same as one of ours.
const ofNodes = ['health-checks', 'service-instances', 'round-trip-time', 'lock-sessions', 'metadata'];
const ofServices = ['instances', 'topology', 'tags', 'services', 'upstreams', 'routing', 'intentions'];

function fromConsul(page: string, parts: string[]): [string, string[]] {
  if (page === 'overview' && parts[0] === 'server-status') return ['cluster', []];
  if (page === 'overview') return ['overview', []];
  if (page === 'nodes' && parts.length === 2 && ofNodes.includes(parts[1] ?? '')) return ['nodes', parts.slice(0, 1)];
  if (page !== 'services' || parts.length < 2) return [page, parts];
  if (parts.length === 2 && ofServices.includes(parts[1] ?? '')) return [page, parts.slice(0, 1)];
  if (parts[1] === 'instances' && parts.length >= 4) return [page, parts.slice(0, 4)];
  if (parts.length === 3) return [page, [parts[0] ?? '', 'instances', parts[1] ?? '', parts[2] ?? '']];
  return [page, parts];
}

// The parameters of Consul's lists, such as `status=critical,warning` and `sort=Name:asc`, as the nearest of ours.
function fromConsulQuery(page: string, parts: string[], query: URLSearchParams): void {
  if (page !== 'services' && page !== 'nodes') return;
  const known = parts.length ? ['left-out', 'critical', 'warning', 'maintenance', 'passing'] : page === 'nodes' ? ['failed', 'failing', 'warning', 'maintenance'] : ['not-in-dns', 'partly', 'critical', 'warning', 'maintenance'];
  const asked = (query.get('status') ?? '').split(',').map((word) => (word === 'critical' && !known.includes(word) ? 'failing' : word));
  const sort = (query.get('sort') ?? '').split(':')[0]?.toLowerCase() ?? '';
  const sorts = parts.length ? [] : page === 'nodes' ? ['name'] : ['name', 'changed'];
  // Without a status, what fails comes first.
  const values = { status: asked.length === 1 ? asked.find((word) => known.includes(word)) : undefined, sort: sorts.find((word) => word === (sort === 'node' ? 'name' : sort)) };
  for (const [name, value] of Object.entries(values)) {
    if (value) query.set(name, value);
    else query.delete(name);
  }
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part).replaceAll('%2F', '/');
  } catch {
    return part; // Somebody typed a percent sign.
  }
}

// Consul has a key in the path: `kv/FOLDER/`, `kv/FOLDER/create`, `kv/KEY/edit`. Here it is in the query, where
// neither browsers nor proxies change it.
function fromConsulKey(): void {
  const [, dc, path] = /^([^/]+)\/kv\/(.+)/.exec(location.pathname.slice(base.length)) ?? [];
  if (!dc || !path) return;
  const name = decode(path);
  history.replaceState(null, '', to(decode(dc), ['kv'], name.endsWith('/edit') ? { key: name.slice(0, -'/edit'.length) } : { prefix: name.replace(/(^|\/)create$/, '$1') }));
}

// The address of the page that is shown. In a popstate event, `location` is already another one.
let shownUrl = location.href;

export function read(): Route {
  fromConsulKey();
  const all = location.pathname.slice(base.length).split('/').filter(Boolean).map(decode);
  const [dc = agent.Datacenter, asked = 'overview', ...rest] = all;
  const [page, parts] = fromConsul(asked, rest);
  const query = new URLSearchParams(location.search);
  fromConsulQuery(page, parts, query);
  if (all.length < 2 || page !== asked || parts.length !== rest.length || parts.some((part, i) => part !== rest[i])) {
    history.replaceState(null, '', to(dc, [page, ...parts]) + location.search);
  }
  shownUrl = location.href;
  return { dc, page, parts, query };
}

const listeners = new Set<() => void>();
const tell = () => listeners.forEach((listener) => listener());

let mayLeave = () => true;
/** `guard` is asked before a link or the browser's history leads away, and keeps the page by returning false. */
export function guardNavigation(guard: () => boolean): void {
  mayLeave = guard;
}

// The browser would restore the position before the rows have arrived.
history.scrollRestoration = 'manual';
let restoring = 0;
function restoreScroll(): void {
  const top = (history.state as { top?: number } | null)?.top ?? 0, until = performance.now() + 5000;
  const step = () => {
    scrollTo(0, top);
    if (scrollY < top - 1 && performance.now() < until) restoring = requestAnimationFrame(step);
  };
  cancelAnimationFrame(restoring);
  restoring = requestAnimationFrame(step);
}
for (const name of ['wheel', 'touchstart', 'keydown']) addEventListener(name, () => cancelAnimationFrame(restoring), { passive: true });
addEventListener('popstate', () => {
  if (!mayLeave()) return history.pushState(null, '', shownUrl);
  tell();
  restoreScroll();
});

// An open instance is a row of its service's page. Each folder and key is a page.
const pageOf = ({ pathname, searchParams }: URL) => [...pathname.slice(base.length).split('/').slice(0, 3), searchParams.get('prefix'), searchParams.get('key')].join('/');

/** Leads there; `replace` leaves no entry for the back button. */
export function go(url: string, replace = false): void {
  const moved = pageOf(new URL(url, location.href)) !== pageOf(new URL(location.href));
  cancelAnimationFrame(restoring);
  history.replaceState({ ...(history.state as object | null), top: scrollY }, '');
  history[replace ? 'replaceState' : 'pushState'](null, '', url);
  if (moved) scrollTo(0, 0);
  tell();
}

/** The same page with other settings. */
export function withQuery(route: Route, change: Record<string, string | undefined>): string {
  const query = Object.fromEntries(route.query);
  return to(route.dc, [route.page, ...route.parts], { ...query, after: undefined, ...change });
}

// Links within the interface need no new page.
document.addEventListener('click', (event) => {
  if (event.defaultPrevented || event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
  const link = (event.target as Element).closest('a');
  if (!link || link.target || link.hasAttribute('download') || link.origin !== location.origin) return;
  if (!link.pathname.startsWith(base) || link.getAttribute('href')?.startsWith('#')) return;
  event.preventDefault();
  if (mayLeave()) go(link.href);
});

export function useRoute(): Route {
  const [route, setRoute] = useState(read);
  useEffect(() => {
    const listener = () => setRoute(read());
    listeners.add(listener);
    return () => void listeners.delete(listener);
  }, []);
  return route;
}
