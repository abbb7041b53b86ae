import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { type Event, SecretSchedule, type Topic } from 'dtt';
import { next, PATIENCE, pair, start } from './support.js';

const folder = mkdtempSync(join(tmpdir(), 'dtt-'));
after(() => rmSync(folder, { recursive: true, force: true }));

/** What a topic's log has after a cursor, until everything from before joining has come. */
async function read(topic: Topic, after: string | null): Promise<[texts: string[], cursor: string | null]> {
  const texts: string[] = [];
  let cursor = after;
  for await (const event of topic.events({ after })) {
    if (event.type === 'historyEnd') break;
    if (event.type !== 'received') continue;
    texts.push(event.content.toString());
    cursor = event.cursor ?? cursor;
  }
  return [texts, cursor];
}

test('a topic with a log goes on where the program stopped', async () => {
  const [ours, theirs, one, other] = await pair({ log: join(folder, 'one') }, { log: { path: join(folder, 'other'), keep: '7d' } });
  await ours.broadcast('first');
  const sent = await theirs.broadcast('second');
  assert.ok(sent);
  const all = ours.events({ after: null });
  const cursors = [await next(all, 'received'), await next(all, 'received')].map((event) => event.cursor);
  assert.deepEqual(
    (await theirs.holders(sent)).map((member) => member.id),
    [one.id],
  );
  await one.close();
  await theirs.broadcast('while you were away');
  const again = await (await start()).join('pair 1', { secret: 'secret', log: join(folder, 'one') });
  await again.joinPeers([other.address]);
  await again.joined({ timeout: PATIENCE });
  const [texts, cursor] = await read(again, cursors[0] ?? null);
  assert.deepEqual(texts, ['second', 'while you were away']);
  assert.deepEqual((await read(again, cursor))[0], []);
  assert.deepEqual((await read(again, again.cursorBefore(1)))[0], ['while you were away']);
  assert.throws(() => again.events({ after: 'team.cursor' }), { code: 'DTT_INVALID_ARGUMENT' });
});

test('a trimmed log is read in both directions, and deleted', async () => {
  const node = await start();
  const open = () => node.join('trimmed', { secret: 'secret', log: { path: join(folder, 'trimmed'), size: 20_000 } });
  const first = await open();
  const sent = Array.from({ length: 40 }, () => first.broadcast(Buffer.alloc(1000)));
  await first.flush();
  assert.ok(first.stats().storedBytes > 0);
  const last = (await Promise.all(sent)).at(-1);
  await first.close();

  const topic = await open();
  const entries: Event[] = [];
  for await (const entry of topic.storedAfter()) entries.push(entry);
  const messages = entries.filter((entry) => entry.type === 'received');
  assert.equal(entries[0]?.type === 'missed' && entries[0].session, last?.session);
  assert.deepEqual([messages.length > 4, messages.at(-1)?.number, messages.at(-1)?.late], [true, 39, false]);
  const paged: typeof messages = [];
  for (;;) {
    const page = (await topic.storedBefore(paged[0]?.cursor, 4)).filter((entry) => entry.type === 'received');
    if (page.length === 0) break;
    paged.unshift(...page);
  }
  assert.deepEqual(paged, messages);
  await assert.rejects(topic.storedBefore('no cursor'), { code: 'DTT_INVALID_ARGUMENT' });
  await topic.deleteLog();
  assert.equal(topic.closed, true);
  assert.deepEqual(await (await open()).storedBefore(), []);
});

test('history brings what was said before', async () => {
  const [ours, theirs, one] = await pair();
  for (const text of ['a', 'b', 'c']) await ours.broadcast(text);
  for (let count = 0; count < 3; count++) await next(theirs, 'received');
  for (const history of [2, '5min'] as const) {
    const late = await (await start()).join('pair 2', { secret: 'secret', history });
    await late.joinPeers([one.address]);
    const texts: string[] = [];
    for await (const event of late) {
      if (event.type === 'historyEnd') break;
      if (event.type === 'received') texts.push(event.content.toString());
      if (event.type === 'received') assert.equal(event.replayed, true);
    }
    assert.deepEqual(texts, history === 2 ? ['b', 'c'] : ['a', 'b', 'c']);
    // It has less than the others. The next one should ask them.
    await late.close();
  }
});

test('a rotation of the program, and one that is wrong', async () => {
  const calls: number[] = [];
  const rotation = (topicId: Buffer, unixMinute: number, secretHash: Buffer): Uint8Array => {
    calls.push(unixMinute);
    assert.deepEqual([topicId.length, secretHash.length], [32, 32]);
    return Buffer.alloc(32, unixMinute % 256);
  };
  const [ours, theirs, one] = await pair({ rotation }, { rotation: async (...given) => rotation(...given) });
  await ours.broadcast('rotated');
  assert.equal((await next(theirs, 'received')).content.toString(), 'rotated');
  assert.ok(calls.length > 2);
  const again = await one.join('pair 3', { secret: 'secret', rotation });
  await again.close();
  assert.equal(ours.closed, true, 'it is another handle of the same topic');
  await assert.rejects(one.join('r', { secret: 's', rotation: () => Buffer.alloc(3) }), TypeError);
});

test('a rotation that fails later closes its topic, with a warning', async () => {
  let count = 0;
  const warned = new Promise<Error>((resolve) => process.once('warning', resolve));
  const topic = await (await start()).join('failing', {
    secret: 's',
    rotation: () => {
      if (++count > 1) throw new Error('no seed');
      return Buffer.alloc(32);
    },
  });
  for await (const _ of topic);
  assert.equal(topic.closed, true);
  assert.match((await warned).message, /no seed/);
});

test('a schedule changes the secret from a time on', async () => {
  const schedule = new SecretSchedule();
  const [ours, theirs] = await pair({ rotation: schedule }, { rotation: schedule });
  const begins = await schedule.change(new Date(Date.now() + 86_400_000), 'our new secret');
  assert.ok(begins.getTime() >= Date.now() + 86_000_000 && begins.getTime() % 1_800_000 === 0);
  await assert.rejects(schedule.change(new Date(Date.now() - 7_200_000), 'too late'), { code: 'DTT_INVALID_ARGUMENT' });
  await ours.broadcast('still');
  assert.equal((await next(theirs, 'received')).content.toString(), 'still');
});
