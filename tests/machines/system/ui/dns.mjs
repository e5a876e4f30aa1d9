// The DNS and lookup pages of four agents under the loads of tests/machines/system/ui_dns_test.py.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { finish, heading, inspect, page, pictures, settled, test } from './browser.mjs';

const { RATES: rates, CACHE: cache, FAILING: failing, SLOW: slow } = process.env;

async function open(agent, path) {
  await page.goto(`${agent}/ui/${path}`);
  await settled(page);
}
async function photograph(name) {
  for (const colorScheme of ['dark', 'light']) {
    await page.emulateMedia({ colorScheme });
    await inspect(page, `${name}, ${colorScheme}`);
    await page.screenshot({ path: `${pictures}/${name}-${colorScheme}.png`, fullPage: true });
  }
}
const figure = (label) => page.locator('figure', { has: page.getByText(label, { exact: true }) });
const rows = (table) => page.getByRole('table', { name: table, exact: true }).locator('tbody tr');
function assertNear(text, expected, tolerance = 0.15) {
  const shown = parseFloat(text.replaceAll('\u202f', ''));
  assert.ok(Math.abs(shown - expected) <= expected * tolerance, `${text}, expected about ${expected}`);
}

await test('top names have their current rates, and a recursor that was not asked is not green', async () => {
  await open(rates, 'dc1/dns');
  assert.deepEqual(await rows('Top names').locator('a').allInnerTexts(), ['web.service.consul', 'wbe.service.consul']);
  assertNear(await rows('Top names').first().locator('.n').innerText(), 750);
  assertNear(await rows('Top failing names').locator('.n').innerText(), 250);
  assert.match(await rows('Recursors').innerText(), /not asked yet/);
  assert.equal(await rows('Recursors').locator('.mark.passing').count(), 0);
});

await test('the latency includes the wait for the recursor', async () => {
  await open(slow, 'dc2/dns');
  const value = await figure('Latency').locator('.value').innerText();
  assert.match(value, /^\d+ ms median$/);
  assertNear(value, 320);
});

await test('the line of cache hits is at its height, and one broken domain does not fail the recursor', async () => {
  await open(cache, 'dc1/dns');
  assertNear(await figure('Cache hits').locator('.value').innerText(), 71, 0.03);
  assert.equal(await figure('Cache hits').locator('.max').innerText(), '100 %');
  const fromTop = (await figure('Cache hits').locator('path').getAttribute('d')).split(' ').at(-1);
  assertNear(fromTop, 29, 0.08);
  const [, state, , , failures] = await rows('Recursors').locator('td').allInnerTexts();
  assert.equal(state, 'up');
  assert.ok(Number(failures) > 0, `${failures} failures`);
  await photograph('dns-cache');
});

await test('recursors that give only SERVFAIL or REFUSED are failing', async () => {
  await open(failing, 'dc1/dns');
  assert.deepEqual(await rows('Recursors').locator('td.bad').allInnerTexts(), ['failing: SERVFAIL', 'failing: REFUSED']);
  await photograph('dns-failing');
  await open(failing, 'dc1/overview');
  assert.equal(await rows('Problems').filter({ hasText: /SERVFAIL.*for external names.*failing/s }).count(), 2);
});

await test('a client agent shows the round trip to another datacenter', async () => {
  await open(cache, 'dc1/cluster');
  await rows('Datacenters').filter({ hasText: /dc2\s*[\d.]+ ms/ }).waitFor();
});

await test('the headline of a lookup gives the cause', async () => {
  for (const [name, cause] of [
    ['ported', /^NODATA: the address "10\.0\.0\.9:83" of ported is not an IP address/],
    ['v2.web', /^NXDOMAIN: .*none with the tag "v2" \(known tags: v1\)/],
    ['far', /^NXDOMAIN: "far" is registered in dc2, but not in dc1/],
  ]) {
    await open(cache, `dc1/ask?name=${name}.service.consul`);
    await heading(cause);
    await page.screenshot({ path: `${pictures}/ask-${name}.png` });
  }
});

await test('the dig command for an address gets the answer that the page shows', async () => {
  for (const type of ['', '&type=PTR']) {
    await open(cache, `dc1/ask?name=10.0.0.1${type}`);
    await heading(/^NOERROR/);
    const command = await page.locator('pre', { hasText: /^dig / }).innerText();
    assert.match(command, / -x 10\.0\.0\.1$/);
    assert.equal(execFileSync('sh', ['-c', `${command} +short`], { encoding: 'utf8' }), 'n.node.dc1.consul.\n');
  }
});

await finish();
