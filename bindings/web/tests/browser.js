import { execFileSync } from 'node:child_process';
import { createHash, X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import puppeteer from 'puppeteer-core';
import { ROOT, scratch } from '../tools/services.js';

export const PAGE = join(ROOT, 'bindings/web/tests/page');
export const PATIENCE = 900_000;
/** `chromium` or `firefox`. */
export const BROWSER = process.env.DTT_BROWSER ?? 'chromium';
/** A name of 127.0.0.1 that is no secure context. */
export const PLAIN_HOST = 'plain.test';

const find = (command) => execFileSync('sh', ['-c', command], { encoding: 'utf8' }).trim();

function chromium(tls) {
  const args = [
    `--host-resolver-rules=MAP ${PLAIN_HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1`,
    '--no-proxy-server',
    '--disable-component-update',
    '--disable-gpu',
  ];
  if (process.getuid() === 0) args.push('--no-sandbox');
  if (tls) {
    const key = new X509Certificate(readFileSync(tls.cert)).publicKey.export({ type: 'spki', format: 'der' });
    args.push(`--ignore-certificate-errors-spki-list=${createHash('sha256').update(key).digest('base64')}`);
  }
  return { executablePath: find('command -v chromium'), args, pipe: true };
}

function firefox() {
  const extraPrefsFirefox = {
    'network.dns.disabled': true,
    'network.dns.localDomains': PLAIN_HOST,
    'network.proxy.type': 0,
    'network.trr.mode': 5,
    'network.captive-portal-service.enabled': false,
    'network.connectivity-service.enabled': false,
    'dom.push.connection.enabled': false,
    // Each of these costs seconds of processor time for a page.
    'javascript.options.wasm_optimizingjit': false,
    'dom.ipc.processPrelaunch.enabled': false,
  };
  return {
    browser: 'firefox',
    executablePath: find('command -v firefox-esr'),
    acceptInsecureCerts: true,
    extraPrefsFirefox,
  };
}

/** The system's browser. It resolves no name outside this machine, and trusts the key of this certificate. */
export function launch(tls) {
  const common = { timeout: PATIENCE, protocolTimeout: PATIENCE, userDataDir: mkdtempSync(join(scratch, 'profile-')) };
  return puppeteer.launch({ ...common, ...{ chromium, firefox }[BROWSER](tls) });
}

/** `what` says what was awaited, if it does not come. */
export async function until(holds, what = () => String(holds)) {
  for (const end = Date.now() + PATIENCE / 2; !(await holds()); await setTimeout(100)) {
    if (Date.now() > end) throw new Error(`waited in vain for ${what()}`);
  }
}

const [pages, members] = [[], []];

export async function visit(browser, url) {
  const page = await browser.newPage();
  pages.push(page);
  page.setDefaultTimeout(PATIENCE);
  // Firefox reports each failed request here too.
  page.on('pageerror', (error) => BROWSER === 'firefox' || console.error(error));
  await page.goto(url);
  return page;
}

/** Ends the pages and members of a test. */
export async function cleanUp() {
  for (const member of members.splice(0)) member.kill();
  for (const page of pages.splice(0)) if (!page.isClosed()) await page.close();
}

/** A tab with page/index.html. */
export async function open(browser, url) {
  const page = await visit(browser, url);
  await until(() => page.evaluate(() => Boolean(globalThis.dtt)));
  return page;
}

/** Waits until an element has a text. */
export async function shows(page, selector, text) {
  let shown;
  const isShown = async () => {
    shown = await page.evaluate((selector) => document.querySelector(selector)?.textContent, selector);
    return shown?.includes(text);
  };
  await until(isShown, () => `"${text}" in ${selector}, which shows "${shown}"`);
}

/** A member.py. Calling the result evaluates an expression there. */
export async function python(services, options, ticket = '') {
  const child = services.member('bindings/web/tests/member.py', options, ticket);
  const evaluate = async (expression) => {
    child.stdin.write(`${expression}\n`);
    return JSON.parse(await child.line());
  };
  const [id, own, plainTicket] = await evaluate('[node.id, topic.ticket(addresses=True), topic.ticket()]');
  members.push(child);
  return Object.assign(evaluate, { id, ticket: own, plainTicket });
}
