"""A phone joins a chatting team over its weak link, and then sends or receives a photo.

This checks the contract's rule 8: a slow link only delays. Unlike in the everyday jobs, the phone's handshakes cross the weak
link too, and most members are not its neighbors. So they may dial it when its messages are late, which makes those later still.
"""

from __future__ import annotations

import time

from hosts import Host
from weak_trial import SETTLE_TIME, Measurement, Trial, wait_until

#: The seconds between two messages of one member.
CHAT_INTERVAL = 10
#: The phone gets this many seconds to find a neighbor.
JOIN_LIMIT = 60
#: The photo comes this many seconds after the phone's first neighbor.
PHOTO_DELAY = 20
#: The requests begin this many seconds after the photo, when that has filled the link's queue.
REQUEST_DELAY = 2
#: After the photo, the requests and the last messages of the chat get this many seconds to arrive.
DRAIN_LIMIT = 60


class ChatTrial(Trial):
    def measure(self) -> Measurement:
        time.sleep(SETTLE_TIME)
        join_seconds = self.join_over_weak_link()
        joined_at = time.monotonic()
        time.sleep(PHOTO_DELAY)

        tcp_seconds = self.begin_tcp()
        carried_before = self.carried_bytes(self.phone)
        author = self.team[-1] if self.case.is_download else self.phone
        receivers = [member for member in self.members if member is not author]
        began = time.monotonic()
        photos = author.ask("post", count=self.case.count, size=self.case.size)
        requesters = self.begin_requests()

        def has_arrived() -> bool:
            return all(member.ask("has_received", ids=photos) for member in receivers)

        has_finished = wait_until(has_arrived, self.case.patience)
        seconds = time.monotonic() - began
        copies = (self.carried_bytes(self.phone) - carried_before) / self.case.payload

        def has_drained() -> bool:
            are_answered = all(member.ask("request_time") is not None for member in requesters.values())
            return are_answered and None not in self.chat_delays(joined_at, photos)

        for member in self.members:
            member.ask("end_chat")
        wait_until(has_drained, DRAIN_LIMIT)

        faults = [] if has_finished else ["unfinished"]
        faults += self.failures()
        faults += self.reported_losses()
        remarks = [f"joined in {join_seconds:.1f} s"]

        delays = self.chat_delays(joined_at, photos)
        if None in delays:
            faults.append(f"{delays.count(None)} of {len(delays)} texts undelivered")
        remarks.append(f"slowest text {max(filter(None, delays), default=0):.1f} s")

        for name, member in requesters.items():
            request_seconds = member.ask("request_time")
            if request_seconds is None:
                faults.append(f"{name} unanswered")
            else:
                remarks.append(f"{name} {request_seconds:.1f} s")

        neighbors = self.phone.ask("neighbors")
        lost_neighbors = self.events(self.phone)["NeighborDown"]
        remarks.append(f"{neighbors['all']} neighbors ({neighbors['relayed']} relayed, {lost_neighbors} lost)")
        return Measurement(seconds, tcp_seconds(), copies, faults, ", ".join(remarks))

    def join_over_weak_link(self) -> float:
        """Begins the chat too. Returns the seconds until the phone has a neighbor."""
        self.narrow(self.phone)
        began = time.monotonic()
        self.phone.ask("join", ticket=self.ticket, log=self.phone_log)
        self.phone.ask("await_neighbor")
        for number, member in enumerate(self.members):
            delay = CHAT_INTERVAL * number / len(self.members)
            member.ask("begin_chat", delay=delay, interval=CHAT_INTERVAL)

        if not wait_until(lambda: not self.phone.ask("progress")["is_working"], JOIN_LIMIT):
            raise TimeoutError(f"the phone has no neighbor after {JOIN_LIMIT} s")
        return time.monotonic() - began

    def begin_requests(self) -> dict[str, Host]:
        """Returns the callers, by the names of their requests."""
        if self.case.requests == "no":
            return {}
        # The ticket does not name this member, so the phone is unlikely to have a connection to it.
        partner = self.team[-1]
        time.sleep(REQUEST_DELAY)
        self.phone.ask("begin_request", node_id=self.node_ids[partner])
        partner.ask("begin_request", node_id=self.node_ids[self.phone])
        return {"request from the phone": self.phone, "request to the phone": partner}

    def chat_delays(self, since: float, photos: list[str]) -> list[float | None]:
        """The seconds that each text has needed to reach each other member, or None if it has not arrived.

        A member gets no history unless it asks for one, so only the texts from after the phone's arrival count.
        """
        records = [member.ask("messages") for member in self.members]
        delays: list[float | None] = []
        for author in records:
            texts = {text: at for text, at in author["published"].items() if at >= since and text not in photos}
            arrivals = [reader["received"] for reader in records if reader is not author]
            for text, published_at in texts.items():
                delays += [times[text] - published_at if text in times else None for times in arrivals]
        return delays
