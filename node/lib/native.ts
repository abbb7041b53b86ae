// The native half. Private: its names may change with every version.

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type * as declared from './binding.js';
import { BUNDLED } from './bundled.js';

export type * from './binding.js';

/** An option's key in the engine's table, and its value. */
export type Pair = [key: string, value: declared.OptionValue];
/** Bytes, or a text, which stands for its bytes in UTF-8. */
export type Bytes = string | Uint8Array;
/** A topic's name, the id of a topic of protocol version 1, or a ticket's text. */
export type Place = Bytes | { id: string } | { ticket: string };

/** Something to take. `undefined` means that there is nothing now, and that the wait with this number ends when there is. */
export interface Source<T> {
  take(wakes: declared.Wakes, number: number): T[] | undefined;
}

type Native = typeof declared;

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
