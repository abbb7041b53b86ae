// What the driver of the conformance suite uses of Node.js.

import { Buffer } from 'buffer';

export * from 'dtt-web';

const nodeOptions = await (await fetch('/options.json')).json();
export const Testnet = { start: async () => ({ nodeOptions }), nodeOptionsFor: () => nodeOptions };

export async function* createInterface() {
  for (;;) yield* await read();
}

const output = [];
const stdout = { write: (text) => output.push(text) === 1 && setTimeout(() => write(output.splice(0).join(''))) };
Object.assign(globalThis, { Buffer, process: { stdout } });
