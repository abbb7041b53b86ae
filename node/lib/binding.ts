// Generated from node/src by node/tools/types: do not edit.

import type { DhtHealth, NodeStats, TopicStats } from './statistics.js';

export type Call<T> = Omit<RawCall, 'result'> & { result(): T };
export type OptionValue = boolean | number | string | string[];
type Content = Buffer;
type Given = string | Uint8Array;
type GivenPlace = Given | Known;
type Maybe<T> = T | undefined;
type Shown<T> = T;
type State = 'lookingUp' | 'joined' | 'alone';

/** The lines of the log, from now on. */
export declare class Lines {
  /**
   * Takes the lines that wait. `undefined` means that there is none now, and the next one ends the wait with this number. An empty list
   * means that no more will come.
   */
  take(wakes: Wakes, number: number): Maybe<Array<LogLine>>
}

/** A running node. */
export declare class Node {
  get id(): string
  /** The addresses at which the node can be reached, as far as it knows them now. */
  get address(): Required<NodeAddress>
  /** Joins a topic. */
  join(place: GivenPlace, secret: Given | undefined | null, options: Array<[string, OptionValue]>, joining: Joining, status?: Given | undefined | null, rotation?: Rotation | undefined | null): Call<Topic>
  path(peer: string): PeerPath | null
  stats(): Call<Shown<NodeStats>>
  networkChanged(): Call<undefined>
  pause(): Call<undefined>
  suspend(): Call<undefined>
  /** The timeout is in milliseconds. */
  sync(timeout: number): Call<boolean>
  /** The timeout is in milliseconds. */
  syncReport(timeout: number): Call<SyncReport>
  get isSuspended(): boolean
  resume(): Call<undefined>
  get isPaused(): boolean
  get isClosed(): boolean
  /** Closes all topics and all connections. */
  close(): Call<undefined>
  /** Closing does not wait for an acknowledgment, or not any longer. */
  endCloseWait(): void
}

/** A question of the engine to a rotation. */
export declare class Question {
  get topicId(): Content
  get unixMinute(): number
  get secretHash(): Content
  answer(seed: Uint8Array): void
  /** There is no answer. */
  refuse(): void
}

/** The questions to a rotation. */
export declare class Questions {
  /**
   * Takes the questions that wait. `undefined` means that there is none now, and the next one ends the wait with this number. An empty
   * list means that the engine no longer needs the rotation.
   */
  take(wakes: Wakes, number: number): Maybe<Array<Question>>
}

/** A subscriber's own queue of events. */
export declare class Queue {
  /**
   * Takes up to `max` events. `undefined` means that there is none now, and the next one ends the wait with this number. An empty list
   * means that the queue has ended.
   */
  take(max: number, wakes: Wakes, number: number): Maybe<Array<Event>>
  /** Whether the log saves this subscriber's position. */
  get resumes(): boolean
  /** Whether the subscriber began after the last commit of `log.reader`. */
  get isNamedReader(): boolean
  /** The program has handled the first `count` events that `take` has given. */
  markHandled(count: number): void
  /** Removes a wait. */
  forget(number: number): void
  /** Releases the queue, and ends all waits. */
  close(): void
}

/** A call that has begun. It ends when it is cancelled, or when JavaScript no longer has this object. */
export declare class RawCall {
  /** Whether it is done. If not, it will end the wait with this number. */
  isDone(wakes: Wakes, number: number): boolean
  /** Returns the result, or throws the call's error. Use it once, when the call is done. */
  result(): unknown
  /** Cancels the call. */
  cancel(): void
}

/**
 * A request. If it is dropped without an answer, the member is told that there is none. Its handler counts as running until
 * it answers or refuses.
 */
