import { execFileSync } from 'node:child_process';
import { createHash, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { chromium } from 'playwright-core';
import { ROOT } from '../tools/services.js';

export const PAGE = join(ROOT, 'bindings/web/tests/page');
export const PATIENCE = 240_000;

/** The system's Chromium. It reaches only loopback, and trusts the key of this certificate. */
export async function launch(tls) {
  const args = ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1', '--no-proxy-server'];
  if (tls) {
    const key = new X509Certificate(readFileSync(tls.cert)).publicKey.export({ type: 'spki', format: 'der' });
    args.push(`--ignore-certificate-errors-spki-list=${createHash('sha256').update(key).digest('base64')}`);
  }
  const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim();
  const context = await (await chromium.launch({ executablePath, args })).newContext();
  context.setDefaultTimeout(PATIENCE);
  context.on('weberror', (failed) => console.error(failed.error()));
  return context;
}

/** A tab with page/index.html. */
export async function open(context, url) {
  const page = await context.newPage();
  await page.goto(url);
  await page.waitForFunction(() => globalThis.dtt);
  return page;
}

/** A member.py. Calling the result evaluates an expression there. */
export async function python(services, options, ticket = '') {
  const child = services.member('bindings/web/tests/member.py', options, ticket);
  const evaluate = async (expression) => {
    child.stdin.write(`${expression}\n`);
    return JSON.parse(await child.line());
  };
  const [id, own] = await evaluate('[node.id, topic.ticket(addresses=True)]');
  return Object.assign(evaluate, { id, ticket: own });
}
