// Promises in the form that `waits.ts` polls.

import type { Call } from './binding.js';
import type { Pending } from './channel.js';

export class Wakes {
  readonly #numbers: number[] = [];

  constructor(private readonly ring: () => void) {}

  wake(number: number): void {
    this.#numbers.push(number);
    this.ring();
  }

  take(): number[] {
    return this.#numbers.splice(0);
  }
}

export function polled<T>(remote: Pending<T>): Call<T> & { forget(number: number): void } {
  const waiting = new Map<number, Wakes>();
  let result: (() => T) | undefined;
  const end = (outcome: () => T): void => {
    result = outcome;
    for (const [number, wakes] of waiting) wakes.wake(number);
  };
  remote.done.then(
    (value) => end(() => value),
    (error) =>
      end(() => {
        throw error;
      }),
  );
  return {
    isDone: (wakes: Wakes, number) => {
      if (!result) waiting.set(number, wakes);
      return result !== undefined;
    },
    forget: (number) => waiting.delete(number),
    result: () => result?.() as T,
    cancel: () => remote.cancel(),
  };
}

/** Fetches a batch only when somebody asks for one, and keeps it if that reader gives up. An empty one is the end. */
export class Batches<T> {
  #next: ReturnType<typeof polled<T[]>> | undefined;

  constructor(private readonly fetch: () => Pending<T[]>) {}

  take(wakes: Wakes, number: number): T[] | undefined {
    this.#next ??= polled(this.fetch());
    const next = this.#next;
    if (!next.isDone(wakes, number)) return undefined;
    this.#next = undefined;
    return next.result() ?? [];
  }

  forget(number: number): void {
    this.#next?.forget(number);
  }

  cancel(): void {
    this.#next?.cancel();
  }
}
