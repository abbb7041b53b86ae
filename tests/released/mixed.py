#!/usr/bin/env python3
"""Nodes of the last release and of today are members of the same topics. Each pair also runs with its roles swapped.

usage: mixed.py FOLDER [short | long | CHECK ...]     (FOLDER/VERSION/site has the package dtt: see tools/test/released-python)
"""

from __future__ import annotations

import asyncio
import hashlib
import json
import logging
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, ClassVar

PATIENCE = 200
TODAY = "today"


# --- A member, in a process of its own. It uses what both versions have.


def tell(**what: object) -> None:
    # One write, since the engine's logging tells from another thread.
    print(json.dumps(what) + "\n", end="", flush=True)


class UnservedRequests(logging.Handler):
    """Tells of each control request that the engine has reset, with the reason."""

    def emit(self, record: logging.LogRecord) -> None:
        if "control request was not served" in record.getMessage():
            tell(unserved=record.getMessage())


async def member(options: dict[str, Any]) -> None:
    import dtt

    def config() -> dtt.NodeConfig:
        leaf = {"publish_only": True} if options.get("leaf") or options.get("job") else {}
        delivery = dtt.DeliveryConfig(history=options.get("history", 0), **leaf)
        if options.get("bootstrap"):
            dht = dtt.Testnet.dht_config_for(options["bootstrap"])
        else:
            dht = dtt.DhtConfig(bootstrap=(), server_mode=True, bind_address="127.0.0.1", port=0)
        topics = dtt.TopicConfig(dht=dht, delivery=delivery, protocol=options.get("protocol", "v2"))
        offline = {"relays": "disabled", "address_lookups": "disabled", "port_mapping": False}
        key = options.get("key_file") and open(options["key_file"], "rb").read()
        return dtt.NodeConfig(
            **offline,
            bind_addresses=["127.0.0.1:0"],
            topics=topics,
            lan=options.get("lan", False),
            state_dir=options.get("state_dir"),
            secret_key=key or None,
        )

    async def hear(topic: dtt.Topic) -> None:
        async for event in topic.events(after=None) if "log" in options else topic:
            match event:
                case dtt.Received(content=content):
                    text = content.decode() if len(content) < 100 else hashlib.sha256(content).hexdigest()
                    tell(heard=text, signed=event.signed, replayed=event.replayed)
                case dtt.Missed():
                    tell(missed=event.count)
                case _ if options.get("presence") and type(event).__name__.startswith("Member"):
                    tell(presence=[type(event).__name__, event.member.nick])

    async def save_file(topic: dtt.Topic, folder: str) -> str | None:
        async for event in topic.events(after=None):
            if (file := await topic.save_piece(event, folder)) and file.path:
                return str(file.path)
        return None

    async def watch(topic: dtt.Topic, keys: str) -> None:
        async for value in topic.watch(keys):
            tell(changed=[value.key, value.content is not None])

    async def request_outcome(topic: dtt.Topic, peer: str) -> str:
        try:
            await topic.request(dtt.NodeId(peer), b"ping", PATIENCE)
        except dtt.DttError as error:
            return "blames the version" if "version" in str(error) else type(error).__name__
        return "answered"

    async def come_and_go(node: dtt.Node, ticket: str, times: int) -> None:
        for turn in range(times):
            async with node.join(dtt.Ticket(ticket), on_request=lambda request: b""):
                await asyncio.sleep(0.05)
            await asyncio.sleep(0.005 * (turn % 10))

    async def ask_until_canceled(topic: dtt.Topic, peer: str) -> None:
        while True:
            tell(meanwhile=await request_outcome(topic, peer))

    if options.get("tells_unserved"):
        logging.getLogger("dtt.node").addHandler(UnservedRequests())
        logging.getLogger("dtt.node").setLevel(logging.DEBUG)

    watching: list[asyncio.Task[None]] = []
    async with dtt.Node(config()) as node:
        place = {"name": dtt.Ticket(options["ticket"])} if "ticket" in options else {"name": "mixed", "secret": "s"}
        if options.get("owns"):
            place = {"name": dtt.Ticket.managed(node.id)}
        log = {"log": options["log"]} if "log" in options else {}
        serves = {"on_request": lambda request: request.content[::-1]} if "nick" in options else {}
        more = {"options": options["options"]} if "options" in options else {}
        async with node.join(**place, **log, **serves, **more) as topic:
            if "nick" in options:
                await topic.set_nick(options["nick"])
            reads = options.get("reads", not options.get("job"))
            hearing = asyncio.create_task(hear(topic) if reads else asyncio.sleep(0))
            if options.get("presence"):
                await topic.members()
            if not options.get("first"):
                await topic.joined(PATIENCE)
            tell(ticket=str(topic.ticket(addresses=True)) if topic.protocol == "v2" else None)
            while line := await asyncio.to_thread(sys.stdin.readline):
                said = json.loads(line)
                if said == "joined":
                    await topic.joined(PATIENCE)
                    found = (await node.stats()).first_neighbors
                    tell(
                        joined=[name for name in ("dht", "remembered", "given", "lan", "came") if getattr(found, name)]
                    )
                elif isinstance(said, dict) and "set" in said:
                    await topic.set(said["set"], said.get("content", "").encode(), stores=1, timeout=PATIENCE)
                    tell(stored=len(topic.neighbors))
                elif said == "neighbors":
                    tell(neighbors=[str(neighbor) for neighbor in topic.neighbors])
                elif isinstance(said, dict) and "open" in said:
                    second = await node.join(dtt.Ticket(said["open"]), on_request=lambda request: b"")
                    tell(opened=str(second.ticket(addresses=True)))
                elif said == "close the second":
                    await second.close()
                    tell(closed=True)
                elif isinstance(said, dict) and "rejoin" in said:
                    await come_and_go(node, said["rejoin"], said["times"])
                    tell(rejoined=True)
                elif isinstance(said, dict) and "ask" in said:
                    tell(outcome=await request_outcome(second, said["ask"]))
                elif isinstance(said, dict) and "keep asking" in said:
                    watching.append(asyncio.create_task(ask_until_canceled(second, said["keep asking"])))
                elif isinstance(said, dict) and "nick" in said:
                    await topic.set_nick(said["nick"])
                elif isinstance(said, dict) and "sync" in said:
                    is_complete = await node.sync(PATIENCE)
                    value = topic.get(said["sync"])
                    tell(synced=[is_complete, value and value.content.decode()])
                elif isinstance(said, dict) and "confirm" in said:
                    await topic.confirm(await topic.broadcast(said["confirm"].encode()), stores=1, timeout=PATIENCE)
                    tell(confirmed=len(topic.neighbors))
                elif isinstance(said, dict) and "send_file" in said:
                    await topic.send_file(said["send_file"])
                elif isinstance(said, dict) and "save" in said:
                    tell(saved=await save_file(topic, said["save"]))
                elif isinstance(said, dict) and "values" in said:
                    tell(values=sorted(await topic.values(said["values"], timeout=PATIENCE)))
                elif isinstance(said, dict) and "delete" in said:
                    await topic.delete(said["delete"], stores=1, timeout=PATIENCE)
                    tell(deleted=True)
                elif isinstance(said, dict) and "watch" in said:
                    watching.append(asyncio.create_task(watch(topic, said["watch"])))
                elif isinstance(said, dict) and "name" in said:
                    await topic.grant(dtt.SecretKey(bytes.fromhex(said["key"])).id, "reader", name=said["name"])
                elif isinstance(said, dict) and "names" in said:
                    while len(names := topic.access().names) < said["names"]:
                        await asyncio.sleep(0.1)
                    tell(names=sorted(names.values()))
                elif isinstance(said, dict) and "invite" in said:
                    tell(invitation=str(await topic.invite(said["invite"])))
                elif isinstance(said, dict) and "remove" in said:
                    key = dtt.SecretKey(bytes.fromhex(said["remove"])).id
                    await topic.grant(key, "writer")
                    await topic.remove(key)
                elif isinstance(said, dict) and "removed" in said:
                    while len((known := topic.access()).removed) < said["removed"]:
                        await topic.access_after(known.version)
                    tell(roles=sorted(known.members.values()))
                elif isinstance(said, dict) and "to" not in said:
                    tell(response=(await topic.request_any(said["request"].encode(), PATIENCE)).content.decode())
                elif isinstance(said, dict):
                    while not (named := [one for one in await topic.members() if one.nick == said["to"]]):
                        await asyncio.sleep(0.1)
                    tell(response=(await topic.request(named[0], said["request"].encode(), PATIENCE)).decode())
                elif isinstance(said, int):
                    await topic.broadcast(bytes([said % 251]) * said)
                else:
                    await topic.broadcast(said.encode())
            for task in (hearing, *watching):
                task.cancel()


