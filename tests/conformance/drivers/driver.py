"""The Python driver: see ../README.md."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import logging
import signal
import sys
import threading
from datetime import UTC, datetime

import dtt
from dtt._errors import BY_KIND

ROLES: list[dtt.Role] = ["reader", "writer", "admin"]
HISTORIES: list[dtt.KeptHistory] = ["reachable", "owner_only"]
nodes: dict[str, dtt.Node] = {}
topics: dict[str, dtt.Topic] = {}
queues: dict[str, dtt.Events] = {}
verdicts: dict[str, asyncio.Future[bytes]] = {}
calls = itertools.count()


def word_of(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def listed(*parts: object) -> str:
    return ",".join(map(word_of, parts))


def say(*words: object) -> None:
    print(" ".join(map(word_of, words)), flush=True)


async def handler(request: dtt.Request) -> bytes:
    call = str(next(calls))
    verdict: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
    verdicts[call] = verdict
    say(0, "asked", call, request.author, request.content.hex())
    try:
        return await verdict
    finally:
        say(0, "canceled" if verdict.cancelled() else "resumed", call)


def tell(id: str, event: dtt.Event) -> None:
    match event:
        case dtt.Received():
            assert event.sent_at is not None
            message = (event.author, event.number, event.cursor or "", event.content.hex())
            sent = (event.session, round(1000 * event.sent_at.timestamp()), event.delivered_from)
            flags = (event.signed, event.replayed, event.late, event.direct, event.scope == "neighbors")
            say(id, "item message", *message, *sent, *flags)
        case dtt.Lagged():
            say(id, "item lagged", event.missed)
        case dtt.Missed():
            say(id, "item missed", event.count, event.author, event.first, event.session)


def tell_member(id: str, kind: str, member: dtt.Member) -> None:
    since = round(1000 * member.since.timestamp()) if member.since else 0
    say(id, "item", kind, member.id, member.nick, member.status.decode(), since)


def tell_state(id: str, event: dtt.Event) -> None:
    match event:
        case dtt.NeighborUp():
            say(id, "item up", event.peer)
        case dtt.NeighborDown():
            say(id, "item down", event.peer)
        case dtt.StateChanged():
            say(id, "item state", event.state == "joined")
        case dtt.HistoryEnd():
            say(id, "item history_end")
        case dtt.KeyInUse():
            say(id, "item key_in_use")


def text_of(word: str) -> str:
    return bytes.fromhex(word).decode(errors="surrogateescape")


def tell_value(id: str, value: dtt.Value) -> None:
    content = "deleted" if value.content is None else value.content.hex()
    sent_at = round(1000 * value.sent_at.timestamp())
    say(id, "item", value.key.encode().hex(), content, value.author, sent_at, value.replayed)


def report(removal: dtt.Removal) -> str:
    return listed(removal.kept, removal.is_pending, *removal.unanswered)


async def save(id: str, events: dtt.Events, topic: dtt.Topic, folder: str, left: int) -> None:
    async for event in events:
        file = await topic.save_piece(event, folder)
        if file is not None:
            say(id, "item piece", file.note.hex(), file.size, file.saved, file.path or "")
        elif isinstance(event, dtt.Received):
            say(id, "item none")
        left -= isinstance(event, dtt.Received)
        if left == 0:
            break


class HandlerFailed(Exception):
    pass


async def consume_by_loop(id: str, topic: dtt.Topic, failing: bytes) -> None:
    with contextlib.suppress(HandlerFailed):
        async for event in topic:
            if not isinstance(event, dtt.Received):
                continue
            if event.content == failing:
                tell(id, event)
                raise HandlerFailed
            if event.cursor is not None:
                await topic.commit(event.cursor)
            tell(id, event)


async def consume_by_callback(id: str, topic: dtt.Topic, failing: bytes) -> None:
    loop = asyncio.get_running_loop()

    def handle(event: dtt.Event) -> None:
        if not isinstance(event, dtt.Received):
            return
        if event.content != failing and event.cursor is not None:
            asyncio.run_coroutine_threadsafe(topic.commit(event.cursor), loop).result()
        loop.call_soon_threadsafe(tell, id, event)
        if event.content == failing:
            raise HandlerFailed

    def report(failure: threading.ExceptHookArgs) -> None:
        if failure.exc_type is not HandlerFailed:
            threading.__excepthook__(failure)

    threading.excepthook = report
    subscription = topic.subscribe(handle, thread=True)
    while not subscription.closed:
        await asyncio.sleep(0.01)


async def execute(testnet: dtt.Testnet, id: str, words: list[str]) -> object:
    match words:
        case ["node", name, options]:
            nodes[name] = await dtt.Node(testnet.node_config().with_options(options)).start()
            return nodes[name].id
        case ["keyed", name, options, key]:
            secret_key = bytes.fromhex(key) or dtt.SecretKey.generate()
            config = dtt.Testnet.node_config_for(testnet.bootstrap, secret_key=secret_key)
            nodes[name] = await dtt.Node(config.with_options(options)).start()
            return nodes[name].id
        case ["managed", owner]:
            return dtt.Ticket.managed(dtt.NodeId(owner))
        case ["invite", topic, role, expires]:
            return await topics[topic].invite(ROLES[int(role)], int(expires) / 1000)
        case ["revoke", topic, invitation]:
            await topics[topic].cancel_invitation(invitation)
        case ["grant", topic, role, *keys]:
            await topics[topic].grant(map(dtt.NodeId, keys), ROLES[int(role)])
        case ["invite_named", topic, role, expires, name]:
            return await topics[topic].invite(ROLES[int(role)], int(expires) / 1000, name=name)
        case ["grant_named", topic, role, key, name]:
            await topics[topic].grant(dtt.NodeId(key), ROLES[int(role)], name=name)
        case ["names", topic]:
            for named, name in topics[topic].access().names.items():
                say(id, "item", named, name)
        case ["invitations", topic]:
            for it in await topics[topic].invitations():
                say(id, "item", it.handle, ROLES.index(it.role), it.name or "", it.issuer, int(1000 * it.expires_in))
        case ["revoke_handle", topic, handle]:
            await topics[topic].cancel_invitation_by_handle(handle)
        case ["remove_with", topic, key, history, timeout]:
            kept = HISTORIES[int(history)]
            return report(await topics[topic].remove_with(dtt.NodeId(key), kept, int(timeout) / 1000))
        case ["collect", topic, key, keeper]:
            return report(await topics[topic].collect_history(dtt.NodeId(key), [dtt.NodeId(keeper)] if keeper else []))
        case ["join_access", topic, node, ticket, folder, source]:
            topics[topic] = await nodes[node].join(
                dtt.Ticket(ticket), access_dir=folder or None, access_source=dtt.NodeId(source) if source else None
            )
        case ["join_name", topic, node, name, secret]:
            topics[topic] = await nodes[node].join(name, secret=secret)
        case ["derive", name, secret]:
            return dtt.Ticket.from_secret(name, secret)
        case ["public", name]:
            return dtt.Ticket.public_topic(name)
        case ["create_topic", topic, node]:
            topics[topic] = await nodes[node].create_topic()
        case ["join_with", topic, node, ticket, max_payload, timeout, start, secret]:
            schedule = dtt.SecretSchedule()
            begins = schedule.change(datetime.fromtimestamp(int(start) / 1000, UTC), secret)
            topics[topic] = await nodes[node].join(
                dtt.Ticket(ticket),
                options=f"delivery.max_payload={max_payload}",
                timeout=int(timeout) / 1000 if timeout else None,
                rotation=schedule,
            )
            return round(1000 * begins.timestamp())
        case ["join_id", topic, node, topic_id, secret]:
            topics[topic] = await nodes[node].join(dtt.TopicId.from_bytes(topic_id), secret=secret)
        case ["dial", topic, node]:
            await topics[topic].join_peers([nodes[node].address])
        case ["is_closed", node]:
            return nodes[node].closed
        case ["testnet", port]:
            async with dtt.Testnet(2, port=int(port)):
                pass
        case ["observe", queue]:
            async for event in queues[queue]:
                tell_state(id, event)
        case ["drain", queue]:
            while (waiting := queues[queue].get_nowait()) is not None:
                tell_state(id, waiting)
        case ["unsubscribe", queue]:
            queues[queue].close()
        case ["first", topic, filter]:
            watch = topics[topic].watch(text_of(filter))
            if (held := watch.get_nowait()) is not None:
                tell_value(id, held)
            watch.close()
            async for _ in watch:
                pass
        case ["serve", _]:
            return "impossible"
        case ["any_with", topic, content, timeout, nick, wait]:
            response = await topics[topic].request_any(
                bytes.fromhex(content), int(timeout) / 1000, nick=nick, wait=int(wait) / 1000 if wait else None
            )
            return f"{response.member},{response.content.hex()}"
        case ["to_neighbors", topic, content]:
            await topics[topic].broadcast_neighbors(bytes.fromhex(content))
        case ["holders", topic, content]:
            sent = await topics[topic].post(bytes.fromhex(content))
            await topics[topic].confirm(sent, 0, 1200)
            for member in await topics[topic].holders(sent):
                tell_member(id, "joined", member)
        case ["flush", topic]:
            await topics[topic].flush()
        case ["delete_log", topic]:
            await topics[topic].delete_log()
        case ["cursor", topic, count]:
            return topics[topic].cursor_before(int(count))
        case ["about", topic]:
            of = topics[topic]
            counts = (of.stats().sent, (await of.dht_health()).lookups)
            return listed(of.id, of.protocol[1], of.max_message_size, of.state == "joined", *counts, *of.neighbors)
        case ["mode", node, change]:
            own = nodes[node]
            changes = {"network": own.network_changed, "pause": own.pause, "suspend": own.suspend, "resume": own.resume}
            await changes[change]()
            return listed(own.paused, own.suspended, (await own.stats()).topics)
        case ["sync", node, timeout]:
            return await nodes[node].sync(int(timeout) / 1000)
        case ["sync_report", node, timeout]:
            synced = await nodes[node].sync_report(int(timeout) / 1000)
            return listed(synced.outcome, synced.keeper_answered)
        case ["stolen", topic, key]:
            await topics[topic].remove_with(dtt.NodeId(key), "owner_only")
        case ["set", topic, key, stores, timeout, *contents]:
            keepers, limit = int(stores) if stores else None, int(timeout) / 1000
            writes = (
                topics[topic].set(text_of(key), bytes.fromhex(it), stores=keepers, timeout=limit) for it in contents
            )
            await asyncio.gather(*writes)
        case ["delete", topic, key, stores, timeout]:
            await topics[topic].delete(
                text_of(key), stores=int(stores) if stores else None, timeout=int(timeout) / 1000
            )
        case ["get", topic, key]:
            if (held := topics[topic].get(text_of(key))) is not None:
                tell_value(id, held)
        case ["values", topic, filter, timeout]:
            if timeout:
                table = await topics[topic].values(text_of(filter), timeout=int(timeout) / 1000)
            else:
                table = await topics[topic].local_values(text_of(filter))
            for key in table:
                tell_value(id, table[key])
        case ["follow", topic, filter]:
            async for value in topics[topic].watch(text_of(filter)):
                tell_value(id, value)
        case ["commit", topic, cursor]:
            await topics[topic].commit(int(cursor))
        case ["unconfirmed", topic, most]:
            for row in await topics[topic].unconfirmed(int(most)):
                say(id, "item", *row.id, row.note.hex(), row.size, row.published, row.stored)
        case ["send_file", topic, original, note]:
            await topics[topic].send_file(original, bytes.fromhex(note))
        case ["save", queue, topic, folder, count]:
            await save(id, queues[queue], topics[topic], folder, int(count))
        case ["backup", topic, copy]:
            await topics[topic].backup(copy)
        case ["remove", topic, key]:
            await topics[topic].remove(dtt.NodeId(key))
        case ["access", topic, after]:
            found = await topics[topic].access_after(int(after)) if after else topics[topic].access()
            roles = [f"{key}={ROLES.index(role)}" for key, role in found.members.items()]
            return listed(found.version, found.owner, found.has_conflict, *roles, *found.removed)
        case ["path", node, peer]:
            path = nodes[node].path(dtt.NodeId(peer))
            return "none" if path is None else f"{str(path.relayed).lower()},{path.round_trip * 1000}"
        case ["stop", node]:
            await nodes[node].close()
        case ["close", topic]:
            await topics[topic].close()
        case ["inspect", text]:
            parsed = dtt.Ticket(text)
            return listed(parsed.name or "", parsed.owner or "", parsed.is_invitation)
        case ["create"]:
            return dtt.Ticket.create()
        case ["ticket", topic]:
            return topics[topic].ticket(addresses=True)
        case ["join", topic, node, ticket, nick, status, kind]:
            parsed = dtt.Ticket(ticket)
            given = dtt.JoinOptions(
                nick=nick or None,
                status=status or None,
                on_request=handler if kind else None,
                cancel_abandoned=kind == "cancelable",
            )
            own = nodes[node]
            topics[topic] = await (own.accept(parsed, **given) if parsed.is_invitation else own.join(parsed, **given))
        case ["joined", topic]:
            await topics[topic].joined()
        case ["describe", topic, nick, status]:
            await topics[topic].set_nick(nick)
            await topics[topic].set_status(status.encode())
        case ["handle", topic, kind]:
            topics[topic].on_request(handler, cancel_abandoned=kind == "cancelable")
        case ["members", topic]:
            for member in await topics[topic].members():
                tell_member(id, "joined", member)
        case ["watch", topic]:
            async for event in topics[topic].member_changes():
                assert isinstance(event, dtt.MemberJoined | dtt.MemberChanged | dtt.MemberLeft), event
                tell_member(id, type(event).__name__.removeprefix("Member").lower(), event.member)
        case ["broadcast", topic, *contents]:
            await asyncio.gather(*(topics[topic].broadcast(bytes.fromhex(content)) for content in contents))
        case ["confirm", topic, content, stores, timeout]:
            sent = await topics[topic].post(bytes.fromhex(content))
            if stores:
                await topics[topic].confirm(sent, int(stores), int(timeout) / 1000)
            else:
                await topics[topic].confirm(sent, timeout=int(timeout) / 1000)
        case ["subscribe", queue, topic, cursor]:
            queues[queue] = topics[topic].events(after=int(cursor)) if cursor else topics[topic].events()
        case ["stored", queue, topic, cursor]:
            queues[queue] = topics[topic].stored_after(int(cursor))
        case ["read", queue, count]:
            left = int(count)
            async for event in queues[queue]:
                tell(id, event)
                left -= isinstance(event, dtt.Received)
                if left == 0:
                    break
        case ["consume", topic, style, failing]:
            consume = consume_by_loop if style == "loop" else consume_by_callback
            await consume(id, topics[topic], bytes.fromhex(failing))
        case ["page", topic, cursor, count]:
            for entry in await topics[topic].stored_before(int(cursor) if cursor else None, int(count)):
                tell(id, entry)
        case ["request", topic, to, content, timeout]:
            return (await topics[topic].request(dtt.NodeId(to), bytes.fromhex(content), int(timeout) / 1000)).hex()
        case ["any", topic, content, timeout]:
            response = await topics[topic].request_any(bytes.fromhex(content), int(timeout) / 1000)
            return f"{response.member},{response.content.hex()}"
        case ["busy", call]:
            verdicts[call].set_exception(dtt.HandlerBusyError())
        case ["answer", call, content]:
            verdicts[call].set_result(bytes.fromhex(content))
        case ["refuse", call, text]:
            verdicts[call].set_exception(dtt.RefusedError(text))
        case ["fail", call, text]:
            verdicts[call].set_exception(RuntimeError(text))
        case _:
            raise ValueError(f"unknown command {words[0]}")
    return ""


def ended(id: str, task: asyncio.Task[object]) -> None:
    if task.cancelled():
        say(id, "canceled")
    elif error := task.exception():
        codes = [
            code for kind in type(error).__mro__ for code, known in BY_KIND.items() if known is kind and code < 1000
        ]
        # Closing raises the same class, and only a write's error has this flag in other languages.
        is_written = isinstance(error, dtt.UnconfirmedError) and "confirm_on_close" not in str(error)
        flags = (is_written, isinstance(error, dtt.LogLockedError))
        refusal = error.refusal if isinstance(error, dtt.RefusedError) else ""
        say(id, "error", codes[0] if codes else 0, *flags, refusal, error)
    else:
        say(id, "ok", task.result())


async def end_process(id: str, how: str) -> None:
    """Returns if main should return."""
    terminated = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, terminated.set)
    say(id, "ok")
    if how == "exit":
        sys.exit(0)
    if how == "signal":
        await terminated.wait()


async def main() -> None:
    # A scenario looks for a handler's exception among the package's warnings. Those of the engine would only fill the output.
    for part in "node", "topic", "dht":
        logging.getLogger(f"dtt.{part}").setLevel(logging.ERROR)
    tasks: dict[str, asyncio.Task[object]] = {}
    lines = asyncio.StreamReader(limit=1 << 24)
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async with dtt.Testnet(2) as testnet:
        async for line in lines:
            id, *words = line.decode().removesuffix("\n").split(" ")
            if words == ["cancel"]:
                tasks[id].cancel()
            elif words[0] == "end":
                await end_process(id, words[1])
                return
            else:
                tasks[id] = asyncio.create_task(execute(testnet, id, words))
                tasks[id].add_done_callback(functools.partial(ended, id))


asyncio.run(main())
