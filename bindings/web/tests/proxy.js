// A reverse proxy that a test can break for pages, while it goes on serving native members.

import { createServer, request as forward, ServerResponse } from 'node:http';
import { connect } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { listen } from '../tools/services.js';

/** A rule that answers in place of the server. */
export function answer(status, type, body) {
  return (_, response) => response.writeHead(status, { 'cache-control': 'no-cache', ...(type && { 'content-type': type }) }).end(body);
}

/** Its `rule` gets each request of a page first, and returns something if it has dealt with it. */
export async function startProxy(target) {
  const { hostname: host, port } = new URL(target);
  const sockets = new Set();
  const isPage = (request) => request.headers['user-agent']?.startsWith('Mozilla');
  const proxy = { upgradeDelay: 0, sentByPages: 0, cutPages: () => [...sockets].map((socket) => socket.destroy()) };
  const server = createServer((request, response) => {
    if (isPage(request) && proxy.rule?.(request, response)) return;
    const { method, url: path, headers } = request;
    const passed = forward({ host, port, method, path, headers, agent: false }, (reply) =>
      reply.pipe(response.writeHead(reply.statusCode, reply.headers)),
    );
    request.pipe(passed).on('error', () => response.destroy());
  });
  server.on('upgrade', async (request, socket) => {
    socket.on('error', () => socket.destroy());
    const response = new ServerResponse(request);
    response.assignSocket(socket);
    if (isPage(request) && proxy.rule?.(request, response)) return socket.end();
    response.detachSocket(socket);
    await setTimeout(proxy.upgradeDelay);
    const far = connect({ port, host, noDelay: true }).on('error', () => far.destroy());
    const headers = Object.entries(request.headers).map(([name, value]) => `${name}: ${value}\r\n`);
    far.write(`GET ${request.url} HTTP/1.1\r\n${headers.join('')}\r\n`);
    socket.pipe(far).pipe(socket);
    socket.on('close', () => far.destroy());
    far.on('close', () => socket.destroy());
    if (!isPage(request)) return;
    sockets.add(socket);
    socket.on('data', (bytes) => {
      proxy.sentByPages += bytes.length;
    });
  });
  return Object.assign(proxy, { url: `http://127.0.0.1:${await listen(server)}` });
}
