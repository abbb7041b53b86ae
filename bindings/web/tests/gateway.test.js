// `dtt gateway`, as an HTTP client sees it.

import assert from 'node:assert/strict';
import { generateKeyPairSync, sign } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { test } from 'node:test';
import { start, startServices } from '../tools/services.js';

const { publicKey, privateKey } = generateKeyPairSync('ed25519');
const path = `/v1/items/${publicKey.export({ type: 'spki', format: 'der' }).subarray(-32).toString('hex')}`;

/** BEP 44's item with the sequence number 1. */
function item(size) {
  const [value, head] = ['v'.repeat(size), Buffer.from([0, 0, 0, 0, 0, 0, 0, 1, size >> 8, size & 255])];
  return Buffer.concat([sign(null, Buffer.from(`3:seqi1e1:v${size}:${value}`), privateKey), head, Buffer.from(value)]);
}

const said = async (response) => `${(await response).status} ${await (await response).text()}`;

test('it listens on loopback, and passes only signed items within the limits', async () => {
  const url = (await startServices()).options.gateway + path;
  const put = (body, query = '') => said(fetch(url + query, { method: 'PUT', body }));
  assert.equal(new URL(url).hostname, '127.0.0.1');
  assert.match(await put(item(997)), /^413 item: 1071 bytes, the limit is 1070/);
  for (const body of [item(5).fill('w', 74), item(5).subarray(1), '']) assert.match(await put(body), /^400 .*not signed/);
  assert.match(await put(item(5), '?salt=00'), /^400 .*not signed/);
  assert.match(await put(item(5), `?salt=${'00'.repeat(65)}`), /^400 salt: 65 bytes, the limit is 64/);
  for (const query of ['?salt=x', `?cas=${'9'.repeat(30)}`]) assert.match(await put(item(5), query), /^400/);
  assert.match(await said(fetch(url.replace('/v1', '/dht/v1'))), /^404 .*remove its own prefix/);
  assert.equal(await said(fetch(url)), '200 ');
  assert.equal(await put(item(996)), '200 ');
  assert.deepEqual(Buffer.from(await (await fetch(url)).arrayBuffer()), item(996));
});

test('it limits the rate of each client, and believes only a proxy who that is', async () => {
  const clients = ['2001:db8::1', '[2001:db8::2]:5000', '192.0.2.1, 2001:db8::3', '192.0.2.1:5000', '192.0.2.1', 'unknown'];
  for (const [options, expected] of [
    [[], [400, 429, 429, 429, 429, 429]],
    [['--behind-proxy'], [400, 429, 429, 400, 429, 400]],
  ]) {
    const url = (await startServices('--rate', '1', ...options)).options.gateway + path;
    for (const [at, client] of clients.entries()) {
      const response = await fetch(url, { method: 'PUT', headers: { 'x-forwarded-for': client } });
      assert.deepEqual([response.status, response.headers.get('access-control-allow-origin')], [expected[at], '*']);
    }
  }
});

/** An item's URL at a gateway whose DHT never answers. */
async function withSilentDht(...environment) {
  const silent = createSocket('udp4').bind(0, '127.0.0.1');
  await once(silent, 'listening');
  const words = `-m dtt gateway --port 0 --rate 100000 --bootstrap 127.0.0.1:${silent.address().port}`;
  return (await start('env', ...environment, 'python', ...words.split(' ')).line()) + path;
}

test('it tells a failure of the DHT from an empty slot', async () => {
  assert.match(await said(fetch(await withSilentDht())), /^502 .*no DHT node answered/);
});

test('readers of one slot share a lookup, and one that times out does not count as empty', async () => {
  const url = await withSilentDht('DTT_CONFIG=dht.request_timeout=1min');
  // With a lookup for each, those beyond 256 would be refused.
  const answers = await Promise.all(Array.from({ length: 300 }, () => said(fetch(url))));
  assert.deepEqual([...new Set(answers)], ['504 dht lookup did not finish within 10000 ms']);
});

test('it refuses what would only queue for the DHT', async () => {
  const url = await withSilentDht('DTT_CONFIG=dht.request_timeout=1min,dht.get_timeout=1min');
  const requests = Array.from({ length: 257 }, (_, at) => said(fetch(`${url}?salt=${1000 + at}`)));
  assert.match(await Promise.any(requests), /^503 256 requests wait/);
});
