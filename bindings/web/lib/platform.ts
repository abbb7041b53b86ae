// What a browser has in place of Node.js's `platform.ts`.

/** `Uint8Array<ArrayBuffer>`, which the DOM's functions take. This form also works before TypeScript 5.7. */
export type Content = ReturnType<Uint8Array['slice']>;

export const isMainThread = true;

export const fileURLToPath = (url: string): string => url;

export const isNativeError = (thrown: unknown): boolean => Object.prototype.toString.call(thrown) === '[object Error]';

/** A page lives as long as its tab. */
export function keepAlive(_keeps: boolean): void {}

/** Every call waits for a message of the Worker, so the event loop has had its turn. */
export async function turn(): Promise<void> {}

/** A page has one realm, so the function keeps nothing else in memory. */
export const weakly = (call: () => void): (() => void) => call;

export function repeat(call: () => void, interval: number): () => void {
  const timer = setInterval(call, interval);
  return () => clearInterval(timer);
}

/** Importing adds no listener. `leaving.ts` does this job from the first node on. */
export function atExit(_call: (hasFailed: boolean) => void): void {}

/** A page gets no Ctrl-C. */
export function letInterruptKill(): void {}

export function onInterrupt(_call: () => void): () => void {
  return () => {};
}

export function warnOfLine(text: string, target: string): void {
  console.warn(`${target}: ${text}`);
}

export function warn(error: Error): void {
  console.warn(error);
}
