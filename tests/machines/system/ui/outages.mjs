// Usage: node outages.mjs [WORD]
// Lost names, changes, searches, filters and pages, in the cluster of ui_outages_test.py. AGENT is its leader.
import assert from 'node:assert/strict';
import { finish, heading, inspect, page, pictures, test } from './browser.mjs';

const { AGENT: agent, TOKEN: manager } = process.env;
const [leader, other, victim] = JSON.parse(process.env.SERVERS);
page.setDefaultTimeout(45_000);

async function ask(method, path, body) {
  const response = await fetch(`${agent}/v1/${path}`, { method, headers: { 'X-Consul-Token': manager }, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}`);
  return text && JSON.parse(text);
}
const register = (Node, Service, Check) => ask('PUT', 'catalog/register', { Node, Address: '10.0.5.17', Service: Service && { Port: 80, ...Service }, Check });
const gossip = (node, Status) => register(node, undefined, { CheckID: 'serfHealth', Name: 'Serf Health Status', Status, Output: 'Agent not live or unreachable' });
const open = (path) => page.goto(`${agent}/ui/dc1/${path}`);
async function logIn(secret) {
  await open('login');
  await page.getByLabel('Token').fill(secret);
  await page.getByRole('button', { name: 'Log in', exact: true }).click();
  await page.waitForURL(/overview/);
}
const firstCells = () => page.locator('main table:not(.waiting) > tbody > tr:not(.inside) > td:first-child > a.line');
const rowsAre = (count) => page.waitForFunction((n) => document.querySelectorAll('main table:not(.waiting) > tbody > tr:not(.inside) > td:first-child > a.line').length === n, count);
const dialog = page.getByRole('dialog');

// The node `big` has 300 services, and the only instance of 171 of them.
const jobs = Array.from({ length: 300 }, (_, i) => `job-${100 + i}`);
for (const [i, Service] of jobs.entries()) await Promise.all([register('big', { Service }), i < 129 && register('spare', { Service })]);
for (let i = 100; i < 350; i++) await register('farm', { Service: 'web', ID: `web-${i}`, Port: i, Tags: i < 184 ? ['blue'] : [] });
await register('big', { Service: 'db', Tags: ['primary'] });
await ask('PUT', 'agent/service/register', { Name: 'db', ID: 'db-replica', Port: 5432, Tags: ['replica'] });
const lost = [...jobs.slice(129), 'primary.db'];
await logIn(manager);

async function expectLost(place, label) {
  const text = place.locator('p, td', { hasText: label }).first();
  await text.getByRole('button', { name: /^\d+ more$/ }).click();
  assert.deepEqual((await text.innerText()).match(/job-\d+|\w+\.db/g), lost);
}

await test('a warning on a node is one row', async () => {
  await register('big', undefined, { Name: 'disk', Status: 'warning', Output: '91 % full' });
  await open('overview');
  await page.getByRole('row', { name: /big node.*no impact.*disk: 91 % full/ }).waitFor();
  assert.equal(await page.getByRole('table', { name: 'Problems' }).locator('tbody tr').count(), 1);
  await register('big', undefined, { Name: 'disk', Status: 'passing' });
});

await test('a drain names what it takes, and says how to drain on another agent', async () => {
  await open(`services/db/instances/${leader.name}/db-replica`);
  await page.getByRole('button', { name: 'Maintenance…' }).click();
  await dialog.getByText('these names will stop resolving: replica.db').waitFor();
  await page.screenshot({ path: `${pictures}/drain-instance.png` });
  await open(`nodes/${leader.name}`);
  await page.getByRole('button', { name: 'Maintenance…' }).click();
  await dialog.getByText('these names will stop resolving: replica.db').waitFor();
  await open(`services/consul/instances/${other.name}/consul`);
  await page.getByRole('button', { name: 'Maintenance…' }).click();
  await dialog.getByText(`Run this on ${other.name}`).waitFor();
  await dialog.getByText('pharos maint -enable -service=consul').waitFor();
  await dialog.getByText('No name depends on this instance alone').waitFor();
});

await test('a failed node has the same lost names on the overview, on its page and in its dialog', async () => {
  await open('nodes/big');
  await expectLost(page, 'will stop resolving');
  await gossip('big', 'critical');
  await open('overview');
  await expectLost(page.getByRole('table', { name: 'Problems' }), 'NXDOMAIN');
  await open('nodes/big');
  await expectLost(page, 'Not resolving now');
  await page.getByRole('button', { name: 'Force leave…' }).click();
  await dialog.getByText('its 301 instances').waitFor();
  await expectLost(dialog, 'Not resolving now');
  await page.screenshot({ path: `${pictures}/force-leave.png` });
  await open('services/db');
  await page.getByText('Not resolving now: primary.db').waitFor();
});

await test("changes of a service include its node's, with their whole detail", async () => {
  await open('changes?filter=service:job-399');
  await page.getByRole('row', { name: /^critical big .* node failed/ }).waitFor();
  await register('farm', { Service: 'late', Tags: ['new'] }, { Name: 'ready', ServiceID: 'late', Status: 'critical', Output: `${'wait '.repeat(35)}for the database` });
  await open('changes?filter=tag:new+node:fa*');
  const row = page.getByRole('row', { name: /^critical late .* registered \(critical\)/ });
  await row.getByRole('button', { name: 'more' }).click();
  assert.ok(await row.locator('.unfolded').evaluate((text) => text.scrollHeight <= text.clientHeight && text.textContent.endsWith('the database')));
});

await test('all problems can be shown', async () => {
  for (let i = 0; i < 25; i++) await register('spare', { Service: `down-${i}` }, { CheckID: `down-${i}`, Name: 'ready', ServiceID: `down-${i}`, Status: 'critical' });
  await open('overview');
  await page.getByRole('link', { name: 'show them' }).click();
  await page.getByRole('row', { name: /down-9 service/ }).waitFor();
});

await test('a search acts on what was typed last, and lists all results', async () => {
  await register('spare', { Service: 'short', Address: '10.1.0.5' });
  await register('spare', { Service: 'long', Address: '10.1.0.55' });
  for (let i = 0; i < 9; i++) await register('spare', { Service: 'shared', ID: `shared-${i}`, Address: '10.1.0.9', Port: 8000 + i });
  await open('nodes');
  const field = page.getByRole('combobox', { name: /Find a service/ });
  await field.fill('10.1.0.5');
  await page.getByRole('option', { name: /short/ }).waitFor();
  await page.keyboard.type('5\n');
  await heading(/^long:/);
  await field.fill('10.1.0.9');
  await page.getByRole('option', { name: '4 more' }).click();
  await page.getByRole('option', { name: /shared-8/ }).waitFor();
  assert.equal(await page.getByRole('option', { name: /shared-/ }).count(), 9);
});

await test('a filter shows all matches while a row is open and under the pointer', async () => {
  await open('services/web/instances/farm/web-100?filter=web-10');
  await page.getByRole('button', { name: 'Deregister…' }).waitFor();
  await firstCells().first().hover();
  await page.getByRole('searchbox', { name: /^Instance/ }).fill('tag:blue');
  await rowsAre(84);
  assert.equal(await page.getByText(/rows? moved/).count(), 0);
});

await test('with a row open, paging, states and a deregistration show the other rows', async () => {
  const openRow = async () => {
    await open('services/web/instances/farm/web-101');
    await page.getByRole('button', { name: 'Deregister…' }).waitFor();
  };
  await openRow();
  await page.getByRole('button', { name: 'Next page' }).click();
  await page.getByText('101 to 200 of 250').waitFor();
  await rowsAre(100);
  await register('farm', undefined, { Name: 'ready', ServiceID: 'web-349', Status: 'critical' });
  await openRow();
  await page.getByRole('link', { name: /^Excluded/ }).click();
  await rowsAre(1);
  assert.deepEqual(await firstCells().allInnerTexts(), ['web-349']);
  await openRow();
  await page.getByRole('button', { name: 'Deregister…' }).click();
  await dialog.getByRole('button', { name: 'Deregister web-101' }).click();
  await page.getByText('1 to 100 of 249').waitFor();
  await open('services/web/instances/farm/web-300');
  await page.getByRole('button', { name: 'Deregister…' }).waitFor();
});

await test('Previous leads from a link to the third page to the second', async () => {
  await open('services?sort=name');
  for (const range of [/^101 to 200 of/, /^201 to 300 of/]) {
    await page.getByRole('button', { name: 'Next page' }).click();
    await page.getByText(range).waitFor();
  }
  const link = page.url();
  await open('nodes');
  await page.goto(link);
  await page.getByRole('button', { name: 'Previous page' }).click();
  await page.getByText(/^101 to 200 of/).waitFor();
});

await test('the link for a tag with a space and quotes finds its instances', async () => {
  for (let i = 0; i < 24; i++) {
    await register('spare', { Service: 'mail', ID: `mail-${i}`, Port: i + 1, Tags: i < 12 ? ['rack "A" 2'] : [] }, { CheckID: `mail-${i}`, Name: 'ready', ServiceID: `mail-${i}`, Status: i < 12 ? 'critical' : 'passing', Output: 'refused' });
  }
  await open('services/mail');
  await page.getByRole('link', { name: /^tag rack/i }).click();
  await rowsAre(12);
});

await test('a leader that is chosen and then dies is not named, and force-leave mentions Raft', async () => {
  await open('cluster');
  await page.getByRole('button', { name: 'Transfer leadership…' }).click();
  await dialog.getByLabel('New leader').selectOption(victim.name);
  process.kill(victim.pid, 'SIGKILL');
  await dialog.getByText(`${victim.name} can no longer be chosen`).waitFor();
  let asked;
  await page.route(/transfer-leader/, (route) => {
    asked = new URL(route.request().url());
    return route.fulfill({ body: '{}' });
  });
  await dialog.getByRole('button', { name: 'Transfer leadership', exact: true }).click();
  await dialog.waitFor({ state: 'detached' });
  assert.equal(asked.search, '');
  await page.getByRole('button', { name: 'Force leave…' }).click();
  await dialog.getByText(`${victim.name} is a server, so it also leaves Raft`).waitFor();
});

await ask('PUT', 'acl/policy', { Name: 'team', Rules: 'service_prefix "job-" { policy = "read" }\nservice "db" { policy = "read" }\nnode_prefix "" { policy = "read" }\nacl = "read"' });
await logIn((await ask('PUT', 'acl/token', { Policies: [{ Name: 'team' }] })).SecretID);
for (const theme of ['light', 'dark']) {
  await test(`all pages fit with a restricted token, ${theme}`, async () => {
    await page.emulateMedia({ colorScheme: theme });
    for (const path of ['overview', 'services', 'services/db', 'nodes', 'nodes/big', 'changes', 'kv', 'dns', 'cluster', 'acls', 'ask?name=primary.db.service.consul']) {
      await open(path);
      await inspect(page, path);
      assert.doesNotMatch(await page.locator('main').innerText(), /down-\d|web-\d/, path);
      await page.screenshot({ path: `${pictures}/restricted-${path.split('?')[0].replace('/', '-')}-${theme}.png` });
    }
  });
}

await finish();