export declare class Request {
  get author(): string
  get content(): Content
  /** Whether the member still waits for an answer. */
  get isOpen(): boolean
  /** Answers. It does nothing if the member no longer waits. */
  answer(content: Given): void
  /** Refuses for this reason. It does nothing if the member no longer waits. */
  refuse(reason: string): void
  /** Answers `BUSY`. It does nothing if the member no longer waits. */
  refuseAsBusy(): void
}

/** The requests of a topic's members. It does not keep the topic open. */
export declare class Requests {
  /**
   * Takes the requests that wait. `undefined` means that there is none now, and the next one ends the wait with this number. An empty
   * list means that no more will come.
   */
  take(wakes: Wakes, number: number): Maybe<Array<Request>>
}

/** A rotation. Joining again with it recognizes the topic. */
export declare class Rotation {}

/** A rotation that changes the secret at a certain time. */
export declare class SecretSchedule {
  constructor()
  /** From this time on, in milliseconds since 1970, members need this secret. The result is the `Date` from which it counts. */
  change(time: number, secret: Given): Call<Date>
  rotation(): Rotation
}

/** A running testnet. */
export declare class Testnet {
  /** The addresses of its nodes. */
  get bootstrap(): Array<string>
  /** Ends its nodes. */
  close(): Call<undefined>
}

/** A handle to a topic. */
export declare class Topic {
  get id(): string
  get protocol(): 'v1' | 'v2'
  /** A ticket for the topic, with or without addresses of nodes. */
  ticket(addresses: boolean): string
  invite(role: string, expires: number, name?: string | undefined | null): Call<string>
  invitations(): Call<Array<OpenInvitation>>
  cancelInvitationByHandle(handle: string): Call<undefined>
  cancelInvitation(invitation: string): Call<undefined>
  grant(keys: Array<string>, role: string, name?: string | undefined | null): Call<undefined>
  remove(key: string): Call<undefined>
  removeWith(key: string, isOwnerOnly: boolean, timeout: number): Call<Removal>
  collectHistory(key: string, keepers: Array<string>): Call<Removal>
  access(): AccessList
  accessAfter(version: number): Call<AccessList>
  get maxMessageSize(): number
  get neighbors(): Array<string>
  /** The state of the topic, or `undefined` when it is closed. */
  get state(): Maybe<State>
  stats(): Shown<TopicStats>
  /**
   * A queue for the caller alone, which begins after a place in the topic's log if one is given. Cursors are texts, since JavaScript's
   * numbers are too small for them.
   */
  subscribe(after?: string | undefined | null): Queue
  /** A queue of what the topic's log has now, after a place. */
  storedAfter(cursor: string): Queue
  /** A queue of the log's last entries before a place, or before its end. */
  storedBefore(cursor: string | undefined | null, count: number): Queue
  /** Saves the position of the topic's reader. */
  commit(cursor?: string | undefined | null): Call<undefined>
  /** The cursor after which a new subscriber of `log.reader` would begin. */
  lastCommit(): string
  /** This node's messages and files that no keeper has stored yet. */
  unconfirmed(limit: number): Call<Array<Upload>>
  /** Publishes a file, and waits until it is flushed to the log. */
  sendFile(path: string, note: Given): Call<undefined>
  /** Saves a piece of a file in a folder. There is no result if the content is no piece. */
  savePiece(author: string, signed: boolean, content: Given, folder: string): Call<Maybe<SavedFile>>
  /** Waits until all that is in the topic's log survives a loss of power. */
  flush(): Call<undefined>
  /** Writes a consistent copy of the log's file. */
  backup(path: string): Call<undefined>
  /** Deletes the topic's messages and values from its log, and closes the topic. */
  deleteLog(): Call<undefined>
  /** The cursor that precedes the last `count` messages of the topic's log. */
  cursorBefore(count: number): string
  /** Sends a message to the whole swarm. The result is its id. On a topic of version 1 it has none. */
  broadcast(content: Given): Call<Maybe<MessageId>>
  /** Sends a message to the direct neighbors only. */
  broadcastNeighbors(content: Given): Call<undefined>
  /** Waits until so many other members have stored a message of this node, for this many milliseconds at most. */
  confirm(message: MessageId, stores: number, timeout: number): Call<undefined>
  set(key: string, content: Given, stores: number | undefined | null, timeout: number): Call<undefined>
  delete(key: string, stores: number | undefined | null, timeout: number): Call<undefined>
  /** It is a call, since a web page has to ask its Worker. */
  get(key: string): Call<Maybe<Value>>
  /** The values that match a filter. Without a timeout, it asks no other member. */
  values(filter: string, timeout?: number | undefined | null): Call<Array<Value>>
  watch(filter: string): Watch
  /** The members that have a message. */
  holders(message: MessageId): Call<Array<Member>>
  /** The members that are there now. */
  members(): Call<Array<Member>>
  /** A queue of the members that are there, and then of the changes. */
  memberChanges(): Queue
  /** Asks one member, and waits for the answer for this many milliseconds at most. */
  request(member: string, content: Given, timeout: number): Call<Content>
  /** Asks any member that has a handler, and waits for its response for this many milliseconds at most. */
  requestAny(content: Given, timeout: number, nick?: string | undefined | null, wait?: number | undefined | null): Call<MemberResponse>
  /** The requests of other members, from now on. */
  requests(): Requests
  setNick(nick: string): void
  setStatus(status: Given): void
  joinPeers(peers: Array<NodeAddress>): Call<undefined>
  /** Waits for a first neighbor, for this many milliseconds at most. */
  joined(timeout?: number | undefined | null): Call<undefined>
  dhtHealth(): Call<Shown<DhtHealth>>
  close(): Call<undefined>
  /** Closing does not wait for an acknowledgment, or not any longer. */
  endCloseWait(): void
}

