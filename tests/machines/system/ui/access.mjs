// Usage: node access.mjs
// The web interface of an agent that wants tokens. AGENT is its address, TOKEN may do everything, PICTURES
// is a folder. Ends with `N passed, N failed`.
import assert from 'node:assert/strict';
import { generateKeyPairSync, sign } from 'node:crypto';
import { mkdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { rootCertificates } from 'node:tls';
import { chromium } from 'playwright-core';

const { AGENT: agent, TOKEN: manager, PICTURES: pictures } = process.env;
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
mkdirSync(pictures, { recursive: true });

async function ask(method, path, body) {
  const response = await fetch(`${agent}/v1/${path}`, { method, headers: { 'X-Consul-Token': manager }, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}`);
  return text && JSON.parse(text);
}
for (const Name of ['web', 'ledger']) await ask('PUT', 'agent/service/register', { Name, Port: 80, Address: '10.0.0.1' });

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--disable-gpu', '--disable-background-networking', '--disable-component-update', '--disable-sync'] });
const errors = [];
async function newTab() {
  const tab = await (await browser.newContext({ viewport: { width: 1440, height: 900 }, reducedMotion: 'reduce' })).newPage();
  tab.setDefaultTimeout(30_000);
  tab.on('pageerror', (error) => errors.push(String(error)));
  return tab;
}
const open = (tab, path) => tab.goto(`${agent}/ui/${path}`);
// Of the dialog that is open.
const field = (tab, name) => tab.getByRole('dialog').getByLabel(name, { exact: true });
const button = (tab, name) => tab.getByRole('button', { name, exact: true });
const link = (tab, name) => tab.getByRole('link', { name });
const row = (tab, name) => tab.getByRole('row', { name });
const encoded = (object) => Buffer.from(JSON.stringify(object)).toString('base64url');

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
  for (const [width, size, theme] of [[1440, 'wide', 'light'], [760, 'tablet', 'light'], [390, 'phone', 'dark']]) {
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

await test('no text of the header wraps, overlaps another or leaves the window', async () => {
  const other = await newTab();
  // Names as long as those of cloud machines.
  const lengthen = () => {
    document.querySelector('.live .agent').textContent = 'ip-10-120-130-140.eu-central-1.compute.internal,';
    document.querySelector('.bar option').textContent = 'production-eu-central-1';
  };
  const faults = () => {
    const parts = [...document.querySelectorAll('.bar > :not(nav), .bar nav a')].filter((part) => part.checkVisibility());
    return parts.flatMap((part, i) => {
      const box = part.getBoundingClientRect(), range = document.createRange();
      range.selectNodeContents(part);
      const meets = (next) => box.right > next.left + 1 && next.right > box.left + 1 && box.bottom > next.top + 1 && next.bottom > box.top + 1;
      return Object.entries({
        wraps: part.matches('a, button') && range.getClientRects().length > 1,
        overlaps: parts.slice(i + 1).some((next) => meets(next.getBoundingClientRect())),
        'is outside': box.left < 0 || box.right > innerWidth,
        'is too narrow': part.matches('.find') && box.width < 100,
      }).filter(([, is]) => is).map(([what]) => `${part.className || part.textContent} ${what} at ${innerWidth}`);
    });
  };
  const found = [];
  for (const control of ['Log in', 'Log out']) {
    await (control === 'Log in' ? open(other, 'dc1/services') : logIn(other, manager));
    await other.getByRole('banner').getByText(control).waitFor();
    for (const names of ['short', 'long']) {
      if (names === 'long') await other.evaluate(lengthen);
      for (const width of [320, 360, 390, 441, 700, 701, 760, 1000, 1001, 1100, 1101, 1200, 1280, 1920, 1440]) {
        await other.setViewportSize({ width, height: 900 });
        found.push(...(await other.evaluate(faults)).map((fault) => `${control}, ${names} names: ${fault}`));
      }
    }
  }
  await other.context().close();
  assert.deepEqual(found, []);
});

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
  await tab.getByRole('navigation').getByRole('link', { name: 'Access' }).click();
  await link(tab, /^Policies/).click();
  await tab.getByRole('button', { name: 'New policy…' }).click();
  await field(tab, 'Name').fill('writes web');
  await field(tab, 'Rules').fill('service "web" { policy = "write" }\nnode_prefix "" { policy = "read" }');
  await button(tab, 'Create policy').click();
  await tab.getByText(/invalid Name/i).waitFor();
  await field(tab, 'Name').fill('writes-web');
  await tab.screenshot({ path: `${pictures}/policy.png` });
  await button(tab, 'Create policy').click();
  await button(tab, 'writes-web').waitFor();
  await link(tab, /^Roles/).click();
  await tab.getByRole('button', { name: 'New role…' }).click();
  await field(tab, 'Name').fill('authors');
  await field(tab, 'writes-web').check();
  await button(tab, 'Create role').click();
  await button(tab, 'authors').waitFor();
  await link(tab, /^Tokens/).click();
  await tab.getByRole('button', { name: 'New token…' }).click();
  await field(tab, 'Description').fill('of the web team');
  await field(tab, 'authors').check();
  await tab.getByLabel('Lifetime').fill('soon');
  await button(tab, 'Create token').click();
  await tab.getByRole('alert').getByText(/invalid duration "soon"/).waitFor();
  await tab.getByLabel('Lifetime').fill('100h');
  await tab.screenshot({ path: `${pictures}/token.png` });
  await button(tab, 'Create token').click();
  await tab.getByText('It will not be shown again').waitFor();
  await tab.screenshot({ path: `${pictures}/secret.png` });
  secret = await tab.getByRole('dialog').locator('pre').innerText();
  assert.match(secret, /^[0-9a-f-]{36}$/);
  await button(tab, 'Close').click();
  await button(tab, 'of the web team').waitFor();
  await row(tab, /of the web team.*in 4 d/).getByRole('button', { name: /^Delete/ }).waitFor();
  await row(tab, /\(your token\).*never/).waitFor();
  assert.equal(await row(tab, /your token/).getByRole('button', { name: /^Delete/ }).count(), 0);
  await look(tab, 'access');
  await tab.getByLabel('Search ACLs').fill('web team');
  await link(tab, 'Roles 0').click();
  await tab.getByText('No roles match.').waitFor();
  await link(tab, 'Tokens 1').click();
  await tab.getByLabel('Search ACLs').fill('');
  await button(tab, 'of the web team').click();
  await tab.getByRole('dialog').waitFor();
  assert.equal((await tab.content()).includes(secret), false);
  await button(tab, 'Save token').click();
  await tab.getByRole('dialog').waitFor({ state: 'detached' });
  await row(tab, /of the web team.*in 4 d/).waitFor();
});

await test('auth methods are shown with their rules and logins', async () => {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const Config = { JWTValidationPubKeys: [publicKey.export({ type: 'spki', format: 'pem' })], ClaimMappings: { project: 'project', ref: 'branch' } };
  await ask('PUT', 'acl/auth-method', { Name: 'ci', Type: 'jwt', Description: 'Deployment jobs', MaxTokenTTL: '1h', Config });
  await ask('PUT', 'acl/auth-method', { Name: 'unused', Type: 'jwt', Config });
  await ask('PUT', 'acl/binding-rule', { AuthMethod: 'ci', Selector: 'value.branch == main', BindType: 'service', BindName: '${value.project}' });
  const signed = `${encoded({ alg: 'EdDSA' })}.${encoded({ iat: Math.floor(Date.now() / 1000), project: 'billing', ref: 'main' })}`;
  await ask('POST', 'acl/login', { AuthMethod: 'ci', BearerToken: `${signed}.${sign(null, Buffer.from(signed), privateKey).toString('base64url')}` });
  await open(tab, 'dc1/acls/auth-methods');
  await row(tab, /^ci .*jwt service \$\{value.project\} if value.branch == main 1h 1$/).waitFor();
  await row(tab, /^unused jwt none, so every login is refused until logout 0$/).waitFor();
  await look(tab, 'auth-methods');
  await link(tab, /^Tokens/).click();
  await row(tab, /services billing auth method ci in 5\d min/).waitFor();
});

await test('among 2,000 tokens, the one in use and those that expire soon come first', async () => {
  for (let i = 0; i < 2000; i += 50) {
    await Promise.all(Array.from({ length: 50 }, (_, j) => ask('PUT', 'acl/token', { Description: `Agent token of node-${i + j}`, NodeIdentities: [{ NodeName: `node-${i + j}`, Datacenter: 'dc1' }] })));
  }
  const later = await newTab();
  await later.clock.setFixedTime(Date.now() + 90 * 3_600_000);
  await logIn(later, manager);
  await button(later, 'Log out').waitFor();
  await open(later, 'dc1/acls');
  await row(later, /your token/).waitFor();
  const rows = later.locator('tbody tr');
  assert.equal(await rows.count(), 100);
  assert.match(await rows.nth(0).innerText(), /your token/);
  await rows.nth(1).filter({ hasText: /of the web team.*in 9 h/ }).getByRole('img', { name: 'expires soon' }).waitFor();
  await later.screenshot({ path: `${pictures}/many-tokens.png` });
  await later.getByLabel('Search ACLs').fill('node-1999');
  await button(later, 'Delete Agent token of node-1999…').waitFor();
  await later.context().close();
});

await test('with only_passing, a warning is not called critical', async () => {
  for (const [ID, Name, Status] of [['a-1', 'a', 'passing'], ['a-2', 'a', 'warning'], ['b-1', 'b', 'warning']]) {
    await ask('PUT', 'agent/service/register', { ID, Name, Port: 80, Check: { TTL: '1h', Status } });
  }
  await open(tab, 'dc1/overview');
  await row(tab, /a service 1 of 2 instances ?, 1 excluded for a warning/).waitFor();
  await row(tab, /b service NXDOMAIN ?, its only instance is excluded for a warning/).waitFor();
  for (const id of ['a-1', 'a-2', 'b-1']) await ask('PUT', `agent/service/deregister/${id}`);
});

await test('the overview shows credentials that expire and a store near its limit', async () => {
  await row(tab, /Credentials none expires soon/).waitFor();
  await row(tab, /Store below 80%/).waitFor();
  const addReviewer = (Name, days) => ask('PUT', 'acl/auth-method', { Name, Type: 'kubernetes', Config: {
    Host: 'https://127.0.0.1:6443', CACert: rootCertificates[0], ServiceAccountJWT: `${encoded({ alg: 'RS256' })}.${encoded({ exp: Math.floor(Date.now() / 1000) + days * 86_400 })}.c2ln`,
  } });
  const showOnceReported = async (text) => {
    const deadline = Date.now() + 30_000;
    while (!JSON.stringify((await ask('GET', 'agent/self')).Stats.troubles ?? {}).includes(text)) {
      assert.ok(Date.now() < deadline, `the agent reports "${text}"`);
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    await tab.reload();
  };
  let keys = 0;
  const write = async () => (await fetch(`${agent}/v1/kv/fill/${keys++}`, { method: 'PUT', headers: { 'X-Consul-Token': manager }, body: 'x'.repeat(200_000) })).ok;
  await addReviewer('production', 3);
  await addReviewer('staging', -1);
  await showOnceReported('staging');
  await row(tab, /^warning ?Credentials.*"production": it expires on/).waitFor();
  await row(tab, /^critical ?Credentials.*"staging": it expired on/).waitFor();
  const metrics = await (await fetch(`${agent}/v1/agent/metrics?format=prometheus`, { headers: { 'X-Consul-Token': manager } })).text();
  const gauge = (name) => Number(new RegExp(`^pharos_${name} (.+)`, 'm').exec(metrics)[1]);
  const wanted = (0.83 * gauge('state_max_bytes') - gauge('state_bytes')) / 200_000;
  while (keys < wanted) assert.ok(await write());
  await showOnceReported('nearly full');
  await row(tab, /^warning ?Store.*refused at the limit.*8\d% of limits.state_max_bytes/).waitFor();
  await tab.getByText('1 critical problem and 2 warnings.').waitFor();
  await look(tab, 'outlook');
  while (await write()) assert.ok(keys < 100);
  await showOnceReported('are refused');
  await row(tab, /^critical ?Store full/).waitFor();
  await ask('DELETE', 'kv/fill/?recurse');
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
  await link(other, 'Access').click();
  await other.getByRole('heading', { name: 'No permission to read the ACLs' }).waitFor();
  await other.getByText('Your token expires in 4 d').waitFor();
  await other.screenshot({ path: `${pictures}/narrow-access.png` });
  await link(other, 'Overview').click();
  await other.getByText(/No permission to read credential expiry and store size.*agent:read/).waitFor();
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
  await open(tab, 'dc1/acls/policies');
  await button(tab, 'writes-web').click();
  const rules = field(tab, 'Rules');
  await tab.waitForFunction(() => document.querySelector('textarea')?.value.includes('node_prefix'));
  await rules.fill('service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }');
  await button(tab, 'Save policy').click();
  await tab.getByRole('dialog').waitFor({ state: 'detached' });
  const seen = async () => Object.keys(await (await fetch(`${agent}/v1/catalog/services`, { headers: { 'X-Consul-Token': secret } })).json());
  assert.ok((await seen()).includes('ledger'));
  await link(tab, /^Tokens/).click();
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
