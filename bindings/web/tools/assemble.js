// Makes the package's scripts and types, around what wasm-bindgen has written to its dist: assemble.js PACKAGE

import { execFileSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';

const WEB = fileURLToPath(new URL('..', import.meta.url));
/** The public classes are those of the Node.js package. */
const SHARED = 'binding closing codes errors event-types events log node options requests rotation secrets settings statistics topic waits';
/** The options that a page refuses: a declaration as Node.js has it, and the type that is left of it. */
const NARROWED = {
  'options.d.ts': {
    'bootstrap?: readonly string[]': 'never',
    'serverMode?: boolean': 'false',
    'path?: string | URL': 'never',
    "relays?: 'default' | 'disabled' | readonly string[]": "'default' | readonly string[]",
    'bindAddresses?: readonly string[]': 'readonly never[]',
    'dir?: string | URL': 'never',
    'stateDir?: string | URL': 'never',
    'caFile?: string | URL': 'never',
    'lan?: boolean': 'false',
  },
  'node.d.ts': {
    'log?: string | URL | LogOptions': 'LogOptions',
    'rotation?: SecretSchedule | RotationFunction': 'SecretSchedule',
    'accessDir?: string | URL': 'never',
    'accessSource?: string': 'never',
  },
};

const root = process.argv[2];
const [lib, dist] = [join(root, 'lib'), join(root, 'dist')];
const read = (...path) => readFileSync(join(...path), 'utf8');

for (const name of SHARED.split(' ')) {
  const source = read(WEB, `../../node/lib/${name}.ts`).replaceAll('Buffer.from', 'Uint8Array.from');
  writeFileSync(join(lib, `${name}.ts`), source.replace(/\bBuffer\b/g, "import('./platform.js').Content"));
}
cpSync(join(WEB, 'lib'), lib, { recursive: true });
for (const name of ['engine.d.ts', 'inline.d.ts']) cpSync(join(dist, name), join(lib, name));
const packed = { VERSION: JSON.parse(read(root, 'package.json')).version, BASE64: readFileSync(join(dist, 'inline_bg.wasm'), 'base64') };
const constants = Object.entries(packed).map(([name, text]) => `export const ${name}: string = '${text}';\n`);
writeFileSync(join(lib, 'packed.ts'), constants.join(''));
execFileSync(join(WEB, 'node_modules/.bin/tsc'), ['--project', root], { stdio: 'inherit' });

for (const [name, options] of Object.entries(NARROWED)) {
  let types = read(dist, name);
  for (const [declaration, type] of Object.entries(options)) {
    const parts = types.split(` ${declaration};`);
    if (parts.length !== 2) throw new Error(`${name} has "${declaration}" ${parts.length - 1} times, not once`);
    types = parts.join(` ${declaration.split(':')[0]}: ${type};`);
  }
  writeFileSync(join(dist, name), types);
}

// The Worker is one file, so that a bundler only has to copy it.
const worker = join(dist, 'worker.js');
buildSync({ entryPoints: [worker], outfile: worker, allowOverwrite: true, bundle: true, format: 'esm', absWorkingDir: dist });
for (const name of readdirSync(dist)) if (/^(inline_bg|database\.|network\.|engine\.|engine_bg.*ts$)/.test(name)) rmSync(join(dist, name));
