// The native half. Private: its names may change with every version.

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { BUNDLED } from './bundled.js';
import type { Event, Member } from './event-types.js';
import type { DhtHealth, NodeStats, TopicStats } from './statistics.js';

/** An option's key in the engine's table, and its value. */
export type Pair = [key: string, value: boolean | number | string | string[]];
/** Bytes, or a text, which stands for its bytes in UTF-8. */
export type Bytes = string | Uint8Array;
/** A topic's name, the id of a topic of protocol version 1, or a ticket's text. */
export type Place = Bytes | { id: string } | { ticket: string };

/** The waits of this thread that are over, by their numbers. */
export interface Wakes {
  take(): number[];
}

/** Something to take. `undefined` means that there is nothing now, and that the wait with this number ends when there is. */
export interface Source<T> {
  take(wakes: Wakes, number: number): T[] | undefined;
}

export interface Call<T> {
  isDone(wakes: Wakes, number: number): boolean;
  result(): T;
  cancel(): void;
}

export interface Queue {
  take(max: number, wakes: Wakes, number: number): Event[] | undefined;
  forget(number: number): void;
  close(): void;
}

export interface Request {
  readonly author: string;
  readonly content: Buffer;
  readonly isOpen: boolean;
  answer(content: Bytes): void;
  refuse(reason: string): void;
}

export interface Question {
  readonly topicId: Buffer;
  readonly unixMinute: number;
  readonly secretHash: Buffer;
  answer(seed: Uint8Array): void;
  refuse(): void;
}

declare const rotation: unique symbol;
export interface Rotation {
  [rotation]: never;
}

export interface SecretSchedule {
  change(time: number, secret: Bytes): Call<Date>;
  rotation(): Rotation;
}

export interface Testnet {
  readonly bootstrap: string[];
  close(): Call<void>;
}

export interface Node {
  readonly id: string;
  readonly address: Required<NodeAddress>;
  readonly isPaused: boolean;
  readonly isSuspended: boolean;
  readonly isClosed: boolean;
  join(
    place: Place,
    secret: Bytes | undefined,
    options: Pair[],
    joining: { timeout?: number; nick?: string },
    status?: Bytes,
    rotation?: Rotation,
  ): Call<Topic>;
  stats(): Call<NodeStats>;
  path(peer: string): PeerPath | null;
  networkChanged(): Call<void>;
  pause(): Call<void>;
  suspend(): Call<void>;
  sync(timeout: number): Call<boolean>;
  resume(): Call<void>;
  close(): Call<void>;
}

/** How a node reaches a peer. */
export interface PeerPath {
  /** Whether the packets go through a relay or another member, and not directly. */
  relayed: boolean;
  /** The smoothed round-trip time, in milliseconds. */
  roundTrip: number;
}

/** A node's id, and the addresses at which it may be reached. */
export interface NodeAddress {
  /** The node's id. */
  id: string;
  /** URLs of its relay servers. */
  relayUrls?: string[];
  /** UDP socket addresses, as `192.0.2.1:4433`. */
  ipAddresses?: string[];
}

/** Which message it is, everywhere and for good. A received message has the same three properties. */
export interface MessageId {
  /** The node that wrote it. */
  author: string;
  /** The session in which the author sent it: a later one has a larger number. */
  session: number;
  /** Its number within the session: 0, 1, 2 and so on. */
  number: number;
}

export interface Topic {
  readonly id: string;
  readonly protocol: 'v1' | 'v2';
  readonly maxMessageSize: number;
  readonly neighbors: string[];
  readonly state: 'lookingUp' | 'joined' | 'alone' | undefined;
  ticket(addresses: boolean): string;
  stats(): TopicStats;
  subscribe(after?: string): Queue;
  storedAfter(cursor: string): Queue;
  storedBefore(cursor: string | undefined, count: number): Queue;
  flush(): Call<void>;
  deleteLog(): Call<void>;
  cursorBefore(count: number): string;
  broadcast(content: Bytes): Call<MessageId | undefined>;
  broadcastNeighbors(content: Bytes): Call<void>;
  holders(message: MessageId): Call<Member[]>;
  members(): Call<Member[]>;
  memberChanges(): Queue;
  request(member: string, content: Bytes, timeout: number): Call<Buffer>;
  requests(): Source<Request>;
  setNick(nick: string): void;
  setStatus(status: Bytes): void;
  joinPeers(peers: NodeAddress[]): Call<void>;
  joined(timeout?: number): Call<void>;
  dhtHealth(): Call<DhtHealth>;
  close(): Call<void>;
}

/** A record in a slot, opened with the topic's secret. */
export interface SlotRecord {
  /** Who published it. */
  publisher: string;
  /** When it was signed: Unix time in minutes. */
  minute: number;
  /** Up to five of its publisher's neighbors. */
  neighbors: string[];
  /** The hashes of the last five messages that its publisher received. */
  messageHashes: Buffer[];
  /** Where its publisher can be reached: relay URLs and socket addresses. */
  addresses: string[];
}

/** A place in the DHT that has the records of a topic for some time. */
export interface Slot {
  /** When it begins: Unix time in minutes. It lasts 30 minutes, and one minute on a topic of protocol version 1. */
  minute: number;
  /** The distinct values that DHT nodes have there: their size, and the record or why it does not open. */
  values: { size: number; record?: SlotRecord; problem?: string }[];
}

/** A line of the log. */
export interface LogLine {
  level: 'error' | 'warn' | 'info' | 'debug' | 'trace';
  /** Where it comes from: `dtt::topic` for example. */
  target: string;
  text: string;
}

interface Native {
  VERSION: string;
  Wakes: new (wake: () => void) => Wakes;
  SecretSchedule: new () => SecretSchedule;
  startNode(options: Pair[], key?: Uint8Array): Call<Node>;
  closeNodes(nodes: Node[]): void;
  startTestnet(nodes: number, port?: number): Call<Testnet>;
  generateSecretKey(): Buffer;
  nodeId(key: Uint8Array): string;
  createTicket(name?: string): string;
  ticketName(text: string): string | undefined;
  ticketFromSecret(name: string, secret: Bytes): Call<string>;
  topicId(name: Bytes): string;
  parseOptions(text: string): Pair[];
  testnetOptions(bootstrap: string[]): Pair[];
  peek(place: Place, secret: Bytes | undefined, options: Pair[], rotation?: Rotation, minutes?: number[]): Call<Slot[]>;
  makeRotation(): [Rotation, Source<Question>];
  unixMinute(): number;
  listenToLog(level: string): Source<LogLine>;
}

function load(): Native {
  const system = `${process.platform}-${process.arch}`;
  const folder = join(__dirname, '../native');
  if (!existsSync(folder)) throw new Error(`${folder} is missing. ${BUNDLED}`);
  const file = join(folder, `${system}.node`);
  if (!existsSync(file)) {
    throw new Error(`this package of dtt has no native library for ${system}: build it there, with \`npm pack\` in the folder node`);
  }
  return require(file) as Native;
}

export const native: Native = load();
