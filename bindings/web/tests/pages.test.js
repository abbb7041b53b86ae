// What only a page meets, in the browser that DTT_BROWSER names. It loads the package from a plain module script.

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { after, afterEach, test as untimed } from 'node:test';
import * as around from '../tools/services.js';
import { BROWSER, cleanUp, launch, open, PAGE, PATIENCE, PLAIN_HOST, python, shows, until, visit } from './browser.js';
import { answer, startProxy } from './proxy.js';

const test = (name, body) => untimed(name, { timeout: PATIENCE }, body);
const [tls, services] = [around.certificate(), await around.startServices('--rate', '100000')];
const [browser, url] = [await launch(tls), await around.serve(PAGE, services.options)];
afterEach(cleanUp);
after(() => browser.close());

const only = (path, rule) => (request, response) => request.url.startsWith(path) && rule(request, response);
const readable = (rule) => (request, response) => response.setHeader('access-control-allow-origin', '*') && rule(request, response);

async function pair(native = '', options = {}, at = url) {
  const [member, page] = [await python(services, native), await open(browser, at)];
  return { member, page, id: await page.evaluate((it) => enter(...it), [member.ticket, options]) };
}

async function talk({ member, page }, size = 5) {
  await member(`topic.broadcast(b"p" * ${size})`);
  assert.equal(await page.evaluate(() => receive()), 'p'.repeat(size));
  await page.evaluate((size) => topic.broadcast('w'.repeat(size)), size);
  assert.equal(await member('receive()'), 'w'.repeat(size));
}

test('a ticket with addresses needs no gateway', async () => {
  const both = await pair('', { gateway: null });
  await talk(both, 1 << 20);
});

test('closing delivers the message of a page that has just joined', async () => {
  const [member, page] = [await python(services, ''), await open(browser, url)];
  await page.evaluate(async (ticket) => {
    const node = await start();
    await (await node.join(new dtt.Ticket(ticket))).broadcast('last words');
    await node.close();
  }, member.ticket);
  assert.equal(await member('receive()'), 'last words');
});

test('closing alone fails, and an abort ends its wait', async () => {
  const page = await open(browser, url);
  const closeAlone = async (closeTimeout, isAborted) => {
    const node = await start({ closeTimeout });
    await (await node.join(dtt.Ticket.create())).broadcast('unheard');
    const error = await node.close({ signal: isAborted ? AbortSignal.timeout(50) : undefined }).catch((error) => error);
    await node.close();
    return `${error.name} ${error.message}`;
  };
  assert.match(await page.evaluate(closeAlone, '1s', false), /^DttError .*confirm_on_close/);
  assert.match(await page.evaluate(closeAlone, '1d', true), /^TimeoutError/);
});

test('a name and a secret find a member through the gateway', async () => {
  const page = await open(browser, url);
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
  await Promise.all([await open(browser, url), await open(browser, url)].map((page) => page.evaluate(meet)));
});

