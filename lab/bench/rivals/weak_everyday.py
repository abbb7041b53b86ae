"""The everyday jobs of the benchmark of weak links. The members meet over fast links, and are silent but for the job."""

from __future__ import annotations

import statistics
import time

from hosts import Host
from weak_trial import SETTLE_TIME, Measurement, Trial, wait_until

#: After `close`, the others get this many seconds to pass on what they have.
SPREAD_TIME = 6


class EverydayTrial(Trial):
    def prepare(self) -> None:
        if self.case.job == "catch-up":
            self.publish(self.keeper)
            wait_until(lambda: not self.keeper.ask("progress")["is_working"], self.case.patience)
        else:
            addresses = {self.node_ids[member]: self.places[member].bind_address for member in self.team}
            self.phone.ask("join", ticket=self.ticket, log=self.phone_log)
            self.phone.ask("meet", addresses=addresses)
        time.sleep(SETTLE_TIME)

    def weak_members(self) -> list[Host]:
        if self.case.job == "serve":
            return self.team
        if self.case.job == "fan-out":
            return [*self.team[1:], self.phone]
        return [self.phone]

    def begin_job(self) -> tuple[Host, list[Host]]:
        """Returns the member whose calls have to end, and the members that have to receive all messages."""
        job, count, size = self.case.job, self.case.count, self.case.size
        if job in ("send", "serve", "close"):
            self.publish(self.phone, then={"send": "confirm", "serve": "", "close": "close"}[job])
            return self.phone, [] if job == "close" else self.team
        if job in ("receive", "fan-out"):
            author = self.keeper if job == "fan-out" else self.team[-1]
            self.publish(author)
            return author, self.weak_members()
        if job == "catch-up":
            self.phone.ask("join", ticket=self.ticket, log=self.phone_log, history=count)
            return self.keeper, [self.phone]
        if job == "value":
            self.phone.ask("set", count=count, size=size)
        else:
            self.phone.ask("request", node_id=self.node_ids[self.keeper], count=count, size=size)
        return self.phone, []

    def has_heard_of_all(self, host: Host) -> bool:
        events = self.events(host)
        return events["Received"] + events["Missed"] >= self.case.count

    def measure(self) -> Measurement:
        self.prepare()
        tcp_seconds = self.begin_tcp()
        weak = self.weak_members()
        for host in weak:
            self.narrow(host)

        began = time.monotonic()
        caller, receivers = self.begin_job()

        def is_done() -> bool:
            progress = caller.ask("progress")
            return not progress["is_working"] and (progress["failure"] or all(map(self.has_heard_of_all, receivers)))

        has_finished = wait_until(is_done, self.case.patience)
        seconds = time.monotonic() - began
        carried = statistics.mean(map(self.carried_bytes, weak))

        faults = [] if has_finished else ["unfinished"]
        faults += self.failures()
        remark = ""
        if self.case.job == "close":
            # A member that has closed holds nothing, so `Missed` is true here.
            remark = self.delivered_after_closing()
        else:
            faults += self.reported_losses()
        return Measurement(seconds, tcp_seconds(), carried / self.case.payload, faults, remark)

    def delivered_after_closing(self) -> str:
        expected = self.case.count * len(self.team)

        def delivered() -> int:
            return sum(self.events(host)["Received"] for host in self.team)

        wait_until(lambda: delivered() == expected, self.case.queue + SPREAD_TIME)
        return f"{delivered()} of {expected} delivered"
