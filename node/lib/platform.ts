// What only Node.js has. The package for browsers has a file of its own in this one's place, and in that of `native.ts`.

import { clearInterval, setImmediate, setInterval } from 'node:timers';

export { fileURLToPath } from 'node:url';
export { isNativeError } from 'node:util/types';
export { isMainThread } from 'node:worker_threads';

const anchor = setInterval(() => {}, 2 ** 31 - 1).unref();

/** Whether the process stays alive for the engine's sake. */
export function keepAlive(keeps: boolean): void {
  if (keeps) anchor.ref();
  else anchor.unref();
}

/** Lets timers and I/O have their turn. */
export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Repeats a call without keeping the process alive. Returns what ends that. */
export function repeat(call: () => void, interval: number): () => void {
  const timer = setInterval(call, interval).unref();
  return () => clearInterval(timer);
}

export function atExit(call: () => void): void {
  process.on('exit', call);
}

export function warnOfLine(text: string, target: string): void {
  process.emitWarning(text, { type: 'DttWarning', detail: target });
}

export function warn(error: Error): void {
  try {
    process.emitWarning(error);
  } catch {
    // It refuses an error of another realm.
    process.emitWarning(error.message, { type: error.name, detail: error.stack });
  }
}
