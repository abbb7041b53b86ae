// What a page needs around it, on loopback: a web server, iroh's relay, a testnet, the gateway and members in Python.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import * as http from 'node:http';
import * as https from 'node:https';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import sirv from 'sirv';

export const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
export const PACKAGE = process.env.DTT_WEB_PACKAGE ?? join(ROOT, 'target/web/package');
export const scratch = mkdtempSync(join(tmpdir(), 'dtt-web-'));

const children = [];
process.on('exit', () => {
  // Nothing can wait for them here, so none gets time to shut down.
  for (const child of children) child.kill('SIGKILL');
  rmSync(scratch, { recursive: true, force: true });
});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));

/** A process that ends with this one. */
export function start(program, ...words) {
  const child = spawn(program, words, { stdio: ['pipe', 'pipe', 'inherit'] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  children.push(child);
  child.line = async () => (await lines.next()).value ?? Promise.reject(new Error(`${program} ${words[0]} has ended`));
  return child;
}

export async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server.address().port;
}

/** The relay does not tell which port it got, and has to get the same one after a restart. */
export async function freePort() {
  const server = createServer();
  return listen(server).finally(() => server.close());
}

export function certificate() {
  const folder = mkdtempSync(join(scratch, 'tls-'));
  const [cert, key] = ['cert.pem', 'key.pem'].map((name) => join(folder, name));
  const words = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=dtt -addext subjectAltName=IP:127.0.0.1';
  execFileSync('openssl', [...words.split(' '), '-addext', 'basicConstraints=critical,CA:FALSE', '-keyout', key, '-out', cert], {
    stdio: 'ignore',
  });
  return { cert, key };
}

/** Waits until a process listens on a port. */
export async function listening(child, port) {
  for (; child.exitCode === null; await setTimeout(50)) {
    const socket = connect(port, '127.0.0.1');
    if (await once(socket, 'connect').catch(() => false)) return socket.destroy();
  }
  throw new Error(`${child.spawnargs.join(' ')} has ended`);
}

/** `settings`: further lines of its configuration. */
export async function startRelay(tls, settings = '') {
  const port = await freePort();
  const file = join(scratch, `relay-${port}.toml`);
  const secure =
    tls &&
    `[tls]\nhttps_bind_addr = "127.0.0.1:${port}"\ncert_mode = "Manual"\nmanual_cert_path = "${tls.cert}"\nmanual_key_path = "${tls.key}"`;
  writeFileSync(file, `http_bind_addr = "127.0.0.1:${tls ? 0 : port}"\nenable_metrics = false\n${settings}\n${secure ?? ''}\n`);
  let child;
  const relay = {
    url: `${tls ? 'https' : 'http'}://127.0.0.1:${port}`,
    stop: () => child.kill('SIGKILL') && once(child, 'exit'),
    async start() {
      // It logs each of a browser's idle HTTP connections as an error.
      child = start('env', 'RUST_LOG=off', 'iroh-relay', '--config-path', file);
      await listening(child, port);
      return relay;
    },
  };
  return relay.start();
}

/** Serves a folder, the package as /dtt-web, and `options` as /options.json. Returns the URL. `intercept` may answer first. */
export async function serve(folder, options, { tls, intercept } = {}) {
  const [own, library] = [folder, join(PACKAGE, 'dist')].map((it) => sirv(it));
  const respond = (request, response) => {
    if (intercept?.(request, response)) return;
    if (request.url === '/options.json') response.end(JSON.stringify(options));
    else if (request.url.startsWith('/dtt-web/')) library(Object.assign(request, { url: request.url.slice('/dtt-web'.length) }), response);
    else own(request, response);
  };
  const server = tls
    ? https.createServer({ cert: readFileSync(tls.cert), key: readFileSync(tls.key) }, respond)
    : http.createServer(respond);
  return `${tls ? 'https' : 'http'}://127.0.0.1:${await listen(server)}/`;
}

/** Returns the relay, what starts a member, and a page's options. */
export async function startServices(...gatewayOptions) {
  const relay = await startRelay();
  const bootstrap = await start('python', '-m', 'dtt', 'testnet', '4').line();
  const gateway = await start('python', '-m', 'dtt', 'gateway', '--bootstrap', bootstrap, '--port', '0', ...gatewayOptions).line();
  const member = (script, options = '', ...words) =>
    start('python', '-u', join(ROOT, script), bootstrap, `relays=${relay.url}\n${options}`, ...words);
  return { relay, member, options: { relays: [relay.url], addressLookups: 'disabled', gateway } };
}
