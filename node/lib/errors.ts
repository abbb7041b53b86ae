import { codes } from './codes.js';
import { isNativeError } from './platform.js';

/** Why a call failed. */
export type ErrorCode = (typeof codes)[number];

const known = new Set<string>(codes);

/** An error of dtt. Its `code` never changes its meaning; its message is for people. */
export class DttError extends Error {
  static {
    Object.defineProperty(DttError.prototype, 'name', { value: 'DttError', configurable: true, writable: true });
  }

  readonly code: ErrorCode;
  /** Whether `set` or `delete` has written although the code is `DTT_TIMEOUT`. Only the confirmation of its `stores` is missing then. */
  readonly written: boolean;
  /**
   * Whether a join has failed because another process has the topic's log open, or a start because another node runs on the `dir`.
   * The option `log.lock_wait` lets both wait for that.
   */
  readonly logLocked: boolean;
  /** Why the call was refused, as a fixed name such as `removed` or `invitation_expired`. Later versions may have more names. */
  readonly refusal: string | undefined;

  constructor(code: ErrorCode, message: string, options?: { cause?: unknown; written?: boolean; logLocked?: boolean; refusal?: string }) {
    super(message, options);
    this.code = code;
    this.written = options?.written ?? false;
    this.logLocked = options?.logLocked ?? false;
    this.refusal = options?.refusal;
  }
}

/** A handler throws this to answer `DTT_BUSY`. That promises that it has not acted, so `requestAny` tries another member. */
export class HandlerBusyError extends Error {
  override name = 'HandlerBusyError';
}

/** Refuses a text with a lone surrogate, which the native half would replace. Anything but a text passes. */
export function wellFormed<T>(argument: string, given: T): T {
  if (typeof given !== 'string' || !/\p{Surrogate}/u.test(given)) return given;
  throw new DttError('DTT_INVALID_ARGUMENT', `${argument}: the text has a lone surrogate, so it has no form in UTF-8`);
}

/** `instanceof` alone misses errors of another realm. Under jest, that is every error of the native half. */
export function isError(thrown: unknown): thrown is Error {
  return isNativeError(thrown) || thrown instanceof Error;
}

/** The error for what the native half has thrown. */
function of(thrown: unknown): unknown {
  if (!isError(thrown) || thrown instanceof DttError || !('code' in thrown)) return thrown;
  if (thrown.code === 'UNCONFIRMED') return new DttError('DTT_TIMEOUT', thrown.message, { written: true });
  if (thrown.code === 'LOG_LOCKED') return new DttError('DTT_INVALID_ARGUMENT', thrown.message, { logLocked: true });
  const refusal = /^REFUSED:(.+)/.exec(String(thrown.code))?.[1];
  if (refusal) return new DttError('DTT_REFUSED', thrown.message, { refusal });
  const code = `DTT_${String(thrown.code)}`;
  return known.has(code) ? new DttError(code as ErrorCode, thrown.message) : new TypeError(thrown.message);
}

/** Calls the native half, and turns its errors into those of this package. */
export function checked<T>(call: () => T): T {
  try {
    return call();
  } catch (thrown) {
    throw of(thrown);
  }
}