# --- The checks.


def site(version: str) -> str:
    return f"{sys.argv[1]}/{version}/site"


def as_heard(said: str | int) -> str:
    """How a member reports a text, or a large message that was given by its length."""
    return said if isinstance(said, str) else hashlib.sha256(bytes([said % 251]) * said).hexdigest()


class Member:
    #: Those of the check that runs.
    all: ClassVar[list[Member]] = []

    def __init__(self, version: str, variables: dict[str, str] | None = None, **options: object) -> None:
        self.process = subprocess.Popen(
            [sys.executable, __file__, "member", json.dumps(options)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, **(variables or {}), "PYTHONPATH": site(version)},
        )
        self.all.append(self)
        self.told: list[dict[str, Any]] = []
        self.news = threading.Condition()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            with self.news:
                self.told.append(json.loads(line))
                self.news.notify_all()

    def wait(self, what: str, fits: Callable[[list[dict[str, Any]]], object]) -> Any:
        deadline = time.monotonic() + PATIENCE
        with self.news:
            while not (found := fits(self.told)):
                if not self.news.wait(deadline - time.monotonic()):
                    raise AssertionError(f"no {what} within {PATIENCE} s, but {self.told[-5:]}")
            return found

    def ready(self) -> str:
        return str(self.wait("start", lambda told: [one for one in told if "ticket" in one])[0]["ticket"])

    def joined(self) -> list[str]:
        self.says("joined")
        return list(self.wait("neighbor", lambda told: [one for one in told if "joined" in one])[0]["joined"])

    def says(self, what: object) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(json.dumps(what) + "\n")
        self.process.stdin.flush()

    def answers(self, what: object, key: str) -> Any:
        """Says something that is answered once."""
        self.says(what)
        return self.wait(key, lambda told: [one[key] for one in told if key in one])[0]

    def answers_anew(self, what: object, key: str) -> Any:
        """Like `answers`, but ignores earlier answers."""
        known = len(self.told)
        self.says(what)
        return self.wait(key, lambda told: [one[key] for one in told[known:] if key in one])[0]

    def hears(self, wanted: list[str], **details: bool) -> None:
        """Exactly these messages, in this order, and none is missed."""
        self.wait(f"message {wanted[-1]}", lambda told: any(one.get("heard") == wanted[-1] for one in told))
        heard = [one for one in self.told if "heard" in one or "missed" in one]
        assert [one.get("heard") for one in heard] == wanted, heard
        for name, value in details.items():
            assert all(one[name] == value for one in heard), (name, heard)

    def ends(self) -> None:
        assert self.process.stdin is not None
        self.process.stdin.close()
        assert self.process.wait(PATIENCE) == 0


