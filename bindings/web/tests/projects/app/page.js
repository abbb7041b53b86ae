'use client';

import { Node, Ticket } from 'dtt-web';
import { useEffect } from 'react';
import options from '../options.json';

export default function Page() {
  useEffect(() => {
    const unmounted = new AbortController();
    const started = Node.start({ ...options, signal: unmounted.signal });
    const greet = async (node) => {
      const topic = await node.join(new Ticket(location.hash.slice(1)));
      await topic.joined();
      await topic.broadcast('hello');
    };
    started.then(greet).catch((error) => unmounted.signal.aborted || reportError(error));
    return () => {
      unmounted.abort();
      started.then((node) => node.close()).catch(() => {});
    };
  }, []);
  // The server renders this too.
  return <p>{Ticket.create('Rendered').name}</p>;
}
