// A peer of `make demo-all`: it greets twice a second, prints a line for each thing that happens (`published`, `found`, `dialed`, `joined`,
// `heard NAME`), and ends when its input ends.

import { setTimeout as sleep } from 'node:timers/promises';
import { Node, Testnet } from 'dtt';

const [name, topicName, bootstrap] = process.argv.slice(2);
const secret = process.env.DTT_DEMO_SECRET;
if (process.argv.length !== 5 || !name || !topicName || !bootstrap || secret === undefined) {
  console.error('usage: DTT_DEMO_SECRET=... demo-peer NAME TOPIC BOOTSTRAP');
  process.exit(2);
}

const node = await Node.start(Testnet.nodeOptionsFor(bootstrap));
// The last greeting may find nobody, so closing does not wait for it.
const topic = await node.join(topicName, { secret, delivery: { confirmOnClose: false } });
let joined = new AbortController();

async function greet() {
  for (let number = 0; !topic.closed; number++) {
    await topic.broadcast(`${name} ${number}`);
    // Whoever just joined has heard nothing yet.
    await sleep(500, undefined, { signal: joined.signal }).catch(() => {
      joined = new AbortController();
    });
  }
}

async function tellNews() {
  const told = new Set();
  for (; !topic.closed; await sleep(10)) {
    const stats = topic.stats();
    const firsts = { published: stats.firstStore, found: stats.firstRecord, dialed: stats.firstDial };
    for (const [what, when] of Object.entries(firsts)) {
      if (when !== undefined && !told.has(what)) console.log(what);
      if (when !== undefined) told.add(what);
    }
  }
}

async function listen() {
  const heard = new Set();
  for await (const event of topic) {
    if (event.type === 'stateChanged' && event.state === 'joined') {
      console.log('joined');
      joined.abort();
    } else if (event.type === 'received') {
      const [author] = event.content.toString().split(' ');
      if (!heard.has(author)) console.log(`heard ${author}`);
      heard.add(author);
    }
  }
}

void Promise.all([greet(), tellNews(), listen()]).catch((error) => {
  if (!topic.closed) throw error;
});
for await (const _ of process.stdin);
await node.close();
