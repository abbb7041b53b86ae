// The page's end of the Worker: calls, and references to the engine's objects.

import type { LogLine } from './binding.js';
import { startWorker } from './loading.js';
import type { Failure, FromWorker, ToWorker } from './protocol.js';

let worker: Worker | undefined;
/** The download in progress, and how many calls wait for it. */
let loading: { done: Promise<void>; waiting: number; abort: AbortController } | undefined;
let hasFailedToLoad = false;

/** Only for calls after `whenLoaded`, and for the objects that those have made. */
export const post = (message: ToWorker): void => worker?.postMessage(message);

const pending = new Map<number, (value?: unknown, failure?: Failure) => void>();
const snapshots = new Map<number, unknown>();
const unreferenced = new FinalizationRegistry(free);
export const log: { level: string; listener?: (line: LogLine) => void } = { level: 'off' };
let lastId = 0;
let crash: Failure | undefined;

export function fault(code: string, message: string): Error {
  return Object.assign(new Error(message), { code });
}

function free(id: number): void {
  snapshots.delete(id);
  post({ type: 'free', id });
}

/** WebAssembly cannot unwind, so every call fails from now on. */
function end(text: string): void {
  crash ??= { code: 'INTERNAL', message: `the engine has stopped: ${text}` };
  worker?.terminate();
  for (const done of pending.values()) done(undefined, crash);
}

function receive({ data }: MessageEvent<FromWorker[]>): void {
  for (const message of data) {
    if (message.type === 'done') pending.get(message.id)?.(message.value, message.failure);
    else if (message.type === 'log') log.listener?.(message.line);
    else if (message.type === 'panic') end(message.text);
    else if (pending.has(message.id) || snapshots.has(message.id)) snapshots.set(message.id, message.value);
  }
}

async function load(signal: AbortSignal): Promise<void> {
  try {
    const started = await startWorker(signal, hasFailedToLoad);
    if (signal.aborted) started.terminate();
    signal.throwIfAborted();
    worker = started;
  } catch (error) {
    if (!signal.aborted) [loading, hasFailedToLoad] = [undefined, true];
    throw error;
  }
  worker.onerror = (event): void => end(event.message);
  worker.onmessage = receive;
  setLogLevel(log.level);
}

export type Pending<T> = Pick<Remote<T>, 'done' | 'cancel'>;

/** Begins a call when the engine runs. After a download that has failed, or that nobody waits for anymore, the next call starts another. */
export function whenLoaded<T>(begin: () => Pending<T>): Pending<T> {
  if (worker) return begin();
  const abort = new AbortController();
  loading ??= { done: load(abort.signal), waiting: 0, abort };
  const own = loading;
  own.waiting++;
  let [begun, isCanceled]: [Pending<T> | undefined, boolean] = [undefined, false];
  const done = own.done.then(() => {
    if (isCanceled) throw fault('CLOSED', 'the call is canceled');
    begun = begin();
    return begun.done;
  });
  const cancel = (): void => {
    isCanceled = true;
    begun?.cancel();
    if (--own.waiting > 0 || loading !== own) return;
    loading = undefined;
    own.abort.abort();
  };
  return { done, cancel };
}

export function setLogLevel(level: string): void {
  log.level = level;
  // It fails only after a crash, which every other call reports.
  if (worker) new Remote(0, 'setLogLevel', level).done.catch(() => {});
}

/** A call in the Worker. */
export class Remote<T = undefined> {
  readonly id = ++lastId;
  readonly done: Promise<T>;

  constructor(target: number, method: string, ...parameters: unknown[]) {
    // A view would be copied with all of its buffer.
    const own = parameters.map((it) => (it instanceof Uint8Array && it.length < it.buffer.byteLength ? Uint8Array.from(it) : it));
    post({ type: 'call', id: this.id, target, method, parameters: own });
    this.done = new Promise((resolve, reject) => {
      pending.set(this.id, (value, failure) => {
        pending.delete(this.id);
        if (failure) reject(fault(failure.code, failure.message));
        else resolve(value as T);
      });
    });
    if (crash) end('');
  }

  cancel(): void {
    post({ type: 'cancel', id: this.id });
  }
}

/** The object that a call has made or will make. */
export class Reference<Snapshot = undefined> {
  constructor(readonly handle: number) {
    snapshots.set(handle, snapshots.get(handle));
    unreferenced.register(this, handle, this);
  }

  get snapshot(): Snapshot {
    return snapshots.get(this.handle) as Snapshot;
  }

  call<T = undefined>(method: string, ...parameters: unknown[]): Remote<T> {
    return new Remote(this.handle, method, ...parameters);
  }

  free(): void {
    if (unreferenced.unregister(this)) free(this.handle);
  }
}
