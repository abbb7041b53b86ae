// What only a page meets. It loads the package from a plain module script.

import assert from 'node:assert/strict';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, test as untimed } from 'node:test';
import { createServer } from 'vite';
import * as around from '../tools/services.js';
import { launch, open, PAGE, PATIENCE, python } from './browser.js';

const test = (name, body) => untimed(name, { timeout: PATIENCE }, body);
const [tls, services] = [around.certificate(), await around.startServices('--rate', '100000')];
const [context, url] = [await launch(tls), await around.serve(PAGE, services.options)];
afterEach(() => Promise.all(context.pages().map((page) => page.close())));
after(() => context.browser().close());

async function pair(native = '', options = {}, at = url) {
  const [member, page] = [await python(services, native), await open(context, at)];
  return { member, page, id: await page.evaluate((it) => enter(...it), [member.ticket, options]) };
}

async function talk({ member, page }, size = 5) {
  await member(`topic.broadcast(b"p" * ${size})`);
  assert.equal(await page.evaluate(() => receive()), 'p'.repeat(size));
  await page.evaluate((size) => topic.broadcast('w'.repeat(size)), size);
  assert.equal(await member('receive()'), 'w'.repeat(size));
}

test('a ticket with addresses needs no gateway, and the engine is in a Worker', async () => {
  const both = await pair('', { gateway: undefined });
  await talk(both, 1 << 20);
  assert.equal(both.page.workers().length, 1);
});

test('a name and a secret find a member through the gateway', async () => {
  const page = await open(context, url);
  const member = await python(services, '', await page.evaluate(async () => String(await dtt.Ticket.fromSecret('name', 'secret'))));
  await page.evaluate(async () => {
    globalThis.topic = await (await start()).join('name', { secret: 'secret' });
    await topic.joined();
  });
  await talk({ member, page });
});

test('two pages meet through the gateway, with a schedule of secrets', async () => {
  const meet = async () => {
    const rotation = new dtt.SecretSchedule();
    await rotation.change(new Date(0), 'new');
    await (await (await start()).join('pages', { secret: 'old', rotation })).joined();
  };
  await Promise.all([await open(context, url), await open(context, url)].map((page) => page.evaluate(meet)));
});

test('a page over HTTPS uses a relay with TLS', async () => {
  const relay = await around.startRelay(tls);
  await talk(
    await pair(`relays=${relay.url}\nca_file=${tls.cert}`, { relays: [relay.url] }, await around.serve(PAGE, services.options, tls)),
  );
});

test('a page and a member without a relay ask each other through a forwarder', async () => {
  const { member, page, id } = await pair();
  const far = await python(services, 'relays=disabled', member.ticket);
  await far('until(lambda: {it.nick for it in topic.members()} == {"page", "python"})');
  assert.equal(await page.evaluate(async (id) => (await topic.request(id, 'abc')).length, far.id), 3);
  assert.equal(await far(`topic.request(dtt.NodeId("${id}"), b"abc").decode()`), 'abc');
});

test('what is published while the relay is down comes after its restart', async () => {
  const relay = await around.startRelay();
  const both = await pair(`relays=${relay.url}`, { relays: [relay.url] });
  await relay.stop();
  await both.member('topic.broadcast(b"meanwhile"), until(lambda: not topic.neighbors)');
  await relay.start();
  assert.equal(await both.page.evaluate(() => receive()), 'meanwhile');
  await talk(both);
});

test('a tab that was frozen until it was given up gets what it has missed', async () => {
  const both = await pair();
  await talk(both);
  const { processInfo } = await (await context.browser().newBrowserCDPSession()).send('SystemInfo.getProcessInfo');
  const signal = (name) => processInfo.filter((it) => it.type === 'renderer').map((it) => process.kill(it.id, name));
  signal('SIGSTOP');
  await both.member(`topic.broadcast(b"meanwhile"), until(lambda: not topic.neighbors and not node.path(dtt.NodeId("${both.id}")))`);
  signal('SIGCONT');
  assert.equal(await both.page.evaluate(() => receive()), 'meanwhile');
  await talk(both);
});

