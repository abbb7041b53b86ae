// How the process ends: whole programs, each in a process of its own.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { run } from './programs.js';
import { next, PATIENCE, start, testnet } from './support.js';

test('a program ends by itself once its node is closed', async () => {
  assert.deepEqual(await run(`const [node] = await start(); console.log('on'); await node.close();`), [0, 'on\n', '']);
  assert.deepEqual(await run(`{ const t = await Testnet.start({ nodes: 2 }); await t.close(); }`), [0, '', '']);
});

test('an open node keeps the process running, and a wait for events alone does not', async () => {
  const [code, output] = await run(
    `const [node, topic] = await start('waits', { delivery: { confirmOnClose: false } });
     void (async () => { for await (const event of topic) if (event.type === 'received') { console.log('heard'); node.unref(); } })();
     topic.broadcast('x');
     const [other, theirs] = await start('waits');
     await theirs.joined();
     await theirs.broadcast('hello');
     other.unref();`,
  );
  assert.deepEqual([code, output], [0, 'heard\n']);
  // What nobody can end any more is no reason to go on: Node.js says so with this code.
  assert.equal((await run(`const [node, topic] = await start('13'); node.unref(); for await (const _ of topic);`))[0], 13);
});

test('process.exit gives its code at any moment, and the peers are told', async () => {
  const topic = await (await start()).join('exits', { secret: 's' });
  const [code, , errors] = await run(
    `const [, topic] = await start('exits');
     for await (const event of topic) if (event.type === 'neighborUp') process.exit(3);`,
  );
  assert.deepEqual([code, errors], [3, '']);
  await next(topic, 'neighborDown');
  assert.deepEqual(await run(`void start(); process.exit(4);`), [4, '', '']);
  assert.deepEqual(await run(`void start(); setTimeout(() => process.exit(5), 30);`), [5, '', '']);
  assert.deepEqual(
    await run(`const [, t] = await start('r', { onRequest: () => process.exit(6) });
    const [node, u] = await start('r'); await u.joined(); await u.request(t.neighbors[0] && u.neighbors[0], 'x');`),
    [6, '', ''],
  );
});

for (const ending of ['node.unref()', 'process.exit()']) {
  test(`an exit listener still has its node after ${ending}`, async () => {
    const topic = await (await start()).join(ending, { secret: 's' });
    const events = topic.events();
    const ended = await run(
      `const node = await Node.start({ ...options, closeTimeout: '20min' });
       const topic = await node.join('${ending}', { secret: 's' });
       await topic.joined();
       process.on('exit', () => void topic.broadcast('goodbye'));
       ${ending};`,
    );
    assert.deepEqual(ended, [0, '', '']);
    assert.equal(String((await next(events, 'received')).content), 'goodbye');
  });
}

test('process.exit waits for an open request as long as closeTimeout allows', async () => {
  const topic = await (await start()).join('drains', { secret: 's' });
  let exits: (pid: number) => void = () => {};
  const exiting = new Promise((resolve) => {
    exits = resolve;
  });
  const ended = run(
    `const node = await Node.start({ ...options, closeTimeout: '20min' });
     await node.join('drains', { secret: 's', onRequest: () => { console.log('asked'); process.exit(3); } });`,
    (pid) => exits(pid),
  );
  const caller = new AbortController();
  const request = topic.requestAny('x', { timeout: PATIENCE, signal: caller.signal }).catch((error) => error.name);
  await Promise.race([exiting, ended]);
  // With the default timeout, the request would be lost after 1 s.
  await setTimeout(3000);
  caller.abort();
  assert.deepEqual([await request, await ended], ['AbortError', [3, 'asked\n', '']]);
});

test('an exception ends the process with 1', async () => {
  for (const throws of [
    `for await (const event of topic) throw new Error('mine');`,
    `setTimeout(() => { throw new Error('mine') }, 5);`,
    `void topic.joined({ timeout: 1 }).catch(() => Promise.reject(new Error('mine')));`,
  ]) {
    const [code, , errors] = await run(`const [, topic] = await start(); ${throws}`);
    assert.equal(code, 1);
    assert.match(errors, /mine/);
  }
});

test('a loop over events ends even if closing is over before the event loop has a turn', async () => {
  // A busy machine can delay the thread between the start of a call and the first look at its result.
  const source = `
    const [node, topic] = await start();
    const { cache } = (await import('node:module')).createRequire(process.execPath);
    const { prototype } = Object.values(cache).find((it) => it.filename.endsWith('.node')).exports.Node;
    const { close } = prototype;
    prototype.close = function () {
      const call = close.call(this);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
      return call;
    };
    setImmediate(() => node.close());
    for await (const _ of topic);
    console.log('ended');`;
  assert.deepEqual(await run(source), [0, 'ended\n', '']);
});

test('Ctrl-C and SIGTERM end it, with its own handler or without', async () => {
  const wait = `const [node, topic] = await start(); console.log('on'); for await (const _ of topic);`;
  assert.equal((await run(wait, (pid) => process.kill(pid, 'SIGINT')))[0], 'SIGINT');
  assert.equal((await run(wait, (pid) => process.kill(pid, 'SIGTERM')))[0], 'SIGTERM');
  const clean = `process.once('SIGINT', async () => { await node.close(); console.log('bye'); }); ${wait}`;
  assert.deepEqual(
    await run(`let node; ${clean.replace('const [node, topic]', 'let topic; [node, topic]')}`, (pid) => process.kill(pid, 'SIGINT')),
    [0, 'on\nbye\n', ''],
  );
});

const worker = (source: string): string => `
  const worker = () => new Worker(\`import('dtt').then(async ({ Node, Testnet }) => {
    const { parentPort } = await import('node:worker_threads');
    const node = await Node.start(Testnet.nodeOptionsFor('${testnet.bootstrap.join(',')}'));
    const topic = await node.join('workers', { secret: 's', unsignedMessages: true, delivery: { confirmOnClose: false } });
    parentPort.postMessage('on');
    ${source}
  })\`, { eval: true });
`;
const chatter = `
    void (async () => { for (;;) await topic.broadcast('x' + Math.random()); })();
    for await (const event of topic) if (event.type === 'received') parentPort.postMessage('heard');`;

test('worker threads end at any moment, and the process goes on', async () => {
  const [code, output, errors] = await run(`${worker(chatter)}
    import { once } from 'node:events';
    for (let round = 0; round < 3; round++) {
      const workers = [worker(), worker()];
      await Promise.all(workers.map(async (one) => { while ((await once(one, 'message'))[0] !== 'heard'); }));
      await Promise.all(workers.map((one) => one.terminate()));
    }
    const [node] = await start('after'); await node.close(); console.log('done');`);
  assert.deepEqual([code, output, errors], [0, 'done\n', '']);
});

test('a worker exits by itself, and the process exits while workers talk', async () => {
  const own = await run(`${worker('process.exit(7);')} worker().on('exit', (code) => console.log(code));`);
  assert.deepEqual(own, [0, '7\n', '']);
  const natural = await run(`${worker('await node.close();')} worker().on('exit', (code) => console.log(code));`);
  assert.deepEqual(natural, [0, '0\n', '']);
  const whole = await run(`${worker(chatter)} worker(); worker().on('message', (said) => said === 'heard' && process.exit(8));`);
  assert.deepEqual(whole, [8, '', '']);
});
