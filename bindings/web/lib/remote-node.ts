// A node in the Worker, with the interface of Node.js's native one.

import type * as declared from './binding.js';
import { fault, type Pending, Reference, Remote, whenLoaded } from './channel.js';
import { immediate } from './immediate.js';
import { leaveWithPage } from './leaving.js';
import { warn } from './platform.js';
import { polled } from './polling.js';
import { Topic } from './remote-topic.js';
import type { NodeStats } from './statistics.js';

type Native = declared.Node;
type Pair = [key: string, value: declared.OptionValue];

/** Milliseconds for which a tab that is reloaded may still hold its key. */
const KEY_WAIT = 2000;

let gateway: string | undefined;

/** This page's nodes that are closing. */
const closing = new Set<Node>();

class Node extends Reference<Pick<Native, 'address' | 'isClosed' | 'isPaused' | 'isSuspended'>> implements Native {
  #topics: Topic[] = [];
  readonly #forget = leaveWithPage(this);

  constructor(
    handle: number,
    private readonly releaseKey: () => void,
  ) {
    super(handle);
  }

  get id(): string {
    return this.address.id;
  }

  get address(): Native['address'] {
    return this.snapshot.address;
  }

  get isClosed(): boolean {
    return this.snapshot.isClosed;
  }

  get isPaused(): boolean {
    return this.snapshot.isPaused;
  }

  get isSuspended(): boolean {
    return this.snapshot.isSuspended;
  }

  join: Native['join'] = (place, secret, options, joining, status, rotation) => {
    if (joining.accessDir !== undefined) throw fault('INVALID_ARGUMENT', 'accessDir: a page has no files');
    if (joining.accessSource !== undefined) throw fault('INVALID_ARGUMENT', 'accessSource: a page has no log');
    const joined = this.call('join', place, secret, options, joining, status, (rotation as Reference | undefined)?.handle);
    const topic = new Topic(joined.id);
    const done = joined.done.then(() => {
      this.#topics = [...this.#topics, topic].filter((it) => it.snapshot?.state);
      return topic;
    });
    return polled({
      done,
      cancel: () => {
        joined.cancel();
        topic.free();
      },
    });
  };

  path: Native['path'] = (peer) => this.#topics.flatMap((it) => it.snapshot?.neighbors ?? []).find((it) => it.id === peer)?.path ?? null;
  stats: Native['stats'] = () => polled(this.call<NodeStats>('stats'));
  sync: Native['sync'] = (timeout) => polled(this.call<boolean>('sync', timeout));
  syncReport: Native['syncReport'] = (timeout) => polled(this.call<declared.SyncReport>('syncReport', timeout));
  networkChanged: Native['networkChanged'] = () => polled(this.call('networkChanged'));
  pause: Native['pause'] = () => polled(this.call('pause'));
  suspend: Native['suspend'] = () => polled(this.call('suspend'));
  resume: Native['resume'] = () => polled(this.call('resume'));
  close: Native['close'] = () => {
    closing.add(this);
    const done = this.call('close').done.finally(() => {
      closing.delete(this);
      this.releaseKey();
      this.#forget();
    });
    return polled({ done, cancel: () => {} });
  };
  endCloseWait = (): void => void this.call('endCloseWait').done.catch(warn);
}

/** To others, two nodes with one key are one, and each misses what the other gets. Returns what releases the key. */
async function lock(key: Uint8Array): Promise<() => void> {
  if (!navigator.locks) throw fault('INVALID_ARGUMENT', 'secretKey: it needs a page over HTTPS or on localhost');
  const id = immediate().nodeId(key);
  // A node that waits for an acknowledgment would hold the key for longer than `KEY_WAIT`.
  for (const node of closing) if (node.id === id) node.endCloseWait();

  const name = `dtt node ${id}`;
  const take = (options: LockOptions): Promise<(() => void) | undefined> =>
    new Promise((resolve) => {
      const hold = (held: Lock | null): unknown => (held ? new Promise<void>((release) => resolve(release)) : resolve(undefined));
      navigator.locks.request(name, options, hold).catch(() => resolve(undefined));
    });
  // The time limit counts only once another holder is known: a busy browser may take longer to grant a free lock.
  const release = (await take({ ifAvailable: true })) ?? (await take({ signal: AbortSignal.timeout(KEY_WAIT) }));
  if (!release) throw fault('INVALID_ARGUMENT', 'secretKey: another tab or node uses it');
  return release;
}

function useGateway(given: string): void {
  const url = URL.parse(given, location.href);
  if (!url?.protocol.startsWith('http') || url.username || url.search || url.hash) {
    throw fault('INVALID_ARGUMENT', 'gateway: an http or https URL without user, query and fragment is needed');
  }
  gateway ??= url.href;
  if (gateway !== url.href) throw fault('INVALID_ARGUMENT', `gateway: ${url.href}, but all nodes of this page share ${gateway}`);
}

function start(pairs: Pair[], key?: Uint8Array | null): Pending<Node> {
  for (const [name, value] of pairs) if (name === 'gateway') useGateway(String(value));
  const begin = async (): Promise<Node> => {
    const release = key ? await lock(key) : () => {};
    try {
      const own = pairs.filter(([name]) => name !== 'gateway');
      const started = new Remote(0, 'startNode', own, key, gateway);
      await started.done;
      return new Node(started.id, release);
    } catch (error) {
      release();
      throw error;
    }
  };
  const done = begin();
  return {
    done,
    cancel: () =>
      void done.then(
        (node) => node.close(),
        () => {},
      ),
  };
}

export const startNode: typeof declared.startNode = (pairs, key) => polled(whenLoaded(() => start(pairs, key)));
