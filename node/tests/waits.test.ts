import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Node, Testnet } from 'dtt';
import { next, PATIENCE, pair, start, testnet } from './support.js';

const reason = new Error('enough');
const aborted = (milliseconds: number): AbortSignal => {
  const controller = new AbortController();
  setTimeout(() => controller.abort(reason), milliseconds);
  return controller.signal;
};

test('every wait ends by its signal, with its reason', async () => {
  const node = await start();
  const topic = await node.join('lonely', { secret: 's' });
  await assert.rejects(topic.joined({ signal: aborted(20) }), reason);
  await assert.rejects(node.join('lonely too', { secret: 's', timeout: PATIENCE, signal: aborted(20) }), reason);
  await assert.rejects(next(topic.events({ signal: aborted(20) }), 'received'), reason);
  await assert.rejects(topic.events().next({ signal: AbortSignal.abort(reason) }), reason);
  await assert.rejects(Node.start({ ...testnet.nodeOptions, signal: AbortSignal.abort(reason) }), reason);
  await assert.rejects(Testnet.start({ signal: aborted(1) }), reason);
  await assert.rejects(topic.members({ signal: AbortSignal.abort(reason) }), reason);
  await assert.rejects(topic.broadcast('x', { signal: AbortSignal.abort(reason) }), reason);
  await assert.rejects(topic.joined({ signal: AbortSignal.timeout(5) }), { name: 'TimeoutError' });
});

test('a time limit says what was found and tried', async () => {
  const node = await start();
  await assert.rejects(node.join('nobody', { secret: 's', timeout: 50 }), { code: 'DTT_TIMEOUT', name: 'DttError' });
  const topic = await node.join('nobody', { secret: 's' });
  const waits = topic.joined({ timeout: 50 });
  await assert.rejects(waits, (error: Error) => error.message.includes('within 50 ms') && error.stack?.includes('waits.test') === true);
});

test('several readers of a queue get each event once', async () => {
  const [ours, theirs] = await pair();
  const events = theirs.events();
  const heard: string[] = [];
  const readers = [0, 1, 2].map(async () => {
    for await (const event of events) if (event.type === 'received') heard.push(event.content.toString());
  });
  for (let number = 0; number < 30; number++) await ours.broadcast(`${number}`);
  while (heard.length < 30) await sleep(1);
  events.close();
  await Promise.all(readers);
  assert.deepEqual(
    heard.map(Number).sort((a, b) => a - b),
    [...Array(30).keys()],
  );
  assert.deepEqual(await events.next(), { done: true, value: undefined });
});

test('neither a reader nor a sender keeps the event loop to itself', async () => {
  const [ours, theirs] = await pair({ unsignedMessages: true }, { unsignedMessages: true, eventCapacity: 100_000 });
  let turns = 0;
  let done = false;
  const count = (): void => {
    turns++;
    if (!done) setImmediate(count);
  };
  const events = theirs.events();
  count();
  for (let number = 0; number < 6400; number++) await ours.broadcast(`${number}`);
  assert.ok(turns >= 100, `${turns} turns while sending`);
  while (theirs.stats().received < 6400) await sleep(1);
  turns = 0;
  let heard = 0;
  for await (const event of events) if (event.type === 'received' && ++heard === 6400) break;
  assert.ok(turns >= 20, `${turns} turns while reading`);
  done = true;
});
