// Runs a command with an npm registry on loopback that has the tarballs of a folder.
//
// usage: node registry.mjs FOLDER COMMAND ...

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';

const [folder, command, ...rest] = process.argv.slice(2);
/** @type {Map<string, string | Buffer>} */
const bodies = new Map();
const server = createServer((request, response) => {
  const body = bodies.get(decodeURIComponent(request.url).slice(1));
  response.writeHead(body ? 200 : 404).end(body);
});
await once(server.listen(0, '127.0.0.1'), 'listening');
const address = `http://127.0.0.1:${server.address().port}/`;

for (const file of readdirSync(folder).filter((name) => name.endsWith('.tgz'))) {
  const manifest = JSON.parse(execFileSync('tar', ['-xOf', join(folder, file), 'package/package.json']));
  const { name, version } = manifest;
  assert(!bodies.has(name), `two packages are named ${name}`);
  const versions = { [version]: { ...manifest, dist: { tarball: address + file } } };
  bodies.set(name, JSON.stringify({ name, 'dist-tags': { latest: version }, versions }));
  bodies.set(file, readFileSync(join(folder, file)));
}

const env = { ...process.env, npm_config_registry: address, npm_config_noproxy: '127.0.0.1' };
const [code] = await once(spawn(command, rest, { env, stdio: 'inherit' }), 'exit');
process.exit(code ?? 1);
