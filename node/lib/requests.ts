import { checked, DttError, HandlerBusyError, isError, wellFormed } from './errors.js';
import type { Request as Asked, Bytes, Source } from './native.js';
import { repeat, warn } from './platform.js';
import { until } from './waits.js';

/** How often a handler's `signal` is brought up to date, in milliseconds. */
const SIGNAL_INTERVAL = 100;

/** A request of another member. */
export interface Request {
  /** The member that asks. Its connection proves it. */
  author: string;
  /** What it asks. */
  content: Buffer;
}

/** A request as `onRequest` gets it. */
export interface CancelableRequest extends Request {
  /**
   * Aborts when nobody waits for the answer anymore: the member has timed out, canceled or gone. A handler that ignores it runs to its end,
   * and its answer is dropped.
   */
  readonly signal: AbortSignal;
}

/**
 * Answers a request. The member that asks gets the text of what it throws. Unless that is a `DttError` with the code `DTT_REFUSED`, this
 * process emits it as a warning, too.
 */
export type RequestHandler = (request: Request) => Bytes | Promise<Bytes>;

type Handler = (request: CancelableRequest) => Bytes | Promise<Bytes>;

/** Has a handler answer these requests until the topic closes, or another handler answers them. */
export async function answer(requests: Source<Asked>, handler: Handler): Promise<void> {
  for (;;) {
    const taken = await until((wakes, number) => requests.take(wakes, number));
    if (taken.length === 0) return;
    for (const request of taken) void respond(request, handler);
  }
}

async function respond(request: Asked, handler: Handler): Promise<void> {
  let controller: AbortController | undefined;
  let stop: (() => void) | undefined;
  let isDone = false;
  const check = (): void => {
    if (request.isOpen) return;
    stop?.();
    controller?.abort();
  };
  // Only a handler that reads the signal pays for it.
  const signal = (): AbortSignal => {
    if (!controller) {
      controller = new AbortController();
      if (!isDone) {
        stop = repeat(check, SIGNAL_INTERVAL);
        check();
      }
    }
    return controller.signal;
  };
  try {
    const given = Object.defineProperty({ author: request.author, content: request.content }, 'signal', { get: signal });
    const answer = await handler(given as CancelableRequest);
    checked(() => request.answer(wellFormed('answer', answer)));
  } catch (thrown) {
    if (thrown instanceof HandlerBusyError) return request.refuseAsBusy();
    const error = isError(thrown) ? thrown : new Error(String(thrown));
    request.refuse(error.message || error.name);
    const isRefusal = error instanceof DttError && error.code === 'DTT_REFUSED';
    const isAbort = controller?.signal.aborted && (thrown === controller.signal.reason || error.name === 'AbortError');
    if (!isRefusal && !isAbort) warn(error);
  } finally {
    isDone = true;
    stop?.();
  }
}
