// Runs the engine, and the page's calls of it.

import type { LogLine } from './binding.js';
import { read, write } from './database.js';
import * as engine from './engine.js';
import { explain, noteRelays, watchNetwork, whenSettled } from './network.js';
import type { Failure, FromWorker, ToWorker } from './protocol.js';

/** Milliseconds between snapshots, and between looks at whether requests are still awaited. */
const SNAPSHOT_INTERVAL = 250;
const CLASSES = [engine.Node, engine.Topic, engine.Queue, engine.Requests, engine.Request, engine.Schedule, engine.Watch];

const objects = new Map<number, object>([[0, engine]]);
const calls = new Map<number, engine.Call>();
/** The objects whose state may still change. */
const live = new Map<number, engine.Node | engine.Topic>();
const requests = new Map<number, engine.Request>();

/** The benchmark reads it. */
export let memory: WebAssembly.Memory;

let outbox: FromWorker[] = [];
let isStale = false;
const flush = new MessageChannel();
flush.port1.onmessage = (): void => {
  // The state comes first, so that whoever awaits a call sees its effect.
  postMessage([...(isStale ? snapshots() : []), ...outbox]);
  [outbox, isStale] = [[], false];
};

function send(message: FromWorker): void {
  if (outbox.push(message) === 1) flush.port2.postMessage(0);
}

function* snapshots(): Generator<FromWorker> {
  for (const [id, object] of live) {
    const value = object.snapshot();
    if (object instanceof engine.Node ? value.isClosed : !value.state) live.delete(id);
    yield { type: 'snapshot', id, value };
  }
  for (const [id, request] of requests) {
    if (!request.isOpen() && requests.delete(id)) yield { type: 'snapshot', id, value: { isOver: true } };
  }
}

const timer = setInterval(() => live.size + requests.size > 0 && postMessage([...snapshots()]), SNAPSHOT_INTERVAL);

Object.assign(globalThis, {
  dttRead: read,
  dttWrite: write,
  dttLog: (level: LogLine['level'], target: string, text: string) => send({ type: 'log', line: { level, target, text } }),
  dttPanic: (text: string) => {
    clearInterval(timer);
    postMessage([{ type: 'panic', text }]);
  },
});

const activeNodes = (): engine.Node[] =>
  [...live.values()].filter((it): it is engine.Node => it instanceof engine.Node && !it.snapshot().isSuspended);

watchNetwork({
  areActive: () => activeNodes().length > 0,
  networkChanged: () => {
    for (const node of activeNodes()) node.networkChanged().free();
  },
});

function start(module: WebAssembly.Module): void {
  try {
    memory = engine.initSync({ module }).memory;
    postMessage([{ type: 'done', id: 0 }]);
  } catch (error) {
    postMessage([{ type: 'panic', text: String(error) }]);
  }
}

/** Keeps an object of the engine here. Returns what the page gets of a result. */
function keep(id: number, value: unknown): unknown {
  if (!CLASSES.some((kind) => value instanceof kind)) return value;
  objects.set(id, value as object);
  if (value instanceof engine.Node || value instanceof engine.Topic) live.set(id, value);
  if (!(value instanceof engine.Request)) return undefined;
  requests.set(id, value);
  return value.describe();
}

async function call(id: number, target: number, method: string, parameters: unknown[]): Promise<void> {
  try {
    const object = objects.get(target);
    if (!object) throw { code: 'CLOSED', message: 'the topic is closed' };
    if (method === 'startNode') noteRelays(new Map(parameters[0] as [string, unknown][]).get('relays'));
    if (method === 'join') parameters.push((objects.get(parameters.pop() as number) as engine.Schedule | undefined)?.share());
    let value = Reflect.get(object, method).apply(object, parameters);
    if (value instanceof engine.Call) {
      calls.set(id, value);
      value = await value.result();
    }
    // Messages, values and requests are many, and change only statistics.
    const isTraffic =
      method === 'next'
        ? !Array.isArray(value) || (value.length > 0 && value.every((it) => it.type === 'received' || 'key' in it))
        : /^(broadcast|request|answer|[gs]et$)/.test(method);
    isStale ||= !isTraffic;
    send({ type: 'done', id, value: keep(id, value) });
  } catch (thrown) {
    const { code = '', message } = thrown as Failure;
    isStale = true;
    send({ type: 'done', id, failure: { code, message: code === 'TIMEOUT' ? explain(message) : message } });
  } finally {
    calls.get(id)?.free();
    calls.delete(id);
  }
}

self.onmessage = ({ data }: MessageEvent<ToWorker>): void => {
  if (data.type === 'start') start(data.module);
  else if (data.type === 'call') void call(data.id, data.target, data.method, data.parameters);
  else if (data.type === 'cancel') calls.get(data.id)?.cancel();
  else if (data.type === 'leave') {
    for (const object of live.values()) if (object instanceof engine.Topic) object.leave();
    whenSettled(() => URL.revokeObjectURL(data.revokeWhenConnected));
  } else if (data.type === 'free') {
    (objects.get(data.id) as engine.Node | undefined)?.free();
    for (const map of [objects, live, requests]) map.delete(data.id);
  }
};
