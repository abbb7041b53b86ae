// What the sources that are shared with Node.js take for its native half.

import type * as declared from './binding.js';
import { fault, log, post, Reference, Remote } from './channel.js';
import * as engine from './engine.js';
import { Batches, polled, Wakes } from './polling.js';
import { startNode } from './remote-node.js';

export type * from './binding.js';

export type Pair = [key: string, value: declared.OptionValue];
export type Bytes = string | Uint8Array;
export type Place = Bytes | { id: string } | { ticket: string };

export interface Source<T> {
  take(wakes: declared.Wakes, number: number): T[] | undefined;
}

/** Milliseconds for which a closing tab lets its Worker say that it leaves. Nothing else keeps a Worker alive. */
const LEAVE_WAIT = 150;

class SecretSchedule extends Reference implements declared.SecretSchedule {
  constructor() {
    super(new Remote(0, 'schedule').id);
  }

  change = (time: number, secret: Bytes): declared.Call<Date> => polled(this.call<Date>('change', time, secret));
  rotation = (): declared.Rotation => this;
}

function listenToLog(level: string): declared.Lines {
  const lines: declared.LogLine[] = [];
  let wake = (): void => {};
  log.listener = (line) => {
    lines.push(line);
    wake();
  };
  new Remote(0, 'setLogLevel', level).done.catch(() => {});
  const next = async (): Promise<declared.LogLine[]> => {
    if (lines.length === 0)
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    return lines.splice(0);
  };
  return new Batches(() => ({ done: next(), cancel: () => {} }));
}

type Classes =
  'Lines' | 'Node' | 'Question' | 'Questions' | 'Queue' | 'RawCall' | 'Request' | 'Requests' | 'Rotation' | 'Testnet' | 'Topic';

export const native: Omit<typeof declared, Classes | 'peek' | 'startTestnet' | 'testnetOptions' | 'topicId'> = {
  VERSION: engine.version(),
  Wakes,
  SecretSchedule,
  startNode,
  listenToLog,
  createTicket: engine.createTicket,
  generateSecretKey: engine.generateSecretKey,
  managedTicket: engine.managedTicket,
  nodeId: engine.nodeId,
  parseOptions: (text) => engine.parseOptions(String(text)),
  ticketName: (text) => engine.ticketName(String(text)),
  ticketFromSecret: (name, secret) => polled(new Remote<string>(0, 'ticketFromSecret', String(name), secret)),
  unixMinute: () => Math.floor(Date.now() / 60_000),
  makeRotation: () => {
    throw fault('INVALID_ARGUMENT', 'rotation: a function is given, but a page takes only a SecretSchedule');
  },
  closeNodes: () => {
    post({ type: 'leave' });
    for (const end = performance.now() + LEAVE_WAIT; performance.now() < end; );
  },
};
