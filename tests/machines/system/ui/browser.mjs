// What the tests of the web interface share: Chromium with one page, and the count. Errors that the browser tells
// of during a test fail it. A picture of the page of each failed test is left in the folder PICTURES.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { chromium } from 'playwright-core';

export const { PICTURES: pictures } = process.env;
mkdirSync(pictures, { recursive: true });
const wanted = process.argv[2] ?? '';

export const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync', '--host-resolver-rules=MAP proxy.test 10.9.0.9'] });
export const errors = [];
/** A window with its own storage and connections. */
export async function newWindow() {
  const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, reducedMotion: 'reduce', ignoreHTTPSErrors: true });
  context.on('weberror', (error) => errors.push(String(error.error())));
  context.on('console', (message) => message.type() === 'error' && !/Failed to load resource/.test(message.text()) && errors.push(message.text()));
  return context.newPage();
}
export const page = await newWindow();

/** Waits until no part of the page is loading. */
export const settled = (tab) => tab.waitForFunction(() => document.querySelector('h1')?.textContent.trim() && !/\b[Ll]oading\b/.test(document.body.innerText), null, { timeout: 30_000, polling: 100 });

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
// Nothing that axe knows is wrong, nothing scrolls sideways, and no two texts of a row overlap.
export async function inspect(tab, name) {
  await settled(tab);
  await tab.evaluate(axe);
  const found = await tab.evaluate(async () => (await window.axe.run()).violations.map((each) => `${each.id}: ${each.nodes.map((node) => node.html.slice(0, 160)).slice(0, 3).join(' | ')}`));
  assert.deepEqual(found, [], `axe on ${name}`);
  assert.ok(await tab.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} scrolls sideways`);
  const overlaps = await tab.evaluate(() => [...document.querySelectorAll('main tr')].flatMap((row) => {
    const boxes = [...row.children].map((cell) => {
      const range = document.createRange();
      range.selectNodeContents(cell);
      const clip = cell.getBoundingClientRect(), text = range.getBoundingClientRect();
      return { left: text.left, right: Math.min(text.right, [...cell.querySelectorAll('.line')].length ? clip.right : Infinity), top: text.top, bottom: text.bottom, text: cell.textContent.slice(0, 40) };
    }).filter((box) => box.right > box.left);
    return boxes.flatMap((a, i) => boxes.slice(i + 1).filter((b) => a.right > b.left + 1 && b.right > a.left + 1 && a.bottom > b.top + 1 && b.bottom > a.top + 1).map((b) => `${a.text} / ${b.text}`));
  }).slice(0, 5));
  assert.deepEqual(overlaps, [], `texts of ${name} overlap`);
}

/** Waits for the page's first heading to say so. */
export const heading = (text, timeout = 30_000) => page.getByRole('heading', { level: 1, name: text }).waitFor({ timeout });

let passed = 0, failed = 0;
/** Runs a test, unless a word was given that its name does not have. */
export async function test(name, run) {
  if (!name.includes(wanted)) return;
  errors.length = 0;
  try {
    await run();
    assert.deepEqual(errors, [], 'errors in the browser');
    passed++;
    console.log(`ok    ${name}`);
  } catch (error) {
    failed++;
    console.log(`FAIL  ${name}: ${error.stack ?? error}`);
    await page.screenshot({ path: `${pictures}/failed-${name.replaceAll(/\W+/g, '-').slice(0, 60)}.png` }).catch(() => {});
  }
}

/** Ends the process with `N passed, N failed`, and a status to match. */
export async function finish() {
  await browser.close();
  console.log(`${passed} passed, ${failed} failed`);
  process.exit(failed || !passed ? 1 : 0);
}
