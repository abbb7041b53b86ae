// Tells the members when the page goes away. Otherwise they would list it until its connections time out.

import { post } from './channel.js';

/** Milliseconds for which a page that goes away lets its Worker send. Nothing else keeps a Worker running. */
const LEAVE_WAIT = 150;
/** Firefox closes a page's WebSockets when a navigation begins. The page waits this many milliseconds at most for the new ones. */
const RECONNECT_WAIT = 1000;

const nodes = new Set<object>();

/**
 * Blocks until the URL is revoked, or the time is over. Firefox serves a Worker's WebSockets on the page's thread, and goes on with that
 * during a synchronous request. Chromium needs no such help, and refuses the request.
 */
function requestUntilRevoked(url: string, end: number): void {
  try {
    while (performance.now() < end) {
      const request = new XMLHttpRequest();
      request.open('GET', url, false);
      request.send();
    }
  } catch {
    // Both a revoked URL and a refusal throw.
  }
  URL.revokeObjectURL(url);
}

function leave(): void {
  if (nodes.size === 0) return;
  // The back button may bring the page back from the browser's cache, with its topics closed. It has to start anew then.
  addEventListener('pageshow', () => location.reload(), { once: true });
  // No message reaches a page that blocks, but it can see that the Worker has revoked a URL.
  const revokeWhenConnected = URL.createObjectURL(new Blob());
  post({ type: 'leave', revokeWhenConnected });
  requestUntilRevoked(revokeWhenConnected, performance.now() + RECONNECT_WAIT);
  const end = performance.now() + LEAVE_WAIT;
  requestUntilRevoked(URL.createObjectURL(new Blob()), end);
  while (performance.now() < end);
}

/** Counts a node as open. Returns what ends that. */
export function leaveWithPage(node: object): () => void {
  nodes.add(node);
  addEventListener('pagehide', leave);
  return () => nodes.delete(node);
}
