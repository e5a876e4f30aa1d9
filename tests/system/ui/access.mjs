// Usage: node access.mjs
// The web interface of an agent that wants tokens. AGENT is its address, TOKEN may do everything, PICTURES
// is a folder. Ends with `N passed, N failed`.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { chromium } from 'playwright-core';

const { AGENT: agent, TOKEN: manager, PICTURES: pictures } = process.env;
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
mkdirSync(pictures, { recursive: true });

async function ask(method, path, body) {
  const response = await fetch(`${agent}/v1/${path}`, { method, headers: { 'X-Consul-Token': manager }, body: body && JSON.stringify(body) });
  assert.ok(response.ok, `${method} ${path}: ${response.status} ${await response.text()}`);
}
for (const Name of ['web', 'ledger']) await ask('PUT', 'agent/service/register', { Name, Port: 80, Address: '10.0.0.1' });

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--disable-gpu', '--disable-background-networking', '--disable-component-update', '--disable-sync'] });
const errors = [];
async function newTab() {
  const tab = await (await browser.newContext({ viewport: { width: 1440, height: 900 }, reducedMotion: 'reduce' })).newPage();
  tab.setDefaultTimeout(15_000);
  tab.on('pageerror', (error) => errors.push(String(error)));
  return tab;
}
const open = (tab, path) => tab.goto(`${agent}/ui/${path}`);
// Of the dialog that is open.
const field = (tab, name) => tab.getByRole('dialog').getByLabel(name, { exact: true });
const button = (tab, name) => tab.getByRole('button', { name, exact: true });

async function logIn(tab, secret) {
  await open(tab, 'dc1/login');
  await tab.getByLabel('Token').fill(secret);
  await button(tab, 'Log in').click();
}

let passed = 0, failed = 0;
async function test(name, run) {
  try {
    await run();
    assert.deepEqual(errors.splice(0), []);
    passed++;
    console.log(`ok    ${name}`);
  } catch (error) {
    failed++;
    errors.length = 0;
    console.log(`FAIL  ${name}\n${error.stack}`);
  }
}

