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
 * Answers a request. To refuse with a text, it throws `new DttError('DTT_REFUSED', text)`. Anything else that it throws gives the member
 * `DTT_REFUSED` too, but goes only to this process, as a warning.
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
    send(request, await handler(given as CancelableRequest));
  } catch (thrown) {
    if (thrown instanceof HandlerBusyError) return request.refuseAsBusy();
    if (isDeliberateRefusal(thrown)) return request.refuse(thrown.message);
    // The text may hold a password or a path.
    request.refuse('the handler has failed');
    const error = isError(thrown) ? thrown : new Error(String(thrown));
    const isAbort = controller?.signal.aborted && (thrown === controller.signal.reason || error.name === 'AbortError');
    if (!isAbort) warn(error);
  } finally {
    isDone = true;
    stop?.();
  }
}

/** The member learns why an answer is too large, or is no answer at all. Those errors are this package's own. */
function send(request: Asked, answer: Bytes): void {
  try {
    checked(() => request.answer(wellFormed('answer', answer)));
  } catch (thrown) {
    if (!isError(thrown)) throw thrown;
    request.refuse(thrown.message);
    warn(thrown);
  }
}

/** Only a `DTT_REFUSED` of the library has a reason. Its text was meant for this node. */
function isDeliberateRefusal(thrown: unknown): thrown is DttError {
  return thrown instanceof DttError && thrown.code === 'DTT_REFUSED' && thrown.refusal === undefined;
}
