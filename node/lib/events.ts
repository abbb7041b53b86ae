import { checked } from './errors.js';
import type { Event } from './event-types.js';
import type { Queue, Value, Wakes, Watch } from './native.js';
import { turn } from './platform.js';
import { hold, release, until } from './waits.js';

/** How many events are taken from the engine at once. After this many, the event loop has a turn, so that a flood starves nobody. */
const BATCH = 256;

/**
 * How a subscriber reaches its position in the topic's log.
 *
 * @internal
 */
export interface Position {
  /** Set if the subscriber resumes. It says that the program has handled the first `count` events. */
  markHandled?: (count: number) => void;
  /** Set with `log.reader`. It gives a new queue that begins after the last commit, unless the topic is closed. */
  afterLastCommit?: () => Queue | undefined;
  /** Set with `log.reader`. It gives the cursor after which such a queue would begin. */
  lastCommit?: () => string;
}

/**
 * A subscriber's own bounded queue of events, or the values of `Topic.watch`. Iterate it with `for await`.
 *
 * The iteration ends when the topic is closed and all events in the queue have been read. That of `Topic.storedAfter` ends with the log.
 * Leaving a loop loses nothing: another loop goes on with the next event, or after the last commit of `log.reader`. A wait for live events
 * alone does not keep the process running.
 */
export class Events<T extends Event | Value = Event> implements AsyncIterableIterator<T, undefined> {
  #queue: Queue | Watch;
  readonly #signal: AbortSignal | undefined;
  /** Whether the queue ends by itself. A wait for it keeps the process running. */
  readonly #isFinite: boolean;
  /** Events that were taken from the engine, the next one last. */
  #taken: T[] = [];
  /** How many were taken since the event loop had a turn. */
  #count = 0;
  #ended = false;
  readonly #position: Position;
  /** How many events the program has got, and how many of those the log knows to be handled. */
  #given = 0;
  #marked = 0;
  /** Whether a loop was left since the program last asked for an event. */
  #wasLeft = false;
  /** The queue's next message is the one after this cursor. */
  #cursor: string | undefined;

  /** @internal */
  constructor(queue: Queue | Watch, signal?: AbortSignal, finite = false, position: Position = {}) {
    this.#queue = queue;
    this.#signal = signal;
    this.#isFinite = finite;
    this.#position = position;
    this.#cursor = position.lastCommit?.();
  }

  /**
   * The next event. When `signal`, or the one given to `Topic.events`, is aborted, it rejects with the signal's reason. That loses no
   * event, so a program may wait again.
   *
   * If the subscriber resumes from a log, this call says that the earlier events were handled.
   */
  async next(options?: { signal?: AbortSignal }): Promise<IteratorResult<T, undefined>> {
    this.#noteAsking();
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
    if (value === undefined) return { done: true, value };
    this.#given++;
    if (this.#position.lastCommit && 'cursor' in value) this.#cursor = value.cursor ?? this.#cursor;
    return { done: false, value };
  }

  /**
   * `for await` calls this when `break`, `return` or an exception leaves the loop. The queue stays open. Since the call does not tell
   * these apart, the loop's last event does not count as handled, and a subscriber of `log.reader` goes back to the last commit.
   */
  async return(): Promise<IteratorResult<T, undefined>> {
    this.#wasLeft = true;
    return { done: true, value: undefined };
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

  #noteAsking(): void {
    if (this.#given > this.#marked) this.#position.markHandled?.(this.#given);
    this.#marked = this.#given;
    if (this.#wasLeft && !this.#ended) this.#rewind();
    this.#wasLeft = false;
  }

  /** The last event's handler may have failed. If the subscriber simply went on, the next commit would cover that event. */
  #rewind(): void {
    const lastCommit = this.#position.lastCommit?.();
    // A new queue would repeat the topic's state, and lack the waiting events that are not in the log.
    if (this.#cursor === lastCommit) return;

    const queue = this.#position.afterLastCommit?.();
    if (!queue) return;
    this.#cursor = lastCommit;
    // This wakes the readers that wait, which then find the new queue.
    this.#queue.close();
    this.#queue = queue;
    this.#taken = [];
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
