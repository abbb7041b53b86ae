// Runs whole programs, each in a process of its own.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { testnet } from './support.js';

const head = `
import { Node, Testnet } from 'dtt';
import { Worker } from 'node:worker_threads';
const options = Testnet.nodeOptionsFor('${testnet.bootstrap.join(',')}');
const start = async (name = 'process', more = {}) => {
  const node = await Node.start(options);
  return [node, await node.join(name, { secret: 's', ...more })];
};
`;

/** Runs a program, and acts on it when it has said something. Gives its exit code or signal, and what it said. */
export async function run(source: string, act?: (pid: NodeJS.Process['pid']) => void): Promise<[number | string, string, string]> {
  const child = spawn(process.execPath, ['--input-type=module', '--eval', head + source], { stdio: ['ignore', 'pipe', 'pipe'] });
  let [output, errors] = ['', ''];
  child.stderr.on('data', (data) => {
    errors += data;
  });
  child.stdout.on('data', (data) => {
    if (output === '') act?.(child.pid ?? 0);
    output += data;
  });
  const [code, signal] = await once(child, 'close');
  return [code ?? signal, output, errors];
}
