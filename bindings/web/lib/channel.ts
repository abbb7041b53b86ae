// The page's end of the Worker: calls, and references to the engine's objects.

import type { LogLine } from './binding.js';
import init from './engine.js';
import type { Failure, FromWorker, ToWorker } from './protocol.js';

const response = await fetch(new URL('./engine_bg.wasm', import.meta.url));
if (!response.ok) throw new Error(`dtt cannot load ${response.url}: ${response.status}`);
// Not every server knows the type that compiling a stream needs.
const module = await WebAssembly.compileStreaming(new Response(response.body, { headers: { 'content-type': 'application/wasm' } }));
// This thread has an instance too, for what needs no node.
await init({ module_or_path: module });

const worker = new Worker(new URL('./worker.js', import.meta.url), { type: 'module', name: 'dtt' });
export const post = (message: ToWorker): void => worker.postMessage(message);
post({ type: 'start', module });

const pending = new Map<number, (value?: unknown, failure?: Failure) => void>();
const snapshots = new Map<number, unknown>();
const unreferenced = new FinalizationRegistry(free);
export const log: { listener?: (line: LogLine) => void } = {};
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
  worker.terminate();
  for (const done of pending.values()) done(undefined, crash);
}

worker.onerror = (event): void => end(event.message ?? 'its Worker cannot be loaded');
worker.onmessage = ({ data }: MessageEvent<FromWorker[]>): void => {
  for (const message of data) {
    if (message.type === 'done') pending.get(message.id)?.(message.value, message.failure);
    else if (message.type === 'log') log.listener?.(message.line);
    else if (message.type === 'panic') end(message.text);
    else if (pending.has(message.id) || snapshots.has(message.id)) snapshots.set(message.id, message.value);
  }
};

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
