// Usage: node pages.mjs [WORD]
// The tests of the web interface, in the order of this file; with WORD only those whose names have it.
// AGENT is the agent's address, AGENT_PID its process, DNS_PORT where it answers, PICTURES a folder.
// Ends with `N passed, N failed`.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { errors, finish, heading, inspect, page, pictures, settled, test } from './browser.mjs';

const { AGENT: agent, AGENT_PID: pid, DNS_PORT: dnsPort } = process.env;

async function ask(method, path, body) {
  const response = await fetch(`${agent}/v1/${path}`, { method, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}`);
  return text;
}
const dig = (name) => execFileSync('dig', ['-r', '@127.0.0.1', '-p', dnsPort, '+short', '+tries=1', '+time=20', name], { encoding: 'utf8' }).split('\n').filter(Boolean).length;

// What is registered: one service that works, one partly, one not at all, a node that has failed, and what
// somebody with bad intentions would choose.
const hostile = [
  '<img src=x onerror=window.broken=1>', `"'><script>window.broken=1</script>`, '\u202eright to left', '🦀 and 日本語', 'long'.repeat(2500),
];
const ttl = (id, status = 'passing') => ({ CheckID: `service:${id}`, Name: 'alive', TTL: '1h', Status: status });
async function registerAll() {
  const add = (body) => ask('PUT', 'agent/service/register', body);
  for (const n of [1, 2, 3]) {
    await add({ ID: `web-${n}`, Name: 'web', Port: 8080 + n, Address: `10.0.1.${10 + n}`, Tags: ['http', n === 3 ? 'v4' : 'v3'], Meta: { version: n === 3 ? '4.0.0' : '3.9.2' }, Check: ttl(`web-${n}`) });
  }
  for (const n of [1, 2]) await add({ ID: `payments-${n}`, Name: 'payments', Port: 8443, Address: `10.0.3.2${n}`, Tags: ['grpc'], Check: ttl(`payments-${n}`) });
  for (const name of ['redis', 'mailer', 'images', 'orders', 'search']) await add({ Name: name, Port: 6379, Check: ttl(name) });
  const output = encodeURIComponent('dial tcp 10.0.3.21:8443: connect: connection refused');
  for (const n of [1, 2]) await ask('PUT', `agent/check/fail/service:payments-${n}?note=${output}`);
  await ask('PUT', 'catalog/register', {
    Node: 'db-07', Address: '10.0.5.17', NodeMeta: { zone: 'b', 'external-node': 'true' }, Service: { Service: 'ledger', Port: 9301 },
    Check: { Node: 'db-07', CheckID: 'serfHealth', Name: 'Serf Health Status', Status: 'critical', Output: 'Agent not live or unreachable' },
  });
}
async function registerHostile() {
  for (const [i, text] of hostile.entries()) {
    const name = text.slice(0, 200);
    await ask('PUT', 'catalog/register', {
      Node: `odd-${i}`, Address: '10.0.9.9', NodeMeta: { note: text.slice(0, 500) }, Service: { ID: `${name}-1`, Service: name, Port: 80, Tags: [text.slice(0, 500)], Meta: { version: text.slice(0, 500) } },
      Check: { Node: `odd-${i}`, CheckID: `check-${i}`, ServiceID: `${name}-1`, Name: text.slice(0, 500), Status: 'critical', Output: text },
    });
  }
}

const open = (path) => page.goto(`${agent}/ui/${path}`);

await test('the steps of the first page work as shown, and stay in view', async () => {
  await open('dc1/overview');
  await heading('Register your first service');
  const run = async (step) => execFileSync('sh', ['-c', await page.locator('.lessons pre').nth(step).innerText()], { encoding: 'utf8', stdio: 'pipe' });
  await run(0);
  await heading('1 of 2 services does not resolve');
  await page.reload();
  await run(1);
  await heading('All 2 services resolve');
  assert.equal(await run(2), '192.0.2.1\n');
  await inspect(page, 'first steps');
  await page.screenshot({ path: `${pictures}/first-steps.png` });
  await ask('PUT', 'agent/service/deregister/hello');
});

await test('a healthy service with a dot in its name is no outage, and its tags can be read in full', async () => {
  const Tags = ['enable=true', 'http.routers.shop.rule=Host(`shop.example.com`)', 'http.routers.shop.tls=true'].map((tag) => `traefik.${tag}`);
  await ask('PUT', 'agent/service/register', { Name: 'Shop.Api', Port: 80, Tags, Check: ttl('Shop.Api') });
  await open('dc1/overview');
  await heading('The only service with a DNS name resolves');
  await open('dc1/services');
  const row = page.getByRole('row', { name: /Shop\.Api.*API only/ });
  await row.getByRole('button', { name: 'more' }).click();
  assert.ok(await row.locator('.unfolded').evaluate((text) => text.scrollHeight <= text.clientHeight && text.scrollWidth <= text.clientWidth));
  assert.equal(await page.locator('main .mark.critical').count(), 0);
  await page.screenshot({ path: `${pictures}/api-only.png` });
  await row.getByRole('link', { name: 'Shop.Api' }).click();
  await heading('Shop.Api: its only instance is healthy');
  await page.getByText('DNS cannot query a name that contains a dot').waitFor();
  await inspect(page, 'a service without a DNS name');
  await page.screenshot({ path: `${pictures}/api-only-service.png` });
  await ask('PUT', 'agent/service/deregister/Shop.Api');
});

await registerAll();

await test('a browser that comes to the root is led to the overview', async () => {
  await page.goto(agent);
  await heading(/2 of \d+ services do not resolve/);
  assert.match(page.url(), /\/ui\/dc1\/overview$/);
  await page.getByRole('row', { name: /payments.*NXDOMAIN.*connection refused/ }).waitFor();
  await page.getByRole('row', { name: /db-07.*NXDOMAIN, for ledger/ }).waitFor();
  assert.match(await page.title(), /^2 do not resolve – dc1 – Pharos$/);
});

await test('a failing check is on the overview through a blocking query, without a reload', async () => {
  // Only the change can end a query that waits this long.
  await page.route(/[?&]wait=/, (route) => route.continue({ url: route.request().url().replace(/wait=\w+/, 'wait=10m') }));
  await open('dc1/overview');
  await heading(/do not resolve/);
  await Promise.all([
    page.waitForResponse(async (response) => /[?&]index=/.test(response.url()) && (await response.text().catch(() => '')).includes('queue full')),
    ask('PUT', 'agent/check/fail/service:mailer?note=queue+full'),
  ]);
  const row = page.getByRole('table', { name: 'Problems' }).getByRole('row', { name: /mailer.*queue full/ });
  await row.waitFor();
  await ask('PUT', 'agent/check/pass/service:mailer');
  await row.waitFor({ state: 'detached' });
  await page.unrouteAll();
});

await test('services are filtered by words and states, which stand in the address', async () => {
  await open('dc1/services');
  const names = () => page.locator('tbody td:first-child a').allInnerTexts();
  await page.getByRole('link', { name: 'payments', exact: true }).waitFor();
  assert.deepEqual((await names()).slice(0, 2), ['ledger', 'payments'], 'what does not resolve comes first');
  await page.getByRole('searchbox', { name: /Name, or tag/ }).fill('tag:v4');
  await page.waitForFunction(() => document.querySelectorAll('tbody tr').length === 1);
  assert.deepEqual(await names(), ['web']);
  assert.match(page.url(), /filter=tag%3Av4/);
  await page.getByRole('searchbox', { name: /Name, or tag/ }).fill('');
  await page.getByRole('link', { name: /Not resolving/ }).click();
  await page.waitForFunction(() => document.querySelectorAll('tbody tr').length === 2);
  await page.goBack();
  await page.getByRole('link', { name: 'web', exact: true }).waitFor();
  await open('dc1/services?filter=nothing-like-it');
  await page.getByText('No services match').waitFor();
});

await test('a service says what DNS answers, and why instances are left out', async () => {
  await ask('PUT', 'agent/check/fail/service:web-3?note=HTTP+GET:+503+Service+Unavailable');
  await open('dc1/services/web');
  await heading('web: 2 of 3 instances are in DNS');
  await page.getByText(/web\.service\.consul\.\s+0\s+IN\s+A\s+10\.0\.1\.11/).waitFor();
  await page.getByRole('link', { name: 'web-3' }).click();
  await page.getByText('service:web-3', { exact: true }).waitFor();
  assert.match(page.url(), /services\/web\/instances\/app-1\/web-3$/);
  assert.equal(await page.getByRole('link', { name: 'Dashboard' }).getAttribute('href'), 'https://grafana.example/d/web?dc=dc1');
  await page.goBack();
  await page.getByText('service:web-3', { exact: true }).waitFor({ state: 'detached' });
});

await test("links to Consul's pages lead to the same thing", async () => {
  for (const [from, to, title] of [
    ['dc1/services/web/topology', 'dc1/services/web', /^web/], ['dc1/nodes/db-07/health-checks', 'dc1/nodes/db-07', /^db-07/],
    ['dc1/services/web/instances/app-1/web-1/metadata', 'dc1/services/web/instances/app-1/web-1', /^web/], ['dc1/overview/server-status', 'dc1/cluster', /server/],
    ['dc1/kv/app/web/', 'dc1/kv', 'app/web/'], ['dc1/intentions', 'dc1/intentions', /Pharos has no intentions/],
  ]) {
    await open(from);
    await heading(title);
    assert.equal(new URL(page.url()).pathname, `/ui/${to}`);
  }
});

await test('maintenance takes an instance out of DNS, and its end brings it back', async () => {
  assert.equal(dig('web.service.consul'), 2);
  await open('dc1/services/web/instances/app-1/web-1');
  await page.getByRole('button', { name: 'Maintenance…' }).click();
  await page.getByText('1 of 3 instances will remain in DNS').waitFor();
  await page.getByLabel('Reason').fill('new disk');
  await page.screenshot({ path: `${pictures}/maintenance.png` });
  await page.getByRole('button', { name: 'Put web-1 in maintenance' }).click();
  await page.getByRole('row', { name: /web-1.*in maintenance: new disk/ }).first().waitFor();
  assert.equal(dig('web.service.consul'), 1);
  await page.getByRole('button', { name: 'End maintenance…' }).click();
  await page.getByRole('button', { name: 'End maintenance of web-1' }).click();
  await heading('web: 2 of 3 instances are in DNS');
  assert.equal(dig('web.service.consul'), 2);
});

await test('deregistering asks first, and has its effect', async () => {
  await ask('PUT', 'agent/service/register', { Name: 'brief', Port: 1 });
  await open('dc1/services/brief/instances/app-1/brief');
  await page.getByRole('button', { name: 'Deregister…' }).click();
  await page.getByText('these names will stop resolving: brief').waitFor();
  await page.getByRole('button', { name: 'Cancel' }).click();
  assert.equal(dig('brief.service.consul'), 1);
  await page.getByRole('button', { name: 'Deregister…' }).click();
  await page.getByRole('button', { name: 'Deregister brief', exact: true }).click();
  await heading('Service not found: brief');
  assert.equal(dig('brief.service.consul'), 0);
});

await test('any name can be asked from every page, by the keyboard alone', async () => {
  await open('dc1/dns');
  await heading('DNS on app-1');
  await page.keyboard.press('/');
  await page.keyboard.type('payments.service.consul');
  await page.locator('#found [role=option]').first().waitFor();
  await page.screenshot({ path: `${pictures}/finder.png` });
  await page.keyboard.press('Enter');
  await heading(/^NXDOMAIN: all 2 instances are excluded/);
  await page.getByText(/connection refused/).first().waitFor();
  await page.keyboard.press('g');
  await page.keyboard.press('s');
  await heading('Services');
  await page.getByRole('link', { name: 'ledger', exact: true }).waitFor();
  await page.keyboard.press('j');
  await page.keyboard.press('j');
  await page.keyboard.press('Enter');
  await heading(/^payments/);
  await page.keyboard.press('?');
  await page.getByRole('dialog', { name: 'Keyboard shortcuts' }).waitFor();
  await page.keyboard.press('Escape');
  await page.getByRole('dialog', { name: 'Keyboard shortcuts' }).waitFor({ state: 'detached' });
});

await test('changes are told as they come', async () => {
  await open('dc1/changes?filter=web-3');
  await page.getByRole('row', { name: /web-3.*became critical.*503/ }).waitFor();
});

const pages = {
  overview: 'dc1/overview', services: 'dc1/services', service: 'dc1/services/web/instances/app-1/web-3', payments: 'dc1/services/payments', nodes: 'dc1/nodes', node: 'dc1/nodes/db-07',
  ask: 'dc1/ask?name=payments.service.consul', dns: 'dc1/dns', cluster: 'dc1/cluster', changes: 'dc1/changes', missing: 'dc1/services/wbe', acls: 'dc1/acls',
};
for (const [width, size, theme] of [[1440, 'wide', 'light'], [390, 'phone', 'dark']]) {
  await test(`all pages fit, ${size} and ${theme}`, async () => {
    await page.emulateMedia({ colorScheme: theme });
    await page.setViewportSize({ width, height: 900 });
    const problems = [];
    for (const [name, path] of Object.entries(pages)) {
      await open(path);
      await inspect(page, name).catch((error) => problems.push(error.message));
      await page.screenshot({ path: `${pictures}/${name}-${size}-${theme}.png`, fullPage: true });
    }
    assert.equal(problems.join('\n\n'), '');
  });
}
await page.emulateMedia({ colorScheme: 'light' });
await page.setViewportSize({ width: 1440, height: 900 });

await test('what others registered stays text', async () => {
  await registerHostile();
  for (const path of ['dc1/overview', 'dc1/services', 'dc1/nodes', 'dc1/changes', 'dc1/nodes/odd-0', ...hostile.map((name) => `dc1/services/${encodeURIComponent(name.slice(0, 200)).replaceAll('%2F', '%252F')}`)]) {
    await open(path);
    await settled(page);
    assert.equal(await page.evaluate(() => window.broken), undefined, path);
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${path} scrolls sideways`);
  }
  await open('dc1/services');
  await page.getByRole('link', { name: hostile[0] }).waitFor();
  await page.screenshot({ path: `${pictures}/hostile.png` });
});

// Last, as nothing answers afterwards.
await test('without its agent a page keeps what it has, greyed, and says from when it is', async () => {
  await open('dc1/overview');
  await heading(/do not resolve/);
  process.kill(Number(pid), 'SIGKILL');
  await page.getByText('This agent is not responding.').waitFor();
  await heading(/do not resolve/);
  await page.screenshot({ path: `${pictures}/unreachable.png` });
  errors.length = 0;
});

await finish();
