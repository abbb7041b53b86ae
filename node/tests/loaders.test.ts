// The package under test runners and bundlers, which load it in ways of their own.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { compileFunction, createContext } from 'node:vm';
import type * as dtt from 'dtt';

const require = createRequire(import.meta.url);
const dist = dirname(require.resolve('dtt'));

/** Loads the package as jest does: in a realm of its own, with the built-in modules and the native library of this one. */
function load(folder: string | undefined, builtIn: (name: string) => unknown = require): typeof dtt {
  const parsingContext = createContext({ process, Buffer });
  const modules = new Map<string, object>();
  const inRealm = (name: string): unknown => {
    if (!name.startsWith('./')) return builtIn(name);
    if (!modules.has(name)) {
      const exports = {};
      modules.set(name, exports);
      const source = readFileSync(join(dist, name), 'utf8');
      compileFunction(source, ['exports', 'require', '__dirname'], { parsingContext })(exports, inRealm, folder);
    }
    return modules.get(name);
  };
  return inRealm('./index.js') as typeof dtt;
}

test('errors keep their class and code in another realm', () => {
  const { DttError, Ticket } = load(dist);
  assert.throws(
    () => new Ticket('nonsense'),
    (error) => error instanceof DttError && error.code === 'DTT_INVALID_ARGUMENT',
  );
});

test('a bundle says that the package has to be external', () => {
  assert.throws(() => load(join(dist, 'out/bundle')), /--external:dtt/);
  // An ES module has neither __dirname nor require.
  assert.throws(() => load(undefined, assert.fail), /--external:dtt/);
});