def both_ways(one: str, other: str, bootstrap: str, protocol: str = "v2") -> None:
    ann = Member(one, bootstrap=bootstrap, protocol=protocol, first=True)
    ann.ready()
    bob = Member(other, bootstrap=bootstrap, protocol=protocol)
    bob.ready()
    ann.joined()
    ann.says("from ann")
    bob.hears(["from ann"], signed=protocol == "v2")
    bob.says("from bob")
    ann.hears(["from bob"], signed=protocol == "v2")
    if protocol == "v2":
        ann.says(700_000)
        bob.hears(["from ann", as_heard(700_000)])
    ann.ends()
    bob.ends()


def many_payloads(one: str, other: str, bootstrap: str) -> None:
    """They exceed every cache, so the author has to wait for its reader."""
    ann = Member(one, bootstrap=bootstrap, first=True)
    ann.ready()
    bob = Member(other, bootstrap=bootstrap)
    bob.ready()
    ann.joined()
    ann.says("first")
    bob.hears(["first"])
    sizes = range(1_000_000, 1_000_040)
    for size in sizes:
        ann.says(size)
    bob.hears(["first", *map(as_heard, sizes)])


def marked_keeper(last: str, bootstrap: str) -> None:
    """The last release skips a ticket's mark. Its author is confirmed as before, also by a member that reads nothing."""
    import dtt

    absent = dtt.SecretKey.generate().id
    idle = Member(TODAY, bootstrap=bootstrap, first=True, reads=False, options=f"delivery.keepers={absent}")
    author = Member(last, bootstrap=bootstrap, ticket=idle.ready())
    author.ready()
    author.says("reading")
    assert author.answers({"sync": "key"}, "synced") == [True, None]


def version_1(one: str, other: str, bootstrap: str) -> None:
    both_ways(one, other, bootstrap, "v1")


def repair_and_history(one: str, other: str, bootstrap: str) -> None:
    """Who was stopped gets what was said meanwhile, and a newcomer gets the last messages."""
    ann = Member(one, bootstrap=bootstrap, first=True)
    ann.ready()
    bob, cat = Member(other, bootstrap=bootstrap), Member(one, bootstrap=bootstrap)
    bob.ready()
    cat.ready()
    # Without a neighbor, nobody would hear her.
    ann.joined()
    texts = [f"message {number}" for number in range(30)]
    ann.says(texts[0])
    bob.hears(texts[:1])
    bob.process.send_signal(signal.SIGSTOP)
    for text in texts[1:]:
        ann.says(text)
    cat.hears(texts)
    time.sleep(2)
    bob.process.send_signal(signal.SIGCONT)
    bob.hears(texts)
    bob.ends()
    cat.ends()
    # The last messages are those that came last, and only to their author did all come in order.
    late = Member(other, bootstrap=bootstrap, history=10)
    late.hears(texts[-10:], replayed=True)
    late.ends()
    ann.ends()


