"""Runs a story on one build, and records the result of each step."""

from __future__ import annotations

import contextlib
import hashlib
import shutil
import tempfile
import time
from collections import defaultdict
from dataclasses import replace
from pathlib import Path
from typing import Any

import costs
import damage
import judging
import processes
from judging import Cost, Grade, Result, Run, grade_history, grade_messages, grade_receipt, grade_values
from processes import CallError, NoAnswerError, Process
from stories import KEYS, Member, Step, Story

#: The timeout of a call in seconds. It is over twice the delay that the contract allows a keeper in trouble to cause.
TIMEOUT = 35
#: The timeout while no server works. It only has to leave time for an untrue answer.
UNSERVED_TIMEOUT = 10
#: At the end, what a keeper lacks counts as missing once nothing has arrived for this many seconds.
SETTLE_TIME = 15
#: The calls that a member skips for the rest of a chapter after a timeout, since each might take as long again.
SKIPPED_AFTER_TIMEOUT = ("joined", "confirm", "sync", "values", "request", "read")
#: The steps whose time is compared although they have no timeout.
TIMED = ("close", "suspend", "sync_in_background")
NO_PUBLIC_SERVICES = "relays=disabled,address_lookups=disabled,port_mapping=false,proxy=disabled"
NO_DHT = "dht.bootstrap=127.0.0.1:1,dht.retries=0"
#: The name of the last result, which every run has.
ENDING = "the story"


def run(story: Story, server: Path) -> Run:
    """`server` is the socket of the build's fork server."""
    names = [*story.members, "dht"] if story.has_dht else list(story.members)
    with (
        tempfile.TemporaryDirectory() as folder,
        processes.hosts(len(names), story.delay_ms, story.mbit) as hosts,
        contextlib.closing(_Runner(story, server, Path(folder), dict(zip(names, hosts, strict=True)))) as runner,
    ):
        return runner.run()