/** The waits of one JavaScript thread that are over, by their numbers. */
export declare class Wakes {
  /** `wake` is called when there are numbers to take. */
  constructor(wake: () => void)
  /** Takes the numbers. */
  take(): Array<number>
}

/** A watch, with the methods of a `Queue`. */
export declare class Watch {
  /** Takes up to `max` values: see `Queue.take`. */
  take(max: number, wakes: Wakes, number: number): Maybe<Array<Value>>
  /** Removes a wait. */
  forget(number: number): void
  /** Ends the watch, and all waits. */
  close(): void
}

/** Who may take part in a managed topic. */
export interface AccessList {
  /** It grows with each change. */
  version: number
  /** The node that signs the list. */
  owner: string
  /** The role of each member, by its id. The owner is an admin. */
  members: Record<string, 'reader' | 'writer' | 'admin'>
  /** The keys that can never be members again. */
  removed: Array<string>
  /** Whether the owner has yet to merge lists that contradict each other. */
  hasConflict: boolean
  /** The names that admins have given to keys, by their ids, removed ones included. Several keys may have the same name. */
  names: Record<string, string>
}

/**
 * Closes the nodes of a thread that exits. For the main thread, that is put off until the program's own `exit` listeners have run.
 * A thread that has failed waits for no acknowledgment.
 */
export declare function closeNodes(nodes: Array<Node>, isMainThread: boolean, hasFailed: boolean): void

/** A ticket of a new topic. */
export declare function createTicket(name?: string | undefined | null): string

/** Something that happened on a topic. `node/lib/events.ts` describes it. */
export type Event =
  | { type: 'received'; content: Content; author?: string; session?: number; number?: number; sentAt?: Date; signed: boolean; replayed: boolean; late: boolean; cursor?: string; deliveredFrom: string; direct: boolean; neighborsOnly: boolean }
  | { type: 'neighborUp'; peer: string }
  | { type: 'neighborDown'; peer: string }
  | { type: 'missed'; author: string; session: number; first: number; count: number }
  | { type: 'lagged'; missed?: number }
  | { type: 'stateChanged'; state: State }
  | { type: 'keyInUse' }
  | { type: 'historyEnd' }
  | { type: 'memberJoined'; member: Member }
  | { type: 'memberChanged'; member: Member }
  | { type: 'memberLeft'; member: Member }