test('a tab that closes says that it leaves', async () => {
  // Without retransmission, a silent neighbor stays until its connection has ended. The browser allows only a moment, so it may fail.
  for (const attempt of [1, 2, 3]) {
    const { member, page, id } = await pair('delivery.log_size=0');
    await talk({ member, page });
    await page.close({ runBeforeUnload: true });
    if (await member(`until(lambda: not topic.neighbors) or bool(node.path(dtt.NodeId("${id}")))`)) return;
    assert.notEqual(attempt, 3);
  }
});

test('a key is kept, and serves one tab at a time', async () => {
  const [first, second] = [await open(context, url), await open(context, url)];
  const begin = async () => (await start({ secretKey: await dtt.storedKey() })).id;
  const id = await first.evaluate(begin);
  await assert.rejects(second.evaluate(begin), /secretKey: another tab/);
  await first.close();
  assert.equal(await second.evaluate(begin), id);
});

test('what a page cannot have is refused by name, and what it lacks is explained', async () => {
  const nobody = (await around.startRelay().then(async (relay) => (await relay.stop()) && relay)).url;
  for (const [options, cause] of [
    [{ log: { path: 'log' } }, /log.path: .* no files/],
    [{ stateDir: 'state' }, /state_dir: .* no files/],
    [{ lan: true }, /lan: .* no UDP/],
    [{ caFile: 'ca.pem' }, /ca_file: .* no files/],
    [{ bindAddresses: ['127.0.0.1:0'] }, /bind_addresses: .* no UDP/],
    [{ dht: { bootstrap: ['127.0.0.1:1'] } }, /dht.bootstrap: .* no UDP/],
    [{ dht: { serverMode: true } }, /dht.server_mode: .* no UDP/],
    [{ relays: 'disabled' }, /relays: disabled/],
    [{ gateway: 'ftp://gateway' }, /gateway: an http/],
    [{ relays: [nobody] }, /no relay takes/],
    [{ gateway: undefined }, /no gateway is set/],
    [{ gateway: nobody }, /gateway .* cannot be reached/],
  ]) {
    const page = await open(context, url);
    const join = async (options) => {
      const node = await start(options);
      while (!options.relays && node.address.relayUrls.length === 0) await node.stats();
      await node.join(dtt.Ticket.create(), { timeout: 3000 });
    };
    await assert.rejects(page.evaluate(join, options), cause);
    await page.close();
  }
  await assert.rejects(
    (await open(context, url)).evaluate(() => enter(String(dtt.Ticket.managed(dtt.SecretKey.generate().id)))),
    /is managed/,
  );
});

test("the manual's program runs under Vite's development server", async () => {
  const [root, member] = [join(around.scratch, 'app'), await python(services)];
  const [, program] = /```js\n(.*?)```/s.exec(readFileSync(join(around.ROOT, 'docs/languages/browser.md'), 'utf8'));
  cpSync(around.PACKAGE, join(root, 'node_modules/dtt-web'), { recursive: true });
  writeFileSync(
    join(root, 'index.html'),
    `<script type="module">${program.replace(/start\(.*\)/, `start(${JSON.stringify(services.options)})`)}</script>`,
  );
  const server = await (
    await createServer({ root, logLevel: 'error', optimizeDeps: { exclude: ['dtt-web'] }, server: { host: '127.0.0.1' } })
  ).listen();
  await (await context.newPage()).goto(`${server.resolvedUrls.local[0]}#${member.ticket}`);
  assert.equal(await member('receive()'), 'hello');
});

test('the chat of make demo-web shows members and its state, and texts stay text', async () => {
  const demo = around.start('node', join(around.ROOT, 'bindings/web/tools/demo.js'));
  const [link, markup, first, second] = [await demo.line(), '<img src=x>', await context.newPage(), await context.newPage()];
  for (const page of [first, second]) {
    await page.goto(link);
    await page.locator('#state', { hasText: 'Connected' }).waitFor();
  }
  for (const field of ['#nick', '#text']) {
    await first.fill(field, markup);
    await first.press(field, 'Enter');
  }
  for (const [list, hasText] of [
    ['#members', markup],
    ['#members', 'Python'],
    ['#lines', markup],
    ['#lines', 'Hello'],
  ]) {
    await second.locator(list, { hasText }).waitFor();
  }
  assert.equal(await second.locator('img').count(), 0);
});
