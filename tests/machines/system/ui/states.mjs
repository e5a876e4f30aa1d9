// Usage: node states.mjs [WORD]
// Every page without permission and with old data, and the controls, in the cluster of ui_states_test.py.
import assert from 'node:assert/strict';
import { finish, inspect, newWindow, page, pictures, settled, test } from './browser.mjs';

const { AGENT: agent, PROXY: proxy, SERVER: server, TOKEN: manager } = process.env;
const pids = JSON.parse(process.env.PIDS);
const kill = (name) => {
  if (pids[name]) process.kill(pids[name], 'SIGKILL');
  delete pids[name];
};
const patience = { timeout: 45_000 }; // Others may use the machine.
page.setDefaultTimeout(patience.timeout);

async function ask(method, path, body) {
  const response = await fetch(`${agent}/v1/${path}`, { method, headers: { 'X-Consul-Token': manager }, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}`);
  return text && JSON.parse(text);
}
async function makeToken(name, Rules) {
  await ask('PUT', 'acl/policy', { Name: name, Rules });
  return ask('PUT', 'acl/token', { Description: name, Policies: [{ Name: name }], NodeIdentities: [{ NodeName: 'desk', Datacenter: 'dc1' }] });
}
const readsCatalog = 'service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }';

// As Nomad registers a task for Traefik.
const task = '_nomad-task-3f2b8c1e-7a44-4c0b-9d52-6e1f0a9b7c35-group-web-web-http', check = `_nomad-check-${'9c41e07b'.repeat(5)}`;
const tags = ['traefik.enable=true', 'traefik.http.routers.web.tls=true', 'traefik.http.routers.web.rule=Host(`web.example.com`)'];
await ask('PUT', 'agent/service/register', {
  ID: task, Name: 'web', Port: 8080, Address: '2001:db8:85a3::8a2e:370:7334', Tags: tags, TaggedAddresses: { wan: { Address: '198.51.100.7', Port: 443 } }, Meta: { 'external-source': 'nomad' },
  Check: { CheckID: check, Name: 'service: "web" check', TTL: '1h', Status: 'passing', Notes: 'Runbook: https://wiki.example.com/web' },
});
await ask('PUT', `agent/check/fail/${check}?note=HTTP+GET:+503+Service+Unavailable`);
const register = (Node, Service, more = {}) => ask('PUT', 'catalog/register', { Node, Address: '10.0.5.17', Service: { Port: 80, ...Service }, ...more });
for (let i = 100; i < 220; i++) await register('big', { Service: i < 160 ? 'web' : `job-${i}`, ID: `i-${i}`, Port: i });
await register('rds', { Service: 'postgres', Tags: ['primary'] }, { Check: { Name: 'ready', ServiceID: 'postgres', Status: 'critical', Output: 'connection refused' } });
await register('rds-2', { Service: 'postgres', Tags: ['replica'] });
for (let i = 0; i < 28; i++) await register('app-7', { Service: `api-${i}` }, { Check: { Name: 'disk', Status: 'critical', Output: '/ is 100 % full' } });
await register('far-db', { Service: 'web' }, { Datacenter: 'dc2' });

const pages = {
  overview: 'overview', services: 'services', service: `services/web/instances/desk/${task}`, nodes: 'nodes', node: 'nodes/desk',
  ask: 'ask?name=web.service.consul', dns: 'dns', cluster: 'cluster', changes: 'changes', acls: 'acls',
};
const text = (tab) => tab.locator('body').innerText();
const heading = (name, tab = page) => tab.getByRole('heading', { level: 1, name }).waitFor(patience);
const button = (name) => page.getByRole('button', { name, exact: true });

async function open(tab, path, secret = manager, place = agent) {
  const base = `${new URL(place).pathname.replace(/\/$/, '')}/ui/`;
  await tab.goto(`${place}/v1/status/leader`);
  await tab.evaluate(([key, value]) => (value ? localStorage.setItem(key, value) : localStorage.clear()), [`pharos-token ${base}`, secret]);
  await tab.goto(`${place}/ui/${path}`);
  await settled(tab);
}

await test('without a token, no page claims anything about the cluster', async () => {
  for (const [name, path] of Object.entries(pages)) {
    await open(page, `dc1/${path}`, '');
    assert.doesNotMatch(await text(page), /Register your first|NXDOMAIN|not found|No \w+s\.|0 QPS|are alive|, live/, name);
    assert.match(await text(page), /ACL token/, name);
    assert.equal(await page.locator('main .mark.passing').count(), 0, name);
    await inspect(page, `${name} without a token`);
  }
});

await test('a login returns to the link that was opened, and holds in a new tab', async () => {
  for (const path of ['dc1/services/web', 'dc1/login?next=dc1%2Fservices%2Fweb']) {
    await open(page, path, '');
    await page.getByLabel('Token').fill(manager);
    await button('Log in').click();
    await heading(/^web: 60 of 61/);
  }
  const tab = await page.context().newPage();
  await tab.goto(page.url());
  await heading(/^web: 60 of 61/, tab);
  await button('Log out').click();
  await heading('Log in to dc1', tab);
  await tab.close();
});

const reader = await makeToken('reader', readsCatalog);
await test('each part names the permission that it needs', async () => {
  for (const [name, path] of Object.entries(pages)) {
    await open(page, `dc1/${path}`, reader.SecretID);
    const needs = { overview: ['agent:read', 'operator:read'], dns: ['agent:read'], cluster: ['operator:read'], acls: ['acl:read'] }[name] ?? [];
    for (const permission of needs) assert.ok((await text(page)).includes(permission), `${name} names ${permission}`);
    assert.doesNotMatch(`${await page.title()} ${await text(page)}`, /No leader|0 QPS|No recursors/, name);
    if (needs.length) await page.screenshot({ path: `${pictures}/reader-${name}.png` });
  }
  const narrow = await makeToken('narrow', 'service "job-200" { policy = "read" }\nnode_prefix "" { policy = "read" }');
  await ask('PUT', `acl/token/${narrow.AccessorID}`, { ...narrow, NodeIdentities: [] });
  await open(page, 'dc1/services/web', narrow.SecretID);
  await heading('No permission to read the service web');
  await open(page, 'dc1/overview', narrow.SecretID);
  await page.getByText('Results are filtered by ACLs.').waitFor();
  const oneNode = await makeToken('one-node', 'service "postgres" { policy = "read" }\nnode "rds" { policy = "read" }');
  await ask('PUT', `acl/token/${oneNode.AccessorID}`, { ...oneNode, NodeIdentities: [] });
  await open(page, 'dc1/overview', oneNode.SecretID);
  await heading('1 of 1 readable service may not resolve');
  assert.doesNotMatch(await text(page), /NXDOMAIN|with 1 instance/);
  await open(page, 'dc1/cluster', oneNode.SecretID);
  assert.doesNotMatch(await text(page), /are alive/);
});

await test('from an origin that may not write, reading is offered and the setting is named', async () => {
  await open(page, `dc1/${pages.service}`, manager, 'http://proxy.test/pharos');
  await page.getByText(/allowed_origins/).waitFor();
  await open(page, 'dc1/cluster', manager, 'http://proxy.test/pharos');
  await button('Save a snapshot').waitFor();
  await page.getByRole('link', { name: 'Access' }).click();
  await page.getByText('desk (dc1)').first().waitFor();
});

await test('the overview has one row for each cause', async () => {
  await open(page, 'dc1/overview');
  const rows = page.getByRole('table', { name: 'Problems' }).locator('tbody tr');
  await rows.filter({ hasText: /app-7.*NXDOMAIN, for api-0, api-1 and 26 more.*disk: \/ is 100 % full/ }).waitFor();
  await rows.filter({ hasText: /NXDOMAIN, for primary\.postgres/ }).waitFor();
  assert.equal(await rows.count(), 3);
  await page.getByRole('combobox', { name: /Find a service/ }).fill('10.0.5.17:105');
  await page.getByRole('option', { name: /i-105/ }).waitFor();
});

await test('the overview does not call a store fine that this agent cannot see', async () => {
  await open(page, 'dc1/overview');
  await page.getByRole('row', { name: /Store unknown: only servers report it/ }).waitFor();
  await open(page, 'dc2/overview');
  await page.getByText('Open the interface of a server in dc2').waitFor();
  assert.equal(await page.getByRole('row', { name: /Credentials|Store/ }).count(), 0);
});

for (const [width, size] of [[1440, 'wide'], [390, 'phone']]) {
  await test(`registrations of Nomad are readable in full on every page, ${size}`, async () => {
    await page.setViewportSize({ width, height: 900 });
    for (const [name, path] of Object.entries(pages)) {
      await open(page, `dc1/${path}`);
      await inspect(page, name);
      for (const theme of ['dark', 'light']) {
        await page.emulateMedia({ colorScheme: theme });
        await page.screenshot({ path: `${pictures}/full-${name}-${size}-${theme}.png` });
      }
      if (name !== 'service') continue;
      const inside = await page.locator('tr.inside').innerText();
      for (const words of [task, ...tags, check, 'service: "web" check', 'Runbook', '198.51.100.7:443', '7334]:8080']) assert.ok(inside.includes(words), words);
    }
  });
}
await page.setViewportSize({ width: 1440, height: 900 });

await test('Copy works in a dialog over plain HTTP, and the own node can be drained', async () => {
  await open(page, 'dc1/nodes/desk', manager, proxy);
  assert.equal(await page.evaluate(() => isSecureContext), false);
  await button('Maintenance…').click();
  await page.getByRole('button', { name: /^Copy/ }).click();
  await page.getByRole('textbox', { name: 'Reason' }).press('Control+V');
  assert.equal(await page.getByRole('textbox', { name: 'Reason' }).inputValue(), 'pharos maint -enable');
  await button('Put desk in maintenance').click();
  await heading('desk is in maintenance');
  await button('End maintenance…').click();
  await button('End maintenance of desk').click();
  await heading(/^desk: /);
});

await test('an open instance is in view, and going back returns to the same place', async () => {
  const inView = () => page.waitForFunction(() => {
    const box = document.querySelector('tr.opened')?.getBoundingClientRect();
    return box && box.top >= 0 && box.bottom <= innerHeight;
  });
  await open(page, 'dc1/services/web/instances/big/i-141');
  await inView();
  await page.getByRole('link', { name: 'i-155', exact: true }).click();
  await page.locator('tr.opened', { hasText: 'i-155' }).waitFor();
  await inView();
  await open(page, 'dc1/services');
  const link = page.getByRole('link', { name: 'job-210', exact: true });
  await link.scrollIntoViewIfNeeded();
  const top = await page.evaluate(() => scrollY);
  assert.ok(top > 900);
  await link.click();
  await heading(/^job-210/);
  await page.goBack();
  await page.waitForFunction((wanted) => Math.abs(scrollY - wanted) < 2, top);
});

await test("a large node is paged, Consul's bookmarks work, and an instance without an agent is deregistered", async () => {
  await open(page, 'dc1/nodes/big');
  await page.getByRole('button', { name: 'Next page' }).click();
  await page.getByText('101 to 120 of 120').waitFor();
  for (const [path, name] of [['services?status=critical', 'postgres'], ['services?sort=Name:asc', 'api-0'], ['nodes?status=critical', 'app-7']]) {
    await open(page, `dc1/${path}`);
    await page.getByRole('link', { name, exact: true }).waitFor();
  }
  await open(page, 'dc1/services/job-219/instances/big/i-219');
  await button('Deregister…').click();
  await button('Deregister i-219').click();
  await heading('Service not found: job-219');
  await open(page, 'dc2/nodes/far');
  await page.getByRole('link', { name: 'far.node.dc2.consul' }).click();
  await heading(/^NOERROR/);
});

await test('a seventh window loads, and all stay live', async () => {
  const tabs = [];
  for (let i = 0; i < 7; i++) {
    tabs.push(await page.context().newPage());
    await tabs[i].goto(`${agent}/ui/dc1/services/job-20${i}`);
    await heading(/^job-20/, tabs[i]);
  }
  for (const tab of tabs) await tab.locator('.live.fresh').waitFor(patience);
  for (const tab of tabs) await tab.close();
});
await page.goto('about:blank');

/** Opens every page in a window of its own, breaks something, and expects each to say so. */
async function allGoStale(name, { paths = Object.values(pages), dc = 'dc1', secret, place, breaks, notice, mends, then }) {
  const tabs = [];
  try {
    for (const path of paths) {
      tabs.push(await newWindow());
      await open(tabs.at(-1), `${dc}/${path}`, secret, place);
      await tabs.at(-1).locator('.live.fresh').waitFor(patience);
    }
    await breaks();
    for (const [i, tab] of tabs.entries()) {
      await tab.getByRole('alert').filter({ hasText: notice }).filter({ hasText: /Showing data from \d/ }).waitFor(patience);
      await tab.locator('main.old').waitFor();
      assert.doesNotMatch(await text(tab), /, live|<html|\d{6}h/, paths[i]);
      const colours = await tab.locator('main .mark').evaluateAll((marks) => new Set(marks.filter((mark) => mark.isConnected).map((mark) => getComputedStyle(mark).color)).size);
      assert.ok(colours <= 1, `${paths[i]} is all grey`);
    }
    await inspect(tabs[0], name);
    await tabs[0].screenshot({ path: `${pictures}/stale-${name}.png` });
    await then?.(tabs);
    if (!mends) return;
    mends();
    for (const tab of tabs) await tab.locator('.live.fresh').waitFor(patience);
  } finally {
    mends?.();
    for (const tab of tabs) await tab.context().close();
  }
}

await test('every page notices a frozen agent, and that it is back', () => allGoStale('frozen', {
  breaks: () => process.kill(pids.desk, 'SIGSTOP'), mends: () => process.kill(pids.desk, 'SIGCONT'), notice: 'This agent is not responding',
}));

await test('every page notices that its token has ended', async () => {
  const brief = await makeToken('brief', `${readsCatalog}\nagent_prefix "" { policy = "read" }\noperator = "read"\nacl = "read"`);
  await allGoStale('token', { secret: brief.SecretID, breaks: () => ask('DELETE', `acl/token/${brief.AccessorID}`), notice: 'Your token is no longer valid',
    then: async ([tab]) => {
      await tab.reload();
      await heading('Log in to dc1', tab);
    } });
});

await test('every page of another datacenter notices that it is gone', () => allGoStale('datacenter', {
  dc: 'dc2', paths: ['overview', 'services', 'services/web', 'nodes', 'nodes/far', 'cluster', 'changes'], breaks: () => kill('far'), notice: 'Datacenter dc2 is not responding',
  then: async (tabs) => {
    for (const tab of tabs.slice(3, 5)) {
      await tab.reload();
      await heading(/^Cannot read the node/, tab);
    }
  },
}));

await test('the overview says what a dead server means for quorum', async () => {
  kill('server-1');
  await open(page, 'dc1/overview');
  const row = page.getByRole('table', { name: 'Problems' }).getByRole('row', { name: /server-1/ });
  await row.getByText('One more failure loses quorum and stops writes').waitFor();
  await row.getByText('with 2 of 3 voters healthy and 2 needed').waitFor();
  assert.doesNotMatch(await row.innerText(), /consul|excluded/);
  await page.screenshot({ path: `${pictures}/dead-server.png`, fullPage: true });
  await open(page, 'dc1/overview', reader.SecretID);
  await row.filter({ hasText: /Effect on quorum unknown.*operator:read/ }).waitFor();
  await page.screenshot({ path: `${pictures}/dead-server-reader.png`, fullPage: true });
  await page.goto('about:blank');
});

await test('every page notices an agent that is dead behind a proxy', () => allGoStale('proxy', {
  place: proxy, breaks: () => kill('desk'), notice: /This agent is not responding.*proxy/,
}));

await test('every page notices a lost quorum, before what it says of the token', async () => {
  await open(page, 'dc1/overview', reader.SecretID, server);
  await allGoStale('quorum', {
    place: server, breaks: () => ['server-1', 'server-2'].forEach(kill), notice: 'No cluster leader',
    then: async (tabs) => {
      const cluster = tabs[Object.keys(pages).indexOf('cluster')];
      await heading('No cluster leader', cluster);
      await cluster.getByText('pharos operator raft recover').waitFor();
      assert.equal(await cluster.getByRole('button', { name: /Transfer|Remove/ }).count(), 0);
      await cluster.screenshot({ path: `${pictures}/stale-quorum-cluster.png` });
    },
  });
  await page.getByRole('alert').getByText('No cluster leader.').waitFor();
});

await finish();