def tickets(one: str, other: str, _: str) -> None:
    """The ticket alone leads to the topic: there is no DHT."""
    ann = Member(one, first=True)
    bob = Member(other, ticket=ann.ready())
    bob.ready()
    assert bob.joined() == ["given"]
    ann.joined()
    ann.says("by ticket")
    bob.hears(["by ticket"])
    ann.ends()
    bob.ends()


def local_network(one: str, other: str, _: str) -> None:
    ann = Member(one, lan=True, first=True)
    ann.ready()
    bob = Member(other, lan=True)
    bob.ready()
    assert bob.joined() in (["lan"], ["came"])
    bob.says("nearby")
    ann.hears(["nearby"])
    ann.ends()
    bob.ends()


def stored(one: str, other: str, bootstrap: str) -> None:
    """What a node of one version has stored leads a node of the other one to its neighbors."""
    with tempfile.TemporaryDirectory() as folder:
        ann = Member(one, bootstrap=bootstrap, first=True, state_dir=f"{folder}/ann")
        ann.ready()
        bob = Member(one, bootstrap=bootstrap, state_dir=f"{folder}/bob")
        bob.ready()
        ann.joined()
        bob.ends()
        # No DHT: only the folder knows of ann.
        bob = Member(other, state_dir=f"{folder}/bob")
        bob.ready()
        assert bob.joined() == ["remembered"]
        bob.ends()
        ann.ends()


def log(one: str, other: str, bootstrap: str) -> None:
    """A member with a log gets what one without a log has said while it was away."""
    with tempfile.TemporaryDirectory() as folder:
        ann = Member(one, bootstrap=bootstrap, first=True)
        ann.ready()
        bob = Member(TODAY, bootstrap=bootstrap, log=f"{folder}/log")
        bob.ready()
        ann.joined()
        texts = [f"message {number}" for number in range(20)]
        for text in texts[:10]:
            ann.says(text)
        bob.hears(texts[:10])
        bob.ends()
        cat = Member(other, bootstrap=bootstrap)
        cat.ready()
        for text in texts[10:]:
            ann.says(text)
        # A newcomer may get what was said shortly before it came, too.
        cat.wait("last message", lambda told: any(one.get("heard") == texts[-1] for one in told))
        ann.ends()
        bob = Member(TODAY, bootstrap=bootstrap, log=f"{folder}/log")
        bob.hears(texts)
        bob.ends()
        cat.ends()


def log_to_log(one: str, other: str, _: str) -> None:
    """A member with a log catches up from the log of another, with small and large messages."""
    before: list[str | int] = ["before", 20_000]
    meanwhile: list[str | int] = ["meanwhile", 5_000, 700_000, *(f"message {number}" for number in range(20))]
    with tempfile.TemporaryDirectory() as folder:
        ann = Member(one, first=True, log=f"{folder}/ann")
        bob = Member(other, ticket=ann.ready(), log=f"{folder}/bob")
        bob.ready()
        ann.joined()
        for said in before:
            ann.says(said)
        bob.hears([as_heard(said) for said in before])
        bob.ends()
        for said in meanwhile:
            ann.says(said)
        everything = [as_heard(said) for said in before + meanwhile]
        ann.hears(everything)
        ann.ends()
        # After a restart, only her file has the messages.
        ann = Member(one, first=True, log=f"{folder}/ann")
        bob = Member(other, ticket=ann.ready(), log=f"{folder}/bob")
        bob.hears(everything)
        bob.ends()
        ann.ends()


def presence_and_requests(one: str, other: str, _: str) -> None:
    """A member finds another by its nick, and gets a response."""
    ann = Member(one, first=True, nick="ann")
    bob = Member(other, ticket=ann.ready())
    bob.says({"to": "ann", "request": "ping"})
    assert bob.wait("response", lambda told: [one["response"] for one in told if "response" in one]) == ["gnip"]
    bob.ends()
    ann.ends()


def request_to_any(one: str, other: str, _: str) -> None:
    """A released worker is found beside a member without a handler."""
    worker = Member(other if one == TODAY else one, first=True, nick="worker")
    bystander = Member(other, ticket=worker.ready())
    bystander.joined()
    caller = Member(TODAY, ticket=worker.ready())
    for _turn in range(5):
        caller.says({"request": "ping"})
    caller.wait("responses", lambda told: [one["response"] for one in told if "response" in one] == 5 * ["gnip"])
    for each in (caller, bystander, worker):
        each.ends()


