"""Draws a story about a phone whose connections all share one narrow uplink and one narrow downlink.

Stories run in real time, so each job is sized by the seconds for which one copy of it occupies the link.
"""

from __future__ import annotations

import random
from collections.abc import Callable

from stories import KEYS, SEARCH_TIME, Draft, Member, Story

#: The share of the seeds that draw a weak link.
SHARE = 0.2
#: In bytes a second.
RATES = (8_000, 16_000, 32_000, 64_000, 128_000)
#: The seconds that a full queue needs to drain.
QUEUES = (0.3, 1, 1, 4)
PHOTOS = (30_000, 60_000, 120_000, 250_000, 500_000)
#: One copy of a job's photos occupies the link for at most this many seconds.
PHOTO_TIME = 16
#: Requests occupy the link for longer than 30 s, which is a common limit for one transfer.
REQUEST_TIME = 36
#: The timeout of a background sync, in seconds.
BACKGROUND_TIME = 3


def is_weak(seed: int) -> bool:
    return random.Random(f"weak {seed}").random() < SHARE


def draw(seed: int) -> Story:
    return _Generator(seed).generate()


class _Generator(Draft):
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.story = Story(seed, has_dht=self.chance(0.15), delay_ms=self.random.choice([25, 40, 100]), mbit=100)
        self.rate = self.random.choice(RATES)
        self.queue = self.random.choice(QUEUES)
        self.story.weak_link = f"{self.rate // 1000} kB/s with a queue of {self.queue} s"

        self.keeper = Member("keeper1", "server", "first", has_log=True)
        self.phone = Member("phone1", "phone", "first", has_log=True)
        reader_count = self.pick({0: 1, 2: 1, 4: 4})
        self.readers = [Member(f"reader{number + 1}", "phone", "first") for number in range(reader_count)]
        self.story.members = {member.name: member for member in [self.keeper, *self.readers, self.phone]}

    def generate(self) -> Story:
        self.story.chapters.append([])
        self.set_up()

        # A job on the steady link comes first, since the contract's rule 8 does not cover what follows an interruption.
        jobs: dict[Callable[[], None], float] = {self.photos: 4, self.burst: 2, self.large_values: 1, self.requests: 2}
        interruptions: dict[Callable[[], None], float] = {self.short_outage: 1, self.repeated_outages: 1}
        # On a slower link, the handshakes alone would fill a background sync.
        if self.rate >= 32_000:
            interruptions[self.background_syncs] = 2
        for choices in self.random.choice([[jobs], [jobs], [interruptions], [jobs, interruptions]]):
            event = self.pick(choices)
            self.story.chapters.append([])
            self.story.events.append(event.__name__)
            event()
            self.add(self.phone, "count_carried_bytes")
        return self.story

    def set_up(self) -> None:
        """The members meet while all links are fast, and the phone dials each of the others."""
        self.add(self.keeper, "start", lasting_key=True, online=True)
        self.add(self.keeper, "subscribe")
        self.add(self.keeper, "invite", contact="first")
        for member in [*self.readers, self.phone]:
            self.add(member, "start", lasting_key=True, online=True)
            self.add(member, "read_in_background", pause=0)
            self.add(member, "joined", served=True)
        for reader in self.readers:
            self.add(self.phone, "join_peers", peer=reader.name)
        self.add(self.phone, "wait", seconds=SEARCH_TIME)
        self.add(self.phone, "narrow_link", rate=self.rate, queue=self.queue)

    def patience(self, size: int) -> int:
        """The timeout of a job with so many bytes."""
        return 30 + 4 * size // self.rate

    def draw_author(self) -> Member:
        """The phone uploads, or it downloads."""
        return self.phone if self.chance(0.6) else self.random.choice([self.keeper, *self.readers])

    def fitting_photos(self) -> list[int]:
        return [size for size in PHOTOS if size <= PHOTO_TIME * self.rate]

    def deliver(self, count: int, size: int) -> None:
        author = self.draw_author()
        self.add(author, "publish", count=count, size=size)
        self.add(author, "await_delivery", served=True, timeout=self.patience(count * size))

    # --- Jobs on a steady link

    def photos(self) -> None:
        size = self.random.choice(self.fitting_photos())
        count = min(self.random.choice([1, 3, 8]), PHOTO_TIME * self.rate // size)
        self.deliver(count, size)

    def burst(self) -> None:
        self.deliver(count=self.random.choice([30, 100]), size=self.random.choice([200, 1000]))

    def large_values(self) -> None:
        size = self.random.choice([20_000, 60_000])
        writer = self.random.choice([self.phone, self.keeper])
        for key in KEYS:
            self.add(writer, "set", served=True, timeout=self.patience(size), key=key, stores=1, size=size)

    def requests(self) -> None:
        count = self.random.choice([1, 4, 4])
        size = min(REQUEST_TIME * self.rate // count, 300_000)
        timeout = self.patience(count * size)
        self.add(self.phone, "request_together", served=True, timeout=timeout, count=count, size=size)

    # --- Interruptions

    def publish_during_outage(self, size: int) -> Member:
        """Returns the author."""
        author = self.draw_author()
        self.add(self.phone, "cut_link")
        self.add(author, "publish", count=1, size=size)
        self.add(self.phone, "wait", seconds=self.random.choice([5, 16, 20, 26]))
        self.add(self.phone, "restore_link")
        return author

    def short_outage(self) -> None:
        """The time of a short text shows how soon the talk resumes."""
        author = self.publish_during_outage(size=100)
        self.add(author, "await_delivery", served=True, timeout=self.patience(100))

    def repeated_outages(self) -> None:
        """After a first outage, the link never works for long enough to carry a whole photo."""
        size = self.fitting_photos()[-1]
        author = self.publish_during_outage(size)
        works_for = round(0.7 * size / self.rate)
        self.add(author, "await_delivery", served=True, timeout=self.patience(size), works_for=works_for, fails_for=4)

    def background_syncs(self) -> None:
        """No sync is long enough for the photo, but all together could carry it over four times."""
        size = 8 * self.rate
        author = self.random.choice([self.phone, self.keeper])
        # A suspended node cannot publish, so the link is cut until the phone is suspended.
        self.add(self.phone, "cut_link")
        self.add(author, "publish", count=1, size=size)
        self.add(self.phone, "suspend")
        self.add(self.phone, "restore_link")
        self.add(self.phone, "sync_in_background", count=12, seconds=BACKGROUND_TIME, pause=self.queue)
        self.add(self.phone, "resume")
        self.add(author, "await_delivery", served=True, timeout=self.patience(size))
