import { close, unlessAborted } from './closing.js';
import { checked, DttError, wellFormed } from './errors.js';
import type { Event, Member, MemberChange } from './event-types.js';
import { Events, type Position } from './events.js';
import type {
  AccessList,
  Bytes,
  MemberResponse,
  MessageId,
  Topic as Native,
  NodeAddress,
  OpenInvitation,
  Queue,
  Removal,
  SavedFile,
  Upload,
  Value,
} from './native.js';
import { answer, type CancelableRequest } from './requests.js';
import { Ticket } from './secrets.js';
import type { DhtHealth, TopicStats } from './statistics.js';
import { call, send } from './waits.js';

/** What a member of a managed topic may do: a writer also publishes, and an admin also invites and removes. */
export type Role = AccessList['members'][string];

/** Which messages of a removed key stay valid: all that the owner and the reachable keepers hold, or only the owner's. */
export type KeptHistory = 'reachable' | 'ownerOnly';

/** Ends a wait: the call then rejects with the signal's reason. */
export interface Waiting {
  signal?: AbortSignal;
}

/** The options of `set` and `delete`. */
export interface Writing extends Waiting {
  /** Also waits until so many keepers have the write, as `confirm` does. By default, the call waits for no other member to have it. */
  stores?: number;
  /** The limit of the whole call in milliseconds, 30,000 by default. After it, the error's `written` says whether it has written. */
  timeout?: number;
}

function text(argument: string, given: string): string {
  if (typeof given !== 'string') throw new TypeError(`${argument}: a string is needed, not ${typeof given}`);
  return wellFormed(argument, given);
}

function optionalText(argument: string, given: string | undefined): string | undefined {
  return given === undefined ? undefined : text(argument, given);
}

function id(member: string | { id: string } | undefined): string {
  if (member === undefined) throw new TypeError('member: it is undefined, like the author of a message of protocol version 1');
  return typeof member === 'string' ? member : member.id;
}

/**
 * A topic that has been joined: see `Node.join`. `for await (const event of topic)` reads the one queue of this object, however often it
 * begins. With `log.reader`, a loop that follows another one begins after the last commit. `events` makes further independent queues.
 *
 * Protocol version 1 promises neither delivery nor order: a message without a neighbor goes nowhere, and an identical
 * payload within about 90 s is dropped. It has no message ids, logs, values, requests, presence or tickets, and their
 * calls fail with `DTT_INVALID_ARGUMENT`. `broadcast` resolves to `undefined`. For `Node.syncReport`, such a topic is
 * complete when it has a neighbor.
 */
export class Topic implements AsyncIterable<Event> {
  readonly #native: Native;
  #own: Events | undefined;

  /** The topic's id. On a version 2 topic it follows from the secret, and nobody can get in with it. */
  readonly id: string;
  /** The version of the protocol: `v2` by default, or `v1`. */
  readonly protocol: 'v1' | 'v2';
  /** The most bytes that `broadcast` takes: `delivery.maxPayload`, 1,048,576 by default. */
  readonly maxMessageSize: number;

  /** @internal */
  constructor(topic: Native) {
    this.#native = topic;
    this.id = topic.id;
    this.protocol = topic.protocol;
    this.maxMessageSize = topic.maxMessageSize;
  }

  /** `lookingUp`, `joined` or `alone`; `undefined` when the topic is closed. */
  get state(): 'lookingUp' | 'joined' | 'alone' | undefined {
    return this.#native.state;
  }

  /** Whether the topic is closed. */
  get closed(): boolean {
    return this.state === undefined;
  }

  /** The ids of the present direct neighbors. */
  get neighbors(): string[] {
    return this.#native.neighbors;
  }

  /** The topic's statistics. */
  stats(): TopicStats {
    return this.#native.stats();
  }