/** The bytes of a new secret key. */
export declare function generateSecretKey(): Content

/** How a topic is joined, beside its options. */
export interface Joining {
  /** Milliseconds. */
  timeout?: number
  nick?: string
  accessDir?: string
  accessSource?: string
}

/** A topic of protocol version 1, by its id, or a ticket. */
export interface Known {
  id?: string
  ticket?: string
}

/**
 * Begins the log, up to this level: `error`, `warn`, `info`, `debug` or `trace`. Whoever had it before gets no more lines. Any other word
 * ends the log.
 */
export declare function listenToLog(level: string): Lines

/** A line of the log. */
export interface LogLine {
  level: 'error' | 'warn' | 'info' | 'debug' | 'trace'
  /** Where it comes from: `dtt::topic` for example. */
  target: string
  text: string
}

/** Makes a rotation, and the way for its questions. */
export declare function makeRotation(): [Rotation, Questions]

/** A ticket of a new managed topic. */
export declare function managedTicket(owner: string): string

/** A member of a topic. */
export interface Member {
  id: string
  nick: string
  status: Content
  since?: Date
}

/** The result of `requestAny`. */
export interface MemberResponse {
  /** The member that answered. Its connection proves it. */
  member: string
  /** What its handler returned. */
  content: Content
}

/** Which message it is, everywhere and for good. A received message has the same three properties. */
export interface MessageId {
  /** The node that wrote it. */
  author: string
  /** The session in which the author sent it: a later one has a larger number. */
  session: number
  /** Its number within the session: 0, 1, 2 and so on. */
  number: number
}

/** A node's id, and the addresses at which it may be reached. */
export interface NodeAddress {
  /** The node's id. */
  id: string
  /** URLs of its relay servers. */
  relayUrls?: Array<string>
  /** UDP socket addresses, as `192.0.2.1:4433`. */
  ipAddresses?: Array<string>
}

/** The id of the node with this secret key. */
export declare function nodeId(key: Uint8Array): string

/** An invitation that can still be used. */
export interface OpenInvitation {
  /** 16 hexadecimal digits for `cancelInvitationByHandle`. They are no secret, and admit nobody. */
  handle: string
  /** The role that its guest gets. */
  role: 'reader' | 'writer' | 'admin'
  /** The name that its guest gets. */
  name?: string
  /** The admin that has made it. */
  issuer: string
  /** The milliseconds until it expires. */
  expiresIn: number
}

/** Reads `key=value` with commas between them. */
export declare function parseOptions(text: string): Array<[string, OptionValue]>

/**
 * Looks up slots of a topic: those of these minutes, or those that members read now. Of the options,
 * those of the DHT count, and the protocol of a topic that is given by its name.
 */
export declare function peek(place: GivenPlace, secret: Given | undefined | null, options: Array<[string, OptionValue]>, rotation?: Rotation | undefined | null, minutes?: Array<number> | undefined | null): Call<Array<Slot>>

/** How a node reaches a peer. */
export interface PeerPath {
  /** Whether the packets go through a relay or another member, and not directly. */
  relayed: boolean
  /** The smoothed round-trip time, in milliseconds. */
  roundTrip: number
}

/** What has become of a removed key's messages. */
export interface Removal {
  /** How many of its messages and values stay valid. */
  kept: number
  /** The keepers that did not answer. Messages that only they hold are void until `collectHistory` reaches them. */
  unanswered: Array<string>
  /** Whether the owner has yet to finish collecting. It goes on by itself, also after a restart. */
  isPending: boolean
}

/** How far a received file has come. */
export interface SavedFile {
  /** What the sender has said of the file. Any member can say anything, so never use it as a path unchecked. */
  note: Content
  /** The file's size in bytes. */
  size: number
  /** How many of those bytes are in the folder. */
  saved: number
  /** Where the file is. It is set by the piece that makes the file whole, once the file is verified. */
  path?: string
}

