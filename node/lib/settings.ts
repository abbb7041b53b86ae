// Options on their way from and to the engine, which knows them by the keys of its table: `dht.get_timeout`.

import { checked, wellFormed } from './errors.js';
import { native, type Pair } from './native.js';
import type { NodeOptions, TopicOptions } from './options.js';
import { fileURLToPath } from './platform.js';

const snake = (name: string): string => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
const camel = (name: string): string => name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());

/** The groups that can be switched off. */
const switches = new Set(['publisher', 'bubble_merge', 'message_overlap_merge']);

/** The options that name a file or a folder. */
const paths = new Set(['ca_file', 'dir', 'log.path', 'state_dir']);

/** The kind of a value, in whichever realm it was made: `Object`, `URL`, `Map`. */
const kind = (value: unknown): string => Object.prototype.toString.call(value).slice('[object '.length, -1);

export const isUrl = (value: unknown): value is URL => kind(value) === 'URL';

/** The pairs of an object of options. */
export function pairs(options: TopicOptions | NodeOptions, prefix = ''): Pair[] {
  return Object.entries(options).flatMap(([name, value]: [string, unknown]): Pair[] => {
    const key = prefix + snake(name);
    if (value === undefined || value === null) return [];
    if (isUrl(value) && paths.has(key)) return [[key, fileURLToPath(value.href)]];
    if (typeof value === 'object' && !Array.isArray(value)) {
      // Such an object has no entries, so the option would be dropped.
      if (!['Object', 'Module'].includes(kind(value))) throw new TypeError(`${key}: a ${kind(value)} is not a value of this option`);
      return pairs(value, `${key}.`);
    }
    for (const entry of [value].flat()) wellFormed(key, entry);
    return [[switches.has(key) && typeof value === 'boolean' ? `${key}.enabled` : key, value as Pair[1]]];
  });
}

/** The object of some pairs. */
export function nested(pairs: Pair[]): NodeOptions {
  const options: Record<string, unknown> = {};
  for (const [key, value] of pairs) {
    const [group, name] = key.split('.') as [string, string?];
    const place = camel(group);
    if (name === undefined || name === 'enabled') options[place] = value;
    else if (options[place] !== false) options[place] = { ...(options[place] as object), [camel(name)]: value };
  }
  return options;
}

/**
 * Returns options with some changed by a text: `key=value` with commas between them, or one on each line, with the keys of
 * docs/options.md. A program may read its own environment variable with it: `Node.start(parseOptions(process.env.DTT_CONFIG ?? ''))`.
 */
export function parseOptions(text: string, options: NodeOptions = {}): NodeOptions {
  return nested([...pairs(options), ...checked(() => native.parseOptions(wellFormed('text', text)))]);
}