class _Runner:
    """A method `do_ACTION` takes the steps with that action."""

    def __init__(self, story: Story, server: Path, folder: Path, hosts: dict[str, tuple[str, str]]) -> None:
        self.story = story
        self.server = server
        self.folder = folder
        self.hosts = hosts
        self.processes: dict[str, Process] = {}
        self.running: set[str] = set()
        self.suspended: set[str] = set()
        #: The members that have had a complete `sync`.
        self.synced: set[str] = set()
        self.meter = costs.Meter()
        self.addresses: dict[str, dict[str, Any]] = {}
        self.tickets: dict[str, str] = {}
        #: The labels of each member's messages.
        self.published: defaultdict[str, list[str]] = defaultdict(list)
        #: Each key's newest version.
        self.written: dict[str, int] = {}
        #: The keys that a keeper's disk is known to have.
        self.stored_keys: set[str] = set()
        self.results: dict[str, Result] = {}
        #: The member with the weak link, and whether that link has worked without an interruption so far.
        self.weak_member = ""
        self.is_link_steady = True
        #: What earlier steps have counted already: the weak link's bytes, and the missed messages of all subscribers.
        self.carried = 0
        self.missed = 0

    def close(self) -> None:
        for process in self.processes.values():
            process.kill()

    def end_process(self, name: str) -> None:
        process = self.processes.pop(name)
        try:
            self.meter.add(name, process.id)
        except FileNotFoundError, ProcessLookupError:
            raise NoAnswerError("the process died") from None
        finally:
            process.kill()

    def ask(self, name: str, command: str, **arguments: object) -> Any:
        if name not in self.processes:
            namespace, _ = self.hosts[name]
            self.processes[name] = Process(self.server, namespace)
        return self.processes[name].ask(command, **arguments)

    def run(self) -> Run:
        self.tickets["plain"] = self.ask(next(iter(self.story.members)), "create_ticket")
        if self.story.has_dht:
            options = f"{NO_PUBLIC_SERVICES},dht.bootstrap=none,dht.server_mode=true,dht.port=6881"
            self.ask("dht", "start_node", options=options, key=None)

        try:
            for number, chapter in enumerate(self.story.chapters, 1):
                self.run_chapter(number, chapter)
            self.inspect_keepers()
            for name in self.story.members.keys() & self.processes.keys():
                self.end_process(name)
            self.results.update(self.meter.results())
        except NoAnswerError as error:
            self.results[ENDING] = Result(str(error), Grade.NO_ANSWER)
        except CallError as error:
            self.results[ENDING] = Result(f"ended early by {error.kind}", Grade.FAILED, detail=str(error))
        else:
            self.results[ENDING] = Result()
        return self.results

    def run_chapter(self, chapter_number: int, steps: list[Step]) -> None:
        timed_out: set[str] = set()
        for number, step in enumerate(steps, 1):
            if step.member in timed_out and step.action in SKIPPED_AFTER_TIMEOUT:
                continue
            result = self.take(step)
            self.results[f"{chapter_number}.{number:03} {step}"] = result
            if result.is_served and result.grade == Grade.FAILED and result.seconds >= TIMEOUT:
                timed_out.add(step.member)

    def take(self, step: Step) -> Result:
        arguments = dict(step.arguments)
        is_served = arguments.pop("served", True)
        waits_for_others = "served" in step.arguments
        if waits_for_others:
            arguments.setdefault("timeout", TIMEOUT if is_served else UNSERVED_TIMEOUT)

        began = time.monotonic()
        try:
            result = getattr(self, f"do_{step.action}")(self.story.members[step.member], **arguments) or Result()
        except CallError as error:
            # Later steps depend on these.
            if step.action in ("start", "invite", "publish", "backup"):
                raise
            result = Result(error.kind, Grade.FAILED, detail=str(error))

        # The time of the other steps shows only how busy the machine is.
        seconds = time.monotonic() - began if waits_for_others or step.action in TIMED else 0
        return replace(result, seconds=seconds, is_served=is_served)

    # --- What the keepers have

    def all_published(self) -> set[str]:
        return {label for labels in self.published.values() for label in labels}

    def running_servers(self) -> list[Member]:
        return [server for server in self.story.with_role("server") if server.name in self.running]

    def running_keepers(self) -> list[str]:
        members = self.story.with_role("server") + self.story.with_role("phone")
        return [member.name for member in members if member.is_keeper and member.name in self.running - self.suspended]

    def stored_at(self, caller: Member, named: tuple[str, ...] = ()) -> set[str]:
        """The messages that the named keepers have now, or else all other keepers. A keeper that is down has answered no call."""
        labels: set[str] = set()
        for name in self.running_keepers():
            if name != caller.name and (not named or name in named):
                # A log may be unreadable while its disk is full.
                with contextlib.suppress(CallError):
                    labels.update(self.ask(name, "stored"))
        return labels

    def inspect_keepers(self) -> None:
        """Records their messages and values, once they have all or nothing more arrives."""
        keepers = self.running_keepers()
        last_change = time.monotonic()
        while time.monotonic() < last_change + SETTLE_TIME:
            found = {}
            for name in keepers:
                found[f"at the end, {name}'s messages"] = grade_messages(self.ask(name, "stored"), self.all_published())
                table = self.ask(name, "local_values")
                found[f"at the end, {name}'s values"] = grade_values(table, self.written, stored_keys=set())

            if any(self.results.get(step) != result for step, result in found.items()):
                last_change = time.monotonic()
            self.results.update(found)
            if not any(result.missing for result in found.values()):
                return
            time.sleep(1)

    # --- Starting and stopping

    def log_of(self, member: Member) -> Path:
        return self.folder / member.name / "log"

    def options_of(self, member: Member, is_online: bool) -> str:
        address = self.hosts[member.name][1] if is_online else "127.0.0.1"
        port = 4001 if member.role in ("server", "phone") else 0
        options = [NO_PUBLIC_SERVICES, f"bind_addresses={address}:{port}", "dht.port=0", *member.options]
        options.append(f"dht.bootstrap={self.hosts['dht'][1]}:6881" if self.story.has_dht and is_online else NO_DHT)
        if member.has_log:
            options.append(f"log.path={self.log_of(member)}")
        if member.has_state_dir or member.role == "server":
            options.append(f"state_dir={self.folder / member.name / 'state'}")
        if member.is_leaf:
            options.append("delivery.publish_only=true")
        if member.has_filter:
            options.append(f"values.keys={KEYS[0]}")
        if member.keepers:
            options.append("delivery.keepers=" + ",".join(self.addresses[name]["node_id"] for name in member.keepers))
        return ",".join(options)

    def do_start(self, member: Member, lasting_key: bool, online: bool) -> None:
        self.log_of(member).parent.mkdir(exist_ok=True)
        key = hashlib.sha256(f"{self.story.seed} {member.name}".encode()).hexdigest() if lasting_key else None
        options = self.options_of(member, online)
        self.addresses[member.name] = self.ask(member.name, "start_node", options=options, key=key)

        ticket = self.tickets.get(member.contact, self.tickets["plain"])
        timeout = TIMEOUT if self.running_servers() else UNSERVED_TIMEOUT
        self.ask(member.name, "join", ticket=ticket, role=member.role, timeout=timeout)
        self.running.add(member.name)

    def do_close(self, member: Member) -> None:
        self.running.remove(member.name)
        try:
            self.ask(member.name, "close")
        finally:
            # A reader or a phone may still read its queue. Nothing of another member's run goes on in the background.
            if member.role not in ("reader", "phone"):
                self.end_process(member.name)

    def do_kill(self, member: Member) -> None:
        self.running.remove(member.name)
        self.end_process(member.name)

    def do_pause(self, member: Member) -> None:
        self.ask(member.name, "pause")

    def do_suspend(self, member: Member) -> None:
        self.ask(member.name, "suspend")
        self.suspended.add(member.name)

    def do_resume(self, member: Member) -> None:
        self.ask(member.name, "resume")
        self.suspended.discard(member.name)

    def do_refuse_dials(self, member: Member, outsiders: list[str]) -> None:
        namespace, _ = self.hosts[member.name]
        processes.refuse_dials(namespace, [self.hosts[name][1] for name in outsiders])

    def do_wait(self, member: Member, seconds: float) -> None:
        time.sleep(seconds)

    # --- Calls

    def do_invite(self, member: Member, contact: str) -> None:
        self.tickets[contact] = self.ask(member.name, "invite")

    def do_join_peers(self, member: Member, peer: str) -> None:
        self.ask(member.name, "join_peers", **self.addresses[peer])

    def do_joined(self, member: Member, timeout: float) -> None:
        self.ask(member.name, "joined", timeout=timeout)

    def do_request(self, member: Member, timeout: float) -> None:
        server = (self.running_servers() or self.story.with_role("server"))[0]
        self.ask(member.name, "request", node_id=self.addresses[server.name]["node_id"], timeout=timeout)

    def do_publish(self, member: Member, count: int, size: int) -> None:
        published = self.published[member.name]
        labels = [f"{member.name}/{len(published) + number}" for number in range(count)]
        self.ask(member.name, "publish", labels=labels, size=size)
        published.extend(labels)

    def do_confirm(self, member: Member, timeout: float) -> Result:
        self.ask(member.name, "confirm", timeout=timeout)
        return grade_receipt("confirmed", {self.published[member.name][-1]}, self.stored_at(member))

    def do_sync(self, member: Member, timeout: float) -> Result:
        outcome = self.ask(member.name, "sync", timeout=timeout)
        has_outbox = member.role == "sensor"
        if outcome == "messages_lost" and has_outbox:
            # No event takes a message out of an outbox.
            return Result(outcome, Grade.UNTRUE)
        if outcome != "complete":
            return Result(outcome, Grade.FAILED)
        self.synced.add(member.name)
        if has_outbox:
            return grade_receipt(outcome, set(self.published[member.name]), self.stored_at(member, member.keepers))
        return Result(outcome)

    def do_inspect_log(self, member: Member) -> Result:
        """Counts what a phone lacks although a keeper that is awake has it."""
        return grade_messages(self.ask(member.name, "stored"), self.stored_at(member))

    def do_set(self, member: Member, key: str, stores: int | None, timeout: float, size: int = 0) -> None:
        self.written[key] = self.written.get(key, 0) + 1
        self.ask(member.name, "set", key=key, version=self.written[key], size=size, stores=stores, timeout=timeout)
        if stores or member.is_keeper:
            self.stored_keys.add(key)

    def do_values(self, member: Member, timeout: float) -> Result:
        table = self.ask(member.name, "values", keys=KEYS[0] if member.has_filter else "#", timeout=timeout)
        followed = KEYS[:1] if member.has_filter else KEYS
        return grade_values(table, {key: self.written[key] for key in followed}, self.stored_keys)

    def do_read(self, member: Member, pause: float, timeout: float) -> Result:
        """The subscriber has had its timeout since the join."""
        return grade_messages(self.ask(member.name, "read", pause=pause), self.all_published())

    def do_read_in_background(self, member: Member, pause: float) -> None:
        self.ask(member.name, "read_in_background", pause=pause)

    def do_finish_reading(self, member: Member, timeout: float) -> Result:
        reading = self.ask(member.name, "finish_reading", timeout=timeout)
        if reading is None:
            return Result("the history does not end", Grade.FAILED)
        labels, missed, has_lagged = reading
        # How much a node has fetched when it closes after a failed `sync` is chance, and that failure is compared.
        may_lack_rest = has_lagged or member.name not in self.synced
        is_cut_short = may_lack_rest and member.name not in self.running
        return grade_history(labels, self.all_published(), missed, is_cut_short)

    # --- Weak links

    def set_outage(self, is_cut: bool) -> None:
        self.is_link_steady = False
        namespaces = [namespace for namespace, _ in self.hosts.values()]
        processes.set_outage(namespaces, self.hosts[self.weak_member][1], is_cut)

    def undelivered(self) -> tuple[int, int]:
        """Over all subscribers, how many messages have not come yet, and how many were reported as missed."""
        total_absent = total_missed = 0
        for name in self.story.members:
            received, missed = self.ask(name, "read_so_far")
            expected = len(self.all_published()) - len(self.published[name])
            total_absent += max(0, expected - received - missed)
            total_missed += missed
        return total_absent, total_missed

    def do_narrow_link(self, member: Member, rate: int, queue: float) -> None:
        self.weak_member = member.name
        processes.narrow_link(self.hosts[member.name][0], rate, queue)

    def do_cut_link(self, member: Member) -> None:
        self.set_outage(is_cut=True)

    def do_restore_link(self, member: Member) -> None:
        self.set_outage(is_cut=False)

    def do_subscribe(self, member: Member) -> None:
        self.ask(member.name, "subscribe")

    def do_await_delivery(self, member: Member, timeout: float, works_for: float = 1, fails_for: float = 0) -> Result:
        """Waits for every subscriber. Meanwhile, the weak link works and fails in turns, for so many seconds each."""
        began = time.monotonic()
        is_cut = False
        absent, missed = self.undelivered()
        while absent and (elapsed := time.monotonic() - began) < timeout:
            should_be_cut = elapsed % (works_for + fails_for) >= works_for
            if should_be_cut != is_cut:
                is_cut = should_be_cut
                self.set_outage(is_cut)
            time.sleep(0.25)
            absent, missed = self.undelivered()
        if is_cut:
            self.set_outage(is_cut=False)

        newly_missed = missed - self.missed
        self.missed = missed
        return judging.grade_delivery(absent, newly_missed, self.is_link_steady)

    def do_request_together(self, member: Member, count: int, size: int, timeout: float) -> Result:
        node_id = self.addresses[self.running_servers()[0].name]["node_id"]
        errors = self.ask(member.name, "request_together", node_id=node_id, count=count, size=size, timeout=timeout)
        return judging.grade_requests(errors)

    def do_sync_in_background(self, member: Member, count: int, seconds: float, pause: float) -> Result:
        """Repeats a short sync until the member and the keeper have the same messages. The pause empties the link's queues."""
        for number in range(1, count + 1):
            time.sleep(pause)
            self.ask(member.name, "sync", timeout=seconds)
            absent = set(self.ask(member.name, "stored")) ^ self.stored_at(member)
            if not absent:
                return Result(detail=f"{number} syncs")
        return judging.grade_background_syncs(len(absent))

    def do_count_carried_bytes(self, member: Member) -> Result:
        before = self.carried
        self.carried = costs.carried_bytes(self.processes[member.name].id)
        return Result(cost=Cost(self.carried - before, costs.CARRIED_NOISE))

    # --- Disks

    def do_backup(self, member: Member) -> None:
        self.ask(member.name, "backup", path=str(self.folder / "backup"))

    def do_replace_disk(self, member: Member) -> None:
        disk = self.log_of(member).parent
        if disk.exists():
            shutil.rmtree(disk)
        disk.mkdir()
        if member.role == "server":
            self.stored_keys.clear()

    def do_restore_backup(self, member: Member) -> None:
        self.do_replace_disk(member)
        (self.folder / "backup").rename(self.log_of(member))

    def do_fill_disk(self, member: Member) -> None:
        self.ask(member.name, "fill_disk")

    def do_free_disk(self, member: Member) -> None:
        self.ask(member.name, "free_disk")

    def do_damage_index(self, member: Member) -> None:
        damage.erase_root_page(self.log_of(member), "sessions")
