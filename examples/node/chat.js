// A chat: run it twice with the same topic and secret. With DTT_BOOTSTRAP set it is on a testnet. DTT_CONFIG sets options.

import { createInterface } from 'node:readline';
import { DttError, Node, parseOptions, Testnet } from 'dtt';

const [name, secret, ...more] = process.argv.slice(2);
if (name === undefined || secret === undefined || more.length > 0) {
  console.error('usage: chat TOPIC SECRET');
  process.exit(2);
}

const words = { lookingUp: 'Looking for others', joined: 'Joined', alone: 'Alone' };

/** @param {string} id */
const short = (id) => id.slice(0, 10);

/** @param {import('dtt').Topic} topic */
async function listen(topic) {
  for await (const event of topic) {
    switch (event.type) {
      case 'received':
        console.log(`${short(event.author ?? 'somebody')}${event.replayed ? ', earlier' : ''}: ${event.content}`);
        break;
      case 'neighborUp':
        console.log(`* met ${short(event.peer)}`);
        break;
      case 'neighborDown':
        console.log(`* lost ${short(event.peer)}`);
        break;
      case 'missed':
        console.log(`* ${event.count} messages of ${short(event.author)} are missing`);
        break;
      case 'lagged':
        console.log(`* too slow: ${event.missed ?? 'some'} events are missing`);
        break;
      case 'keyInUse':
        console.log('* another process uses this key');
        break;
      case 'stateChanged':
        console.log(`* ${words[event.state]}`);
    }
  }
}

try {
  const { DTT_BOOTSTRAP: bootstrap, DTT_CONFIG: config } = process.env;
  const node = await Node.start(parseOptions(config ?? '', bootstrap ? Testnet.nodeOptionsFor(bootstrap) : {}));
  // The room may be empty, so closing waits for nobody.
  const topic = await node.join(name, { secret, history: 20, delivery: { confirmOnClose: false } });
  console.log(`I am ${short(node.id)}`);
  const listening = listen(topic);
  for await (const line of createInterface({ input: process.stdin })) {
    await topic.broadcast(line).catch((error) => console.error(`not sent: ${error.message}`));
  }
  await node.close();
  await listening;
} catch (error) {
  if (!(error instanceof DttError)) throw error;
  console.error(error.message);
  process.exitCode = error.code === 'DTT_INVALID_ARGUMENT' ? 2 : 1;
}