test('a page over HTTPS uses a relay with TLS', async () => {
  const relay = await around.startRelay(tls);
  await talk(
    await pair(`relays=${relay.url}\nca_file=${tls.cert}`, { relays: [relay.url] }, await around.serve(PAGE, services.options, { tls })),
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

// The row of browsers in the table of docs/concepts/topics.md. Only Chromium lets a test run the garbage collector.
if (BROWSER === 'chromium') {
  test('a node and a topic that the page has forgotten stay open', async () => {
    const [member, page] = [await python(services, ''), await open(browser, url)];
    await page.evaluate(async (ticket) => {
      const node = await start();
      const topic = await node.join(new dtt.Ticket(ticket));
      await topic.joined();
      globalThis.forgotten = { node: new WeakRef(node), topic: new WeakRef(topic), garbage: new WeakRef({}) };
    }, member.ticket);

    const session = await page.createCDPSession();
    await until(async () => {
      await session.send('HeapProfiler.collectGarbage');
      return page.evaluate(() => forgotten.garbage.deref() === undefined);
    });

    assert.equal(await page.evaluate(() => forgotten.node.deref()?.closed), false);
    await page.evaluate(() => forgotten.topic.deref().broadcast('still open'));
    assert.equal(await member('receive()'), 'still open');
  });
}

test('a key is kept, and serves one tab at a time', async () => {
  const [first, second] = [await open(browser, url), await open(browser, url)];
  const begin = async () => start({ secretKey: await dtt.storedKey() }).then((node) => node.id, String);
  const id = await first.evaluate(begin);
  assert.match(id, /^[0-9a-f]{64}$/);
  assert.match(await second.evaluate(begin), /secretKey: another tab/);
  await first.close();
  await until(() => second.evaluate(async () => (await navigator.locks.query()).held.length === 0));
  assert.equal(await second.evaluate(begin), id);
});

test('a node that waits for an acknowledgment makes way for a new one with its key', async () => {
  const page = await open(browser, url);
  const [before, after] = await page.evaluate(async () => {
    const secretKey = await dtt.storedKey();
    const closing = await start({ secretKey, closeTimeout: '1d' });
    await (await closing.join(dtt.Ticket.create())).broadcast('unheard');
    const { id } = closing;
    closing.close().catch(() => {});
    const successor = await start({ secretKey });
    const ids = [id, successor.id];
    await successor.close();
    return ids;
  });
  assert.equal(after, before);
});

test('a page is invited to a managed topic, keeps the list, and stays removed', async () => {
  const [owner, page] = [await python(services, `log.path=${join(around.scratch, randomUUID())}`, 'managed'), await open(browser, url)];
  const reload = async () => {
    await page.evaluate(() => globalThis.node?.close());
    await page.reload();
    await until(() => page.evaluate(() => Boolean(globalThis.dtt)));
  };
  const joinByKey = async (ticket) => {
    globalThis.node = await start({ secretKey: await dtt.storedKey('dashboard') });
    return node.join(new dtt.Ticket(ticket)).then((joined) => {
      globalThis.topic = joined;
      return topic.access();
    }, String);
  };
  const { members } = await page.evaluate(joinByKey, await owner('topic.invite("admin")'));
  const id = await page.evaluate(() => topic.joined().then(() => node.id));
  assert.deepEqual(members, { [owner.id]: 'admin', [id]: 'admin' });
  await talk({ member: owner, page });
  const list = await page.evaluate(async () => {
    const key = dtt.SecretKey.generate().id;
    await topic.cancelInvitation(await topic.invite('reader'));
    await topic.grant([key], 'reader');
    await topic.remove(key);
    return topic.access();
  });
  assert.deepEqual([list.version, list.removed.length], [3, 1]);
  const refusal = await page.evaluate(() => topic.invite('reader', { expires: 366 * 86_400_000 }).catch((error) => error.message));
  assert.match(refusal, /1000 to 31536000000 ms/);

  await owner('node.suspend()');
  await reload();
  assert.deepEqual(await page.evaluate(joinByKey, owner.plainTicket), list);
  await owner('node.resume(), until(lambda: node.address.relay_urls)');
  await reload();
  await page.evaluate(joinByKey, await owner('topic.ticket(addresses=True)'));
  await page.evaluate(() => topic.joined());
  await owner(`topic.remove(dtt.NodeId("${id}"))`);
  assert.match(await page.evaluate(() => topic.accessAfter(1000).catch(String)), /was removed/);
  await owner('node.suspend()');
  await reload();
  assert.match(await page.evaluate(joinByKey, owner.plainTicket), /was removed/);
});

test('a tab that was frozen until it was given up gets what it has missed', async () => {
  const both = await pair();
  await talk(both);
  // The browser has a process group of its own.
  process.kill(-browser.process().pid, 'SIGSTOP');
  try {
    await both.member(`topic.broadcast(b"meanwhile"), until(lambda: not topic.neighbors and not node.path(dtt.NodeId("${both.id}")))`);
  } finally {
    process.kill(-browser.process().pid, 'SIGCONT');
  }
  assert.equal(await both.page.evaluate(() => receive()), 'meanwhile');
  await talk(both);
});

test('a ticket with addresses names the relay before the page has reached it', async () => {
  const [relay, page] = [await startProxy(services.relay.url), await open(browser, url)];
  relay.rule = answer(503);
  const ticket = await page.evaluate(
    async (relays) => {
      globalThis.topic = await (await start({ relays, gateway: undefined })).join(dtt.Ticket.create());
      return String(topic.ticket({ addresses: true }));
    },
    [relay.url],
  );
  relay.rule = undefined;
  const member = await python(services, '', ticket);
  await Promise.all([member('topic.joined()'), page.evaluate(() => topic.joined())]);
  await talk({ member, page });
});

for (const way of ['location.reload()', 'location.assign("/other.html")']) {
  test(`a page says that it leaves at ${way}`, async () => {
    const relay = await startProxy(services.relay.url);
    let sentBefore;
    const intercept = (request) => {
      if (request.headers['sec-fetch-dest'] === 'document') sentBefore = relay.sentByPages;
    };
    const [member, page] = [
      await python(services, `relays=${relay.url}`),
      await open(browser, await around.serve(PAGE, services.options, { intercept })),
    ];
    // A page that goes away gives its Worker a fixed time. Here its clock stands still until the member has heard, however slow the machine is.
    const name = randomUUID();
    await page.evaluate((name) => {
      addEventListener('pagehide', () => {
        performance.now = () => {
          if (!document.cookie.includes(name)) return 0;
          sessionStorage.waitedFor = name;
          return Date.now();
        };
      });
    }, name);
    await page.evaluate((it) => enter(...it), [member.ticket, { relays: [relay.url] }]);
    await member('until(topic.members)');
    await page.evaluate(`void setTimeout(() => ${way})`);
    await member('until(lambda: not topic.members())');
    const sent = relay.sentByPages - sentBefore;
    await browser.setCookie({ name, value: 'heard', domain: '127.0.0.1', path: '/' });
    assert.ok(sent > 0, 'the page was silent, and the member has given it up');
    await until(() => page.evaluate(() => !globalThis.topic && document.readyState === 'complete').catch(() => false));
    assert.equal(await page.evaluate(() => sessionStorage.waitedFor), name);
  });
}

test("a page that has left starts anew if it comes back from the browser's cache", async () => {
  const { member, page } = await pair();
  const fire = (type) =>
    page.evaluate((type) => void setTimeout(() => dispatchEvent(new PageTransitionEvent(type, { persisted: true }))), type);
  await fire('pagehide');
  await member('until(lambda: not topic.neighbors)');
  await fire('pageshow');
  await until(() => page.evaluate(() => globalThis.dtt && !globalThis.topic).then(Boolean, () => false));
});

test('when the network returns, a page connects anew instead of waiting out a backoff', async () => {
  const relay = await startProxy(services.relay.url);
  const both = await pair(`relays=${relay.url}`, { relays: [relay.url] });
  await talk(both);
  await both.page.evaluate(() => {
    globalThis.renewed = new Promise((resolve) => dtt.setLogger(({ text }) => text.includes('has others') && resolve()));
  });
  const refused = [];
  relay.rule = (request, response) => refused.push(request.url) && readable(answer(503))(request, response);
  relay.cutPages();
  await both.member('topic.broadcast(b"meanwhile")');
  // After a WebSocket has failed, the page only probes.
  await until(() => /\/relay.*(\/ping.*){3}/.test(refused.join()));
  relay.rule = undefined;
  await both.page.evaluate(() => renewed);
  assert.equal(await both.page.evaluate(() => receive()), 'meanwhile');
  await talk(both);
});

test('importing downloads no engine, a failed download names its cause, and the next start tries again', async () => {
  let [rules, downloads] = [{}, 0];
  const intercept = (request, response) => {
    downloads += request.url.endsWith('.wasm');
    return rules[request.url.split('/').pop()]?.(request, response);
  };
  const page = await open(browser, await around.serve(PAGE, services.options, { intercept }));
  const immediate = () => {
    const { name } = new dtt.Ticket(String(dtt.Ticket.create('Club')));
    return [name, dtt.SecretKey.generate().id.length, dtt.parseOptions('light=true'), Boolean(new dtt.SecretSchedule())];
  };
  assert.deepEqual(await page.evaluate(immediate), ['Club', 64, { light: true }, true]);
  assert.equal(downloads, 0);

  const begin = () =>
    page.evaluate(() =>
      start().then(
        () => 'started',
        (error) => `${error.code} ${error.message}`,
      ),
    );
  const otherModule = answer(200, 'application/wasm', '\0asm\x01\0\0\0');
  for (const [engine, worker, cause] of [
    [answer(404), undefined, /engine_bg.wasm: the server answers 404; if a bundler/],
    [answer(503), undefined, /engine_bg.wasm: the server answers 503$/],
    [answer(200, 'text/html', '<p>'), undefined, /engine_bg.wasm: the server answers with a web page/],
    [answer(200, 'application/wasm', 'damaged'), undefined, /engine_bg.wasm: CompileError/],
    [(request) => request.socket.destroy(), undefined, /engine_bg.wasm: the server cannot be reached/],
    [otherModule, answer(404), /worker.js: the server answers 404/],
    [otherModule, answer(200, 'text/plain'), /worker.js: the server gives it the type text\/plain/],
    [otherModule, undefined, /engine_bg.wasm: .* same version as .*worker.js/],
  ]) {
    rules = { 'engine_bg.wasm': engine, 'worker.js': worker };
    assert.match(await begin(), new RegExp(`^DTT_SYSTEM dtt cannot load .*${cause.source}`));
  }

  [rules, downloads] = [{ 'engine_bg.wasm': () => true }, 0];
  await page.evaluate(() => {
    globalThis.patience = new AbortController();
    globalThis.stalled = start({ signal: patience.signal }).catch((error) => error.name);
  });
  await until(() => downloads > 0);
  [rules, downloads] = [{}, 0];
  assert.equal(await page.evaluate(() => patience.abort() ?? stalled), 'AbortError');
  assert.deepEqual([await Promise.all([begin(), begin()]), downloads], [['started', 'started'], 1]);
});

test('the package may come from another origin, if that allows it', async () => {
  let isAllowed = false;
  const intercept = (request, response) => {
    if (isAllowed || !request.url.endsWith('.wasm')) response.setHeader('access-control-allow-origin', '*');
  };
  const [library, page] = [`${await around.serve(PAGE, {}, { intercept })}dtt-web/index.js`, await visit(browser, `${url}other.html`)];
  const begin = () =>
    page.evaluate(
      async (library, options) => (await import(library)).Node.start(options).then(() => 'started', String),
      library,
      services.options,
    );
  assert.match(await begin(), /does not allow the origin/);
  isAllowed = true;
  assert.equal(await begin(), 'started');
});

test('what a page cannot have is refused by name', async () => {
  const page = await open(browser, url);
  for (const [options, cause] of [
    [{ log: { path: 'log' } }, /log.path: .* no files/],
    [{ dir: 'data' }, /\bdir: .* no files/],
    [{ stateDir: 'state' }, /state_dir: .* no files/],
    [{ lan: true }, /lan: .* no UDP/],
    [{ caFile: 'ca.pem' }, /ca_file: .* no files/],
    [{ bindAddresses: ['127.0.0.1:0'] }, /bind_addresses: .* no UDP/],
    [{ dht: { bootstrap: ['127.0.0.1:1'] } }, /dht.bootstrap: .* no UDP/],
    [{ dht: { serverMode: true } }, /dht.server_mode: .* no UDP/],
    [{ relays: 'disabled' }, /relays: disabled/],
    [{ gateway: 'ftp://gateway' }, /gateway: an http/],
  ]) {
    assert.match(await page.evaluate((options) => start(options).catch(String), options), cause);
  }
  assert.match(await page.evaluate(() => enter(String(dtt.Ticket.managed(dtt.SecretKey.generate().id))).catch(String)), /lasting key/);
});

/** Joins a new topic, and reads the errors of short waits until one names the cause. None before it may blame the secret. */
async function names(page, options, cause, never = /secret|sesame/) {
  await page.evaluate(async (options) => {
    globalThis.node = await start(options);
    globalThis.topic = await node.join(dtt.Ticket.create());
  }, options);
  let message;
  const isNamed = async () => {
    message = await page.evaluate(() => topic.joined({ timeout: 300 }).catch((error) => error.message));
    assert.doesNotMatch(message, never);
    return cause.test(message);
  };
  await until(isNamed, () => `${cause}, but the error is: ${message}`);
  await page.evaluate(() => node.close());
}

test('a join error names what is wrong with the relay', async () => {
  const [page, warnings] = [await open(browser, url), []];
  page.on('console', (line) => warnings.push(line.text()));
  const guarded = await around.startRelay(undefined, 'access.shared_token = ["right"]');
  await names(page, { relays: [`${guarded.url}/?token=sesame`] }, /the relay refuses this page: check the token/);
  for (const [rule, path, cause] of [
    [(request) => request.socket.destroy(), '/?token=sesame', 'no server answers'],
    [only('/ping', answer(404)), '', 'a server answers there, but does not allow the origin'],
    [only('/ping', readable(answer(404))), '', 'it answers /ping with 404'],
    [readable(answer(502)), '', 'it answers /ping with 502'],
    [only('/relay', answer(400)), '', 'it answers /ping, but no WebSocket opens'],
    [answer(404), '/iroh', '[^;]*;[^;]*the path in its URL is ignored'],
  ]) {
    const relay = Object.assign(await startProxy(services.relay.url), { rule });
    await names(page, { relays: [relay.url + path] }, new RegExp(`${relay.url}: ${cause}`));
  }
  await until(() => warnings.some((line) => /relays: the path in the URL of .* is ignored/.test(line)));
  // Firefox is set to accept every certificate, since it has no switch for a single one.
  if (BROWSER === 'chromium')
    await names(page, { relays: [(await around.startRelay(around.certificate())).url] }, /does not trust its certificate/);
});

test('a join error names what is wrong with the gateway', async () => {
  const [page, gateway] = [await open(browser, url), await startProxy(services.options.gateway)];
  await names(page, { gateway: null }, /no gateway is set/);
  for (const [rule, cause] of [
    [(request) => request.socket.destroy(), /cannot be reached: no server answers/],
    [answer(404), /cannot be reached: a server answers there, but does not allow the origin/],
    [readable(answer(200, 'text/html', '<p>')), /another server answers in its place, with "text\/html"/],
    [readable(answer(200)), /another server answers in its place, with no content type/],
    [readable(answer(200, 'application/octet-stream', 'x'.repeat(99))), /its answer has no item/],
    [readable(answer(502, 'text/html', '<p>')), /it answers 502 Bad Gateway$/],
    [(request) => void Object.assign(request, { url: `/dht${request.url}` }), /404 Not Found: .*remove its own prefix/],
  ]) {
    gateway.rule = rule;
    await names(page, { gateway: gateway.url }, cause);
  }
  // Until its first store has failed, the page knows only that the slot is empty.
  gateway.rule = (request, response) => request.method === 'PUT' && readable(answer(405))(request, response);
  await names(page, { gateway: gateway.url }, /it answers 405/, /sesame/);
});

test('a join error names a content security policy, and a gateway that is silent', async () => {
  const [gateway, other] = [await startProxy(services.options.gateway), await startProxy(services.relay.url)];
  gateway.rule = () => true;
  const intercept = (_, response) =>
    void response.setHeader(
      'content-security-policy',
      `connect-src 'self' ${gateway.url} ${services.relay.url} ${services.relay.url.replace('http', 'ws')}`,
    );
  const page = await open(browser, await around.serve(PAGE, { ...services.options, gateway: gateway.url }, { intercept }));
  await names(page, {}, /the gateway .* (has not answered a lookup yet|does not answer)/);
  await names(page, { relays: [other.url] }, new RegExp(`${other.url}: the content security policy forbids it`));
});

test('the chat of make demo-web shows members, live values and its state, and texts stay text', async (context) => {
  const demo = around.start('node', join(around.ROOT, 'bindings/web/tools/demo.js'));
  context.after(() => demo.kill() && once(demo, 'exit'));
  const [link, markup] = [await demo.line(), '<img src=x>'];
  const [second, first] = [await visit(browser, link), await visit(browser, link)];
  for (const page of [first, second]) await shows(page, '#state', 'Connected');
  for (const field of ['#nick', '#text']) {
    await first.type(field, markup);
    await first.keyboard.press('Enter');
  }
  for (const text of [markup, 'Python']) await shows(second, '#members', text);
  for (const text of [markup, 'Hello']) await shows(second, '#lines', text);
  await shows(second, '#values', 'chat/lines1');
  await first.evaluate(async (markup) => {
    const { Node, Ticket } = await import('./dtt-web/index.js');
    const node = await Node.start(await (await fetch('options.json')).json());
    globalThis.topic = await node.join(new Ticket(location.hash.slice(1)));
    await topic.set(markup, `${markup}!`, { timeout: 900_000 });
  }, markup);
  await shows(second, '#values', `${markup}${markup}!`);
  assert.equal(await second.$('img'), null);
  await first.evaluate((markup) => topic.delete(markup), markup);
  await until(() => second.evaluate((markup) => !document.getElementById('values').textContent.includes(markup), markup));
});

test('a new room of the chat shows no error, and its link can be copied on plain HTTP', async () => {
  const chat = await around.serve(join(around.ROOT, 'examples/web'), services.options);
  const page = await visit(browser, chat.replace('127.0.0.1', PLAIN_HOST));
  await shows(page, '#state', 'Nobody else is here yet');
  await page.click('#share');
  await shows(page, '#lines', 'The link is copied');
  await page.focus('#text');
  await page.keyboard.down('Control');
  await page.keyboard.press('v');
  await page.keyboard.up('Control');
  await until(() => page.evaluate(() => document.getElementById('text').value === location.href));
  assert.equal(await page.evaluate(() => isSecureContext), false);
});
