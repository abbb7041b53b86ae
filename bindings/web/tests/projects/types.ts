// This compiles with the DOM's types alone.

import { Node, parseOptions, SecretKey, SecretSchedule, storedKey, Ticket } from 'dtt-web';

const node = await Node.start({ relays: ['https://example.org'], gateway: '/dht', secretKey: await storedKey(), lan: false });
await Node.start(parseOptions('light=true'));
const ticket = Ticket.create();
const topic = await node.join(ticket, { rotation: new SecretSchedule(), onRequest: (it) => new Response(it.content).text() });

const contents = [SecretKey.generate().toBytes(), await topic.request('id', new Uint8Array()), (await topic.requestAny('')).content];
for (const member of await topic.members()) contents.push(member.status);
for await (const event of topic) if (event.type === 'received') contents.push(event.content);
for (const content of contents) await crypto.subtle.digest('SHA-256', content);
new Blob(contents);

// @ts-expect-error
Node.start({ dir: 'data' });
// @ts-expect-error
Node.start({ stateDir: 'state' });
// @ts-expect-error
Node.start({ caFile: 'ca.pem' });
// @ts-expect-error
Node.start({ lan: true });
// @ts-expect-error
Node.start({ relays: 'disabled' });
// @ts-expect-error
Node.start({ bindAddresses: ['0.0.0.0:0'] });
// @ts-expect-error
Node.start({ dht: { bootstrap: ['router.example:6881'] } });
// @ts-expect-error
Node.start({ dht: { serverMode: true } });
// @ts-expect-error
Node.start({ log: { path: 'log' } });
// @ts-expect-error
node.join(ticket, { log: 'log' });
// @ts-expect-error
node.join(ticket, { rotation: () => new Uint8Array(32) });
