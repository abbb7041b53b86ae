import { Node } from 'dtt';

const secret = process.env.SECRET;
if (!secret) throw new Error('set SECRET');

const node = await Node.start();
process.once('SIGINT', () => node.close()); // Ctrl-C: tells the others, and ends the loop below
const topic = await node.join('my-topic', { secret });
await topic.joined(); // waits for the first neighbor
await topic.broadcast(`hello from ${node.id.slice(0, 10)}`);
for await (const event of topic) {
  switch (event.type) {
    case 'received':
      console.log(event.author, event.content.toString());
      break;
    case 'neighborUp':
      console.log('met', event.peer);
      break;
    case 'missed':
      console.log(event.count, 'messages of', event.author, 'were lost');
      break;
    case 'lagged':
      console.log('messages may be missing');
  }
}
