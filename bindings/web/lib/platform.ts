// What a browser has in place of Node.js's `platform.ts`.

export const isMainThread = true;

export const fileURLToPath = (url: string): string => url;

export const isNativeError = (thrown: unknown): boolean => Object.prototype.toString.call(thrown) === '[object Error]';

/** A page lives as long as its tab. */
export function keepAlive(_keeps: boolean): void {}

/** Every call waits for a message of the Worker, so the event loop has had its turn. */
export async function turn(): Promise<void> {}

export function repeat(call: () => void, interval: number): () => void {
  const timer = setInterval(call, interval);
  return () => clearInterval(timer);
}

export function atExit(call: () => void): void {
  // A page that is kept for the back button is only frozen.
  addEventListener('pagehide', (event) => event.persisted || call());
}

export function warnOfLine(text: string, target: string): void {
  console.warn(`${target}: ${text}`);
}

export function warn(error: Error): void {
  console.warn(error);
}
