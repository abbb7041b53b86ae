// A topic in the Worker, with the interface of Node.js's native one.

import type * as declared from './binding.js';
import { fault, Reference, type Remote } from './channel.js';
import { type Content, warn } from './platform.js';
import { Batches, polled, type Wakes } from './polling.js';
import type { Failure } from './protocol.js';
import type { TopicStats } from './statistics.js';

type Native = declared.Topic;
type Bytes = string | Uint8Array;
type Queue<T> = Omit<declared.Queue, 'take'> & { take(most: number, wakes: Wakes, number: number): T[] | undefined };

interface Snapshot extends Pick<Native, 'id' | 'protocol' | 'maxMessageSize' | 'state'> {
  neighbors: { id: string; path?: declared.PeerPath }[];
  /** Without and with addresses. */
  tickets: string[];
  access: { list: declared.AccessList } | Failure;
  stats: TopicStats;
}

const BATCH = 256;
const LIMITS = { nick: 64, status: 1024 };

const refuse = (message: string) => (): never => {
  throw fault('INVALID_ARGUMENT', message);
};
const noLog = refuse('log.path: a page has no log');

class Request extends Reference<{ isOver: true } | undefined> implements declared.Request {
  constructor(
    handle: number,
    readonly author: string,
    readonly content: Content,
  ) {
    super(handle);
  }

  get isOpen(): boolean {
    return !this.snapshot;
  }

  answer(content: Bytes): void {
    this.#end('answer', checkBytes('content', content));
  }

  refuse(reason: string): void {
    this.#end('refuse', reason);
  }

  refuseAsBusy(): void {
    this.#end('refuse');
  }

  #end(method: string, content?: Bytes): void {
    this.call(method, content).done.catch(warn);
    this.free();
  }
}

function checkBytes(argument: string, given: Bytes): Bytes {
  if (typeof given === 'string' || given instanceof Uint8Array) return given;
  throw new TypeError(`${argument}: a string or a Uint8Array is needed`);
}

/** If the call fails, so does the first use of its object. */
function made(remote: Remote): Reference {
  remote.done.catch(() => {});
  return new Reference(remote.id);
}

export class Topic extends Reference<Snapshot> implements Native {
  get id(): string {
    return this.snapshot.id;
  }

  get protocol(): Native['protocol'] {
    return this.snapshot.protocol;
  }

  get maxMessageSize(): number {
    return this.snapshot.maxMessageSize;
  }

  get neighbors(): string[] {
    return this.snapshot.neighbors.map((it) => it.id);
  }

  get state(): Native['state'] {
    return this.snapshot.state;
  }

  stats = (): TopicStats => this.snapshot.stats;
  ticket = (addresses: boolean): string => this.#private().tickets[Number(addresses)] as string;
  subscribe: Native['subscribe'] = (after) => (after === undefined || after === null ? this.#queue('subscribe') : noLog());
  memberChanges: Native['memberChanges'] = () => this.#private() && this.#queue('memberChanges');
  broadcast: Native['broadcast'] = (content) => polled(this.call('broadcast', checkBytes('content', content), false));
  broadcastNeighbors: Native['broadcastNeighbors'] = (content) => polled(this.call('broadcast', checkBytes('content', content), true));
  setNick = (nick: string): void => this.#describe('nick', 'setNick', nick);
  setStatus = (status: Bytes): void => this.#describe('status', 'setStatus', status);
  set: Native['set'] = (key, content, stores, timeout) => polled(this.call('set', key, checkBytes('content', content), stores, timeout));
  delete: Native['delete'] = this.#method('delete');
  get: Native['get'] = this.#method('get');
  values: Native['values'] = this.#method('values');
  watch: Native['watch'] = (filter) => this.#queue('watch', filter);
  confirm: Native['confirm'] = this.#method('confirm');
  unconfirmed: Native['unconfirmed'] = this.#method('unconfirmed');
  holders: Native['holders'] = this.#method('holders');
  members: Native['members'] = this.#method('members');
  request: Native['request'] = this.#method('request');
  requestAny: Native['requestAny'] = this.#method('requestAny');
  joinPeers: Native['joinPeers'] = this.#method('joinPeers');
  joined: Native['joined'] = this.#method('joined');
  dhtHealth: Native['dhtHealth'] = this.#method('dhtHealth');
  invite: Native['invite'] = this.#method('invite');
  cancelInvitation: Native['cancelInvitation'] = this.#method('cancelInvitation');
  grant: Native['grant'] = this.#method('grant');
  remove: Native['remove'] = this.#method('remove');
  removeWith: Native['removeWith'] = this.#method('removeWith');
  collectHistory: Native['collectHistory'] = this.#method('collectHistory');
  invitations: Native['invitations'] = this.#method('invitations');
  cancelInvitationByHandle: Native['cancelInvitationByHandle'] = this.#method('cancelInvitationByHandle');
  accessAfter: Native['accessAfter'] = this.#method('accessAfter');
  close: Native['close'] = this.#method('close');
  endCloseWait = (): void => void this.call('endCloseWait').done.catch(warn);

  storedAfter = noLog;
  storedBefore = noLog;
  commit = noLog;
  lastCommit = (): string => '0';
  flush = noLog;
  backup = noLog;
  deleteLog = noLog;
  cursorBefore = noLog;
  sendFile = noLog;
  savePiece = noLog;

  access(): declared.AccessList {
    const { access } = this.snapshot;
    if ('list' in access) return access.list;
    throw fault(access.code, access.message);
  }

  requests(): declared.Requests {
    const requests = made(this.#private() && this.call('requests'));
    return new Batches(() => {
      const next = requests.call<Pick<Request, 'author' | 'content'> | undefined>('next');
      const done = next.done.then(
        (it) => (it ? [new Request(next.id, it.author, it.content)] : []),
        () => [],
      );
      return { done, cancel: () => next.cancel() };
    });
  }

  #method<T>(name: string): (...parameters: unknown[]) => declared.Call<T> {
    return (...parameters) => polled(this.call<T>(name, ...parameters));
  }

  #queue<T>(method: string, ...parameters: unknown[]): Queue<T> {
    const making = this.call(method, ...parameters);
    const queue = made(making);
    const batches = new Batches(() => {
      const next = queue.call<T[]>('next', BATCH);
      // If the queue could not be made, the reader gets the reason for that.
      return { done: next.done.catch((error) => making.done.then(() => Promise.reject(error))), cancel: () => next.cancel() };
    });
    return {
      take: (_most, wakes: Wakes, number) => batches.take(wakes, number),
      // A page has no log, and so no position.
      resumes: false,
      isNamedReader: false,
      markHandled: noLog,
      forget: (number) => batches.forget(number),
      close: () => {
        batches.cancel();
        queue.free();
      },
    };
  }

  #private(): Snapshot {
    return this.protocol === 'v1' ? refuse('protocol: v1, but only topics of v2 have this')() : this.snapshot;
  }

  /** The engine checks the limit too, but too late to throw. */
  #describe(argument: keyof typeof LIMITS, method: string, value: Bytes): void {
    const size = (typeof value === 'string' ? new TextEncoder().encode(value) : checkBytes(argument, value)).length;
    if (size > LIMITS[argument]) refuse(`${argument}: ${size} bytes, at most ${LIMITS[argument]} are allowed`)();
    this.#private();
    this.call(method, value).done.catch(warn);
  }
}
