// `make bench NAME=web`: the package's size, the time to a first message, to leave and to reconnect, and memory over many messages.

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { PACKAGE, serve, startServices } from '../tools/services.js';
import { BROWSER, launch, open, PAGE, python, until } from './browser.js';
import { startProxy } from './proxy.js';

const names = readdirSync(join(PACKAGE, 'dist')).filter((name) => !name.endsWith('.ts'));
const megabytes = (all) => (all.reduce((sum, it) => sum + it.length, 0) / 1e6).toFixed(2);
for (const [when, isLazy] of Object.entries({ 'at the import': false, 'at the first start': true })) {
  const files = names.filter((name) => /^(worker|engine)/.test(name) === isLazy).map((name) => readFileSync(join(PACKAGE, 'dist', name)));
  console.log(`downloaded ${when}: ${megabytes(files)} MB, ${megabytes(files.map((it) => gzipSync(it, { level: 9 })))} MB with gzip`);
}

const [services, browser, times] = [await startServices(), await launch(), []];
const url = await serve(PAGE, services.options);
let page, member;
for (let run = 0; run < 3; run++) {
  await page?.close();
  member = await python(services, 'timeouts.broadcast_timeout=1min');
  const greeted = member('topic.joined(), topic.broadcast(b"hello")');
  page = await open(await browser.createBrowserContext(), url);
  times.push(
    await page.evaluate(
      (ticket) =>
        enter(ticket)
          .then(receive)
          .then(() => Math.round(performance.now())),
      member.ticket,
    ),
  );
  await greeted;
}
console.log(`first message, from the start of loading with an empty cache: ${times.join(', ')} ms`);

// As over the internet, a WebSocket takes some round trips to open.
const relay = Object.assign(await startProxy(services.relay.url), { upgradeDelay: 300 });
async function timed(what, prepare, event, beforeClose) {
  const [member, page] = [await python(services, `relays=${relay.url}`), await open(browser, url)];
  await page.evaluate((it) => enter(...it), [member.ticket, { relays: [relay.url] }]);
  await member('until(topic.members)');
  await prepare(page);
  const began = performance.now();
  await member(event);
  console.log(`${what}: ${Math.round(performance.now() - began)} ms`);
  await beforeClose?.(page);
  if (!page.isClosed()) await page.close();
}
const GONE = 'until(lambda: not topic.members())';
// While a tab navigates, `page.close` may never return. An evaluation fails if the old document goes away meanwhile.
const hasNewDocument = () => !globalThis.topic && document.readyState === 'complete';
const navigated = (page) => until(() => page.evaluate(hasNewDocument).catch(() => false));
for (const way of ['location.reload()', 'location.assign("/other.html")']) {
  await timed(`gone after ${way}`, (page) => page.evaluate(`void setTimeout(() => ${way})`), GONE, navigated);
}
await timed('gone after closing the tab', (page) => page.close({ runBeforeUnload: true }), GONE);
for (const seconds of [5, 40]) {
  const outage = async (page) => {
    relay.rule = (request) => request.socket.destroy();
    relay.cutPages();
    await page.evaluate(() => void topic.broadcast('meanwhile'));
    await setTimeout(seconds * 1000);
    relay.rule = undefined;
  };
  await timed(`heard again after ${seconds} s without the relay`, outage, 'receive()');
}

// Only Chromium tells its memory.
if (BROWSER !== 'chromium') process.exit(0);
const session = await page.createCDPSession();
for (let count = 20_000; count <= 100_000; count += 20_000) {
  const began = performance.now();
  const reading = page.evaluate(async () => {
    for (let left = 20_000; left > 0; left--) await receive();
  });
  await Promise.all([member('all(topic.broadcast(bytes(256)) for _ in range(20_000))'), reading]);
  const rate = Math.round(20_000_000 / (performance.now() - began));
  await session.send('HeapProfiler.collectGarbage');
  const engine = await page.workers()[0].evaluate(async () => (await import('/dtt-web/worker.js')).memory.buffer.byteLength);
  const [wasm, heap] = [engine, (await session.send('Runtime.getHeapUsage')).usedSize].map((it) => (it / 2 ** 20).toFixed(1));
  console.log(`after ${count} messages (${rate} a second): ${wasm} MiB in the engine, ${heap} MiB in the page`);
}
process.exit(0);
