// Keys, tickets and options, which a program gets without waiting. Their small module is part of this script.

import { DttError } from './errors.js';
import * as inline from './inline.js';
import { BASE64 } from './packed.js';

let isReady = false;

export function immediate(): typeof inline {
  if (isReady) return inline;
  const text = atob(BASE64);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  try {
    inline.initSync({ module: bytes });
  } catch (cause) {
    const message = `dtt cannot run WebAssembly; a content security policy has to allow 'wasm-unsafe-eval': ${cause}`;
    throw new DttError('DTT_SYSTEM', message, { cause });
  }
  isReady = true;
  return inline;
}
