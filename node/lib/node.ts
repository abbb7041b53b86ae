import { close, unlessAborted } from './closing.js';
import { checked, wellFormed } from './errors.js';
import { type Bytes, type Node as Native, type NodeAddress, native, type PeerPath, type Rotation, type SyncReport } from './native.js';
import type { Duration, LogOptions, NodeOptions, TopicOptions } from './options.js';
import { atExit, fileURLToPath, isMainThread, letInterruptKill } from './platform.js';
import type { CancelableRequest } from './requests.js';
import { handle, type RotationFunction, type SecretSchedule } from './rotation.js';
import { place, type SecretKey, type Ticket } from './secrets.js';
import { isUrl, pairs } from './settings.js';
import type { NodeStats } from './statistics.js';
import { Topic, type Waiting } from './topic.js';
import { call, hold, release } from './waits.js';

export interface StartOptions extends NodeOptions, Waiting {
  /** Keeps the node's id from one run to the next. By default, each node has a new id. */
  secretKey?: SecretKey;
}

/** How a topic is joined. The options of the topic win over those of its node. */
export interface JoinOptions extends Omit<TopicOptions, 'log'>, Waiting {
  /**
   * How long joining waits for a first neighbor, in milliseconds. If none comes in time, joining closes the topic and rejects with
   * `DTT_TIMEOUT`. That always happens to the first member of a topic. Without it, joining returns at once, and the topic looks for
   * neighbors in the background.
   */
  timeout?: number;
  /** Which earlier messages come, as far as other members still have them: this many of the last ones, or those younger than a text says: `5min`. */
  history?: number | Extract<Duration, string>;
  /**
   * The file of the topic's log, which is made if there is none. With it a reader resumes after a restart: see `Topic.events`.
   * Several topics of a program can share a file. Nobody can read it without the topic's secret.
   */
  log?: string | URL | LogOptions;
  /** Changes the topic's secret with time. All members must use the same. */
  rotation?: SecretSchedule | RotationFunction;
  /** This node's name for people: see `Topic.setNick`. */
  nick?: string;
  /** What this node says of itself: see `Topic.setStatus`. */
  status?: Bytes;
  /** One more folder in which a member of a managed topic keeps the access list. Any number of processes and keys may share it. */
  accessDir?: string | URL;
  /**
   * The member that may supply the access list to a log that has messages but has lost its list. The topic's owner always may. Name only a
   * member that knows of every removal. With its own id, a node goes on without a list.
   */
  accessSource?: string;
  /** Answers the requests of other members: see `Topic.onRequest`. */
  onRequest?: (request: CancelableRequest) => Bytes | Promise<Bytes>;
}

/** The open nodes of this thread, with their native halves. A worker that exits must not close those of other threads. */
const open = new Map<Node, Native>();

// This tells the peers, and takes no longer than closing takes.
atExit((hasFailed) => {
  if (open.size === 0) return;
  letInterruptKill();
  native.closeNodes([...open.values()], isMainThread, hasFailed);
});

/**
 * A node has what topics need: an endpoint, the gossip layer and the DHT. Any number of topics can share it. It runs until it is closed,
 * and keeps the process running (see `unref`).
 */
export class Node {
  readonly #native: Native;
  /** A topic stays joined, even if the program has forgotten it. By its rotation, another join recognizes it. */
  readonly #topics = new Map<Topic, Rotation | undefined>();
  #closing: Promise<void> | undefined;
  #held = false;

  /** The node's id: its public key, as 64 hexadecimal digits. */
  readonly id: string;

  private constructor(node: Native) {
    this.#native = node;
    this.id = node.id;
    open.set(this, node);
    this.ref();
  }

  /** Binds the sockets and starts a node. The DHT client opens in the background. */
  static async start(options: StartOptions = {}): Promise<Node> {
    const { secretKey, signal, ...rest } = options;
    return new Node(await call(() => native.startNode(pairs(rest), secretKey?.toBytes()), signal));
  }

