// Downloads the engine and starts its Worker. An error names the file, and what the web server has done wrong.

import { DttError } from './errors.js';
import type { FromWorker, ToWorker } from './protocol.js';

/** A classic script knows its own address only while it first runs. */
const script = (globalThis.document?.currentScript as HTMLScriptElement | null | undefined)?.src;

const HINT = "if a bundler has built this page, it has to put dtt-web's worker.js and engine_bg.wasm beside the bundle";

function locate(): { engine: URL; worker: URL } {
  try {
    // Bundlers look for exactly this form. Next.js turns it into a path without an origin.
    const [engine, worker] = [new URL('./engine_bg.wasm', import.meta.url), new URL('./worker.js', import.meta.url)];
    return { engine: new URL(String(engine), location.href), worker: new URL(String(worker), location.href) };
  } catch {
    // A bundle that is a classic script has no `import.meta`.
    const base = script || location.href;
    return { engine: new URL('engine_bg.wasm', base), worker: new URL('worker.js', base) };
  }
}

const cannotLoad = (url: URL, why: string, cause?: unknown): DttError =>
  new DttError('DTT_SYSTEM', `dtt cannot load ${url}: ${why}`, { cause });

async function download(url: URL, options: RequestInit): Promise<Response> {
  const response = await fetch(url, options).catch((cause) => {
    const cors = url.origin === location.origin ? '' : `, or does not allow the origin ${location.origin} (Access-Control-Allow-Origin)`;
    throw cannotLoad(url, `the server cannot be reached${cors}`, cause);
  });
  if (!response.ok) throw cannotLoad(url, `the server answers ${response.status}${response.status === 404 ? `; ${HINT}` : ''}`);
  if (response.headers.get('content-type')?.startsWith('text/html')) throw cannotLoad(url, `the server answers with a web page; ${HINT}`);
  return response;
}

async function compile(url: URL, options: RequestInit): Promise<WebAssembly.Module> {
  const { body } = await download(url, options);
  // Not every server knows the type that compiling a stream needs.
  return WebAssembly.compileStreaming(new Response(body, { headers: { 'content-type': 'application/wasm' } })).catch((cause) => {
    throw cannotLoad(url, String(cause), cause);
  });
}

/** A browser reports no reason if a Worker does not start. */
async function whyNoWorker(url: URL): Promise<never> {
  const type = (await download(url, { cache: 'reload' })).headers.get('content-type');
  if (!type?.includes('script')) throw cannotLoad(url, `the server gives it the type ${type}, and a Worker needs text/javascript`);
  throw cannotLoad(url, "the browser does not start it; check worker-src in the page's content security policy");
}

/** Resolves when the engine runs in the Worker. `isRetry`: the browser's cache may hold a wrong answer. */
export async function startWorker(signal: AbortSignal, isRetry: boolean): Promise<Worker> {
  if (typeof Worker === 'undefined' || typeof location === 'undefined') {
    throw new DttError('DTT_UNSUPPORTED', 'dtt-web runs its engine only in a browser; on a server, use the package dtt');
  }
  const files = locate();
  const module = await compile(files.engine, { signal, cache: isRetry ? 'reload' : 'default' });
  // A Worker has to come from the page's origin, but it may import from another.
  const stub = files.worker.origin !== location.origin && new Blob([`import ${JSON.stringify(files.worker)}`], { type: 'text/javascript' });
  const url = stub ? URL.createObjectURL(stub) : files.worker.href;
  let worker: Worker | undefined;
  try {
    const first = await new Promise<FromWorker | undefined>((resolve) => {
      worker = new Worker(url, { type: 'module', name: 'dtt' });
      worker.onerror = () => resolve(undefined);
      worker.onmessage = ({ data }: MessageEvent<FromWorker[]>) => resolve(data[0]);
      worker.postMessage({ type: 'start', module } satisfies ToWorker);
    }).catch(() => undefined);
    if (!worker || !first) return await whyNoWorker(files.worker);
    if (first.type === 'panic') throw cannotLoad(files.engine, `${first.text}; it has to be of the same version as ${files.worker}`);
    return worker;
  } catch (error) {
    worker?.terminate();
    throw error;
  } finally {
    if (stub) URL.revokeObjectURL(url);
  }
}