// Nothing that axe knows is wrong, and nothing scrolls sideways, wide or on a phone.
async function look(tab, name) {
  for (const [width, size, theme] of [[1440, 'wide', 'light'], [390, 'phone', 'dark']]) {
    await tab.setViewportSize({ width, height: 900 });
    await tab.emulateMedia({ colorScheme: theme });
    await tab.screenshot({ path: `${pictures}/${name}-${size}-${theme}.png`, fullPage: true });
    await tab.evaluate(axe);
    const found = await tab.evaluate(async () => (await window.axe.run()).violations.map((each) => `${each.id}: ${each.nodes.map((node) => node.html.slice(0, 160)).slice(0, 3).join(' | ')}`));
    assert.deepEqual(found, [], `axe on ${name}, ${size}`);
    assert.ok(await tab.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} scrolls sideways, ${size}`);
  }
  await tab.setViewportSize({ width: 1440, height: 900 });
  await tab.emulateMedia({ colorScheme: 'light' });
}

const tab = await newTab();

await test('who has no token is led to the log-in, and sees nothing until then', async () => {
  await open(tab, 'dc1/services');
  await tab.getByRole('heading', { name: 'Log in to dc1' }).waitFor();
  assert.equal(await tab.getByRole('link', { name: 'web', exact: true }).count(), 0);
  await look(tab, 'login');
  await tab.getByLabel('Token').fill('deadbeef-0000-4000-8000-000000000000');
  await button(tab, 'Log in').click();
  await tab.getByText('The agent does not recognize this token.').waitFor();
  await tab.getByLabel('Token').fill(manager);
  await button(tab, 'Log in').click();
  await button(tab, 'Log out').waitFor();
  await tab.getByRole('link', { name: 'ledger', exact: true }).waitFor();
  assert.equal((await tab.content()).includes(manager), false);
});

let secret = '';
await test('policies, roles and tokens are made there, and a secret is shown once', async () => {
  await open(tab, 'dc1/cluster');
  await tab.getByRole('link', { name: 'ACLs' }).click();
  await tab.getByRole('heading', { name: 'Tokens' }).waitFor();
  await tab.getByRole('button', { name: 'New policy…' }).click();
  await field(tab, 'Name').fill('writes web');
  await field(tab, 'Rules').fill('service "web" { policy = "write" }\nnode_prefix "" { policy = "read" }');
  await button(tab, 'Create policy').click();
  await tab.getByText(/invalid Name/i).waitFor();
  await field(tab, 'Name').fill('writes-web');
  await tab.screenshot({ path: `${pictures}/policy.png` });
  await button(tab, 'Create policy').click();
  await button(tab, 'writes-web').waitFor();
  await tab.getByRole('button', { name: 'New role…' }).click();
  await field(tab, 'Name').fill('authors');
  await field(tab, 'writes-web').check();
  await button(tab, 'Create role').click();
  await button(tab, 'authors').waitFor();
  await tab.getByRole('button', { name: 'New token…' }).click();
  await field(tab, 'Description').fill('of the web team');
  await field(tab, 'authors').check();
  await tab.screenshot({ path: `${pictures}/token.png` });
  await button(tab, 'Create token').click();
  await tab.getByText('It will not be shown again').waitFor();
  await tab.screenshot({ path: `${pictures}/secret.png` });
  secret = await tab.getByRole('dialog').locator('pre').innerText();
  assert.match(secret, /^[0-9a-f-]{36}$/);
  await button(tab, 'Close').click();
  await button(tab, 'of the web team').waitFor();
  await tab.getByText('(your token)').waitFor();
  await look(tab, 'access');
  await tab.getByLabel('Search ACLs').fill('web team');
  await tab.getByText('No roles match.').waitFor();
  await tab.getByLabel('Search ACLs').fill('');
  await button(tab, 'of the web team').click();
  await tab.getByRole('dialog').waitFor();
  assert.equal((await tab.content()).includes(secret), false);
  await button(tab, 'Cancel').click();
});

await test('what a token may not do is not offered', async () => {
  const other = await newTab();
  await logIn(other, secret);
  await button(other, 'Log out').waitFor();
  await open(other, 'dc1/services');
  await other.getByRole('link', { name: 'web', exact: true }).waitFor();
  assert.equal(await other.getByRole('link', { name: 'ledger', exact: true }).count(), 0);
  await other.getByRole('link', { name: 'web', exact: true }).click();
  await other.getByRole('row').getByRole('link', { name: 'web' }).first().click();
  await button(other, 'Maintenance…').waitFor();
  await other.screenshot({ path: `${pictures}/narrow.png` });
  await open(other, 'dc1/cluster');
  await other.getByRole('heading', { name: 'Gossip pool' }).waitFor();
  await other.getByText('Changes require').or(other.getByText('operator:read')).first().waitFor();
  for (const name of ['Save a snapshot', 'Transfer leadership…']) assert.equal(await button(other, name).count(), 0, name);
  assert.equal(await other.getByRole('link', { name: 'ACLs' }).count(), 0);
  await other.context().close();
});

await test('keys that a token may not read are not said to be absent', async () => {
  const SecretID = '5ec5ec5e-0000-4000-8000-000000000002';
  for (const key of ['open/a', 'closed/a']) await ask('PUT', `kv/${key}`, 1);
  await ask('PUT', 'acl/policy', { Name: 'reads-open', Rules: 'key_prefix "open/" { policy = "read" }' });
  await ask('PUT', 'acl/token', { SecretID, Policies: [{ Name: 'reads-open' }] });
  const other = await newTab();
  await logIn(other, SecretID);
  await button(other, 'Log out').waitFor();
  await open(other, 'dc1/kv?prefix=closed/');
  await other.getByText('ACLs hide the keys in this folder').waitFor();
  await open(other, 'dc1/kv?key=closed/a');
  await other.getByRole('heading', { name: 'No permission to read the key closed/a' }).waitFor();
  await open(other, 'dc1/kv?key=open/a');
  await other.getByText('the permission key:write').waitFor();
  assert.equal(await button(other, 'Edit…').count(), 0);
  await other.context().close();
});

await test('what is changed or deleted counts at once', async () => {
  await button(tab, 'writes-web').click();
  const rules = field(tab, 'Rules');
  await tab.waitForFunction(() => document.querySelector('textarea')?.value.includes('node_prefix'));
  await rules.fill('service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }');
  await button(tab, 'Save policy').click();
  await tab.getByRole('dialog').waitFor({ state: 'detached' });
  const seen = async () => Object.keys(await (await fetch(`${agent}/v1/catalog/services`, { headers: { 'X-Consul-Token': secret } })).json());
  assert.ok((await seen()).includes('ledger'));
  await button(tab, 'Delete of the web team…').click();
  await button(tab, 'Delete token').click();
  await button(tab, 'of the web team').waitFor({ state: 'detached' });
  assert.equal((await fetch(`${agent}/v1/catalog/services`, { headers: { 'X-Consul-Token': secret } })).status, 403);
  await button(tab, 'Log out').click();
  await tab.getByRole('heading', { name: 'Log in to dc1' }).waitFor();
});

await browser.close();
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed || !passed ? 1 : 0);
