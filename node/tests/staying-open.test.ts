// The row of Node.js in the table of docs/concepts/topics.md.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Node, Ticket } from 'dtt';
import { testnet } from './support.js';

async function forgotten() {
  const node = await Node.start(testnet.nodeOptions);
  const topic = await node.join(Ticket.create());
  return { node: new WeakRef(node), topic: new WeakRef(topic), garbage: new WeakRef({}) };
}

test('a node and a topic that the program has forgotten stay open', async () => {
  setFlagsFromString('--expose-gc');
  const { node, topic, garbage } = await forgotten();
  while (garbage.deref() !== undefined) {
    await setImmediate();
    runInNewContext('gc()');
  }
  assert.equal(topic.deref()?.closed, false);
  assert.equal(node.deref()?.closed, false);
  await node.deref()?.close();
});
