import type { Event, Events, Value } from 'dtt';

export function closing<T extends Event | Value>(events: Events<T>): AsyncIterableIterator<T> {
  return {
    next: () => events.next(),
    async return() {
      events.close(); // also ends a `next` that waits
      return { done: true, value: undefined };
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}
