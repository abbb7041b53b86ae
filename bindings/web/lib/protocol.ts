// The messages between the page and the Worker. An object of the engine has the number of the call that made it; 0 is the module.

import type { LogLine } from './binding.js';

export type ToWorker =
  | { type: 'start'; module: WebAssembly.Module }
  | { type: 'call'; id: number; target: number; method: string; parameters: unknown[] }
  | { type: 'cancel' | 'free'; id: number }
  | { type: 'leave'; revokeWhenConnected: string };

export interface Failure {
  code: string;
  message: string;
}

export type FromWorker =
  | { type: 'done'; id: number; value?: unknown; failure?: Failure }
  | { type: 'snapshot'; id: number; value: unknown }
  | { type: 'log'; line: LogLine }
  | { type: 'panic'; text: string };
