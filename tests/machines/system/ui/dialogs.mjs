// Usage: node dialogs.mjs [WORD]
// Dialogs keep input, ACL editors restore nothing, and readers see everything. AGENT is the address of the server NODE,
// OTHER_PID the process of the only other server, TOKEN may do everything, PICTURES is a folder.
// Ends with `N passed, N failed`.
import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { finish, heading, inspect, page, pictures, test } from './browser.mjs';

const { AGENT: agent, NODE: node, TOKEN: manager, OTHER_PID: otherPid } = process.env;

async function ask(method, path, body) {
  const response = await fetch(`${agent}/v1/${path}`, { method, headers: { 'X-Consul-Token': manager }, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}`);
  return text && JSON.parse(text);
}
const create = (kind, body) => ask('PUT', `acl/${kind}`, body);
const tokenWith = async (Name, Rules) => create('token', { Policies: [{ ID: (await create('policy', { Name, Rules })).ID }] });

const dialog = page.getByRole('dialog');
const field = (name) => dialog.getByLabel(name, { exact: true }), services = dialog.getByLabel('Service identities'), rules = dialog.locator('textarea');
const button = (name) => page.getByRole('button', { name, exact: true });
const click = (name) => button(name).click();
const closed = () => dialog.waitFor({ state: 'detached' });

// The browser's questions are answered with `agrees`.
let agrees = true;
page.on('dialog', (question) => (agrees ? question.accept() : question.dismiss()));
/** Returns the question that `act` causes, after answering it. */
async function answer(act, agreed = false) {
  agrees = agreed;
  const [question] = await Promise.all([page.waitForEvent('dialog'), act()]);
  await page.evaluate(() => new Promise(requestAnimationFrame));
  return question.message() || question.type();
}
const escape = () => page.keyboard.press('Escape');
const back = () => page.evaluate(() => void setTimeout(() => history.back()));
const reload = () => page.evaluate(() => void setTimeout(() => location.reload()));

async function open(path, secret = manager) {
  agrees = true;
  await page.goto(`${agent}/ui/dc1/login?${new URLSearchParams({ next: `dc1/${path}` })}`);
  await page.getByLabel('Token').fill(secret);
  await click('Log in');
  await page.waitForURL((address) => !address.pathname.endsWith('/login'));
}
async function look(name) {
  for (const [width, size, theme] of [[390, 'phone', 'dark'], [1440, 'wide', 'dark'], [1440, 'wide', 'light']]) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme: theme });
    await page.screenshot({ path: `${pictures}/${name}-${size}-${theme}.png` });
    if (size === 'phone') await inspect(page, name);
  }
}

await test('a dialog without input closes on Escape and on a click beside it, but not on a drag', async () => {
  await open('acls/policies');
  await click('New policy…');
  await field('Name').hover();
  await page.mouse.down();
  await page.mouse.move(5, 500);
  await page.mouse.up();
  assert.equal(await dialog.count(), 1);
  await escape();
  await closed();
  assert.equal(await page.evaluate(() => document.activeElement.textContent), 'New policy…');
  await click('New policy…');
  await page.mouse.click(5, 500);
  await closed();
});

await test('typed text stays until the user agrees to lose it', async () => {
  for (const [tab, opener, input] of [['Access', 'New token…', field('Description')], ['DNS', /^Flush/, dialog.getByLabel('Domain')], ['Keys', 'New key…', rules]]) {
    await open('services');
    await page.getByRole('navigation').getByRole('link', { name: tab }).click();
    await click(opener);
    const address = page.url();
    await input.fill('mine');
    await page.mouse.click(5, 500);
    const closeNatively = () => dialog.evaluate((element) => element.close());
    for (const act of [escape, escape, escape, closeNatively, back, back]) assert.match(await answer(act), /discard your input/, `${tab}: ${act}`);
    assert.equal(await answer(reload), 'beforeunload');
    assert.deepEqual([await input.inputValue(), await input.isVisible(), page.url()], ['mine', true, address]);
    await answer(back, true);
    await closed();
    assert.match(page.url(), /\/services$/);
  }
});

await test('a new secret stays, also after the token that made it has ended', async () => {
  const author = await tokenWith('author', 'acl = "write"');
  await open('acls', author.SecretID);
  await click('New token…');
  await dialog.getByLabel('Lifetime').fill('30d');
  await click('Create token');
  const secret = await dialog.locator('.command pre').innerText();
  await page.mouse.click(5, 500);
  for (const act of [escape, escape]) assert.match(await answer(act), /will not be shown again/);
  await ask('PUT', `acl/token/${author.AccessorID}`, {});
  await page.getByRole('heading', { name: 'No permission to read the ACLs' }).waitFor();
  assert.equal(await dialog.locator('.command pre').innerText(), secret);
  await click('Close');
  await closed();
  const made = (await ask('GET', 'acl/tokens')).find((each) => each.SecretID === secret);
  assert.equal(Math.round((Date.parse(made.ExpirationTime) - Date.parse(made.CreateTime)) / 60_000), 30 * 24 * 60);
});

await test('input outlasts the part of the page that its dialog came from', async () => {
  await open(`nodes/${node}`);
  await click('Maintenance…');
  await dialog.getByLabel('Reason (').fill('new disk');
  await page.route('**/v1/ui/**', (route) => route.fulfill({ status: 403, body: 'Permission denied' }));
  await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
  await dialog.getByText('Your input is kept').waitFor();
  await page.unrouteAll();
  assert.equal(await dialog.getByLabel('Reason (').isEditable(), false);
  await look('detached');
  await click(`Put ${node} in maintenance`);
  await closed();
  assert.equal((await ask('GET', 'agent/checks'))._node_maintenance.Notes, 'new disk');
  await ask('PUT', 'agent/maintenance?enable=false');
});

await test('a key leaves the screen with its token, but the input in its editor stays', async () => {
  await ask('PUT', 'kv/vault/password', 'hunter2');
  const brief = await tokenWith('brief', 'key_prefix "vault/" { policy = "write" }');
  await open('kv?key=vault/password', brief.SecretID);
  await page.getByText('hunter2').waitFor();
  await click('Edit…');
  await rules.fill('mine');
  await ask('DELETE', `acl/token/${brief.AccessorID}`);
  await page.getByRole('heading', { name: 'Log in to dc1' }).waitFor();
  await click('Save key');
  await dialog.getByText('The token has expired or was deleted.').waitFor();
  assert.equal(await rules.inputValue(), 'mine');
  assert.doesNotMatch(await page.content(), /hunter2/);
  const other = await page.context().newPage();
  await other.goto(`${agent}/ui/dc1/login`);
  await other.getByLabel('Token').fill(manager);
  assert.equal(await answer(() => other.getByRole('button', { name: 'Log in' }).click()), 'beforeunload');
  // Chromium may ignore the closing of a tab that is navigating.
  await other.waitForURL('**/overview');
  await other.close();
  await click('Save key');
  await closed();
  assert.equal(atob((await ask('GET', 'kv/vault/password'))[0].Value), 'mine');
});

await test('saving a token or role restores nothing, and keeps what the editor has no field for', async () => {
  for (const Name of ['revoked', 'kept', 'added']) await create('policy', { Name });
  const hidden = { NodeIdentities: [{ NodeName: 'n', Datacenter: 'dc2' }], TemplatedPolicies: [{ TemplateName: 'builtin/service', TemplateVariables: { name: 'api' }, Datacenters: ['dc2'] }] };
  const web = { ServiceName: 'web', Datacenters: ['dc2'] };
  for (const [kind, own] of [['token', { Description: 'shared', Local: true, ExpirationTTL: '1h' }], ['role', { Name: 'shared' }]]) {
    const made = await create(kind, { ...own, ...hidden, Policies: [{ Name: 'revoked' }, { Name: 'kept' }], ServiceIdentities: [web, { ServiceName: 'old' }] });
    const path = `acl/${kind}/${made.AccessorID ?? made.ID}`;
    await open(`acls/${kind}s`);
    await click('shared');
    await field('Description').fill('mine');
    await field('added').check();
    await services.fill('web, old, new');
    const theirs = await ask('PUT', path, { ...made, Policies: [{ Name: 'kept' }], ServiceIdentities: [web] });
    await click(`Save ${kind}`);
    await dialog.getByText(`Not saved: the ${kind} has changed`).waitFor();
    assert.deepEqual(await ask('GET', path), theirs);
    await button('Apply my changes to this version').waitFor();
    await look(`${kind}-conflict`);
    await click('Apply my changes to this version');
    await click(`Save ${kind}`);
    await closed();
    const saved = await ask('GET', path), { Hash, ModifyIndex, Policies } = saved;
    assert.deepEqual(Policies.map((link) => link.Name), ['kept', 'added']);
    assert.deepEqual(saved, { ...made, Hash, ModifyIndex, Policies, Description: 'mine', ServiceIdentities: [web, { ServiceName: 'new' }] });
  }
});

await test('saving a policy does not bring back its former rules', async () => {
  const made = await create('policy', { Name: 'narrowed', Rules: 'operator = "write"', Datacenters: ['dc2'] }), path = `acl/policy/${made.ID}`;
  await open('acls/policies');
  await click('narrowed');
  await field('Description').fill('mine');
  await ask('PUT', path, { ...made, Rules: 'operator = "read"' });
  await click('Save policy');
  await dialog.getByText('Not saved: the policy has changed').waitFor();
  await click('Apply my changes to this version');
  await click('Save policy');
  await closed();
  const { Description, Rules, Datacenters } = await ask('GET', path);
  assert.deepEqual([Description, Rules, Datacenters], ['mine', 'operator = "read"', ['dc2']]);
  await click('narrowed');
  await rules.fill('keyring = "read"');
  await ask('PUT', path, { ...made, Rules: 'operator = "deny"' });
  await dialog.getByText('You have both changed the rules').waitFor();
  await look('policy-conflict');
  await ask('DELETE', path);
  await dialog.getByText('The policy has been deleted').waitFor();
  assert.equal(await rules.inputValue(), 'keyring = "read"');
  await page.locator('.live.fresh').waitFor();
});

await test('a token that may only read ACLs sees all of them', async () => {
  const Rules = 'key_prefix "<b>" { policy = "read" }', key = generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' });
  await create('policy', { Name: 'far', Rules, Datacenters: ['dc2', 'dc3'] });
  await create('token', { Description: 'resolver', Local: true, TemplatedPolicies: [{ TemplateName: 'builtin/dns', Datacenters: ['dc1'] }], ServiceIdentities: [{ ServiceName: 'web', Datacenters: ['dc2'] }] });
  await create('auth-method', { Name: 'ci', Type: 'jwt', TokenLocality: 'global', Config: { JWTValidationPubKeys: [key], BoundIssuer: 'gitlab' } });
  await create('binding-rule', { AuthMethod: 'ci', Description: 'jobs', BindType: 'templated-policy', BindName: 'builtin/service', BindVars: { name: 'deploy' } });
  await Promise.all(Array.from({ length: 110 }, (_, i) => create('role', { Name: `team-${100 + i}` })));
  await open('acls', (await tokenWith('auditor', 'acl = "read"')).SecretID);
  await page.getByRole('row', { name: 'resolver scope local to this datacenter services web (dc2) templated policies builtin/dns (dc1)' }).waitFor();
  await look('tokens-read');
  await page.getByRole('link', { name: /^Policies/ }).click();
  await page.getByRole('row', { name: 'far datacenters dc2, dc3' }).waitFor();
  await click('far');
  assert.equal(await dialog.locator('pre').innerText(), Rules);
  assert.deepEqual(await dialog.getByRole('button').allInnerTexts(), ['Close']);
  await look('policy-read');
  await click('Close');
  await page.getByRole('link', { name: /^Roles/ }).click();
  await click(/^Show all/);
  await button('team-209').waitFor();
  await page.getByRole('link', { name: /^Auth methods/ }).click();
  await click('ci');
  for (const text of ['global', '"BoundIssuer": "gitlab"', '(jobs): templated-policy builtin/service for deploy']) await dialog.getByText(text).waitFor();
  await look('method-read');
});

await test('deleting a policy or role names its users', async () => {
  const Policies = [{ ID: (await create('policy', { Name: 'doomed' })).ID }];
  await create('role', { Name: 'carriers', Policies });
  await create('token', { Description: 'indirect', Roles: [{ Name: 'carriers' }] });
  await Promise.all(Array.from({ length: 11 }, (_, i) => create('token', { Description: `direct-${10 + i}`, Policies })));
  await open('acls/policies');
  await click('Delete doomed…');
  await dialog.getByText('12 tokens use it').waitFor();
  await look('policy-delete');
  await click('Show all 12');
  assert.deepEqual(await dialog.getByRole('listitem').allInnerTexts(), ['carriers', ...Array.from({ length: 11 }, (_, i) => `direct-${10 + i}`), 'indirect (through the role carriers)']);
  await click('Cancel');
  await page.getByRole('link', { name: /^Roles/ }).click();
  await page.route('**/v1/acl/binding-rules', (route) => route.fulfill({ status: 500, body: 'No cluster leader' }));
  await click('Delete carriers…');
  await dialog.getByText('Cannot read the binding rules that use it').waitFor();
  await dialog.getByText('indirect', { exact: true }).waitFor();
  await page.unrouteAll();
});

await test('every session can be reached and destroyed, also without permission for its node', async () => {
  const sessions = await Promise.all(Array.from({ length: 130 }, (_, i) => ask('PUT', 'session/create', { Name: `worker-${i}`, NodeChecks: [] })));
  const rows = page.getByRole('table', { name: 'Sessions' }).locator('tbody tr');
  await ask('PUT', `kv/lock?acquire=${sessions[129].ID}`, 1);
  await open(`nodes/${node}`);
  await click('Show all 130');
  await rows.nth(129).getByRole('button', { name: /^Destroy/ }).waitFor();
  await open('kv?key=lock', (await tokenWith('locks', 'key_prefix "" { policy = "read" } session_prefix "" { policy = "write" }')).SecretID);
  await button('Destroy worker-129…').waitFor();
  await look('holder');
  await click('Destroy worker-129…');
  await click('Destroy session');
  await page.getByText('not locked').waitFor();
  await page.getByRole('main').getByRole('link', { name: 'Keys' }).click();
  await page.getByRole('link', { name: 'Sessions' }).click();
  await heading('Sessions');
  await look('sessions');
  await click('Show all 129');
  await rows.nth(128).getByRole('button', { name: /^Destroy/ }).waitFor();
});

await test('a pasted token may have invisible characters', async () => {
  await open('acls', `\u200b${manager.replace('-', '\u00ad-')}\u2060\u00a0`);
  await heading('Access control');
  await page.goto(`${agent}/ui/dc1/login`);
  await page.getByLabel('Token').fill(manager.replace('-', '\u2011'));
  await click('Log in');
  await page.getByText('The token contains the character "\u2011"').waitFor();
});

await test('without a leader, a dialog says what it waits for', async () => {
  await open(`nodes/${node}`);
  await click('Maintenance…');
  process.kill(Number(otherPid), 'SIGSTOP');
  // The agent drains the node at once, and responds only later.
  let respond;
  const released = new Promise((resolve) => { respond = resolve; });
  await page.route('**/v1/agent/maintenance*', async (route) => route.fulfill({ response: await route.fetch().finally(() => released) }));
  try {
    await dialog.getByText('No cluster leader.').waitFor();
    await click(`Put ${node} in maintenance`);
    await dialog.getByText('Waiting for a leader…').waitFor();
    await page.getByRole('main').getByText('End maintenance…').waitFor();
    await dialog.getByRole('heading', { name: `Put ${node} in maintenance?` }).waitFor();
    await page.screenshot({ path: `${pictures}/leaderless-dialog.png` });
  } finally {
    process.kill(Number(otherPid), 'SIGCONT');
    respond();
  }
  await closed();
});

await finish();
