"""A suspended phone moves a photo in short syncs, as an app does in the background. No single sync is long enough for it."""

from __future__ import annotations

import time

from weak_trial import SETTLE_TIME, Measurement, Trial, wait_until

#: The timeout of each sync, in seconds.
SYNC_TIME = 3
#: The seconds between two syncs, in addition to the time in which the link's queue drains.
REST_TIME = 1
#: The timeout of the first sync, over a fast link. In it, the phone gets to know the keepers.
FIRST_SYNC_TIME = 60
#: The phone stays away for this many seconds, so that the team has noticed its absence before the first short sync.
ABSENCE = 12
#: After one member of the team has the photo, the others get this many seconds to fetch it.
SPREAD_LIMIT = 60


class SyncTrial(Trial):
    def measure(self) -> Measurement:
        photos = self.suspend_and_publish()
        receivers = [self.phone] if self.case.is_download else self.team
        tcp_seconds = self.begin_tcp()
        self.narrow(self.phone)

        def holders() -> int:
            return sum(member.ask("has_received", ids=photos) for member in receivers)

        # The limit is a number of syncs, and not a time, so that a busy machine gets as many as an idle one.
        most_syncs = int(self.case.patience / SYNC_TIME)
        durations: list[float] = []
        faults = []
        while len(durations) < most_syncs and not holders():
            began = time.monotonic()
            outcome = self.phone.ask("sync", seconds=SYNC_TIME)
            durations.append(time.monotonic() - began)
            time.sleep(self.case.queue + REST_TIME)
            if outcome == "complete" and not holders():
                faults.append(f"sync {len(durations)} was complete without the photo")
            elif outcome not in ("complete", "timed_out"):
                faults.append(f"sync {len(durations)} gave {outcome}")
        copies = self.carried_bytes(self.phone) / self.case.payload

        if not holders():
            faults.append("unfinished")
        elif not wait_until(lambda: holders() == len(receivers), SPREAD_LIMIT):
            faults.append(f"only {holders()} of {len(receivers)} have the photo")

        # A member may give up waiting for a message while the phone is suspended, so such a report is no fault here.
        remarks = [f"{len(durations)} syncs", f"the longest {max(durations, default=0):.1f} s", *self.reported_losses()]
        return Measurement(sum(durations), tcp_seconds(), copies, faults, ", ".join(remarks))

    def suspend_and_publish(self) -> list[str]:
        """Returns the ids of the photos, of which no byte has crossed the phone's link."""
        time.sleep(SETTLE_TIME)
        self.phone.ask("join", ticket=self.ticket, log=self.phone_log)
        outcome = self.phone.ask("sync", seconds=FIRST_SYNC_TIME)
        if outcome != "complete":
            raise RuntimeError(f"the sync over a fast link gave {outcome}")

        # A suspended node cannot publish, so the link is cut until the phone is suspended.
        self.network.cut_phone_off()
        author = self.team[-1] if self.case.is_download else self.phone
        photos: list[str] = author.ask("post", count=self.case.count, size=self.case.size)
        self.phone.ask("suspend")
        time.sleep(ABSENCE)
        self.network.reconnect_phone()
        return photos
