import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { DttError, Node, type NodeOptions, parseOptions, Testnet } from 'dtt';
import { start } from './support.js';

test('options are read from a text and laid over others', () => {
  const options = parseOptions('dht.retries=5,dht.bootstrap=192.0.2.1:6881,192.0.2.2:6881,bubble_merge.enabled=false,close_timeout=1.5s', {
    dht: { getTimeout: '5s' },
    lan: true,
  });
  assert.deepEqual(options, {
    dht: { retries: 5, bootstrap: ['192.0.2.1:6881', '192.0.2.2:6881'], getTimeout: '5s' },
    bubbleMerge: false,
    closeTimeout: 1500,
    lan: true,
  } satisfies NodeOptions);
  assert.deepEqual(Testnet.nodeOptionsFor('127.0.0.1:1, 127.0.0.1:2').dht?.bootstrap, ['127.0.0.1:1', '127.0.0.1:2']);
});

test('a wrong option is an error that names it', async () => {
  const wrong: [unknown, RegExp][] = [
    [{ maxMessageSize: 100 }, /max_message_size: 100 is given, 512 to 1MiB are possible/],
    [{ dht: { retry: 5 } }, /did you mean dht.retries/],
    [{ lan: 3 }, /lan: a number is given/],
    [{ closeTimeout: -1 }, /close_timeout: -1 ms/],
    [{ dht: { bootstrap: ['nonsense'] } }, /dht.bootstrap/],
  ];
  for (const [options, message] of wrong) {
    await assert.rejects(Node.start(options as NodeOptions), (error) => {
      assert.ok(error instanceof DttError && error.code === 'DTT_INVALID_ARGUMENT', String(error));
      assert.match(error.message, message);
      return true;
    });
  }
  const node = await start();
  await assert.rejects(node.join('x', { secret: 's', lan: true } as never), { code: 'DTT_INVALID_ARGUMENT' });
});

test("the error for an invitation's lifetime names its limits", async () => {
  const topic = await (await start()).join('x', { secret: 's' });
  for (const expires of [999, 366 * 86_400_000]) {
    await assert.rejects(topic.invite('reader', { expires }), /expires: \d+ ms are given, 1000 to 31536000000 ms/);
  }
});

test('an argument of a wrong type is a TypeError that does not show a secret', async () => {
  const node = await start();
  const secret = 123_456_789;
  const topic = await node.join('x', { secret: 's' });
  await assert.rejects(topic.broadcast(5 as never), { name: 'TypeError', message: /a string or a Uint8Array is needed/ });
  const wrong = [
    () => node.join('x', { secret } as never),
    () => node.join({ name: 'x' } as never, { secret: 's' }),
    () => node.join('x', {} as never),
    () => Node.start({ secretKey: 'abc' } as never),
  ];
  for (const call of wrong) {
    await assert.rejects(call, (error: Error) => {
      assert.ok(error instanceof TypeError || error instanceof DttError, String(error));
      assert.ok(!error.message.includes(String(secret)), error.message);
      return true;
    });
  }
});

test('a path may be a file URL, and no other object is dropped in silence', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'dtt-'));
  const url = (name: string): URL => pathToFileURL(join(folder, name));
  assert.equal(parseOptions('', { stateDir: url('a state') }).stateDir, join(folder, 'a state'));
  const node = await start();
  await node.join('one', { secret: 's', log: url('one.log') });
  await node.join('two', { secret: 's', log: { path: url('two.log') } });
  await assert.rejects(node.join('x', { secret: 's', log: new URL('http://127.0.0.1/x.log') }), { name: 'TypeError' });
  await node.close();
  assert.deepEqual(readdirSync(folder).sort(), ['one.log', 'two.log']);
  rmSync(folder, { recursive: true });
  assert.throws(() => parseOptions('', { relays: new URL('http://127.0.0.1') as never }), { name: 'TypeError', message: /^relays: a URL/ });
  assert.throws(() => parseOptions('', { dht: new Map() as never }), { name: 'TypeError', message: /^dht: a Map/ });
});
