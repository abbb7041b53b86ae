import { checked } from './errors.js';
import type { Event } from './event-types.js';
import type { Queue, Value, Wakes, Watch } from './native.js';
import { turn } from './platform.js';
import { hold, release, until } from './waits.js';

/** How many events are taken from the engine at once. After this many, the event loop has a turn, so that a flood starves nobody. */
const BATCH = 256;

/**
 * A subscriber's own bounded queue of events, or the values of `Topic.watch`. Iterate it with `for await`.
 *
 * The iteration ends when the topic is closed and all events in the queue have been read. That of `Topic.storedAfter` ends with the log.
 * Leaving a loop loses nothing: another loop goes on with the next event. A wait for live events alone does not keep the process running.
 */
export class Events<T extends Event | Value = Event> implements AsyncIterableIterator<T, undefined> {
  readonly #queue: Queue | Watch;
  readonly #signal: AbortSignal | undefined;
  /** Whether the queue ends by itself. A wait for it keeps the process running. */
  readonly #isFinite: boolean;
  /** Events that were taken from the engine, the next one last. */
  #taken: T[] = [];
  /** How many were taken since the event loop had a turn. */
  #count = 0;
  #ended = false;

  /** @internal */
  constructor(queue: Queue | Watch, signal?: AbortSignal, finite = false) {
    this.#queue = queue;
    this.#signal = signal;
    this.#isFinite = finite;
  }

  /**
   * The next event. When `signal`, or the one given to `Topic.events`, is aborted, it rejects with the signal's reason. That loses no
   * event, so a program may wait again.
   */
  async next(options?: { signal?: AbortSignal }): Promise<IteratorResult<T, undefined>> {
    const signal = options?.signal ?? this.#signal;
    signal?.throwIfAborted();
    while (this.#taken.length === 0 && !this.#ended) {
      if (this.#count >= BATCH) {
        this.#count = 0;
        await turn();
      }
      if (this.#isFinite) hold();
      try {
        await until(
          (wakes, number) => this.#fill(wakes, number),
          signal,
          (number) => this.#queue.forget(number),
        );
      } finally {
        if (this.#isFinite) release();
      }
    }
    const value = this.#taken.pop();
    return value === undefined ? { done: true, value } : { done: false, value };
  }

  /** Closes the queue and drops the events in it. This ends every iteration over it. */
  close(): void {
    this.#ended = true;
    this.#taken = [];
    this.#queue.close();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #fill(wakes: Wakes, number: number): true | undefined {
    // Another reader of this queue may have taken events meanwhile, or closed it.
    if (this.#taken.length > 0 || this.#ended) return true;
    const taken = checked(() => this.#queue.take(BATCH, wakes, number));
    if (taken === undefined) return undefined;
    this.#taken = taken.reverse() as T[];
    this.#count += taken.length;
    this.#ended = taken.length === 0;
    return true;
  }
}
