// Closing delivers, or says that it has not. The conformance suite has what all languages share.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Ticket, type Topic } from 'dtt';
import { run } from './programs.js';
import { next, start } from './support.js';

/** The error of closing names this option as a remedy. */
const REMEDY = /confirm_on_close/;

/** With this option, a wait that nothing cuts short outlasts the test. */
const ENDLESS = { closeTimeout: '1d' } as const;

/** The beginning of a program that has published alone. */
const alone = (name: string, closeTimeout: string): string => `
  const node = await Node.start({ ...options, closeTimeout: '${closeTimeout}' });
  const topic = await node.join('${name}', { secret: 's' });
  await topic.broadcast('unheard');`;

/** Waits until closing has come to its wait for an acknowledgment, from which on the topic takes no message. */
async function untilWaiting(topic: Topic): Promise<void> {
  try {
    for (;;) {
      await topic.broadcast('probe');
      await sleep(5);
    }
  } catch (error) {
    assert.equal((error as { code: string }).code, 'DTT_CLOSED');
  }
}

for (const what of ['topic', 'node']) {
  for (const when of ['before', 'during']) {
    test(`an abort ${when} the call ends the wait of a ${what}, which still closes`, async () => {
      const node = await start(ENDLESS);
      const topic = await node.join(Ticket.create());
      await topic.broadcast('unheard');
      const controller = new AbortController();
      const reason = new Error('enough');
      if (when === 'before') controller.abort(reason);

      const closing = (what === 'topic' ? topic : node).close({ signal: controller.signal });
      const rejects = assert.rejects(closing, (error) => error === reason);
      await untilWaiting(topic);
      controller.abort(reason);
      await rejects;
      for await (const _ of topic);
      assert.equal(topic.closed, true);
    });
  }
}

test('await using reports a loss, and keeps an exception of its block', async () => {
  const node = await start({ closeTimeout: '1s' });
  const publish = async (failure?: Error): Promise<void> => {
    await using topic = await node.join(Ticket.create());
    await topic.broadcast('unheard');
    if (failure) throw failure;
  };
  await assert.rejects(publish(), { code: 'DTT_TIMEOUT', message: REMEDY });

  const failure = new Error('mine');
  const thrown = await publish(failure).catch((error) => error);
  assert.deepEqual([thrown.name, thrown.error.code], ['SuppressedError', 'DTT_TIMEOUT']);
  assert.equal(thrown.suppressed, failure);
});

for (const ending of ['node.unref()', 'process.exit()']) {
  test(`a job that has just joined delivers its message at ${ending}`, async () => {
    const name = `job ${ending}`;
    const topic = await (await start()).join(name, { secret: 's' });
    const events = topic.events();
    assert.deepEqual(await run(`${alone(name, '20min')} ${ending};`), [0, '', '']);
    assert.equal(String((await next(events, 'received')).content), 'unheard');
  });
}

test('a loss at the exit is printed', async () => {
  const [code, , errors] = await run(`${alone('printed', '1s')} process.exit();`);
  assert.equal(code, 0);
  assert.match(errors, REMEDY);
});

for (const [ending, expected] of [
  [`throw new Error('mine')`, 1],
  [`void node.close(); Promise.reject(new Error('mine'))`, 1],
  [`console.error('mine'); process.exit(3)`, 3],
] as const) {
  test(`a process that fails waits for no acknowledgment: ${ending}`, async () => {
    const [code, , errors] = await run(`${alone(ending.replaceAll("'", ''), '1d')} ${ending};`);
    assert.equal(code, expected);
    assert.match(errors, /mine/);
  });
}

test('a worker that fails waits for no acknowledgment', async () => {
  const worker = `Promise.all([import('dtt'), import('node:worker_threads')]).then(async ([{ Node }, { workerData: options }]) => {
    ${alone('failing worker', '1d')}
    process.exit(7);
  })`;
  const [code, output] = await run(`new Worker(${JSON.stringify(worker)}, { eval: true, workerData: options }).on('exit', console.log);`);
  assert.deepEqual([code, output], [0, '7\n']);
});

test('a loss at the exit of a worker is printed, although the main thread has no logger', async () => {
  const worker = `Promise.all([import('dtt'), import('node:worker_threads')]).then(async ([{ Node }, { workerData: options }]) => {
    ${alone('losing worker', '1s')}
    process.exit();
  })`;
  const [code, , errors] = await run(`(await import('dtt')).setLogger(undefined);
    new Worker(${JSON.stringify(worker)}, { eval: true, workerData: options });`);
  assert.equal(code, 0);
  assert.match(errors, REMEDY);
});

const interrupt = (pid: number): unknown => process.kill(pid, 'SIGINT');

test('Ctrl-C ends the wait of a program that listens for it', async () => {
  const [code, output] = await run(
    `${alone('listens', '1d')}
     process.on('SIGINT', () => console.log('interrupted'));
     const closing = node.close();
     console.log('closing');
     await closing.catch((error) => console.log(error.code, process.listenerCount('SIGINT')));`,
    interrupt,
  );
  assert.deepEqual([code, output], [0, 'closing\ninterrupted\nDTT_TIMEOUT 1\n']);
});

for (const [situation, source] of Object.entries({
  'has no listener': `void node.close(); console.log('closing');`,
  'has removed its listener': `const hear = () => {};
    process.on('SIGINT', hear); void node.close(); process.off('SIGINT', hear); console.log('closing');`,
  'is exiting': `process.on('SIGINT', () => {}); process.on('exit', () => console.log('closing')); process.exit();`,
})) {
  test(`Ctrl-C ends a waiting process that ${situation}`, async () => {
    assert.equal((await run(`${alone(situation, '1d')} ${source}`, interrupt))[0], 'SIGINT');
  });
}
