// How a program waits for a topic or a node to close.
//
// The engine's call is never canceled, since the neighbors still have to be told and the log has to be closed. Only the wait for an
// acknowledgment is cut short.

import type { Call } from './native.js';
import { onInterrupt } from './platform.js';
import { call } from './waits.js';

/** The native half of a topic or a node. */
interface Closable {
  close(): Call<undefined>;
  endCloseWait(): void;
}

/** Closes a topic or a node. Ctrl-C ends the wait for an acknowledgment. */
export async function close(closable: Closable): Promise<void> {
  const stopWatching = onInterrupt(() => closable.endCloseWait());
  try {
    await call(() => closable.close());
  } finally {
    stopWatching();
  }
}

/** Waits for `closing`. An abort ends the wait for an acknowledgment, and the rest of closing goes on in the background. */
export function unlessAborted(closing: Promise<void>, closable: Closable, signal: AbortSignal | undefined): Promise<void> {
  if (!signal) return closing;
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      closable.endCloseWait();
      reject(signal.reason);
    };
    void closing.then(resolve, reject).then(() => signal.removeEventListener('abort', abort));
    if (signal.aborted) abort();
    else signal.addEventListener('abort', abort, { once: true });
  });
}
