// The driver of Node.js and of the browser: see ../README.md.

import { createInterface } from 'node:readline';
import {
  type CancelableRequest,
  DttError,
  type ErrorCode,
  type Event,
  type Events,
  HandlerBusyError,
  type Member,
  Node,
  parseOptions,
  type Removal,
  SecretKey,
  SecretSchedule,
  Testnet,
  Ticket,
  type Topic,
  type Value,
} from 'dtt';

const ROLES = ['reader', 'writer', 'admin'] as const;

const codes: Partial<Record<ErrorCode, number>> = {
  DTT_INVALID_ARGUMENT: 1,
  DTT_TOO_LARGE: 2,
  DTT_CLOSED: 3,
  DTT_TIMEOUT: 4,
  DTT_BIND: 5,
  DTT_REFUSED: 10,
  DTT_NOT_A_MEMBER: 11,
  DTT_UNSUPPORTED: 12,
  DTT_BUSY: 13,
  DTT_LOST: 14,
  DTT_SYSTEM: 109,
};

const testnet = await Testnet.start({ nodes: 2 });
const nodes: Record<string, Node> = {};
const topics: Record<string, Topic> = {};
const queues: Record<string, Events> = {};
/** They keep their requests, so the garbage collector frees nothing. */
const calls: { request: CancelableRequest; resume: (verdict: Buffer | Error) => void }[] = [];

const say = (...words: unknown[]): unknown => process.stdout.write(`${words.join(' ')}\n`);
const bytes = (hex: string): Buffer => Buffer.from(hex, 'hex');
const hex = (content: Uint8Array): string => Buffer.from(content).toString('hex');

const handler = (kind: string) => async (request: CancelableRequest) => {
  const call = calls.length;
  const verdict = await new Promise<Buffer | Error | undefined>((resume) => {
    calls.push({ request, resume });
    say(0, 'asked', call, request.author, hex(request.content));
    if (kind !== 'cancelable') return;
    if (request.signal.aborted) resume(undefined);
    request.signal.addEventListener('abort', () => resume(undefined));
  });
  say(0, verdict ? 'resumed' : 'canceled', call);
  if (verdict instanceof Error) throw verdict;
  return verdict ?? Promise.reject(request.signal.reason);
};

function tell(id: string, event: Event): void {
  if (event.type === 'received') {
    const sent = [event.session, event.sentAt?.getTime(), event.deliveredFrom];
    const flags = [event.signed, event.replayed, event.late ?? false, event.direct, event.neighborsOnly];
    say(id, 'item message', event.author, event.number, event.cursor, hex(event.content), ...sent, ...flags);
  }
  if (event.type === 'lagged') say(id, 'item lagged', event.missed);
  if (event.type === 'missed') say(id, 'item missed', event.count, event.author, event.first, event.session);
}

function tellState(id: string, event: Event): void {
  if (event.type === 'neighborUp') say(id, 'item up', event.peer);
  if (event.type === 'neighborDown') say(id, 'item down', event.peer);
  if (event.type === 'stateChanged') say(id, 'item state', event.state === 'joined');
  if (event.type === 'historyEnd') say(id, 'item history_end');
  if (event.type === 'keyInUse') say(id, 'item key_in_use');
}

const tellMember = (id: string, kind: string, member: Member): unknown =>
  say(id, 'item', kind, member.id, member.nick, Buffer.from(member.status), member.since?.getTime());

const text = (word: string): string => bytes(word).toString().replaceAll('\ufffd', '\ud800');

const tellValue = (id: string, { key, content, author, sentAt, replayed }: Value): unknown =>
  say(id, 'item', hex(Buffer.from(key)), content ? hex(content) : 'deleted', author, sentAt.getTime(), replayed ?? false);

const report = ({ kept, isPending, unanswered }: Removal): string => [kept, isPending, ...unanswered].join();

/** Handles a topic's messages as the manual teaches, and fails at the one with this content. */
async function consume(id: string, topic: Topic, failing: Buffer): Promise<void> {
  const failure = new Error('the handler has failed');
  try {
    for await (const event of topic) {
      if (event.type !== 'received') continue;
      const fails = failing.equals(Buffer.from(event.content));
      if (!fails && event.cursor !== undefined) await topic.commit(event.cursor);
      tell(id, event);
      if (fails) throw failure;
    }
  } catch (error) {
    if (error !== failure) throw error;
  }
}

async function save(id: string, events: Events, topic: Topic, folder: string, count: number): Promise<void> {
  let left = count;
  for await (const event of events) {
    const file = await topic.savePiece(event, folder);
    if (file) say(id, 'item piece', hex(file.note), file.size, file.saved, file.path);
    else if (event.type === 'received') say(id, 'item none');
    if (event.type === 'received' && --left === 0) break;
  }
}

