import { Node, Ticket } from 'dtt-web';

const node = await Node.start({ relays: [location.origin], gateway: '/dht' });
const topic = await node.join(new Ticket(location.hash.slice(1)));
await topic.joined({ timeout: 60_000 }); // its error says what is wrong with the relay or the gateway
await topic.broadcast('hello');
for await (const event of topic) {
  if (event.type === 'received') console.log(new TextDecoder().decode(event.content));
}
