// How loops move a reader's position. The conformance suite has what all languages share.

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { type Event, type Node, Ticket, type Topic } from 'dtt';
import { run } from './programs.js';
import { next, PATIENCE, start } from './support.js';

const folder = mkdtempSync(join(tmpdir(), 'dtt-'));
after(() => rmSync(folder, { recursive: true, force: true }));

const nextText = async (events: AsyncIterable<Event>): Promise<string> => String((await next(events, 'received')).content);

/** Leaves the messages 0 to 9 unread in a log that has a position. Returns the writer, and what opens that log again. */
async function backlog(name: string): Promise<[writer: Topic, open: () => Promise<Topic>]> {
  const [writersNode, readersNode] = [await start(), await start()];
  const open = (): Promise<Topic> => readersNode.join(name, { secret: 's', log: join(folder, name) });
  const writer = await writersNode.join(name, { secret: 's' });
  const reader = await open();
  reader.events();
  await reader.joinPeers([writersNode.address]);
  for (let number = 0; number < 10; number++) await writer.confirm(await writer.post(`${number}`), { timeout: PATIENCE });
  await reader.close();
  return [writer, open];
}

/** A topic with `log.reader`, whose log has the messages 0 to 9. */
async function namedReader(node: Node, name: string): Promise<Topic> {
  const topic = await node.join(Ticket.create(), { log: { path: join(folder, name), reader: 'printer' } });
  for (let number = 0; number < 10; number++) await topic.broadcast(`${number}`);
  return topic;
}

test('the event at which a loop was left comes again, and no earlier one', async () => {
  const [, open] = await backlog('left');
  {
    await using topic = await open();
    assert.deepEqual([await nextText(topic), await nextText(topic), await nextText(topic)], ['0', '1', '2']);
  }
  await using topic = await open();
  assert.equal(await nextText(topic), '2');
});

test('asking marks the last event, even if that wait is aborted', async () => {
  const [writer, open] = await backlog('aborted');
  {
    await using topic = await open();
    const controller = new AbortController();
    const read = async (): Promise<void> => {
      for await (const event of topic.events({ signal: controller.signal })) {
        if (event.type === 'received' && String(event.content) === '9') controller.abort();
      }
    };
    await assert.rejects(read(), { name: 'AbortError' });
  }
  await writer.broadcast('10');
  await using topic = await open();
  assert.equal(await nextText(topic), '10');
});

test('a process that ends in its handler gets that message again', async () => {
  const [, open] = await backlog('ends');
  const endings = [`throw new Error('mine')`, 'process.exit()', `process.kill(process.pid, 'SIGKILL')`];
  for (const [turn, ending] of endings.entries()) {
    const [, output] = await run(
      `const [, topic] = await start('ends', { log: ${JSON.stringify(join(folder, 'ends'))} });
       let count = 0;
       for await (const event of topic) {
         if (event.type !== 'received') continue;
         console.log(String(event.content));
         if (++count === 2) ${ending};
       }`,
    );
    assert.equal(output, `${turn}\n${turn + 1}\n`);
  }
  await using topic = await open();
  assert.equal(await nextText(topic), '3');
});

test('a loop over a queue of log.reader begins after the last commit', async () => {
  const topic = await namedReader(await start(), 'again');
  const events = topic.events();
  const fail = async (): Promise<void> => {
    for await (const event of events) {
      if (event.type !== 'received') continue;
      if (String(event.content) === '2') throw new Error('mine');
      await topic.commit(event.cursor);
    }
  };
  await assert.rejects(fail(), /mine/);
  const again = await next(events, 'received');
  assert.equal(String(again.content), '2');
  await topic.commit(again.cursor);
  assert.equal(await nextText(events), '3');

  events.close();
  assert.equal((await events.next()).done, true);
});

test('a loop over a queue of log.reader goes on if its last message is committed', async () => {
  const topic = await namedReader(await start(), 'goes on');
  const texts: string[] = [];
  // Each new subscriber begins with the topic's state, so loops that went back would never get further.
  for (let loops = 0; loops < 50 && texts.length < 3; loops++) {
    for await (const event of topic) {
      if (event.type === 'received') {
        texts.push(String(event.content));
        await topic.commit(event.cursor);
      }
      break;
    }
  }
  assert.deepEqual(texts, ['0', '1', '2']);

  await topic.commit('0');
  assert.equal(await nextText(topic), '0');
});

test('commits are saved in the order of their calls', async () => {
  const topic = await namedReader(await start(), 'order');
  const cursors = (await topic.storedBefore()).flatMap((entry) => (entry.type === 'received' ? [entry.cursor] : []));
  for (let last = 0; last < 9; last++) {
    const overlapping = Array.from({ length: 200 }, () => cursors[9]);
    await Promise.all([...overlapping, cursors[last]].map((cursor) => topic.commit(cursor)));
    using events = topic.events();
    assert.equal(await nextText(events), `${last + 1}`);
  }
});

for (const what of ['subscriber', 'topic', 'node'] as const) {
  test(`closing the ${what} ends a commit on a suspended node`, async () => {
    const node = await start();
    const topic = await namedReader(node, what);
    const subscriber = topic.events();
    const { cursor } = await next(subscriber, 'received');
    await node.suspend();
    const rejects = assert.rejects(topic.commit(cursor), { code: 'DTT_CLOSED' });
    await { subscriber, topic, node }[what].close();
    await rejects;
  });
}