def idle_connection(one: str, other: str, _: str) -> None:
    """Two leaves are no neighbors, so their connection is idle between requests.

    An idle connection may be about to close, so the caller first sends a control request that keeps it open. The worker has to serve that one.
    """
    host = Member(one, first=True)
    worker = Member(one, ticket=host.ready(), leaf=True, nick="worker", tells_unserved=True)
    worker.ready()
    caller = Member(other, ticket=host.ready(), leaf=True)
    # A connection counts as idle 4 s after a request, and closes after about 10 s.
    for pause in (0, 6, 10):
        time.sleep(pause)
        assert caller.answers_anew({"to": "worker", "request": "ping"}, "response") == "gnip"
    assert len(caller.answers("neighbors", "neighbors")) == 1, "the leaves have become neighbors"
    for member in (caller, worker, host):
        member.ends()
    assert [it for it in worker.told if "unknown kind" in it.get("unserved", "")] == []


def rejoining_member(one: str, other: str, _: str) -> None:
    """A request to a member that closes a topic and joins it again never blames that member's version."""
    import dtt

    # The first topic keeps the connection open, and the requests go over a second one.
    caller = Member(one, first=True)
    worker = Member(other, ticket=caller.ready())
    worker.ready()
    caller.joined()
    (worker_id,) = caller.answers("neighbors", "neighbors")
    ticket = caller.answers({"open": str(dtt.Ticket.create())}, "opened")

    def outcome() -> str:
        return str(caller.answers_anew({"ask": worker_id}, "outcome"))

    worker.answers_anew({"open": ticket}, "opened")
    assert outcome() == "answered"
    worker.answers("close the second", "closed")
    assert outcome() == "NotAMemberError"

    caller.says({"keep asking": worker_id})
    worker.answers({"rejoin": ticket, "times": 30}, "rejoined")
    worker.answers_anew({"open": ticket}, "opened")
    assert outcome() == "answered"
    outcomes = {it["meanwhile"] for it in caller.told if "meanwhile" in it}
    # A topic that closes has no handler anymore, and refuses or loses the requests that have reached it.
    expected = {"answered", "NotAMemberError"}
    assert expected <= outcomes <= expected | {"BusyError", "LostError", "UnsupportedError"}, outcomes
    caller.ends()
    worker.ends()


def managed_topic(one: str, other: str, bootstrap: str) -> None:
    """An owner admits a writer, who is away during a removal. Then today's version takes over the files of both."""
    with tempfile.TemporaryDirectory() as folder:

        def start(version: str, name: str, **options: object) -> Member:
            Path(folder, f"{name}.key").write_bytes(name.encode().ljust(32))
            return Member(version, bootstrap=bootstrap, key_file=f"{folder}/{name}.key", log=f"{folder}/{name}", **options)

        def all_hear(author: Member, said: str | int, *members: Member) -> None:
            author.says(said)
            everything.append(as_heard(said))
            for member in members:
                member.hears(everything)

        everything: list[str] = []
        ann = start(one, "ann", owns=True, first=True)
        ticket = ann.ready()
        bob = start(other, "bob", ticket=ann.answers({"invite": "writer"}, "invitation"))
        bob.ready()
        ann.joined()
        all_hear(ann, "from ann", ann, bob)
        all_hear(bob, 300_000, ann, bob)
        bob.ends()
        ann.says({"remove": "07" * 32})
        all_hear(ann, "after the removal", ann)
        bob = start(other, "bob", ticket=ticket)
        bob.hears(everything)
        assert bob.answers({"removed": 1}, "roles") == ["admin", "writer"]
        all_hear(bob, "with the new key", ann, bob)
        bob.ends()
        ann.ends()
        ann = start(TODAY, "ann", ticket=ticket, first=True)
        bob = start(TODAY, "bob", ticket=ann.ready())
        bob.ready()
        all_hear(bob, "after the upgrade", ann, bob)
        bob.ends()
        ann.ends()


def removed_writers(one: str, other: str, bootstrap: str) -> None:
    """A newcomer gets one writer's message by the manifest of the first owner, and another's by a manifest that today's owner has amended."""
    with tempfile.TemporaryDirectory() as folder:

        def start(version: str, name: str, **options: object) -> Member:
            Path(folder, f"{name}.key").write_bytes(name.encode().ljust(32))
            return Member(version, bootstrap=bootstrap, key_file=f"{folder}/{name}.key", log=f"{folder}/{name}", **options)

        def invitation(owner: Member) -> str:
            return str(owner.answers_anew({"invite": "writer"}, "invitation"))

        ann = start(one, "ann", owns=True, first=True)
        ann.ready()
        kim, bob, dan = (start(version, name, ticket=invitation(ann)) for version, name in [(TODAY, "kim"), (other, "bob"), (other, "dan")])
        ticket, *_ = (member.ready() for member in (kim, bob, dan))
        bob.says("from bob")
        ann.hears(["from bob"])
        kim.hears(["from bob"])
        bob.ends()
        ann.says({"remove": b"bob".ljust(32).hex()})
        kim.answers({"removed": 1}, "roles")
        ann.ends()
        dan.says("from dan")
        kim.hears(["from bob", "from dan"])
        dan.ends()
        kim.ends()
        ann = start(TODAY, "ann", ticket=ticket, first=True)
        ann.says({"remove": b"dan".ljust(32).hex()})
        ann.answers({"removed": 2}, "roles")
        kim = start(TODAY, "kim", ticket=ann.ready())
        ann.wait("collected message", lambda told: any(it.get("heard") == "from dan" for it in told))
        eve = start(other, "eve", ticket=invitation(ann))
        eve.wait("history", lambda told: {it.get("heard") for it in told} >= {"from bob", "from dan"})
        for member in (eve, kim, ann):
            member.ends()