async function execute(id: string, verb: string, words: string[], signal: AbortSignal): Promise<unknown> {
  const [name, first, second, third] = words;
  const topic = topics[name];
  switch (verb) {
    case 'node':
      nodes[name] = await Node.start(parseOptions(first, testnet.nodeOptions));
      return nodes[name].id;
    case 'keyed': {
      const secretKey = second ? new SecretKey(bytes(second)) : SecretKey.generate();
      nodes[name] = await Node.start({ ...parseOptions(first, Testnet.nodeOptionsFor(testnet.bootstrap)), secretKey });
      return nodes[name].id;
    }
    case 'managed':
      return Ticket.managed(name);
    case 'invite':
      return topic.invite(ROLES[Number(first)], { expires: Number(second) });
    case 'revoke':
      return topic.cancelInvitation(new Ticket(first));
    case 'grant':
      return topic.grant([second, third], ROLES[Number(first)]);
    case 'invite_named':
      return topic.invite(ROLES[Number(first)], { expires: Number(second), name: third });
    case 'grant_named':
      return topic.grant([second], ROLES[Number(first)], { name: third });
    case 'names':
      for (const entry of Object.entries(topic.access().names)) say(id, 'item', ...entry);
      return;
    case 'invitations':
      for (const it of await topic.invitations()) say(id, 'item', it.handle, ROLES.indexOf(it.role), it.name, it.issuer, it.expiresIn);
      return;
    case 'revoke_handle':
      return topic.cancelInvitationByHandle(first);
    case 'remove_with':
      return report(await topic.removeWith(first, second === '0' ? 'reachable' : 'ownerOnly', { timeout: Number(third) }));
    case 'collect':
      return report(await topic.collectHistory(first, second ? [second] : []));
    case 'join_access':
      topics[name] = await nodes[first].join(new Ticket(second), { accessDir: third || undefined, accessSource: words[4] || undefined });
      return;
    case 'join_name':
      topics[name] = await nodes[first].join(second, { secret: third });
      return;
    case 'join_with': {
      const [limit, start, secret] = words.slice(4);
      const rotation = new SecretSchedule();
      const begins = await rotation.change(new Date(Number(start)), secret);
      const timeout = limit ? Number(limit) : undefined;
      topics[name] = await nodes[first].join(new Ticket(second), { delivery: { maxPayload: Number(third) }, timeout, rotation });
      return begins.getTime();
    }
    case 'join_id':
      topics[name] = await nodes[first].join({ id: second }, { secret: third });
      return;
    case 'create_topic':
      topics[name] = await nodes[first].join(Ticket.managed(nodes[first].id));
      return;
    case 'derive':
      return Ticket.fromSecret(name, first);
    case 'public':
      return Ticket.publicTopic(name);
    case 'dial':
      return topic.joinPeers([nodes[first].address]);
    case 'is_closed':
      return nodes[name].closed;
    case 'testnet':
      return (await Testnet.start({ nodes: 2, port: Number(name) })).close();
    case 'drain':
    case 'serve':
      return 'impossible';
    case 'consume':
      return first === 'loop' ? consume(id, topic, bytes(second)) : 'impossible';
    case 'observe':
      for await (const event of queues[name]) tellState(id, event);
      return;
    case 'unsubscribe':
      return queues[name].close();
    case 'first': {
      const watch = topic.watch(text(first));
      for await (const value of watch) {
        tellValue(id, value);
        watch.close();
      }
      return;
    }
    case 'any_with': {
      const wait = words[4] ? Number(words[4]) : undefined;
      const { member, content } = await topic.requestAny(bytes(first), { timeout: Number(second), nick: third, wait });
      return `${member},${hex(content)}`;
    }
    case 'to_neighbors':
      return topic.broadcastNeighbors(bytes(first));
    case 'holders': {
      const sent = await topic.post(bytes(first));
      await topic.confirm(sent, { stores: 0, timeout: 1_200_000 });
      for (const member of await topic.holders(sent)) tellMember(id, 'joined', member);
      return;
    }
    case 'flush':
      return topic.flush();
    case 'delete_log':
      return topic.deleteLog();
    case 'cursor':
      return topic.cursorBefore(Number(first));
    case 'about': {
      const { lookups } = await topic.dhtHealth();
      const what = [topic.id, topic.protocol[1], topic.maxMessageSize, topic.state === 'joined'];
      return [...what, topic.stats().sent, lookups, ...topic.neighbors].join();
    }
    case 'mode': {
      const node = nodes[name];
      await node[first === 'network' ? 'networkChanged' : (first as 'pause' | 'suspend' | 'resume')]();
      return [node.paused, node.suspended, (await node.stats()).topics].join();
    }
    case 'sync':
      return nodes[name].sync({ timeout: Number(first) });
    case 'sync_report': {
      const report = await nodes[name].syncReport({ timeout: Number(first) });
      return [report.outcome, report.keeperAnswered].join();
    }
    case 'stolen':
      return topic.removeStolen(first);
    case 'set':
    case 'delete': {
      const options = { ...(second ? { stores: Number(second) } : {}), timeout: Number(third) };
      if (verb === 'delete') return topic.delete(text(first), options);
      await Promise.all(words.slice(4).map((content) => topic.set(text(first), bytes(content), options)));
      return;
    }
    case 'get': {
      const value = await topic.get(text(first));
      if (value) tellValue(id, value);
      return;
    }
    case 'values':
      for (const [, value] of await topic.values(text(first), second ? { timeout: Number(second) } : { wait: false })) tellValue(id, value);
      return;
    case 'follow':
      for await (const value of topic.watch(text(first))) tellValue(id, value);
      return;
    case 'commit':
      return topic.commit(first);
    case 'unconfirmed':
      for (const it of await topic.unconfirmed(Number(first))) {
        say(id, 'item', it.id.author, it.id.session, it.id.number, hex(it.note), it.size, it.published, it.stored);
      }
      return;
    case 'send_file':
      return topic.sendFile(first, bytes(second));
    case 'save':
      return save(id, queues[name], topics[first], second, Number(third));
    case 'backup':
      return topic.backup(first);
    case 'remove':
      return topic.remove(first);
    case 'access': {
      const { version, owner, hasConflict, members, removed } = first ? await topic.accessAfter(Number(first)) : topic.access();
      const roles = Object.entries(members).map(([key, role]) => `${key}=${ROLES.indexOf(role)}`);
      return [version, owner, hasConflict, ...roles, ...removed].join();
    }
    case 'path': {
      const path = nodes[name].path(first);
      return path ? `${path.relayed},${path.roundTrip}` : 'none';
    }
    case 'stop':
      return nodes[name].close();
    case 'close':
      return topic.close();
    case 'inspect': {
      const ticket = new Ticket(name);
      return [ticket.name, ticket.owner, ticket.isInvitation].join();
    }
    case 'create':
      return Ticket.create();
    case 'ticket':
      return topic.ticket({ addresses: true });
    case 'join': {
      const [nick, status, kind] = words.slice(3).map((word) => word || undefined);
      topics[name] = await nodes[first].join(new Ticket(second), { nick, status, onRequest: kind ? handler(kind) : undefined });
      return;
    }
    case 'joined':
      return topic.joined();
    case 'describe':
      topic.setNick(first);
      return topic.setStatus(second);
    case 'handle':
      return topic.onRequest(handler(first));
    case 'members':
      for (const member of await topic.members()) tellMember(id, 'joined', member);
      return;
    case 'watch':
      for await (const { type, member } of topic.memberChanges()) tellMember(id, type.replace('member', '').toLowerCase(), member);
      return;
    case 'broadcast':
      await Promise.all(words.slice(1).map((content) => topic.broadcast(bytes(content))));
      return;
    case 'confirm':
      await topic.confirm(await topic.broadcast(bytes(first)), { ...(second ? { stores: Number(second) } : {}), timeout: Number(third) });
      return;
    case 'subscribe':
      queues[name] = topics[first].events({ after: second || undefined });
      return;
    case 'stored':
      queues[name] = topics[first].storedAfter(second);
      return;
    case 'read':
      for (let left = Number(first); left > 0;) {
        const { done, value } = await queues[name].next({ signal });
        if (done) break;
        tell(id, value);
        if (value.type === 'received') left--;
      }
      return;
    case 'page':
      for (const entry of await topic.storedBefore(first || undefined, Number(second))) tell(id, entry);
      return;
    case 'request':
      return hex(await topic.request(first, bytes(second), { timeout: Number(third), signal }));
    case 'any': {
      const { member, content } = await topic.requestAny(bytes(first), { timeout: Number(second), signal });
      return `${member},${hex(content)}`;
    }
    case 'end':
      // A call in flight keeps the process running.
      if (name === 'return') return 'impossible';
      if (name === 'exit') setImmediate(() => process.exit(0));
      else process.on('SIGTERM', () => process.exit(0));
      return;
    case 'busy':
      return calls[Number(name)].resume(new HandlerBusyError());
    case 'answer':
      return calls[Number(name)].resume(bytes(first));
    case 'refuse':
      return calls[Number(name)].resume(new DttError('DTT_REFUSED', first));
    case 'fail':
      return calls[Number(name)].resume(new Error(first));
    default:
      throw new Error(`unknown command ${verb}`);
  }
}

const controllers: Record<string, AbortController> = {};
for await (const line of createInterface({ input: process.stdin })) {
  const [id, verb, ...words] = line.split(' ');
  if (verb === 'cancel') {
    controllers[id].abort();
    continue;
  }
  controllers[id] = new AbortController();
  const { signal } = controllers[id];
  execute(id, verb, words, signal).then(
    (value) => say(id, 'ok', value),
    (error) => {
      if (signal.aborted && error === signal.reason) say(id, 'canceled');
      else if (error instanceof DttError) say(id, 'error', codes[error.code] ?? 0, error.written, error.logLocked, error.refusal, error);
      else say(id, 'error', 0, false, false, '', error);
    },
  );
}
await testnet.close();