  /**
   * A ticket for the topic, which lets others in without its name and secret. It is as secret as the secret.
   *
   * With `addresses`, it also says where this node and up to 7 of its neighbors can be reached now, so that a newcomer need not wait for
   * the DHT.
   */
  ticket(options?: { addresses?: boolean }): Ticket {
    return new Ticket(checked(() => this.#native.ticket(options?.addresses ?? false)));
  }

  /**
   * Creates an invitation: a ticket that admits one key to a managed topic, with a role.
   *
   * It resolves once the owner has stored the invitation. Send it to the guest privately, since it contains the topic's
   * secret. The guest passes it to `Node.join` while the owner is online. `cancelInvitation` revokes an unused
   * invitation. `expires` is in milliseconds, one day by default.
   *
   * The owner's clock decides when the invitation expires. The guest gets the `name` in the access list: at most 64
   * bytes of UTF-8, without control characters. Only the owner and admins may invite, manage invitations, grant, remove
   * others or collect, and those calls fail in the same ways.
   *
   * It rejects with a `DttError`:
   * - `DTT_INVALID_ARGUMENT`: the topic is not managed, the role or the name is invalid, or `expires` is not between
   *   1 s and 365 days.
   * - `DTT_REFUSED`: this node is neither the owner nor an admin, or the owner denies it, as when 1,024 invitations are
   *   open.
   * - `DTT_NOT_A_MEMBER`: the owner cannot be reached.
   * - `DTT_LOST`: the owner's answer did not arrive. Repeating the call is safe.
   * - `DTT_SYSTEM`: the owner's disk is full.
   * - `DTT_CLOSED`: the topic is closed.
   */
  async invite(role: Role, options?: Waiting & { expires?: number; name?: string }): Promise<Ticket> {
    const name = optionalText('name', options?.name);
    return new Ticket(await call(() => this.#native.invite(role, options?.expires ?? 86_400_000, name), options?.signal));
  }

  /** Asks the owner for the invitations that can still be used, the oldest first. */
  invitations(options?: Waiting): Promise<OpenInvitation[]> {
    return call(() => this.#native.invitations(), options?.signal);
  }

  /** Like `cancelInvitation`, by the `handle` of an open invitation. */
  cancelInvitationByHandle(handle: string, options?: Waiting): Promise<void> {
    return call(() => this.#native.cancelInvitationByHandle(text('handle', handle)), options?.signal);
  }

  /** Revokes an invitation. Fails if it has been used. */
  cancelInvitation(invitation: Ticket, options?: Waiting): Promise<void> {
    return call(() => this.#native.cancelInvitation(String(invitation)), options?.signal);
  }

  /** Admits up to 256 keys, which then join by the topic's ticket, or raises their role. Each gets the `name`; an empty one deletes it. */
  grant(keys: readonly string[], role: Role, options?: Waiting & { name?: string }): Promise<void> {
    return call(() => this.#native.grant([...keys], role, optionalText('name', options?.name)), options?.signal);
  }

  /** Removes a key for good. Nothing that this node publishes afterward reaches it. */
  remove(key: string, options?: Waiting): Promise<void> {
    return call(() => this.#native.remove(key), options?.signal);
  }

  /** Removes a key whose holder may be hostile. Of its messages, only those in the owner's log stay valid. */
  async removeStolen(key: string, options?: Waiting): Promise<void> {
    await this.removeWith(key, 'ownerOnly', { ...options, timeout: 0 });
  }

  /**
   * Removes another key as `remove` does, and waits up to `timeout` milliseconds, 30,000 by default, until the owner has collected its
   * messages. If the key was removed before, the call starts no collection.
   */
  async removeWith(key: string, history: KeptHistory = 'reachable', options?: Waiting & { timeout?: number }): Promise<Removal> {
    if (history !== 'reachable' && history !== 'ownerOnly') {
      throw new DttError('DTT_INVALID_ARGUMENT', `history: ${String(history)}, but 'reachable' and 'ownerOnly' are allowed`);
    }
    return call(() => this.#native.removeWith(key, history === 'ownerOnly', options?.timeout ?? 30_000), options?.signal);
  }

  /**
   * Has the owner collect a removed key's messages again, from up to 8 keepers. Without any, it asks the advertised ones. Whatever these
   * keepers hold of that key becomes valid. It takes up to 30 s.
   */
  collectHistory(key: string, keepers: readonly string[] = [], options?: Waiting): Promise<Removal> {
    return call(() => this.#native.collectHistory(key, [...keepers]), options?.signal);
  }

  /** The access list of a managed topic. When this node learns that it was removed, the topic closes, and this is refused. */
  access(): AccessList {
    return checked(() => this.#native.access());
  }

  /** Waits for an access list with a higher version. Fails when this node is removed, or the topic closes. */
  accessAfter(version: number, options?: Waiting): Promise<AccessList> {
    return call(() => this.#native.accessAfter(version), options?.signal);
  }

  /**
   * Creates a subscriber with its own event queue.
   *
   * It returns at once. Iterate the result with `for await`. When the topic closes, the iteration ends after the queued
   * events.
   *
   * The first subscriber of a handle gets the events since the join, with at most the last 4 MiB of messages. Each
   * further one begins with the present state and neighbors. This node's own broadcasts do not come back. A subscriber
   * that falls behind by more than `eventCapacity` events loses the oldest ones, and gets `lagged`.
   *
   * With a log, the topic's first subscriber resumes. It gets what the last run has left unhandled and what was
   * published meanwhile, flagged `replayed`, and it reads from the log when it falls behind. An event counts as handled
   * when the program asks for the next one. So the last event of a run comes again, also after a `break`.
   *
   * With the option `log.reader`, the subscriber begins as if `after` were the cursor of the last `commit`. It goes back
   * to the last commit when `break`, `return` or an exception has left its loop.
   *
   * With `after`, the subscriber reads the topic's log instead, and then follows new messages. Pass the `cursor` of the
   * last message that the program has handled, or `null` for the whole log. Save the cursor after handling each
   * message. A program that ends in between gets that message again. To stop at the end of the log, use `storedAfter`.
   *
   * Each message comes once, and an author's messages come in order. They include this node's own, and those published
   * while it was away, if a member still holds them. `historyEnd` says that the node has caught up, and never comes
   * while it is alone. Messages that the log has trimmed unread are reported as `missed` or `lagged`. A cursor that the
   * log does not know gives `lagged`, and then the whole log.
   *
   * It throws a `DttError`:
   * - `DTT_INVALID_ARGUMENT`: `after` is no cursor, or is given although the topic has no log.
   */
  events(options?: Waiting & { after?: string | null }): Events {
    const after = options?.after === null ? '0' : options?.after;
    if (after === undefined) return this.#subscribe(options?.signal);
    return new Events(
      checked(() => this.#native.subscribe(after)),
      options?.signal,
    );
  }

  #subscribe(signal?: AbortSignal): Events {
    const subscribe = (): Queue => checked(() => this.#native.subscribe());
    const queue = subscribe();
    const position: Position = {};
    if (queue.resumes) position.markHandled = (count) => queue.markHandled(count);
    if (queue.isNamedReader) {
      // A closed topic takes no commit, so its queue may go on as it is.
      position.afterLastCommit = () => (this.closed ? undefined : subscribe());
      position.lastCommit = () => checked(() => this.#native.lastCommit());
    }
    return new Events(queue, signal, false, position);
  }

  /**
   * What the topic's log has now after a `cursor`, or all of it. The iteration ends by itself, and waits for no other member. It gives
   * `received`, `missed`, and `lagged` if the cursor is not one of this log or a part of the log cannot be read.
   */
  storedAfter(cursor?: string | null, options?: Waiting): Events {
    return new Events(
      checked(() => this.#native.storedAfter(cursor ?? '0')),
      options?.signal,
      true,
    );
  }

  /**
   * A page of the topic's log: its last `count` entries before a cursor, the oldest first. Without a cursor it is the last page. The cursor
   * of a page's first message gives the page before it, which has no message at the beginning of the log. Otherwise like `storedAfter`.
   */
  async storedBefore(cursor?: string | null, count = 100, options?: Waiting): Promise<Event[]> {
    const entries = new Events(
      checked(() => this.#native.storedBefore(cursor ?? undefined, count)),
      options?.signal,
      true,
    );
    try {
      const page: Event[] = [];
      for await (const entry of entries) page.push(entry);
      return page;
    } finally {
      entries.close();
    }
  }

  /**
   * Saves a cursor in the log, as the position of the reader that the option `log.reader` names.
   *
   * It resolves when the position is on disk. Call it with a message's `cursor` after handling that message. Each later
   * subscriber begins after the position, also after a crash or a loss of power. A commit covers all earlier messages,
   * so a fast reader can commit once for many.
   *
   * A lower cursor rewinds later subscribers, and `'0'` rewinds them to the start of the log. `undefined` saves nothing:
   * a message to the neighbors has no cursor.
   *
   * Commits are saved in the order of their calls. While the node is suspended, the call waits until the node resumes,
   * or until the subscriber, the topic or the node closes.
   *
   * It rejects with a `DttError`:
   * - `DTT_INVALID_ARGUMENT`: the topic has no `log.reader`, or the cursor is not one of this log.
   * - `DTT_SYSTEM`: the log cannot be written, as on a full disk.
   * - `DTT_CLOSED`: the topic is closed, or the subscriber was closed while the node is suspended.
   */
  commit(cursor: string | undefined, options?: Waiting): Promise<void> {
    return call(() => this.#native.commit(cursor), options?.signal);
  }

  /** Waits until all that is in the topic's log survives a loss of power. That includes broadcasts that were called before it. */
  flush(options?: Waiting): Promise<void> {
    return call(() => this.#native.flush(), options?.signal);
  }

  /** Writes a consistent copy of the log's file while the topic runs. The copy is a closed log, and replaces the file at `path`. */
  backup(path: string, options?: Waiting): Promise<void> {
    return call(() => this.#native.backup(wellFormed('path', path)), options?.signal);
  }

  /**
   * Closes the topic, and deletes its messages and its values from the log's file. Other topics in the file stay, and so does what other
   * members have: a later join fetches it again.
   */
  deleteLog(): Promise<void> {
    return call(() => this.#native.deleteLog());
  }

  /** The cursor that precedes the last `count` messages of the topic's log, for `after` of `events`. */
  cursorBefore(count: number): string {
    return checked(() => this.#native.cursorBefore(count));
  }

  /**
   * Publishes a message to all other members. The result is its id.
   *
   * It resolves once the message is queued and, with a log, stored. It waits while the neighbors or the disk cannot
   * keep up. To learn that the message has arrived, pass the id to `confirm`.
   *
   * It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member
   * holds it. One that joins afterward gets it if it reads its log from a cursor, asks for a history, or joins within
   * `delivery.recent` (3 s).
   *
   * Subscribers get an author's messages once and in order. That is the order of the calls, also if they are awaited
   * together. A stored message survives a crash of the process, and after `flush` a loss of power. Without a log,
   * `close` waits until a member has the newest message.
   *
   * It rejects with a `DttError`:
   * - `DTT_TOO_LARGE`: the content exceeds `maxMessageSize`.
   * - `DTT_TIMEOUT`: the message was not queued within `timeouts.broadcastTimeout` (5 s). The neighbors or the disk are
   *   too slow, or the node is suspended.
   * - `DTT_REFUSED`: the topic is managed, and this node may not write.
   * - `DTT_SYSTEM`: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
   * - `DTT_CLOSED`: the topic is closed.
   */
  broadcast(content: Bytes, options?: Waiting): Promise<MessageId | undefined> {
    return send(() => this.#native.broadcast(wellFormed('content', content)), options?.signal);
  }

  /** Like `broadcast`, and the result is always an id. It rejects with `DTT_INVALID_ARGUMENT` on a topic of protocol version 1. */
  async post(content: Bytes, options?: Waiting): Promise<MessageId> {
    const sent = this.protocol === 'v1' ? undefined : await this.broadcast(content, options);
    if (sent === undefined) throw new DttError('DTT_INVALID_ARGUMENT', 'topic: it has protocol version 1, whose messages have no id');
    return sent;
  }

  /**
   * Publishes a file as a run of messages, with a note of up to 1,024 bytes, such as its name. Readers pass those
   * messages to `savePiece`.
   *
   * It resolves once the whole file is flushed to this node's log, which works offline. While members are connected, it
   * goes at their pace. `unconfirmed` shows the progress. Afterward, `Node.sync` waits until a keeper has the file.
   *
   * After a kill or an abort, call it again with the same file and note. If the node has kept its id, the call
   * continues behind the last piece in the log.
   *
   * It rejects with a `DttError`:
   * - `DTT_INVALID_ARGUMENT`: the topic has no log, the file cannot be opened or changes while it is read, or the note
   *   is too long.
   * - `DTT_SYSTEM`: `log.size` is too small for the file, on this node or on every connected keeper, or the disk has
   *   failed.
   * - `DTT_REFUSED`: the topic is managed, and this node may not write.
   * - `DTT_CLOSED`: the topic is closed.
   */
  sendFile(path: string, note: Bytes = '', options?: Waiting): Promise<void> {
    return call(() => this.#native.sendFile(text('path', path), wellFormed('note', note)), options?.signal);
  }

  /**
   * This node's messages and files that no keeper has stored yet: at most `limit`, the oldest first.
   *
   * It asks no other member, so it works offline. With a log, it includes earlier runs. A row also leaves the list when
   * this node's own log trims it, so an empty list is no proof of delivery. For that, call `Node.sync`.
   */
  unconfirmed(limit = 100, options?: Waiting): Promise<Upload[]> {
    return call(() => this.#native.unconfirmed(limit), options?.signal);
  }

  /**
   * Saves a received piece of a file in a folder, and tells how far that file has come. The result is `undefined` if
   * the event is no piece.
   *
   * It resolves when the piece is on disk. Pieces may come in any order, and more than once. With the last piece, the
   * file is verified, and the result has its `path`. The folder is made if need be, and only one process may save into
   * it.
   *
   * It rejects with a `DttError`:
   * - `DTT_INVALID_ARGUMENT`: the topic has no log.
   * - `DTT_SYSTEM`: the folder cannot be written, as on a full disk. The call can be repeated.
   * - `DTT_CLOSED`: the topic is closed.
   */
  async savePiece(event: Event, folder: string, options?: Waiting): Promise<SavedFile | undefined> {
    if (event.type !== 'received') return undefined;
    const author = event.author ?? event.deliveredFrom;
    return call(() => this.#native.savePiece(author, event.signed, event.content, text('folder', folder)), options?.signal);
  }

  /** Sends a message to the direct neighbors only. It has to fit into one gossip message: 3,935 bytes by default. */
  broadcastNeighbors(content: Bytes, options?: Waiting): Promise<void> {
    return send(() => this.#native.broadcastNeighbors(wellFormed('content', content)), options?.signal);
  }

  /**
   * Sends a request to one member, and waits for its response. Nobody else can read either.
   *
   * The member answers with a handler (`onRequest`), and need not be a neighbor. If any member with a handler will do,
   * use `requestAny`. `timeout` is in milliseconds, 30,000 by default.
   *
   * A request is sent at most once. After `DTT_TIMEOUT`, `DTT_LOST` or `DTT_CLOSED`, the handler may have acted. After
   * `DTT_NOT_A_MEMBER`, `DTT_UNSUPPORTED` or `DTT_BUSY`, it has not.
   *
   * To ask the author of a message in strict TypeScript, check `event.author` first: it is `undefined` with protocol
   * version 1.
   *
   * It rejects with a `DttError`:
   * - `DTT_REFUSED`: the handler has refused or failed, or the request or response exceeds the member's limit.
   * - `DTT_NOT_A_MEMBER`: the member has left, or cannot be reached.
   * - `DTT_UNSUPPORTED`: the member has no handler, or is closing the topic.
   * - `DTT_BUSY`: the handler has declined, or too many requests are open.
   * - `DTT_LOST`: the connection or the member's topic closed before the response.
   * - `DTT_TIMEOUT`: no response came within `timeout`.
   * - `DTT_TOO_LARGE`: the request, or the response of a member with a higher limit, exceeds `maxMessageSize`.
   * - `DTT_INVALID_ARGUMENT`: the id is invalid, or is this node's own.
   * - `DTT_CLOSED`: the topic is closed, or closes meanwhile.
   */
  request(member: string | Member, content: Bytes, options?: Waiting & { timeout?: number }): Promise<Buffer> {
    return call(() => this.#native.request(id(member), wellFormed('content', content), options?.timeout ?? 30_000), options?.signal);
  }

  /**
   * Like `request`, to any other member that has a handler. Calls are spread over the members, and at most one handler acts on each: a
   * call moves on only from a member that is busy (see `HandlerBusyError`), has no handler or cannot be reached.
   *
   * It waits for a member that accepts the request. If `timeout` ends during that wait, no handler has acted, and the code is `DTT_BUSY`,
   * `DTT_NOT_A_MEMBER` or `DTT_UNSUPPORTED`.
   *
   * With `nick`, only members with that nick are asked; any member can take any nick. `wait` limits the search for a member separately:
   * each member that is asked then gets all of `timeout`.
   */
  requestAny(content: Bytes, options?: Waiting & { timeout?: number; nick?: string; wait?: number }): Promise<MemberResponse> {
    const timeout = options?.timeout ?? 30_000;
    const begin = () =>
      this.#native.requestAny(wellFormed('content', content), timeout, optionalText('nick', options?.nick), options?.wait);
    return call(begin, options?.signal);
  }

  /** Answers the requests of other members from now on, in place of any earlier handler: see `RequestHandler`. */
  onRequest(handler: (request: CancelableRequest) => Bytes | Promise<Bytes>): void {
    if (typeof handler !== 'function') throw new TypeError(`onRequest: a function is needed, not ${typeof handler}`);
    if (this.closed) throw new DttError('DTT_CLOSED', 'the topic is closed');
    const requests = checked(() => this.#native.requests());
    void answer(requests, handler);
  }

  /**
   * The members that are there now, without this node. Neighbors or not. The first call may take up to 2 s. From then on, events tell who
   * comes and goes.
   */
  members(options?: Waiting): Promise<Member[]> {
    return call(() => this.#native.members(), options?.signal);
  }

  /**
   * Who comes, changes and goes. It begins with `memberJoined` for each member that is there, however late it is called, and turns on
   * presence like `members`. It never lags: a reader that falls behind gets the net change.
   */
  memberChanges(options?: Waiting): Events<MemberChange> {
    return new Events(
      checked(() => this.#native.memberChanges()),
      options?.signal,
    );
  }

  /** The members that have a message, or whose programs were told of it, as far as they answer within some seconds. */
  async holders(message: Partial<MessageId>, options?: Waiting): Promise<Member[]> {
    const complete = messageId(message);
    return call(() => this.#native.holders(complete), options?.signal);
  }

  /**
   * Waits until other members have a message that this node has published. `post` gives its id.
   *
   * The argument `stores`, 1 by default, counts keepers, which are other members with a log. The call resolves once
   * that many are connected and have stored the message. For 1, an earlier confirmation suffices while no keeper is
   * connected or being dialed. If the topic may have no keeper, pass 0: the call then waits for one keeper or, if no
   * responding keeper would accept the message, for a member without a log to deliver it. By default, such a member
   * gets no message from more than 3 s before its join. Leaves confirm nothing.
   * Such a member counts only if a subscriber has got the message, and never if the ticket marks a keeper.
   *
   * `timeout` is in milliseconds, 30,000 by default. To wait for all of this node's new messages, use
   * `Node.syncReport`.
   *
   * It rejects with a `DttError`:
   * - `DTT_TIMEOUT`: too few confirmations came within `timeout`. The message may still arrive, and the call can be
   *   repeated. The error names each keeper that has declined the message, and why.
   * - `DTT_INVALID_ARGUMENT`: `stores` exceeds 8, or this node has not published the message.
   * - `DTT_CLOSED`: the topic is closed.
   */
  async confirm(message: Partial<MessageId> | undefined, options?: Waiting & { stores?: number; timeout?: number }): Promise<void> {
    const complete = messageId(message ?? {});
    return call(() => this.#native.confirm(complete, options?.stores ?? 1, options?.timeout ?? 30_000), options?.signal);
  }

  /**
   * Sets a key's retained value, which replaces the earlier one on every member.
   *
   * It resolves once the write is in this node's table. With a log, that works offline unless the node is suspended,
   * and the write survives a crash of the process. Without a log, the first write waits until the node has caught up
   * with another member. With `stores`, the call also waits for keepers, as `confirm` does. Members read the value with
   * `watch` or `values`.
   *
   * A key has 1 to 255 bytes of UTF-8 without NUL, `+` or `#`, and a slash separates its levels. A write wins over
   * every value of its key that this node has seen. Of concurrent writes, the same one wins everywhere: the later, if
   * the writers' clocks are right.
   *
   * It rejects with a `DttError`:
   * - `DTT_INVALID_ARGUMENT`: the key is invalid, or `stores` exceeds 8.
   * - `DTT_TOO_LARGE`: the content exceeds 64 KiB.
   * - `DTT_TIMEOUT`: `timeout` has passed. The error's `written` says whether the write has happened.
   * - `DTT_REFUSED`: the table would exceed `values.size`, or the topic is managed and this node may not write.
   * - `DTT_SYSTEM`: the log cannot be written, as on a full disk.
   * - `DTT_CLOSED`: the topic is closed.
   */
  set(key: string, content: Bytes, options?: Writing): Promise<void> {
    const begin = () => this.#native.set(text('key', key), wellFormed('content', content), options?.stores, options?.timeout ?? 30_000);
    return send(begin, options?.signal);
  }

  /** Deletes a key's value on every member. It is a write like `set`. */
  delete(key: string, options?: Writing): Promise<void> {
    return send(() => this.#native.delete(text('key', key), options?.stores, options?.timeout ?? 30_000), options?.signal);
  }

  /** The value that this node has for a key now. It asks no other member. */
  get(key: string): Promise<Value | undefined> {
    return call(() => this.#native.get(text('key', key)));
  }

  /**
   * Catches up with the neighbors and the responding keepers, and returns the values whose keys match a filter. In a filter, `+` matches one
   * level, and a final `#` zero or more. It rejects with `DTT_TIMEOUT` after `timeout` milliseconds, 30,000 by default, also if no other
   * member is there. With `wait: false` it returns what this node has now, which works offline.
   */
  async values(filter = '#', options?: Waiting & { timeout?: number; wait?: boolean }): Promise<Map<string, Value>> {
    const timeout = options?.wait === false ? undefined : (options?.timeout ?? 30_000);
    const values = await call(() => this.#native.values(text('filter', filter), timeout), options?.signal);
    return new Map(values.map((value) => [value.key, value]));
  }

  /** `values` with `wait: false`: what this node has now. */
  localValues(filter = '#'): Promise<Map<string, Value>> {
    return this.values(filter, { wait: false });
  }

  /**
   * Follows the retained values whose keys match a filter.
   *
   * In a filter, `+` matches one level of a key, and a final `#` zero or more.
   *
   * The call returns at once. Iterating the result yields the values that this node has now, and then each change, this
   * node's own too, until the topic closes.
   *
   * `replayed` tells present values from changes. A deleted key has no content. A slow reader skips intermediate values
   * of a key, and always gets the latest. To wait until the node has the other members' values, use `values`.
   *
   * It throws a `DttError`:
   * - `DTT_INVALID_ARGUMENT`: the filter is invalid, or `values.keys` excludes every key that it could match.
   * - `DTT_REFUSED`: this node was removed from the managed topic.
   * - `DTT_CLOSED`: the topic is closed.
   */
  watch(filter = '#', options?: Waiting): Events<Value> {
    return new Events(
      checked(() => this.#native.watch(text('filter', filter))),
      options?.signal,
    );
  }

  /** Sets this node's name for people: at most 64 bytes in UTF-8. Others may have the same. */
  setNick(nick: string): void {
    checked(() => this.#native.setNick(wellFormed('nick', nick)));
  }

  /** Sets what this node says of itself to other members, in at most 1,024 bytes. */
  setStatus(status: Bytes): void {
    checked(() => this.#native.setStatus(wellFormed('status', status)));
  }

  /** Joins peers that the program knows, by id or by address. Do not repeat it in a loop: a join may make the peer drop another neighbor. */
  joinPeers(peers: readonly (string | NodeAddress)[], options?: Waiting): Promise<void> {
    const addresses = peers.map((peer) => (typeof peer === 'string' ? { id: peer } : peer));
    return call(() => this.#native.joinPeers(addresses), options?.signal);
  }

  /**
   * Waits until there is a neighbor, but no longer than `timeout` milliseconds. Then it rejects with `DTT_TIMEOUT`, which says what was
   * found and tried, and the topic goes on looking.
   */
  joined(options?: Waiting & { timeout?: number }): Promise<void> {
    return call(() => this.#native.joined(options?.timeout), options?.signal);
  }

  /** The statistics of the topic's DHT client. */
  dhtHealth(options?: Waiting): Promise<DhtHealth> {
    return call(() => this.#native.dhtHealth(), options?.signal);
  }

  /**
   * Closes the topic with all its handles, and tells the neighbors. Iterations end after the events in their queues.
   *
   * Without a log, the call first waits until another member has acknowledged the newest message and write. That wait
   * ends 30 s after the `broadcast` or `set`, or later while bytes move. A given `closeTimeout` replaces the 30 s, and
   * `delivery: { confirmOnClose: false }` turns the wait and its error off. Aborting `signal` ends the wait, and the
   * topic still closes.
   *
   * The rest takes at most `closeTimeout`, unless a slow disk needs longer to close the log. Closing again repeats no
   * error.
   *
   * It rejects with a `DttError`, although the topic is closed all the same:
   * - `DTT_TIMEOUT`: no member has acknowledged the newest message or write, which may be lost.
   * - `DTT_SYSTEM`: the disk has refused the rest of the log.
   */
  close(options?: Waiting): Promise<void> {
    return unlessAborted(close(this.#native), this.#native, options?.signal);
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Event, undefined> {
    // This also works for a closed topic, whose events can still be read.
    this.#own ??= this.#subscribe();
    return this.#own;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

function messageId({ author, session, number }: Partial<MessageId>): MessageId {
  if (author === undefined || session === undefined || number === undefined) {
    throw new TypeError('message: it has no id, since its topic has protocol version 1');
  }
  return { author, session, number };
}
