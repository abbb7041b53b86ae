import { checked, wellFormed } from './errors.js';
import { type Bytes, native, type Slot } from './native.js';
import type { DhtOptions } from './options.js';
import { handle, type RotationFunction, type SecretSchedule } from './rotation.js';
import { place, type Ticket } from './secrets.js';
import { pairs } from './settings.js';
import type { Waiting } from './topic.js';
import { call } from './waits.js';

/** The id of the topic of protocol version 1 with this name. */
export function topicId(name: Bytes): string {
  return checked(() => native.topicId(wellFormed('name', name)));
}

export interface PeekOptions extends Waiting {
  /** Nobody can find a version 2 topic without it. So a name alone means a topic of protocol version 1, whose values are only counted. */
  secret?: Bytes;
  /** The version of a topic that is given by its name and secret: `v2` by default. */
  protocol?: 'v1' | 'v2';
  rotation?: SecretSchedule | RotationFunction;
  /** How the DHT is reached. */
  dht?: DhtOptions;
  /** The Unix minutes of the slots. By default, they are those in which members look now. */
  minutes?: readonly number[];
}

/** Reads the slots of a topic without joining it, newest first. The topic is given as for `Node.join`. */
export async function peek(given: Bytes | { id: string } | Ticket, options: PeekOptions = {}): Promise<Slot[]> {
  const { secret, protocol, rotation, dht, minutes, signal } = options;
  wellFormed('secret', secret);
  const rotates = rotation && (await handle(rotation));
  return call(() => native.peek(place(given), secret, pairs({ protocol, dht }), rotates, minutes && [...minutes]), signal);
}
