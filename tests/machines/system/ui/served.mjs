// Usage: node served.mjs [WORD]
// The web interface at each address of PLACES (JSON), which tests/machines/system/ui_served_test.py sets up: an agent
// that is no server, directly and behind a proxy. SERVER_PID is one of two servers, without which none leads.
import assert from 'node:assert/strict';
import { browser, finish, heading, page, pictures, test } from './browser.mjs';

const places = JSON.parse(process.env.PLACES);

for (const [name, place] of Object.entries({
  'below a path of nginx': places.proxy, 'below a path of nginx, over HTTPS': places.secureProxy, 'over HTTPS': places.secure, 'at an agent that is no server': places.client,
})) {
  await test(`it works ${name}`, async () => {
    await page.goto(`${place}/`);
    await heading(/services resolve/);
    assert.equal(page.url(), `${place}/ui/dc1/overview`);
    // From page to page, and an address that was sent by somebody.
    await page.getByRole('link', { name: 'Services', exact: true }).click();
    await page.getByRole('link', { name: 'web', exact: true }).click();
    await heading('web: its only instance is in DNS');
    assert.equal(page.url(), `${place}/ui/dc1/services/web`);
    await page.reload();
    await page.getByText(/web\.service\.consul\.\s+0\s+IN\s+A\s+10\.1\.0\.1/).waitFor();
    // What it may change is changed from here, too, and is shown without a reload.
    await page.goto(`${place}/ui/dc1/services/desk-tool/instances/desk/desk-tool`);
    await page.getByRole('button', { name: 'Maintenance…' }).click();
    await page.getByRole('button', { name: 'Put desk-tool in maintenance' }).click();
    await heading('desk-tool: its only instance is excluded from DNS');
    await page.getByRole('button', { name: 'End maintenance…' }).click();
    await page.getByRole('button', { name: 'End maintenance of desk-tool' }).click();
    await heading('desk-tool: its only instance is in DNS');
  });
}

await test('a change in the second in which a page was opened reaches all its parts', async () => {
  const tab = await browser.newPage(), second = Math.floor(Date.now() / 1000) * 1000;
  const rest = (enable) => tab.request.put(`${places.client}/v1/agent/service/maintenance/desk-tool?enable=${enable}`);
  try {
    await tab.clock.setFixedTime(second);
    await tab.goto(`${places.client}/ui/dc1/services/desk-tool/instances/desk/desk-tool`);
    await tab.getByRole('cell', { name: 'gossip', exact: true }).waitFor();
    await tab.clock.setFixedTime(second + 500);
    await rest(true);
    await tab.getByRole('button', { name: 'End maintenance…' }).waitFor({ timeout: 20_000 });
  } finally {
    await rest(false);
    await tab.close();
  }
});

await test('an instance of another agent has the command to be run there', async () => {
  await page.goto(`${places.client}/ui/dc1/services/web/instances/server/web`);
  await page.getByRole('button', { name: 'Deregister…' }).click();
  await page.getByRole('dialog').getByText(/pharos services deregister/).waitFor();
  assert.equal(await page.getByRole('button', { name: 'Deregister web', exact: true }).count(), 0);
});

await test('another datacenter is chosen in the bar', async () => {
  await page.goto(`${places.client}/ui/dc1/services`);
  await page.getByRole('link', { name: 'web', exact: true }).waitFor();
  await page.getByLabel('Datacenter').selectOption('dc2');
  await page.getByRole('link', { name: 'ledger', exact: true }).click();
  await heading('ledger: its only instance is in DNS');
  assert.equal(page.url(), `${places.client}/ui/dc2/services/ledger`);
  await page.getByText(/ledger\.service\.dc2\.consul\.\s+0\s+IN\s+A\s+10\.2\.0\.1/).waitFor();
  for (const [path, title] of [['overview', /services resolve/], ['nodes', 'Nodes'], ['nodes/far', /^far/], ['cluster', /server/], ['changes', 'Changes']]) {
    await page.goto(`${places.client}/ui/dc2/${path}`);
    await heading(title);
  }
});

await test('a key is written to the chosen datacenter, through a proxy and a client agent', async () => {
  const key = 'a b/%2F?#+é', stored = (dc) => page.request.get(`${places.client}/v1/kv/${encodeURIComponent(key)}?raw&dc=${dc}`);
  await page.goto(`${places.proxy}/ui/dc2/kv`);
  await page.getByRole('button', { name: 'New key…' }).click();
  await page.getByRole('dialog').getByLabel('Name').fill(key);
  await page.getByRole('dialog').locator('textarea').fill('far away');
  await page.getByRole('button', { name: 'Create key' }).click();
  await page.getByText('far away').waitFor();
  assert.equal(await (await stored('dc2')).text(), 'far away');
  assert.equal((await stored('dc1')).status(), 404);
  await page.getByRole('button', { name: 'Delete…' }).click();
  await page.getByRole('button', { name: 'Delete key' }).click();
  await page.getByText('No keys.').waitFor();
  assert.equal((await stored('dc2')).status(), 404);
});

// Last, as nobody leads afterwards.
await test('without a leader a page goes grey, and says from when it is', async () => {
  await page.goto(`${places.client}/ui/dc1/services`);
  await page.getByRole('link', { name: 'web', exact: true }).waitFor();
  assert.equal(await page.locator('main.old').count(), 0);
  process.kill(Number(process.env.SERVER_PID), 'SIGKILL');
  const notice = page.getByRole('alert');
  await notice.getByText('No cluster leader.').waitFor({ timeout: 60_000 });
  const [, ...time] = /from (\d+):(\d+):(\d+)/.exec(await notice.innerText()) ?? [];
  const now = new Date(), seconds = (h, m, s) => (h * 60 + Number(m)) * 60 + Number(s);
  const age = seconds(now.getHours(), now.getMinutes(), now.getSeconds()) - seconds(...time);
  assert.ok((age + 86_400) % 86_400 < 120, `it is from ${time.join(':')}`);
  await page.locator('main.old').waitFor();
  await page.getByRole('link', { name: 'web', exact: true }).click();
  await heading('web: its only instance is in DNS');
  await page.screenshot({ path: `${pictures}/leaderless.png` });
});

await finish();
