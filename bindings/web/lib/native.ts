// What the sources that are shared with Node.js take for its native half.

import type * as declared from './binding.js';
import { fault, log, Reference, Remote, setLogLevel, whenLoaded } from './channel.js';
import { immediate } from './immediate.js';
import { VERSION } from './packed.js';
import type { Content } from './platform.js';
import { Batches, polled, Wakes } from './polling.js';
import { startNode } from './remote-node.js';

export type * from './binding.js';

export type Pair = [key: string, value: declared.OptionValue];
export type Bytes = string | Uint8Array;
export type Place = Bytes | { id: string } | { ticket: string };

export interface Source<T> {
  take(wakes: declared.Wakes, number: number): T[] | undefined;
}

/** A program may make one before the engine is loaded. Its object in the Worker is made at the first use. */
class SecretSchedule implements declared.SecretSchedule {
  #reference: Reference | undefined;

  change = (time: number, secret: Bytes): declared.Call<Date> =>
    polled(whenLoaded(() => this.rotation().call<Date>('change', time, secret)));

  rotation(): Reference {
    this.#reference ??= new Reference(new Remote(0, 'schedule').id);
    return this.#reference;
  }
}

function listenToLog(level: string): declared.Lines {
  const lines: declared.LogLine[] = [];
  let wake = (): void => {};
  log.listener = (line) => {
    lines.push(line);
    wake();
  };
  setLogLevel(level);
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
  'Lines' | 'Node' | 'Question' | 'Questions' | 'Queue' | 'RawCall' | 'Request' | 'Requests' | 'Rotation' | 'Testnet' | 'Topic' | 'Watch';

export const native: Omit<typeof declared, Classes | 'peek' | 'startTestnet' | 'testnetOptions' | 'topicId'> = {
  VERSION,
  Wakes,
  SecretSchedule,
  startNode,
  listenToLog,
  createTicket: (name) => immediate().createTicket(name),
  generateSecretKey: () => immediate().generateSecretKey() as Content,
  managedTicket: (owner) => immediate().managedTicket(owner),
  nodeId: (key) => immediate().nodeId(key),
  parseOptions: (text) => immediate().parseOptions(String(text)),
  ticketName: (text) => immediate().ticketName(String(text)),
  ticketOwner: (text) => immediate().ticketOwner(text),
  ticketIsInvitation: (text) => immediate().ticketIsInvitation(text),
  ticketFromSecret: (name, secret) => polled(whenLoaded(() => new Remote<string>(0, 'ticketFromSecret', String(name), secret))),
  ticketOfPublicTopic: (name) => polled(whenLoaded(() => new Remote<string>(0, 'ticketOfPublicTopic', name))),
  unixMinute: () => Math.floor(Date.now() / 60_000),
  makeRotation: () => {
    throw fault('INVALID_ARGUMENT', 'rotation: a function is given, but a page takes only a SecretSchedule');
  },
  // See `atExit`.
  closeNodes: () => {},
};