#: Adds a message to a log. With "reader", it first prints the reader's next message, and commits it.
POSITION = """
import os, sys
import dtt
from dtt import blocking

bootstrap, ticket, log, step = sys.argv[1:]
with blocking.Node(dtt.Testnet.node_config_for(bootstrap.split(","))) as node:
    topic = node.join(dtt.Ticket(ticket), log=log, **({"options": "log.reader=printer"} if "reader" in step else {}))
    topic.broadcast(step.encode())
    topic.flush()
    if "reader" in step:
        event = next(event for event in topic if isinstance(event, dtt.Received | dtt.Lagged | dtt.Missed))
        topic.commit(event.cursor)
        print(event.content.decode(), flush=True)
    else:
        print(*(event.content.decode() for event in topic.stored_after()), sep=",", flush=True)
    if "killed" in step:
        os._exit(0)
"""


def reader_position(then: str, bootstrap: str) -> None:
    """A release opens a log with a reader's position whole, also after a kill, and keeps the position."""
    import dtt

    steps = [(TODAY, "reader killed"), (then, "closed"), (TODAY, "reader closed"), (then, "killed"), (TODAY, "reader")]
    said, ticket = [step for _, step in steps], str(dtt.Ticket.create())
    with tempfile.TemporaryDirectory() as folder:
        for number, (version, step) in enumerate(steps):
            command = [sys.executable, "-c", POSITION, bootstrap, ticket, f"{folder}/log", step]
            environment = os.environ | {"PYTHONPATH": site(version)}
            done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=PATIENCE)
            expected = said[number // 2] if version == TODAY else ",".join(said[: number + 1])
            assert done.stdout.strip() == expected, (version, step, done.stdout, done.stderr)


def jobs(one: str, other: str, _: str) -> None:
    """A keeper confirms the jobs of the other version."""
    with tempfile.TemporaryDirectory() as folder:
        keeper = Member(one, first=True, log=f"{folder}/log")
        ticket = keeper.ready()
        started = [Member(other, ticket=ticket, job=True) for _ in range(9)]
        for number, job in enumerate(started):
            assert job.answers({"confirm": f"job {number}"}, "confirmed") >= 1
        keeper.hears([f"job {number}" for number in range(len(started))])
        for member in (*started, keeper):
            member.ends()


def two_keepers(one: str, other: str, _: str) -> None:
    """Leaves of the other version send readings and get settings, also after one of their two keepers has stopped."""
    with tempfile.TemporaryDirectory() as folder:
        north = Member(one, first=True, log=f"{folder}/north")
        south = Member(one, ticket=north.ready(), log=f"{folder}/south")
        # This ticket names both keepers.
        sensor, device = (Member(other, ticket=south.ready(), job=True) for _ in range(2))
        device.says({"watch": "settings/#"})
        sensor.answers({"confirm": "before"}, "confirmed")
        north.hears(["before"])
        south.hears(["before"])
        north.answers({"set": "settings/before"}, "stored")
        device.wait("setting", lambda told: {"changed": ["settings/before", True]} in told)
        south.ends()
        sensor.answers_anew({"confirm": "after"}, "confirmed")
        north.hears(["before", "after"])
        sensor.answers({"set": "settings/after"}, "stored")
        device.wait("setting", lambda told: {"changed": ["settings/after", True]} in told)
        for member in (sensor, device, north):
            member.ends()


def filtered_leaf(host: str, writer: str, _: str) -> None:
    """With `values.keys`, a program sees only those values and its own."""
    with tempfile.TemporaryDirectory() as folder:
        keeper = Member(host, first=True, log=f"{folder}/log")
        office = Member(writer, ticket=keeper.ready(), job=True)
        for key in ("theirs/old", "mine/old"):
            office.answers_anew({"set": key}, "stored")
        leaf = Member(TODAY, ticket=keeper.ready(), job=True, options="values.keys=mine/#")
        leaf.says({"watch": "#"})
        assert leaf.answers({"values": "#"}, "values") == ["mine/old"]
        leaf.answers({"set": "own"}, "stored")
        for key in ("theirs/new", "mine/new"):
            office.answers_anew({"set": key}, "stored")
        leaf.wait("setting", lambda told: {"changed": ["mine/new", True]} in told)
        wanted = ["mine/new", "mine/old", "own"]
        assert leaf.answers_anew({"values": "#"}, "values") == wanted, leaf.told
        assert {one["changed"][0] for one in leaf.told if "changed" in one} == set(wanted), leaf.told
        assert office.answers({"values": "#"}, "values") == [*wanted, "theirs/new", "theirs/old"]
        for member in (leaf, office, keeper):
            member.ends()


def outbox(then: str, _: str) -> None:
    """A released keeper gets what a leaf with `log.outbox` has published in an earlier run, alone."""
    with tempfile.TemporaryDirectory() as folder:
        options = {"job": True, "log": f"{folder}/outbox", "options": "log.outbox=true"}
        sensor = Member(TODAY, first=True, **options)
        sensor.says("offline")
        sensor.ends()
        keeper = Member(then, first=True, log=f"{folder}/log")
        sensor = Member(TODAY, ticket=keeper.ready(), **options)
        assert sensor.answers({"sync": "unset"}, "synced") == [True, None], sensor.told
        keeper.hears(["offline"])
        sensor.answers({"confirm": "online"}, "confirmed")
        keeper.hears(["offline", "online"])
        sensor.ends()
        keeper.ends()


def file_through_a_keeper(then: str, _: str) -> None:
    """A released keeper carries a file to a reader that was away. The release also opens the sender's log."""
    with tempfile.TemporaryDirectory() as folder:
        video = Path(folder, "video")
        video.write_bytes(os.urandom(600_000))
        keeper = Member(then, first=True, log=f"{folder}/keeper")
        sender = Member(TODAY, ticket=keeper.ready(), job=True, log=f"{folder}/outbox")
        sender.says({"send_file": str(video)})
        assert sender.answers({"sync": "unset"}, "synced") == [True, None], sender.told
        sender.ends()

        reader = Member(TODAY, ticket=keeper.ready(), log=f"{folder}/inbox")
        assert Path(reader.answers({"save": f"{folder}/incoming"}, "saved")).read_bytes() == video.read_bytes()
        reader.ends()
        keeper.ends()

        downgraded = Member(then, first=True, ticket=keeper.ready(), log=f"{folder}/outbox")
        downgraded.wait("three pieces", lambda told: sum("heard" in one for one in told) == 3)
        downgraded.ends()


def refreshed_key(host: str, writer: str, _: str) -> None:
    """`sync` gives a leaf that reads no values another member's change to a key that the leaf has written."""
    with tempfile.TemporaryDirectory() as folder:
        keeper = Member(host, first=True, log=f"{folder}/log")
        leaf, office = (Member(version, ticket=keeper.ready(), job=True) for version in (TODAY, writer))
        leaf.answers({"set": "key", "content": "first"}, "stored")
        office.answers({"set": "key", "content": "second"}, "stored")
        assert leaf.answers({"sync": "key"}, "synced") == [True, "second"], leaf.told
        for member in (leaf, office, keeper):
            member.ends()


def shared_values(one: str, other: str, _: str) -> None:
    """A keeper confirms the writes of the other version, pushes them to a watch, and gives its table to a newcomer."""
    with tempfile.TemporaryDirectory() as folder:
        keeper = Member(one, first=True, log=f"{folder}/log")
        ticket = keeper.ready()
        watcher = Member(other, ticket=ticket)
        watcher.ready()
        watcher.says({"watch": "#"})

        def sees(key: str, has_value: bool) -> None:
            watcher.wait(f"change of {key}", lambda told: {"changed": [key, has_value]} in told)

        author = Member(other, ticket=ticket, leaf=True)
        author.answers({"set": "gone"}, "stored")
        sees("gone", True)
        author.answers({"delete": "gone"}, "deleted")
        sees("gone", False)
        author.ends()
        author = Member(one, ticket=ticket, leaf=True)
        author.answers({"set": "kept"}, "stored")
        sees("kept", True)
        for member in (author, watcher, keeper):
            member.ends()
        keeper = Member(one, first=True, log=f"{folder}/log")
        newcomer = Member(other, ticket=keeper.ready())
        assert newcomer.answers({"values": "#"}, "values") == ["kept"]
        newcomer.ends()
        keeper.ends()


def shared_names(one: str, other: str, _: str) -> None:
    """A member gets a name that was given before it joined, and one that is given afterward."""
    with tempfile.TemporaryDirectory() as folder:
        for name in ("ann", "bob"):
            Path(folder, f"{name}.key").write_bytes(name.encode().ljust(32))
        ann = Member(one, owns=True, first=True, key_file=f"{folder}/ann.key", log=f"{folder}/ann")
        ann.says({"name": "before", "key": "07" * 32})
        invitation = ann.answers({"invite": "writer"}, "invitation")
        bob = Member(other, ticket=invitation, key_file=f"{folder}/bob.key", log=f"{folder}/bob")
        bob.ready()
        ann.says({"name": "afterward", "key": "08" * 32})
        assert bob.answers({"names": 2}, "names") == ["afterward", "before"]
        bob.ends()
        ann.ends()


def expiring_proofs(then: str, _: str) -> None:
    """The release misses nothing when the proofs with which it has subscribed to today's node expire."""
    # Not through the command `faketime`: python/tests/clocks.py says why.
    library = "/usr/$LIB/faketime/libfaketimeMT.so.1"

    with tempfile.TemporaryDirectory() as folder:
        clock = Path(folder, "clock")
        variables = {
            "LD_PRELOAD": library,
            "FAKETIME_TIMESTAMP_FILE": str(clock),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }
        period = (time.time() // 1800 + 1) * 1800

        def set_minute(minute: int) -> None:
            Path(folder, "next").write_text(f"{period + 60 * minute - time.time():+.0f}")
            Path(folder, "next").replace(clock)

        def exchange(text: str) -> None:
            host.says({"nick": text})
            host.says(text)
            guest.wait("nick", lambda told: any(text in one.get("presence", ()) for one in told))
            guest.wait("message", lambda told: any(one.get("heard") == text for one in told))
            # The guest confirms a value only after its watch has brought it.
            host.answers_anew({"set": text}, "stored")

        set_minute(20)
        host = Member(TODAY, variables, first=True)
        guest = Member(then, variables, ticket=host.ready(), presence=True, log=f"{folder}/log")
        guest.ready()

        # The proofs expire at minute 45, and are renewed from minute 30 on. Nodes look at both once a minute, so each of
        # the two phases lasts longer than that. Each step of the clock is within the tolerance.
        texts = [f"round {number}" for number in range(70)]
        minutes = {0: 33, 35: 46}
        for number, text in enumerate(texts):
            exchange(text)
            if number in minutes:
                set_minute(minutes[number])
            time.sleep(2)

        guest.hears(texts)
        events = [one["presence"][0] for one in guest.told if "presence" in one]
        assert set(events[1:]) == {"MemberChanged"}, events
        guest.ends()


LAST = Path(__file__).with_name("releases.txt").read_text().splitlines()[-1].split()[0]
#: These checks take two versions, and run in both orders.
PAIRED: list[Callable[..., None]] = [
    both_ways,
    version_1,
    tickets,
    local_network,
    two_keepers,
    repair_and_history,
    stored,
    log,
    log_to_log,
    presence_and_requests,
    request_to_any,
    idle_connection,
    rejoining_member,
    managed_topic,
    removed_writers,
    shared_values,
    shared_names,
    jobs,
    filtered_leaf,
    refreshed_key,
    many_payloads,
]
#: These take only the release.
SINGLE: list[Callable[..., None]] = [outbox, file_through_a_keeper, reader_position, marked_keeper, expiring_proofs]
LONG_TIER = [local_network, expiring_proofs]


def main() -> None:
    sys.path.insert(0, site(TODAY))
    import dtt

    runs: list[tuple[Callable[..., None], tuple[str, ...]]] = []
    runs += [(check, versions) for check in PAIRED for versions in ((LAST, TODAY), (TODAY, LAST))]
    runs += [(check, (LAST,)) for check in SINGLE]
    chosen = sys.argv[2:]
    if chosen in (["short"], ["long"]):
        wants_long = chosen.pop() == "long"
        runs = [(check, versions) for check, versions in runs if (check in LONG_TIER) == wants_long]
    chosen = chosen or [check.__name__ for check, _ in runs]
    if unknown := set(chosen) - {check.__name__ for check, _ in runs}:
        sys.exit(f"there is no such check: {', '.join(sorted(unknown))}")
    failed = 0
    with dtt.Testnet() as testnet:
        for check, versions in runs:
            if check.__name__ not in chosen:
                continue
            begin = time.monotonic()
            try:
                check(*versions, ",".join(testnet.bootstrap))
                result = "ok"
            except AssertionError as error:
                failed, result = failed + 1, f"FAILED: {error}"
            while Member.all:
                Member.all.pop().process.kill()
            print(f"{check.__name__} ({', '.join(versions)}): {result} ({time.monotonic() - begin:.1f} s)", flush=True)
    sys.exit(failed != 0)


if sys.argv[1] == "member":
    asyncio.run(member(json.loads(sys.argv[2])))
else:
    main()
