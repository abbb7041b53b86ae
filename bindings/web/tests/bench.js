// `make bench-web`: the package's size, the time to a first message, and memory over many.

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { PACKAGE, serve, startServices } from '../tools/services.js';
import { launch, open, PAGE, python } from './browser.js';

const files = readdirSync(join(PACKAGE, 'dist'))
  .filter((name) => !name.endsWith('.ts'))
  .map((name) => readFileSync(join(PACKAGE, 'dist', name)));
const megabytes = (all) => (all.reduce((sum, it) => sum + it.length, 0) / 1e6).toFixed(2);
console.log(`size: ${megabytes(files)} MB, ${megabytes(files.map((it) => gzipSync(it, { level: 9 })))} MB with gzip`);

const [services, context, times] = [await startServices(), await launch(), []];
const url = await serve(PAGE, services.options);
let page, member;
for (let run = 0; run < 3; run++) {
  await page?.close();
  member = await python(services, 'timeouts.broadcast_timeout=1min');
  const greeted = member('topic.joined(), topic.broadcast(b"hello")');
  page = await open(await context.browser().newContext(), url);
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

const session = await page.context().newCDPSession(page);
for (let count = 20_000; count <= 100_000; count += 20_000) {
  const began = performance.now();
  const reading = page.evaluate(async () => {
    for (let left = 20_000; left > 0; left--) await receive();
  });
  await Promise.all([member('all(topic.broadcast(bytes(256)) for _ in range(20_000))'), reading]);
  const rate = Math.round(20_000_000 / (performance.now() - began));
  await session.send('HeapProfiler.collectGarbage');
  const engine = await page.workers()[0].evaluate(async () => (await import('/dtt-web/engine.js')).initSync().memory.buffer.byteLength);
  const [wasm, heap] = [engine, (await session.send('Runtime.getHeapUsage')).usedSize].map((it) => (it / 2 ** 20).toFixed(1));
  console.log(`after ${count} messages (${rate} a second): ${wasm} MiB in the engine, ${heap} MiB in the page`);
}
process.exit(0);
