// Usage: node keys.mjs [WORD]
// Keys, locks and sessions in the web interface. AGENT is the agent's address, PICTURES a folder.
// Ends with `N passed, N failed`.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { finish, heading, inspect, page, pictures, test } from './browser.mjs';

const { AGENT: agent } = process.env;

const ask = (path, options) => fetch(`${agent}/v1/${path}`, options);
async function write(path, body) {
  const response = await ask(path, { method: 'PUT', body }), text = await response.text();
  assert.ok(response.ok && text.trim() !== 'false', `${path}: ${response.status} ${text}`);
  return JSON.parse(text);
}
const pathOf = (key) => `kv/${encodeURIComponent(key)}`;
const put = (key, value, query = '') => write(`${pathOf(key)}?${query}`, value);
const bytes = async (key) => Buffer.from(await (await ask(`${pathOf(key)}?raw`)).arrayBuffer());
const text = async (path) => (await ask(path)).text();

const open = (query) => page.goto(`${agent}/ui/dc1/kv?${new URLSearchParams(query)}`);
const click = (name) => page.getByRole('button', { name, exact: true }).click();
const link = (name) => page.getByRole('main').getByRole('link', { name, exact: true });
const dialog = page.getByRole('dialog'), value = dialog.locator('textarea');
async function confirm(name) {
  await click(name);
  await dialog.waitFor({ state: 'detached' });
}
async function look(name) {
  for (const [width, size, theme] of [[390, 'phone', 'dark'], [1440, 'wide', 'light']]) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme: theme });
    await page.screenshot({ path: `${pictures}/${name}-${size}-${theme}.png` });
    if (size === 'phone') await inspect(page, name);
  }
}

await test('the command that deletes a key can be pasted into a shell', async () => {
  for (const key of ['-recurse', "it's $(here)", 'ü\x9b201~\u202e%s']) {
    await put(key, 'value');
    await open({ key });
    await click('Delete…');
    const command = await dialog.locator('.command pre').textContent();
    assert.doesNotMatch(command, /\p{Cc}/u);
    const words = execFileSync('sh', ['-c', `pharos() { printf '%s\\0' "$@"; }; ${command}`], { encoding: 'utf8' }).split('\0').slice(4, -1);
    assert.deepEqual(words, key.startsWith('-') ? ['--', key] : [key]);
    await confirm('Delete key');
  }
});

await test('a key with an odd name is created, found and deleted with its folder alone', async () => {
  const folder = 'a b%2F?#+日本', name = '<img src=x onerror=window.broken=1>', key = `${folder}/${name}`;
  await open({});
  await page.getByText('No keys.').waitFor();
  await put(`${folder}-too`, 'stays');
  await click('New key…');
  await dialog.getByLabel('Name').fill(key);
  await value.fill(name);
  await confirm('Create key');
  await heading(key);
  assert.equal(String(await bytes(key)), name);
  await link('Keys').click();
  await link(`${folder}/`).click();
  await page.reload();
  await link(name).waitFor();
  assert.equal(await page.evaluate(() => window.broken), undefined);
  await click('Delete folder…');
  assert.equal(await dialog.locator('code').innerText(), `${folder}/`);
  await confirm('Delete folder');
  assert.deepEqual(JSON.parse(await text('kv/?keys')), [`${folder}-too`]);
});

