"""Draws a story about a team of phones. Each phone has a log, shares photos, and goes to sleep at any moment."""

from __future__ import annotations

import random
from collections.abc import Callable

from stories import KEYS, SEARCH_TIME, Draft, Member, Story

#: The share of the seeds that draw a team.
SHARE = 0.3
PHOTO = 100_000
#: Both albums exceed the 8 MiB that a subscriber reads ahead. Only the large one stands out in a member's memory.
SMALL_ALBUM = {"count": 56, "size": 250_000}
LARGE_ALBUM = {"count": 60, "size": 1_000_000}
#: The seconds that a slow reader takes for a message. The contract allows 5.
SLOW_READING = 3


def is_team(seed: int) -> bool:
    return random.Random(f"team {seed}").random() < SHARE


def draw(seed: int) -> Story:
    return _Generator(seed).generate()


class _Generator(Draft):
    """Each event begins and ends with all members awake, so events can follow each other in any order."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.story = Story(seed, has_dht=self.chance(0.15), delay_ms=self.random.choice([5, 25, 50]), mbit=100)
        #: For each phone behind a router, the members that cannot dial the phone.
        self.outsiders: dict[Member, list[str]] = {}

    @property
    def members(self) -> list[Member]:
        return list(self.story.members.values())

    @property
    def phones(self) -> list[Member]:
        return self.story.with_role("phone")

    def generate(self) -> Story:
        self.story.chapters.append([])
        # An album costs so much processor time that its story has only two phones, and no other event.
        if self.chance(0.3):
            self.read_album()
            return self.story

        has_server = self.chance(0.5)
        self.set_up(has_server)
        events: dict[Callable[[], None], float] = {self.sleep_in_turns: 3, self.impair_teammate: 2}
        if has_server:
            events[self.restart_server] = 3
        for _ in range(self.pick({1: 1, 2: 2})):
            event = self.pick(events)
            self.story.chapters.append([])
            self.story.events.append(event.__name__)
            event()

        self.story.chapters.append([])
        for phone in self.phones:
            self.add(phone, "sync", served=True)
        return self.story

    # --- Members

    def add_phone(self, log_size: str) -> Member:
        """`log_size` is the smallest log that has room for the whole story."""
        limits = [(), (f"log.size={log_size}",), ("delivery.max_payload=8MiB",)]
        options = ("delivery.history=1000", *self.random.choice(limits))
        name = f"phone{len(self.phones) + 1}"
        phone = Member(name, "phone", "first", has_log=True, has_state_dir=self.chance(0.5), options=options)
        self.story.members[name] = phone
        return phone

    def start(self, member: Member, pause: float = 0) -> None:
        self.add(member, "start", lasting_key=True, online=True)
        if member.role == "phone":
            self.add(member, "read_in_background", pause=pause)

    def set_up(self, has_server: bool) -> None:
        if has_server:
            self.story.members["keeper1"] = Member("keeper1", "server", "first", has_log=True)
        for _ in range(2 if has_server else 3):
            self.add_phone(log_size="16MiB")

        founder, *others = self.random.sample(self.members, len(self.members))
        self.start(founder)
        self.add(founder, "invite", contact="first")
        for member in others:
            self.start(member, pause=self.random.choice([0, SLOW_READING]))
            self.add(member, "joined", served=True)

        # The members have met on one network. Now the phones may move behind one router, or each behind its own.
        routers = self.pick({"none": 1, "shared": 3 if has_server else 0, "own": 1})
        for phone in self.phones:
            if routers == "shared":
                self.outsiders[phone] = ["keeper1"]
            elif routers == "own" and phone != founder:
                self.outsiders[phone] = [member.name for member in self.members if member != phone]
        self.reset_routers()

        self.add(founder, "wait", seconds=SEARCH_TIME)
        for key in KEYS:
            self.add(founder, "set", served=True, key=key, stores=1)

    def reset_routers(self) -> None:
        for phone, outsiders in self.outsiders.items():
            self.add(phone, "refuse_dials", outsiders=outsiders)

    def go_to_sleep(self, phone: Member) -> None:
        self.add(phone, self.pick({"suspend": 3, "pause": 1}))

    def can_dial(self, caller: Member, others: list[Member]) -> bool:
        return any(other != caller and caller.name not in self.outsiders.get(other, []) for other in others)

    # --- Events

    def sleep_in_turns(self) -> None:
        """Phones go to sleep while photos are on their way, and sync in the background."""
        awake = self.members
        sleepers = self.random.sample(self.phones, self.random.randint(1, len(self.phones)))
        for phone in sleepers:
            author = self.random.choice(awake)
            self.add(author, "publish", count=self.random.choice([1, 3]), size=PHOTO)
            if self.chance(0.3):
                self.add(author, "confirm", served=self.can_dial(author, awake))
            self.add(phone, "wait", seconds=self.random.choice([0, 0.1, 2]))
            self.go_to_sleep(phone)
            awake.remove(phone)

        for phone in sleepers:
            self.add(phone, "sync", served=self.can_dial(phone, awake))
            if self.can_dial(phone, awake):
                self.add(phone, "inspect_log")
        for phone in sleepers:
            self.add(phone, "resume")

    def impair_teammate(self) -> None:
        """One teammate is full or paused. Another one confirms the photos, and then sleeps."""
        author, impaired = self.random.sample(self.phones, 2)
        (witness,) = (member for member in self.members if member not in (author, impaired))
        trouble, remedy = self.random.choice([("fill_disk", "free_disk"), ("pause", "resume")])
        self.add(impaired, trouble)
        self.add(author, "publish", count=10, size=PHOTO)
        self.add(author, "sync", served=self.can_dial(author, [witness]))

        self.add(witness, "suspend")
        self.add(author, "wait", seconds=2)
        # No keeper works now, so a timeout is a sound result.
        self.add(author, "sync", served=False)
        self.add(impaired, remedy)
        self.add(witness, "resume")

    def restart_server(self) -> None:
        """The server returns with news, and the routers have forgotten it."""
        (server,) = self.story.with_role("server")
        self.add(server, self.pick({"close": 3, "kill": 1}))
        self.add(server, "wait", seconds=2)
        self.reset_routers()
        self.start(server)
        self.add(server, "publish", count=1, size=100)
        self.add(server, "set", served=True, key=KEYS[0], stores=None)
        self.add(server, "wait", seconds=8)

        phone = self.random.choice(self.phones)
        for action in self.random.sample(["sync", "values"], 2):
            self.add(phone, action, served=True)
        self.add(phone, "inspect_log")

    def read_album(self) -> None:
        """A new phone slowly reads a long history, and may sleep or close before the history's end."""
        is_large = self.chance(0.2)
        self.story.events.append("read_large_album" if is_large else "read_album")
        self.story.delay_ms = 5
        source, reader = (self.add_phone(log_size="128MiB" if is_large else "32MiB") for _ in range(2))
        self.start(source)
        self.add(source, "invite", contact="first")
        self.add(source, "publish", **(LARGE_ALBUM if is_large else SMALL_ALBUM))
        self.add(source, "wait", seconds=SEARCH_TIME)

        self.start(reader, pause=SLOW_READING)
        if self.chance(0.3):
            self.add(source, "confirm", served=True)
        self.add(reader, "sync", served=True)

        self.story.chapters.append([])
        if self.chance(0.7):
            self.go_to_sleep(reader)
        closes = self.chance(0.5)
        if closes:
            self.add(reader, "close")
        self.add(reader, "read_in_background", pause=0)
        if not closes:
            self.add(reader, "wait", seconds=SLOW_READING + 2)
            self.add(reader, "resume")
        self.add(reader, "finish_reading", served=True)

        # The inspection at a story's end would read the album again from each running phone.
        self.add(source, "close")
        if not closes:
            self.add(reader, "close")
