// The programs of the pages run. Each has somebody at the other end who says what it waits for.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { start, testnet } from './support.js';

/** What runs on the public network runs here on the testnet. */
const head = `import { Node as Of, Testnet as At } from 'dtt';
const start = Of.start; Of.start = (more) => start.call(Of, { ...At.nodeOptionsFor('${testnet.bootstrap.join(',')}'), ...more });\n`;

for (const file of readdirSync('build/docs').sort()) {
  const source = readFileSync(join('build/docs', file), 'utf8');
  test(`the program ${file}`, async () => {
    const folder = mkdtempSync(join(tmpdir(), 'dtt-'));
    const env = {
      ...process.env,
      // The programs of releases have this secret in their text.
      SECRET: 'our secret',
      NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(head.replaceAll("'dtt'", `'${import.meta.resolve('dtt')}'`))}`,
    };
    const child = spawn(process.execPath, [resolve('build/docs', file)], { cwd: folder, env, stdio: ['ignore', 'pipe', 'pipe'] });
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data) => {
        output += data;
      });
    const closed = once(child, 'close');
    const names = new Set([...source.matchAll(/\.join\('([^']+)'/g)].map(([, name]) => name ?? ''));
    const node = await start();
    const topics = await Promise.all([...names].map((name) => node.join(name, { secret: 'our secret' })));
    // Only a member that reads acknowledges the program's message.
    for (const topic of topics) topic.events().close();
    // Some programs run until Ctrl-C.
    const isEndless = source.includes('for await') && !/^await node.close|disposeResources/m.test(source);
    let interrupted = false;
    while (child.exitCode === null && child.signalCode === null) {
      for (const topic of topics) await topic.broadcast('hello').catch(() => {});
      if (!interrupted && isEndless && output.includes('hello')) interrupted = child.kill('SIGINT');
      await sleep(50);
    }
    const [code, signal] = await closed;
    rmSync(folder, { recursive: true, force: true });
    assert.equal(code ?? signal, isEndless && !source.includes('SIGINT') ? 'SIGINT' : 0, output);
  });
}