await test('saving keeps binary values, line endings and 64-bit flags', async () => {
  const flags = '16210313421097356769';
  for (const [key, stored] of Object.entries({ binary: Buffer.from([0, 255, 13, 128]), mixed: Buffer.from('a\r\nb\nc\r'), windows: Buffer.from('\ufeffa\r\nb\r\n') })) {
    await put(key, stored, `flags=${flags}`);
    await open({ key });
    await click('Edit…');
    if (key === 'windows') await value.fill(`${await value.inputValue()}c\n`);
    await confirm('Save key');
    assert.deepEqual(await bytes(key), key === 'windows' ? Buffer.from(`${stored}c\r\n`) : stored);
    assert.match(await text(pathOf(key)), new RegExp(`"Flags": ?${flags},`));
  }
  const buffer = Buffer.from(Array.from({ length: 256 }, (_, i) => i));
  await click('Edit…');
  await dialog.getByLabel('upload').setInputFiles({ name: 'large', mimeType: 'text/html', buffer: Buffer.alloc(600_000) });
  await click('Save key');
  await dialog.getByText('too large, max size: 524288 bytes. The limit is set by limits.kv_max_value_size.').waitFor();
  await click('Remove file');
  await dialog.getByLabel('upload').setInputFiles({ name: 'small', mimeType: 'text/html', buffer });
  await confirm('Save key');
  await page.getByText('256 bytes').waitFor();
  const [download] = await Promise.all([page.waitForEvent('download'), click('Download')]);
  assert.deepEqual(readFileSync(await download.path()), buffer);
});

await test('a conflict overwrites nothing and keeps the input', async () => {
  await put('app/config', 'first');
  await page.goto(`${agent}/ui/dc1/kv/app/config/edit`);
  await click('Edit…');
  await value.fill('mine');
  await put('app/config', 'theirs');
  await click('Save key');
  await dialog.getByText('Not saved: the key has changed').waitFor();
  await dialog.getByText('theirs').waitFor();
  await page.keyboard.press('Escape');
  assert.equal(await value.inputValue(), 'mine');
  assert.equal(String(await bytes('app/config')), 'theirs');
  await look('key-conflict');
  await dialog.getByLabel('Overwrite this version').check();
  await confirm('Save key');
  assert.equal(String(await bytes('app/config')), 'mine');
  await click('Delete…');
  await put('app/config', 'again');
  await click('Delete key');
  await dialog.getByText('Not deleted: the key has changed').waitFor();
  await click('Cancel');
  await page.getByText('again', { exact: true }).waitFor();
  await click('Delete…');
  await confirm('Delete key');
  assert.equal((await ask('kv/app/config')).status, 404);
});

await test('a large folder is paged and filtered', async () => {
  for (const from of [0, 125]) await write('txn', JSON.stringify(Array.from({ length: 125 }, (_, i) => ({ KV: { Verb: 'set', Key: `many/${1000 + from + i}` } }))));
  await open({ prefix: 'many/' });
  await page.getByText('1 to 100 of 250').waitFor();
  await click('Next page');
  await link('1100').waitFor();
  assert.equal(await page.locator('tbody tr').count(), 100);
  await page.getByLabel('Name in this folder').fill('249');
  await link('1249').waitFor();
  assert.equal(await page.locator('tbody tr').count(), 1);
  await look('keys');
});

await test('a lock names its holder, outlasts an edit, and ends with its session', async () => {
  const { ID } = await write('session/create', JSON.stringify({ Name: 'patroni', TTL: '5m' }));
  await put('service/db/leader', 'db-1', `acquire=${ID}`);
  const holder = async () => JSON.parse(await text('kv/service/db/leader'))[0].Session;
  await open({ key: 'service/db/leader' });
  for (const fact of ['patroni', '5m']) await page.getByText(fact, { exact: true }).waitFor();
  await look('key');
  await click('Edit…');
  await value.fill('db-2');
  await confirm('Save key');
  await link('app-1').click();
  await click('Destroy patroni…');
  assert.equal(await holder(), ID);
  await confirm('Destroy session');
  await page.getByRole('table', { name: 'Sessions' }).waitFor({ state: 'detached' });
  assert.equal(await holder(), undefined);
});

await test('an answer that is unknown is not shown as an empty folder', async () => {
  for (const [status, body, said] of [[500, 'No cluster leader', 'No cluster leader.'], [404, '', 'The agent returned HTTP 404.']]) {
    await page.route('**/v1/kv/**', (route) => route.fulfill({ status, body, contentType: 'text/plain' }));
    await open({ prefix: 'absent/' });
    await page.getByRole('main').getByText(said).waitFor();
    assert.equal(await page.getByText('No keys.').count(), 0);
    await page.unrouteAll();
  }
});

await finish();
