import { type LogLine, native } from './native.js';
import { isMainThread, warnOfLine } from './platform.js';
import { until } from './waits.js';

/**
 * Hands the library's log to a function, up to `level`. There is one log for the process: the function replaces the one before, and
 * `undefined` ends the log. No line has secrets in it.
 *
 * By default, the library's own warnings and errors are warnings of the process.
 */
export function setLogger(logger: ((line: LogLine) => void) | undefined, level: LogLine['level'] = 'info'): void {
  const lines = native.listenToLog(logger ? level : 'off');
  void (async () => {
    for (;;) {
      const taken = await until((wakes, number) => lines.take(wakes, number));
      if (taken.length === 0) return;
      for (const line of taken) logger?.(line);
    }
  })();
}

// A worker that ends must not take the log of the others with it.
if (isMainThread) {
  setLogger((line) => {
    if (line.target.startsWith('dtt')) warnOfLine(line.text, line.target);
  }, 'warn');
}
