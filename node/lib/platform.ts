// What only Node.js has. The package for browsers has a file of its own in this one's place, and in that of `native.ts`.

import * as timers from 'node:timers';
import { scheduler } from 'node:timers/promises';
import { runInThisContext } from 'node:vm';
import { MessageChannel } from 'node:worker_threads';

export { fileURLToPath } from 'node:url';
// Not `Error.isError`: the packages for ARM and Windows are checked under emulators, with an older Node.js.
export { isNativeError } from 'node:util/types';
export { isMainThread } from 'node:worker_threads';

// Fake timers replace the functions of that module, so the real ones are kept here.
const { clearInterval, setInterval } = timers;

/**
 * A port that gets no message. A timer would keep Jest from collecting the test file that has loaded this package, and so would a port
 * that is made during a test. A timer would also be fake if a test has faked the timers before loading this package.
 */
const anchor = new MessageChannel().port1;
anchor.unref();

/** Whether the process stays alive for the engine's sake. */
export function keepAlive(keeps: boolean): void {
  if (keeps) anchor.ref();
  else anchor.unref();
}

/** Lets timers and I/O have their turn. Fake timers replace `setImmediate`, but not this. */
export function turn(): Promise<void> {
  return scheduler.yield();
}

/**
 * Wraps a function for the native half, which never releases it. Jest runs each test file in a realm of its own, and any object of that
 * realm would keep all of it in memory. So the wrapper is made in the main realm, and refers to the function weakly.
 */
export function weakly(call: () => void): () => void {
  const wrap = runInThisContext('(call) => ((weak) => () => weak.deref()?.())(new WeakRef(call))');
  return wrap(call);
}

/** Repeats a call without keeping the process alive. Returns what ends that. */
export function repeat(call: () => void, interval: number): () => void {
  const timer = setInterval(call, interval).unref();
  return () => clearInterval(timer);
}

/** `hasFailed` says that the exit code is not 0, as after an uncaught exception. */
export function atExit(call: (hasFailed: boolean) => void): void {
  process.on('exit', (code) => call(Boolean(code)));
}

/** The event loop has ended, so a listener for Ctrl-C can no longer run. It would only keep Ctrl-C from ending the process. */
export function letInterruptKill(): void {
  process.removeAllListeners('SIGINT');
}

const interruptible = new Set<() => void>();

function interrupt(): void {
  for (const call of interruptible) call();
  interruptible.clear();
  // The program has removed its own listener meanwhile, so it expects Ctrl-C to end the process.
  if (process.listenerCount('SIGINT') === 0) process.kill(process.pid, 'SIGINT');
}

/** Calls a function at Ctrl-C, if the program handles that signal. Otherwise Ctrl-C ends the process anyway. Returns what ends that. */
export function onInterrupt(call: () => void): () => void {
  if (process.listenerCount('SIGINT') === 0) return () => {};
  // The listener is gone before the program's listeners run, since some libraries act only if they find no other listener.
  if (interruptible.size === 0) process.prependOnceListener('SIGINT', interrupt);
  interruptible.add(call);
  return () => {
    interruptible.delete(call);
    if (interruptible.size === 0) process.off('SIGINT', interrupt);
  };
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
