// Usage: node large.mjs [WORD]
// The web interface of the agent AGENT, which has the catalog of tests/support/large_catalog.py, while instances of
// svc-2500 change all the time.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { browser, finish, heading, page, pictures, test } from './browser.mjs';

const { AGENT: agent } = process.env;
const mostRows = 101; // Those of a list, and what is open.
const mostMegabytes = 100;
const patience = { timeout: 60_000 }; // Others may use the machine.

page.setDefaultTimeout(patience.timeout);
const open = (path) => page.goto(`${agent}/ui/dc1/${path}`);
const rows = () => page.locator('main tbody tr').count();
const waitForRows = (count) => page.waitForFunction((wanted) => document.querySelectorAll('main tbody tr').length === wanted, count);
const link = (name) => page.getByRole('link', { name, exact: true }).first();

// What the kernel says that the tab's process has for itself, without what it has yet to collect.
async function megabytes() {
  const tab = await page.context().newCDPSession(page);
  await tab.send('HeapProfiler.collectGarbage');
  await tab.detach();
  const session = await browser.newBrowserCDPSession();
  const { processInfo } = await session.send('SystemInfo.getProcessInfo');
  await session.detach();
  return Math.max(...processInfo.filter((each) => each.type === 'renderer').map((each) => Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${each.id}/status`, 'utf8'))[1]) / 1024));
}

await test('the overview names what does not resolve', async () => {
  await open('overview');
  await heading(/^[23] of 5\s001 services do not resolve/, patience.timeout);
  await page.getByRole('row', { name: /svc-17 .*NXDOMAIN.*503 Service Unavailable/ }).waitFor();
  await page.screenshot({ path: `${pictures}/large-overview.png` });
});

await test('services come a hundred at a time, what fails first', async () => {
  await open('services');
  await link('svc-17').waitFor();
  await waitForRows(100);
  await page.screenshot({ path: `${pictures}/large-services.png` });
  const filter = page.getByRole('searchbox', { name: /Name, or tag/ });
  await filter.fill('svc-4999');
  await page.waitForURL(/filter=svc-4999/);
  await waitForRows(1);
  await filter.fill('');
  await page.waitForURL((url) => !url.href.includes('svc-4999'));
  await waitForRows(100);
  await page.getByRole('button', { name: 'Next page' }).click();
  await page.getByText('101 to 200 of').waitFor();
  await waitForRows(100);
  await page.goBack();
  await page.getByText('1 to 100 of').waitFor();
});

await test('nodes come a hundred at a time, with all that is on them', async () => {
  await open('nodes');
  await link('node-0-0').waitFor();
  await waitForRows(100);
  await open('nodes/node-3-7');
  await heading(/^node-3-7/, patience.timeout);
  await link('svc-150').waitFor();
  assert.ok(await rows() <= mostRows, `${await rows()} rows`);
});

await test('a service, the finder and any name are there', async () => {
  await open('services/svc-17');
  await heading('svc-17: 0 of 20 instances are in DNS', patience.timeout);
  await page.keyboard.press('/');
  await page.keyboard.type('svc-310');
  await page.locator('#found [role=option]').first().waitFor();
  await page.keyboard.press('Escape');
  await open('ask?name=svc-400.service.consul');
  await heading(/^NOERROR/, patience.timeout);
});

await test('the other pages have no more than they show', async () => {
  for (const [path, title] of [['changes', 'Changes'], ['dns', /DNS on/], ['cluster', /server/]]) {
    await open(path);
    await heading(title, patience.timeout);
    assert.ok(await rows() <= mostRows, `${path} has ${await rows()} rows`);
  }
  await open('changes');
  await page.getByRole('row', { name: /svc-2500/ }).first().waitFor();
});

await test(`a tab that goes from page to page for long has less than ${mostMegabytes} MB`, async () => {
  await open('services');
  const pages = { Nodes: 'Nodes', DNS: /DNS on/, Cluster: /server/, Overview: /resolve/, Services: 'Services' };
  for (let turn = 0; turn < 10; turn++) {
    for (const [name, title] of Object.entries(pages)) {
      await page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name, exact: true }).click();
      await heading(title, patience.timeout);
      if (name === 'Nodes' || name === 'Services') await waitForRows(100);
    }
  }
  const used = Math.round(await megabytes());
  console.log(`      ${used} MB`);
  assert.ok(used < mostMegabytes, `${used} MB`);
});

await finish();
