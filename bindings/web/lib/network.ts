// Watches the engine's requests and WebSockets. A browser reports each failure alike, so this finds out the cause. It also notices when
// a lost relay is back.

/** Milliseconds between the probes of a lost relay. */
const PROBE_INTERVAL = 1000;
/** Milliseconds for a probe's answer. Probes overlap, so a slow network still gets one through. */
const PROBE_TIMEOUT = 5000;
/** A relay sends a challenge, and then its verdict. */
const HANDSHAKE_MESSAGES = 2;

/** A relay of one of the page's nodes. The engine asks only those for `/ping`. */
interface Relay {
  /** Its WebSockets that are open. */
  sockets: Set<WebSocket>;
  pingFault?: () => string;
  socketFault?: string;
  outage?: Outage;
}

interface Outage {
  timer: ReturnType<typeof setInterval>;
  probes: number;
  /** Whether the engine has by now put off its next attempt. */
  hasFailedPing: boolean;
  /** Firefox delays a WebSocket by up to a minute after failed ones. So after one has failed, none is tried until a probe succeeds. */
  hasFailedSocket: boolean;
}

export interface Nodes {
  /** Whether any node is open and not suspended. */
  areActive(): boolean;
  networkChanged(): void;
}

const browserFetch = fetch.bind(globalThis);
/** By origin. The rest of a URL may hold a token. */
const relays = new Map<string, Relay>();
const withPath = new Set<string>();
const forbidden = new Set<string>();
/** The WebSockets that have not finished the handshake with their relay, and what waits for them. */
const connecting = new Set<WebSocket>();
const waiting: (() => void)[] = [];
let gatewayFault: (() => string) | undefined;
let nodes: Nodes;

const originOf = (url: string | URL): string => URL.parse(String(url).replace(/^ws/, 'http'))?.origin ?? '';
const POLICY = 'the content security policy forbids it (connect-src)';

/** Why a request has failed. The browser reports a violated policy later, so the result is a function. */
async function whyFailed(url: URL): Promise<() => string> {
  const options = { method: 'HEAD', mode: 'no-cors', cache: 'no-store', signal: AbortSignal.timeout(PROBE_TIMEOUT) } as const;
  const answers = await browserFetch(url, options).then(Boolean, () => false);
  return () => {
    if (forbidden.has(url.origin)) return POLICY;
    if (answers)
      return `a server answers there, but does not allow the origin ${origin} (CORS); check the path in the URL and in the proxy`;
    const silent = navigator.onLine ? 'no server answers' : 'no server answers (the browser is offline)';
    if (url.protocol === 'https:')
      return `${silent}, or the browser does not trust its certificate; open ${url.origin} in a tab to see which`;
    const isLoopback = /^(localhost|127\.[\d.]+|\[::1\])$/.test(url.hostname);
    return origin.startsWith('https:') && !isLoopback ? 'a page over HTTPS may not use plain HTTP' : silent;
  };
}

async function ping(url: URL, request: Request): Promise<Response> {
  const relay: Relay = relays.get(url.origin) ?? { sockets: new Set() };
  relays.set(url.origin, relay);
  // An answer that comes late says nothing about an outage that began or ended meanwhile.
  const before = relay.outage;
  const fail = (fault: () => string): void => {
    if (relay.outage !== before) return;
    relay.pingFault = fault;
    if (relay.sockets.size === 0) lose(url.origin, relay).hasFailedPing = true;
  };
  const response = await browserFetch(request, { cache: 'no-store' }).catch(async (error) => {
    fail(request.signal.aborted ? () => 'it does not answer' : await whyFailed(url));
    throw error;
  });
  if (response.status >= 500) fail(() => `it answers /ping with ${response.status}; the relay behind the proxy may be down`);
  else {
    relay.pingFault = response.ok
      ? undefined
      : () => `it answers /ping with ${response.status}; a proxy has to pass on both /ping and /relay`;
    const outage = endOutage(relay);
    if (response.ok && outage && (outage.hasFailedPing || outage.probes > 1)) nodes.networkChanged();
  }
  return response;
}

