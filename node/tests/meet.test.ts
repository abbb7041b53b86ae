import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import * as dtt from 'dtt';
import { DttError, Node, type Received, Ticket, topicId } from 'dtt';
import { next, PATIENCE, pair, start, testnet } from './support.js';

test('two members meet by name and secret, and talk', async () => {
  await using one = await Node.start(testnet.nodeOptions);
  await using other = await Node.start(testnet.nodeOptions);
  await using ours = await one.join('meet', { secret: 'secret' });
  await using theirs = await other.join(Buffer.from('meet'), { secret: new TextEncoder().encode('secret') });
  assert.equal(ours.id, theirs.id);
  await Promise.all([ours.joined({ timeout: PATIENCE }), theirs.joined({ timeout: PATIENCE })]);
  assert.deepEqual([ours.state, ours.closed, ours.protocol, ours.maxMessageSize], ['joined', false, 'v2', 1 << 20]);
  assert.deepEqual([ours.neighbors, theirs.neighbors], [[other.id], [one.id]]);
  const sent = await ours.broadcast('héllo');
  const heard: Received = await next(theirs, 'received');
  assert.ok(Buffer.isBuffer(heard.content));
  assert.equal(heard.content.toString(), 'héllo');
  assert.deepEqual({ author: heard.author, session: heard.session, number: heard.number }, sent);
  assert.equal(sent?.author, one.id);
  assert.deepEqual([heard.signed, heard.neighborsOnly, heard.cursor], [true, false, undefined]);
  assert.ok(heard.sentAt instanceof Date && Math.abs(heard.sentAt.getTime() - Date.now()) < PATIENCE);
  await theirs.broadcastNeighbors(Buffer.from([0, 255]));
  const direct = await next(ours, 'received');
  assert.deepEqual([[...direct.content], direct.neighborsOnly], [[0, 255], true]);
  assert.ok(theirs.stats().received >= 1 && theirs.stats().recordsRefused.sealed === 0);
  assert.equal(typeof (await one.stats()).firstNeighbors.dht, 'number');
  assert.equal(typeof (await ours.dhtHealth()), 'object');
});

test('the iteration ends when the topic has closed and everything was read', async () => {
  const [ours, theirs, one] = await pair();
  await theirs.broadcast('last words');
  const types: string[] = [];
  for await (const event of ours) {
    types.push(event.type);
    if (event.type === 'received') void one.close();
  }
  assert.ok(types.includes('neighborUp') && types.includes('received'));
  assert.deepEqual([ours.closed, ours.state, one.closed], [true, undefined, true]);
  await assert.rejects(ours.broadcast('too late'), { code: 'DTT_CLOSED' });
  await Promise.all([one.close(), ours.close()]);
});

test('a large message comes whole, and one that is too large is refused', async () => {
  const [ours, theirs] = await pair();
  const large = Buffer.alloc(500_000, 'dtt');
  await ours.broadcast(large);
  assert.ok((await next(theirs, 'received')).content.equals(large));
  await assert.rejects(ours.broadcast(Buffer.alloc((1 << 20) + 1)), (error) => error instanceof DttError && error.code === 'DTT_TOO_LARGE');
});

test('tickets let somebody in and show nothing of themselves', async () => {
  const [host, guest] = [await start(), await start()];
  const ticket = Ticket.create('Book club');
  const ours = await host.join(ticket);
  const text = String(ours.ticket({ addresses: true }));
  assert.match(text, /^dtt/);
  const theirs = await guest.join(new Ticket(text));
  await theirs.joined({ timeout: PATIENCE });
  assert.equal(new Ticket(text).name, 'Book club');
  const { inspect } = await import('node:util');
  assert.ok(!inspect(ticket, { showHidden: true }).includes('dtt') && !JSON.stringify({ ticket }).includes('dtt'));
  assert.throws(() => new Ticket('dtt nonsense'), { name: 'DttError', code: 'DTT_INVALID_ARGUMENT' });
  const made = await Ticket.fromSecret('meet by ticket', 'secret');
  const [named, ticketed] = [await host.join('meet by ticket', { secret: 'secret' }), await guest.join(made)];
  assert.equal(named.id, ticketed.id);
});

test('topics of protocol version 1 are joined by their id or name', async () => {
  const [one, other] = [await start(), await start()];
  const ours = await one.join({ id: topicId('old') }, { secret: 's' });
  const theirs = await other.join('old', { secret: 's', protocol: 'v1' });
  assert.deepEqual([ours.id, ours.protocol], [topicId('old'), 'v1']);
  assert.equal(theirs.id, ours.id);
  await theirs.joinPeers([one.id, one.address]);
  await Promise.all([ours.joined({ timeout: PATIENCE }), theirs.joined({ timeout: PATIENCE })]);
  assert.equal(await ours.broadcast('no id'), undefined);
  const heard = await next(theirs, 'received');
  assert.deepEqual([heard.author, heard.number, heard.signed], [undefined, undefined, false]);
  assert.throws(() => ours.ticket(), { code: 'DTT_INVALID_ARGUMENT' });
  await assert.rejects(ours.holders(heard), TypeError);
});

test('a node keeps its id with its key', async () => {
  const key = dtt.SecretKey.generate();
  const node = await start({ secretKey: key } as object);
  assert.equal(node.id, key.id);
  assert.equal(new dtt.SecretKey(key.toBytes()).id, key.id);
  assert.deepEqual([node.address.id, node.address.ipAddresses.length > 0], [key.id, true]);
  assert.throws(() => new dtt.SecretKey(Buffer.alloc(3)), { code: 'DTT_INVALID_ARGUMENT' });
});

test('CommonJS has the same classes', () => {
  const required = createRequire(import.meta.url)('dtt') as typeof dtt;
  assert.equal(required.Node, dtt.Node);
  assert.deepEqual(
    Object.keys(required).sort(),
    Object.keys(dtt)
      .filter((name) => !['default', '__esModule', 'module.exports'].includes(name))
      .sort(),
  );
});