/** A place in the DHT that has the records of a topic for some time. */
export interface Slot {
  /** When it begins: Unix time in minutes. It lasts 30 minutes, and one minute on a topic of protocol version 1. */
  minute: number
  /** The distinct values that DHT nodes have there: their size, and the record or why it does not open. */
  values: Array<SlotValue>
}

/** A record in a slot, opened with the topic's secret. */
export interface SlotRecord {
  /** Who published it. */
  publisher: string
  /** When it was signed: Unix time in minutes. */
  minute: number
  /** Up to five of its publisher's neighbors. */
  neighbors: Array<string>
  /** The hashes of the last five messages that its publisher received. */
  messageHashes: Array<Content>
  /** Where its publisher can be reached: relay URLs and socket addresses. */
  addresses: Array<string>
}

export interface SlotValue {
  size: number
  problem?: string
  record?: SlotRecord
}

/** Starts a node. */
export declare function startNode(options: Array<[string, OptionValue]>, key?: Uint8Array | undefined | null): Call<Node>

/** Starts an embedded DHT with this many nodes, the first one at this port. */
export declare function startTestnet(nodes: number, port?: number | undefined | null): Call<Testnet>

/** The result of `Node.syncReport`. */
export interface SyncReport {
  /**
   * Why the call ended: "complete", "timed_out", "interrupted", "topic_closed", "keeper_lost", "table_full",
   * "values_unconfirmed", "log_failed" or "messages_lost". Later versions may have more names.
   */
  outcome: string
  /** Whether, on every topic, another member that is a keeper answered the call's catch-up or has confirmed its messages. */
  keeperAnswered: boolean
}

/** The options of a node on a testnet of this machine. */
export declare function testnetOptions(bootstrap: Array<string>): Array<[string, OptionValue]>

/** The ticket of the topic with this name and secret. It stretches the secret, which takes some tens of milliseconds. */
export declare function ticketFromSecret(name: string, secret: Given): Call<string>

/** Whether the ticket is an invitation. */
export declare function ticketIsInvitation(text: string): boolean

/** The name in a ticket. Fails if the text is no ticket. */
export declare function ticketName(text: string): Maybe<string>

/** The ticket of the public topic with this name. It takes some tens of milliseconds. */
export declare function ticketOfPublicTopic(name: Given): Call<string>

/** The owner, if the ticket's topic is managed. */
export declare function ticketOwner(text: string): Maybe<string>

/** The id of a topic of protocol version 1. */
export declare function topicId(name: Given): string

/** The present minute, as rotations get it. */
export declare function unixMinute(): number

/** A message or a file of this node that no keeper has stored yet. */
export interface Upload {
  /** The id of the message, or of the file's first piece. */
  id: MessageId
  /** The file's note, or the message's first 256 bytes. */
  note: Content
  /** The size of the file or message, in bytes. */
  size: number
  /** How many of those bytes this node has published. It is less than the size only for a file that is unfinished. */
  published: number
  /** How many of those bytes a keeper has acknowledged. It is 0 for a message, which is acknowledged as a whole. */
  stored: number
}

/** The value of one key in a topic's table. */
export interface Value {
  /** 1 to 255 bytes in UTF-8, with `/` between its levels. */
  key: string
  /** `undefined` if the key was deleted. Only a watch gives such a value. */
  content?: Content
  /** The member that wrote it. Its signature proves that. */
  author: string
  /** When it was written, by its author's clock, which may be wrong. */
  sentAt: Date
  /**
   * Whether a watch gives it as a present value, and not as a change: this node had it when the watch began, or got it by its first
   * catch-up with another member. Only such a value has the property.
   */
  replayed?: boolean
}

/** The version of the package. */
export declare const VERSION: string