  /** The node's id with the addresses at which it can be reached, as far as it knows them. */
  get address(): Required<NodeAddress> {
    return checked(() => this.#native.address);
  }

  /** Whether the node has been closed. */
  get closed(): boolean {
    return this.#native.isClosed;
  }

  /** Whether the node is suspended. */
  get suspended(): boolean {
    return this.#native.isSuspended;
  }

  /** Whether the node is paused or suspended. */
  get paused(): boolean {
    return this.#native.isPaused;
  }

  /**
   * Joins a topic by its name and a secret that its members share, or by a ticket. Name and secret are texts or bytes.
   *
   * It resolves once the topic is open, and the node looks for other members in the background. With a `timeout`, it
   * also waits for a first neighbor, and gives the topic up if none comes, as may happen to a topic's first member.
   * Next, call `Topic.events` to receive, `Topic.broadcast` to publish, or `Topic.joined` to wait for a neighbor.
   *
   * Without the secret, nobody can find the topic or take part, unless the option `protocol` selects version 1. A wrong
   * secret is no error: the node just finds nobody. Stretching the secret takes some tens of milliseconds, which
   * joining by a ticket avoids. Version 2 refuses an empty secret: see `Ticket.publicTopic`.
   *
   * An object with an `id` in place of the name joins a topic of protocol version 1,
   * whatever the option says.
   *
   * Joining an open topic again, with the same secret and rotation, gives another handle to it, with the options of the
   * first call. Closing one handle closes them all.
   *
   * It rejects with a `DttError`:
   * - `DTT_INVALID_ARGUMENT`: an option is invalid, the topic is open with another rotation, or the log cannot be
   *   opened, as when another process has it (`logLocked`).
   * - `DTT_TIMEOUT`: no neighbor came within the timeout.
   * - `DTT_REFUSED`: the invitation is not valid, or this node was removed from the managed topic.
   * - `DTT_NOT_A_MEMBER`: the owner cannot be reached to redeem the invitation.
   * - `DTT_SYSTEM`: no thread can be started, or the stored access list of a managed topic is unusable.
   * - `DTT_CLOSED`: the node is closed.
   */
  join(ticket: Ticket, options?: JoinOptions): Promise<Topic>;
  join(name: Bytes | { id: string }, options: JoinOptions & { secret: Bytes }): Promise<Topic>;
  async join(given: Bytes | { id: string } | Ticket, options: JoinOptions & { secret?: Bytes } = {}): Promise<Topic> {
    const { secret, signal, timeout, history, log, rotation, nick, status, onRequest, accessDir, accessSource, ...topic } = options;
    for (const [argument, value] of Object.entries({ secret, nick, status, accessDir })) wellFormed(argument, value);
    if (history !== undefined) {
      const wanted = typeof history === 'number' ? { history, historyAge: 0 } : { history: 0, historyAge: history };
      topic.delivery = { ...topic.delivery, ...wanted };
    }
    const settings = pairs({ ...topic, log: typeof log === 'string' || isUrl(log) ? { path: log } : log });
    const rotates = rotation && (await handle(rotation));
    const joining = { timeout, nick, accessDir: isUrl(accessDir) ? fileURLToPath(accessDir.href) : accessDir, accessSource };
    const found = await call(() => this.#native.join(place(given), secret, settings, joining, status, rotates), signal);
    const joined = new Topic(found);
    if (onRequest) joined.onRequest(onRequest);
    for (const known of this.#topics.keys()) if (known.closed) this.#topics.delete(known);
    this.#topics.set(joined, rotates);
    return joined;
  }

  /** How the node reaches a peer now, such as a neighbor. Undefined if it has no connection to it. */
  path(peer: string): PeerPath | undefined {
    return checked(() => this.#native.path(peer)) ?? undefined;
  }

  /** The node's statistics. */
  stats(options?: Waiting): Promise<NodeStats> {
    return call(() => this.#native.stats(), options?.signal);
  }

  /** Tells the node that the network may have changed. Most systems notice by themselves. */
  networkChanged(): Promise<void> {
    return call(() => this.#native.networkChanged());
  }

  /**
   * Pauses the node. Until `resume`, its topics look nothing up, publish nothing and dial nobody by themselves. Neighbors stay, and calls
   * of the program still work. After some minutes, newcomers do not find a paused node.
   */
  pause(): Promise<void> {
    return call(() => this.#native.pause());
  }

  /**
   * Suspends the node. Until `resume` it has no socket, sets no timer and locks no file. Topics and their events stay valid. Broadcasts and
   * requests wait for it to resume, or time out.
   */
  suspend(): Promise<void> {
    return call(() => this.#native.suspend());
  }

  /**
   * Sends what is pending and fetches what is missing, on all topics. A topic without another member is never done. A paused or
   * suspended node is active meanwhile, and is paused or suspended again before the promise resolves.
   *
   * It resolves to true when that is done. It resolves to false only if calling again can help: after `timeout` milliseconds, after
   * a pause, or if the only keeper has gone away meanwhile. `syncReport` has the details.
   *
   * It rejects with a `DttError`:
   * - `DTT_LOST`: a message or a value of this node may be lost. Only one call reports that, so publish the data again.
   * - `DTT_REFUSED`: a table of values is full, on this node or on all responding members.
   * - `DTT_SYSTEM`: a log cannot be written.
   * - `DTT_CLOSED`: the node or one of its topics is closed.
   */
  sync(options: Waiting & { timeout: number }): Promise<boolean> {
    return call(() => this.#native.sync(options.timeout), options?.signal);
  }

  /**
   * Sends what is pending and fetches what is missing, on all topics, and reports the outcome.
   *
   * It resolves with the outcome "complete" once the node has caught up with the responding members, and its new
   * messages and values are confirmed. That covers the broadcasts and writes that were begun before the call. Otherwise
   * it ends after `timeout` milliseconds, or earlier if it cannot finish. A topic without another member is never
   * complete.
   *
   * Call it again after "timed_out", "interrupted" or "keeper_lost". Do not repeat it blindly: only one call reports
   * "messages_lost", and the next can be complete without those messages. The other outcomes are "table_full",
   * "values_unconfirmed", "topic_closed" and "log_failed", and later versions may add more.
   *
   * A member that has a message only in memory can complete the call too. `keeperAnswered` says whether a keeper has
   * answered on every topic, and is true even if that keeper has declined the message. So delete your own copy only
   * after the topic's `confirm` has succeeded for one or more stores, or after a complete call with `delivery.keepers`
   * set to keepers other than this node.
   * That call covers only the messages published since the last call that was complete or reported a loss. It
   * covers messages of earlier runs only if the node has an intact log.
   *
   * A paused or suspended node is active meanwhile, and is paused or suspended again within the time limit. The call
   * reserves the last 0.5 s for that.
   *
   * It rejects with a `DttError`:
   * - `DTT_CLOSED`: the node is closed. An incomplete outcome is no error.
   */
  syncReport(options: Waiting & { timeout: number }): Promise<SyncReport> {
    return call(() => this.#native.syncReport(options.timeout), options?.signal);
  }

  /** Ends a pause or a suspension: topics without neighbors look for one at once, and records are published again. */
  resume(): Promise<void> {
    return call(() => this.#native.resume());
  }

  /** An open node keeps the process running. This undoes `unref`. */
  ref(): this {
    if (!this.#held && !this.#closing) hold();
    this.#held = !this.#closing;
    return this;
  }

  /** The process may end although the node is open. Then the node closes. */
  unref(): this {
    if (this.#held) release();
    this.#held = false;
    return this;
  }

  /**
   * Closes all topics as `Topic.close` does, tells the peers and closes all connections.
   *
   * A topic without a log first waits until another member has acknowledged its newest message and write. The rest takes at most
   * `closeTimeout`, unless a slow disk needs longer to close a log. Aborting `signal` ends the wait for an acknowledgment, and the node
   * still closes. Closing twice is fine, and repeats no error.
   *
   * It rejects with a `DttError`, although the node is closed all the same:
   * - `DTT_TIMEOUT`: no member has acknowledged the newest message or write of a topic, which may be lost.
   * - `DTT_SYSTEM`: the disk has refused the rest of a log.
   */
  close(options?: Waiting): Promise<void> {
    const closing = this.#closing?.catch(() => {}) ?? this.#beginClosing();
    return unlessAborted(closing, this.#native, options?.signal);
  }

  #beginClosing(): Promise<void> {
    this.#closing = close(this.#native).finally(() => {
      open.delete(this);
      this.#topics.clear();
    });
    this.unref();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
