import { checked, wellFormed } from './errors.js';
import { type Bytes, native, type Place } from './native.js';
import { call } from './waits.js';

/** A node's secret key: 32 bytes. Whoever has it can act as the node. Printing it does not show it. */
export class SecretKey {
  readonly #bytes: Buffer;

  /** The id of the node with this key. */
  readonly id: string;

  constructor(data: Uint8Array) {
    this.id = checked(() => native.nodeId(data));
    this.#bytes = Buffer.from(data);
  }

  /** A new random key. */
  static generate(): SecretKey {
    return new SecretKey(native.generateSecretKey());
  }

  /** The 32 bytes of the key: a secret. */
  toBytes(): Buffer {
    return Buffer.from(this.#bytes);
  }
}

/**
 * A ticket for a version 2 topic. It lets a program in without the topic's name and secret, and is as secret as the secret. Only
 * `toString` shows it.
 */
export class Ticket {
  readonly #text: string;

  /** The name for people to see. Whoever passes a ticket on can change it. */
  readonly name: string | undefined;

  /** Reads a ticket: a text that begins with `dtt`. */
  constructor(text: string) {
    this.name = checked(() => native.ticketName(text));
    this.#text = text;
  }

  /** The owner's id, if the topic is managed. */
  get owner(): string | undefined {
    return native.ticketOwner(this.#text);
  }

  /** Whether it comes from `Topic.invite`. Only the owner knows whether it can still be used. */
  get isInvitation(): boolean {
    return native.ticketIsInvitation(this.#text);
  }

  /** The ticket of a new managed topic, which only its owner and the keys that it admits can join. */
  static managed(owner: string): Ticket {
    return new Ticket(checked(() => native.managedTicket(owner)));
  }

  /** A ticket of a new topic, which nobody can guess. `name` is for people to see: at most 255 bytes in UTF-8. */
  static create(name?: string): Ticket {
    return new Ticket(checked(() => native.createTicket(wellFormed('name', name))));
  }

  /** The ticket of the topic with this name and secret. */
  static async fromSecret(name: string, secret: Bytes): Promise<Ticket> {
    return new Ticket(await call(() => native.ticketFromSecret(wellFormed('name', name), wellFormed('secret', secret))));
  }

  /** The ticket of the public topic with this name. It has no secret, so whoever knows or guesses the name can read and publish. */
  static async publicTopic(name: Bytes): Promise<Ticket> {
    return new Ticket(await call(() => native.ticketOfPublicTopic(wellFormed('name', name))));
  }

  /** The ticket's text. */
  toString(): string {
    return this.#text;
  }
}

/** What the engine gets for a topic. */
export function place(given: Bytes | { id: string } | Ticket): Place {
  return given instanceof Ticket ? { ticket: given.toString() } : wellFormed('name', given);
}
