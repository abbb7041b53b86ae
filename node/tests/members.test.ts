import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DttError, type LogLine, type Member, peek, SecretSchedule, setLogger, Ticket, type Topic, topicId } from 'dtt';
import { next, PATIENCE, pair, start, testnet } from './support.js';

/** The only other member, once it has said who it is. On a busy machine, the list may come before that. */
async function other(topic: Topic): Promise<Member> {
  for (;;) {
    const [member] = await topic.members();
    if (member?.since) return member;
  }
}

test('members have a nick and a status, and events tell of changes', async () => {
  const [ours, theirs, , node] = await pair({}, { nick: 'Ada', status: 'idle' });
  const member = await other(ours);
  assert.deepEqual([member.id, member.nick, member.status.toString()], [node.id, 'Ada', 'idle']);
  assert.ok(member.since instanceof Date);
  theirs.setNick('Bea');
  theirs.setStatus(Buffer.from('rendering'));
  for (;;) {
    const { member } = await next(ours, 'memberChanged');
    if (member.nick === 'Bea' && member.status.toString() === 'rendering') break;
  }
  await theirs.close();
  assert.equal((await next(ours, 'memberLeft')).member.nick, 'Bea');
  assert.throws(() => ours.setNick('x'.repeat(65)), { code: 'DTT_INVALID_ARGUMENT' });
});

test('a text that is cut inside an emoji is refused, and never sent as another text', async () => {
  const cut = 'Ada 😀'.slice(0, 5);
  const [ours, theirs, node, other] = await pair();
  const calls: [string, () => unknown][] = [
    ['content', () => ours.broadcast(cut)],
    ['content', () => ours.broadcastNeighbors(cut)],
    ['content', () => ours.set('key', cut)],
    ['content', () => ours.request(other.id, cut)],
    ['content', () => ours.requestAny(cut)],
    ['nick', () => ours.setNick(cut)],
    ['status', () => ours.setStatus(cut)],
    ['path', () => ours.backup(cut)],
    ['name', () => node.join(cut, { secret: 'secret' })],
    ['secret', () => node.join('name', { secret: cut })],
    ['nick', () => node.join('name', { secret: 'secret', nick: cut })],
    ['log.path', () => node.join('name', { secret: 'secret', log: cut })],
    ['name', () => Ticket.create(cut)],
    ['secret', () => Ticket.fromSecret('name', cut)],
    ['secret', () => new SecretSchedule().change(new Date(), cut)],
    ['name', () => topicId(cut)],
  ];
  for (const [argument, call] of calls) {
    const message = `${argument}: the text has a lone surrogate, so it has no form in UTF-8`;
    await assert.rejects(async () => call(), { code: 'DTT_INVALID_ARGUMENT', message });
  }
  theirs.onRequest(() => cut);
  await assert.rejects(ours.request(other.id, '', { timeout: PATIENCE }), { code: 'DTT_REFUSED', message: /answer: .* lone surrogate/ });
  await ours.broadcast('Ada 😀');
  assert.equal((await next(theirs, 'received')).content.toString(), 'Ada 😀');
});

test('post refuses a topic whose messages have no id', async () => {
  const topic = await (await start()).join('no ids', { secret: 'secret', protocol: 'v1' });
  await assert.rejects(topic.post('hello'), { code: 'DTT_INVALID_ARGUMENT', message: /version 1/ });
  assert.equal(topic.stats().sent, 0);
});

test('a member answers requests, and a handler that throws refuses', async () => {
  const warned: Error[] = [];
  const onWarning = (warning: Error): unknown => warned.push(warning);
  process.on('warning', onWarning);
  const [ours, , , { id }] = await pair(
    {},
    {
      async onRequest(request) {
        const { author, content } = request;
        assert.deepEqual(Object.keys(request), ['author', 'content']);
        const text = content.toString();
        if (text === 'no') throw new DttError('DTT_REFUSED', 'not today');
        if (text === 'fault') throw new RangeError('a defect');
        if (text === 'nonsense') return 7 as unknown as string;
        return `${author.slice(0, 4)} ${text}`;
      },
    },
  );
  const answer = await ours.request(await other(ours), 'hi');
  assert.match(answer.toString(), /^[0-9a-f]{4} hi$/);
  await assert.rejects(ours.request(id, 'no'), { code: 'DTT_REFUSED', message: /not today/ });
  await assert.rejects(ours.request(id, Buffer.from('fault')), { code: 'DTT_REFUSED', message: /request: the handler has failed$/ });
  await assert.rejects(ours.request(id, 'nonsense'), { code: 'DTT_REFUSED' });
  await assert.rejects(ours.request('abc', 'x'), { code: 'DTT_INVALID_ARGUMENT' });
  await assert.rejects(ours.request(undefined as never, ''), { name: 'TypeError', message: /^member: it is undefined/ });
  await new Promise((resolve) => setImmediate(resolve));
  process.off('warning', onWarning);
  assert.deepEqual(warned.map((warning) => warning.name).sort(), ['RangeError', 'TypeError']);
});

test('a pause and a change of networks', async () => {
  const [, , node] = await pair();
  await node.pause();
  assert.equal(node.paused, true);
  await node.networkChanged();
  await node.resume();
  assert.equal(node.paused, false);
});

test('a suspended node syncs and stays suspended', async () => {
  const [ours, theirs, node, other] = await pair();
  const [before, events] = [ours.events(), ours.events()];
  await theirs.broadcast('before');
  await next(before, 'received');
  await node.suspend();
  await theirs.broadcast('meanwhile');
  assert.equal(await other.sync({ timeout: 10 }), false);
  assert.equal(await node.sync({ timeout: PATIENCE }), true);
  assert.equal(node.suspended, true);
  for await (const event of events) {
    if (event.type === 'received' && event.content.toString() === 'meanwhile') break;
  }
  await assert.rejects(node.sync({ timeout: -1 }), /timeout/);
  await node.resume();
  assert.equal(node.suspended, false);
});

test('peeking shows the records of a topic', async () => {
  const node = await start();
  const topic = await node.join('peeked', { secret: 'secret' });
  while (topic.stats().stores === 0) await new Promise((resolve) => setTimeout(resolve, 5));
  const { dht } = testnet.nodeOptions;
  const slots = await peek('peeked', { secret: 'secret', dht });
  const record = slots.flatMap((slot) => slot.values).find((value) => value.record)?.record;
  assert.equal(record?.publisher, node.id);
  assert.ok(record && record.addresses.length > 0);
  assert.deepEqual(
    (await peek(topic.ticket(), { dht })).flatMap((slot) => slot.values.map((value) => value.record?.publisher)),
    [node.id],
  );
  assert.ok((await peek('peeked', { dht, minutes: [29_000_000] })).every((slot) => slot.values.length === 0));
});

test('the log goes to a function', async () => {
  const lines: LogLine[] = [];
  setLogger((line) => lines.push(line), 'debug');
  const node = await start();
  await node.join('logged', { secret: 'secret' });
  while (!lines.some((line) => line.target === 'dtt::topic')) await new Promise((resolve) => setTimeout(resolve, 5));
  setLogger(undefined);
  assert.ok(lines.every((line) => ['error', 'warn', 'info', 'debug'].includes(line.level) && !line.text.includes('secret')));
});
