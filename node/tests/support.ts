// What the tests share: a DHT on this machine, and nodes on it that are closed at the end.

import { after } from 'node:test';
import { type Event, type JoinOptions, Node, type NodeOptions, Testnet, type Topic } from 'dtt';

/** Far more than anything here takes. Nothing is decided by it but that a test hangs. */
export const PATIENCE = 120_000;

export const testnet = await Testnet.start({ nodes: 4 });
const nodes: Node[] = [];
after(async () => {
  // A test may leave a message that nobody has acknowledged, so this waits for none.
  await Promise.allSettled(nodes.map((node) => node.close({ signal: AbortSignal.abort() })));
  await Promise.all(nodes.map((node) => node.close()));
  await testnet.close();
});

export async function start(options: NodeOptions = {}): Promise<Node> {
  const node = await Node.start({ ...testnet.nodeOptions, ...options });
  nodes.push(node);
  return node;
}

let topics = 0;

/** Two members of a new topic that are neighbors. */
export async function pair(one: JoinOptions = {}, other: JoinOptions = {}): Promise<[Topic, Topic, Node, Node]> {
  const name = `pair ${++topics}`;
  const [first, second] = await Promise.all([start(), start()]);
  const ours = await first.join(name, { secret: 'secret', ...one });
  const theirs = await second.join(name, { secret: 'secret', ...other });
  await theirs.joinPeers([first.address]);
  await Promise.all([ours.joined({ timeout: PATIENCE }), theirs.joined({ timeout: PATIENCE })]);
  return [ours, theirs, first, second];
}

/** The next event of a type. */
export async function next<T extends Event['type']>(events: AsyncIterable<Event>, type: T): Promise<Extract<Event, { type: T }>> {
  for await (const event of events) {
    if (event.type === type) return event as Extract<Event, { type: T }>;
  }
  throw new Error(`the topic has closed, and no ${type} came`);
}