function lose(at: string, relay: Relay): Outage {
  const probe = (): void => {
    const isServed = [...relays.values()].some((other) => other !== relay && other.sockets.size > 0);
    if (isServed || !nodes.areActive()) return void endOutage(relay);
    if (relay.outage) relay.outage.probes++;
    const url = new URL('/ping', at);
    // `ping` has noted the failure.
    ping(url, new Request(url, { signal: AbortSignal.timeout(PROBE_TIMEOUT) })).catch(() => {});
  };
  relay.outage ??= { timer: setInterval(probe, PROBE_INTERVAL), probes: 0, hasFailedPing: false, hasFailedSocket: false };
  return relay.outage;
}

function endOutage(relay: Relay): Outage | undefined {
  const { outage } = relay;
  clearInterval(outage?.timer);
  relay.outage = undefined;
  return outage;
}

async function watchedFetch(given: RequestInfo | URL, options?: RequestInit): Promise<Response> {
  const request = new Request(given, options);
  const url = new URL(request.url);
  if (url.pathname === '/ping') return ping(url, request);
  return browserFetch(request).catch(async (error) => {
    if (url.pathname.includes('/v1/items/') && !request.signal.aborted) gatewayFault = await whyFailed(url);
    throw error;
  });
}

function settle(socket: WebSocket): void {
  if (connecting.delete(socket) && connecting.size === 0) for (const call of waiting.splice(0)) call();
}

/** Calls back when each WebSocket is either usable or has failed. */
export function whenSettled(call: () => void): void {
  if (connecting.size === 0) call();
  else waiting.push(call);
}

class WatchedSocket extends WebSocket {
  readonly #end: () => void;

  constructor(url: string | URL, protocols?: string | string[]) {
    const at = originOf(url);
    const relay = relays.get(at);
    if (relay?.outage?.hasFailedSocket) throw new DOMException('the relay is away', 'NetworkError');
    super(url, protocols);
    connecting.add(this);
    let [hasEnded, received] = [false, 0];
    const count = (): void => {
      if (++received < HANDSHAKE_MESSAGES) return;
      this.removeEventListener('message', count);
      settle(this);
    };
    this.addEventListener('message', count);
    this.#end = () => {
      settle(this);
      if (!relay || hasEnded) return;
      hasEnded = true;
      const wasOpen = relay.sockets.delete(this);
      relay.socketFault = wasOpen
        ? 'it has closed the WebSocket; if it needs a token, check the one in its URL'
        : 'it answers /ping, but no WebSocket opens at /relay; a proxy has to pass that on with the headers Upgrade and Connection';
      lose(at, relay).hasFailedSocket ||= !wasOpen;
    };
    this.addEventListener('open', () => {
      relay?.sockets.add(this);
      if (relay) relay.socketFault = undefined;
    });
    this.addEventListener('close', this.#end);
  }

  /** Without a network, the event comes much later. */
  override close(code?: number, reason?: string): void {
    super.close(code, reason);
    this.#end();
  }
}

/** Call it before the engine makes a request. */
export function watchNetwork(of: Nodes): void {
  nodes = of;
  Object.assign(globalThis, { fetch: watchedFetch, WebSocket: WatchedSocket });
  addEventListener('securitypolicyviolation', (event) => forbidden.add(originOf((event as SecurityPolicyViolationEvent).blockedURI)));
}

/** Notes the value of a node's option `relays`. */
export function noteRelays(option: unknown): void {
  for (const text of String(option).split(',')) if ((URL.parse(text)?.pathname ?? '/') !== '/') withPath.add(originOf(text));
}

/** Adds the cause to the engine's text of a failed join. */
export function explain(message: string): string {
  if (message.endsWith('cannot be used: it cannot be reached') && gatewayFault) return `${message}: ${gatewayFault()}`;
  if (!message.includes("no relay takes this page's connection")) return message;
  const causes = [...relays].map(([at, relay]) => {
    const cause = forbidden.has(at) ? POLICY : (relay.pingFault?.() ?? relay.socketFault ?? 'it has not answered yet');
    return `; ${at}: ${cause}${withPath.has(at) ? ' (the path in its URL is ignored: a relay serves /relay and /ping)' : ''}`;
  });
  return message + causes.join('');
}
