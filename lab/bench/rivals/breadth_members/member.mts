// The member of breadth.py that uses Node.js. orders.py describes what it does.

import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { type Event, Node, parseOptions, type Received, Ticket, type Topic, type Value } from 'dtt';

const DIGITS = 16;
const PAGE = 50;

class Order {
  readonly name: string;
  readonly first: number;
  readonly count: number;
  readonly text: string;
  /** All contents share this buffer, since they differ only in their digits. */
  readonly #buffer: Buffer;

  constructor(line: string) {
    const [name, first, count, size, ...words] = line.split(' ');
    this.name = name;
    this.first = Number(first);
    this.count = Number(count);
    this.text = words.join(' ');
    this.#buffer = Buffer.alloc(Number(size), '.');
  }

  async repeat(step: (number: number) => Promise<unknown>): Promise<void> {
    for (let number = this.first; number < this.first + this.count; number++) await step(number);
  }

  content(number: number): Buffer {
    this.#buffer.write(String(number).padStart(DIGITS, '0'), 'latin1');
    return this.#buffer;
  }

  key(number: number): string {
    return `${this.text}/${number}`;
  }

  check(number: number, content: Buffer | undefined): void {
    assert(content?.equals(this.content(number)), 'a content is missing or wrong');
  }

  /** Checks an entry of the log. */
  checkStored(number: number, event: Event): void {
    assert(event.type === 'received', 'the log has a gap');
    this.check(number, event.content);
  }

  /** Checks a value, which may come in any order, but only once. */
  tickOff(seen: Set<number>, value: Value): void {
    const number = Number(value.key.slice(this.text.length + 1));
    assert(number >= this.first && number < this.first + this.count && !seen.has(number), 'a key is unknown, or came twice');
    seen.add(number);
    this.check(number, value.content);
  }
}

let node: Node;
let topic: Topic;
let events: AsyncIterator<Event>;

async function nextMessage(): Promise<Received> {
  for (;;) {
    const next = await events.next();
    assert(!next.done, 'the queue has ended');
    const event = next.value;
    if (event.type === 'received') return event;
    assert(event.type !== 'lagged' && event.type !== 'missed', 'messages were lost');
  }
}

async function expect(order: Order, number: number): Promise<Received> {
  const message = await nextMessage();
  order.check(number, message.content);
  return message;
}

/** Each function carries out the order of its name. Only a string counts as a result. */
const orders: Record<string, (order: Order) => unknown> = {
  create: () => Ticket.create().toString(),
  async open(order) {
    node = await Node.start(parseOptions(order.text));
    return node.id;
  },
  async join(order) {
    topic = await node.join(new Ticket(order.text));
    return topic.ticket({ addresses: true }).toString();
  },
  joined: () => topic.joined(),
  subscribe() {
    events = topic.events()[Symbol.asyncIterator]();
  },
  flush: () => topic.flush(),
  close: () => node.close(),

  send: (order) => order.repeat((number) => topic.broadcast(order.content(number))),
  receive: (order) => order.repeat((number) => expect(order, number)),
  ping: (order) =>
    order.repeat(async (number) => {
      await topic.broadcast(order.content(number));
      await expect(order, number);
    }),
  pong: (order) =>
    order.repeat(async (number) => {
      await expect(order, number);
      await topic.broadcast(order.content(number));
    }),
  confirm: (order) =>
    order.repeat(async (number) => {
      const posted = await topic.post(order.content(number));
      await topic.confirm(posted, { stores: 1 });
    }),
  consume: (order) =>
    order.repeat(async (number) => {
      const message = await expect(order, number);
      await topic.commit(message.cursor);
    }),

  async read_stored(order) {
    let number = order.first;
    for await (const event of topic.storedAfter()) {
      order.checkStored(number, event);
      number++;
    }
    assert.equal(number, order.first + order.count, 'the log has a wrong number of messages');
  },
  read_page: (order) =>
    order.repeat(async () => {
      const page = await topic.storedBefore(null, PAGE);
      assert.equal(page.length, PAGE, 'the page has a wrong number of messages');
      for (const [offset, event] of page.entries()) order.checkStored(order.first + offset, event);
    }),
  backup: (order) => topic.backup(order.text),

  set: (order) => order.repeat((number) => topic.set(order.key(number), order.content(number))),
  get: (order) =>
    order.repeat(async (number) => {
      const value = await topic.get(order.key(number));
      order.check(number, value?.content);
    }),
  find: (order) =>
    order.repeat(async (number) => {
      const key = order.key(number);
      const values = await topic.values(key);
      order.check(number, values.get(key)?.content);
    }),
  async list(order) {
    const seen = new Set<number>();
    const values = await topic.values(`${order.text}/#`);
    for (const value of values.values()) order.tickOff(seen, value);
    assert.equal(seen.size, order.count, 'values are missing');
  },
  async watch(order) {
    const seen = new Set<number>();
    for await (const value of topic.watch(`${order.text}/#`)) {
      order.tickOff(seen, value);
      if (seen.size === order.count) return;
    }
    assert.fail('the watch has ended');
  },

  serve: () => topic.onRequest((request) => request.content),
  request: (order) =>
    order.repeat(async (number) => {
      const answer = await topic.request(order.text, order.content(number));
      order.check(number, answer);
    }),
  members: (order) =>
    order.repeat(async () => {
      const members = await topic.members();
      assert(members.length === 1 && members[0].id === order.text, 'the list of members is wrong');
    }),

  send_file: (order) => topic.sendFile(order.text),
  async save_file(order) {
    for (;;) {
      const piece = await nextMessage();
      const saved = await topic.savePiece(piece, order.text);
      if (saved?.path) return saved.path;
    }
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const order = new Order(line);
  const result = await orders[order.name](order);
  console.log(typeof result === 'string' ? result : '');
}
