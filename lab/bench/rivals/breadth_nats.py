"""The column of NATS in breadth.py: two clients, and a new server for each run."""

from __future__ import annotations

import time
from pathlib import Path

from breadth_stage import PATIENCE, Filling, Member, Stage
from hosts import BUILD, Host


class NatsStage(Stage):
    """The server shares the second member's host, so a message crosses the link once, as in dtt."""

    #: Whether the next run's server flushes its disk for each message.
    flushes = False
    server: Member | None = None

    def start_members(self) -> None:
        super().start_members()
        log = self.folder / "server.log"
        log.touch()
        flushing = ", sync_interval: always" if self.flushes else ""
        settings = [
            "tls {cert_file: cert.pem, key_file: key.pem}",
            f'jetstream {{store_dir: "{self.folder}"{flushing}}}',
            f'log_file: "{log}"',
        ]
        configuration = self.folder / "server.conf"
        configuration.write_text("\n".join(settings))
        self.server = Member([BUILD / "nats-server", "-c", configuration], self.spaces[1], self.second.address)

        end = time.monotonic() + PATIENCE
        while "Server is ready" not in log.read_text():
            if self.server.process.poll() is not None or time.monotonic() > end:
                raise ValueError(f"nats-server has not started: {log.read_text()}")
            time.sleep(0.01)

    def close_members(self) -> None:
        super().close_members()
        self.end_server()

    def end(self) -> None:
        super().end()
        self.end_server()

    def end_server(self) -> None:
        if self.server:
            self.server.end()
        self.server = None

    def options(self, member: Member, log: Path | None, is_reader: bool) -> list[str]:
        options = [f"{self.second.address}:4222"]
        if log:
            options.append("log")
        if is_reader:
            options.append("reader")
        return options

    def open_filled(self, member: Member, filling: Filling) -> None:
        """The messages are in the server's store, which is new in each run."""
        self.open_and_fill(member, filling)

    def processes(self) -> list[Host]:
        assert self.server is not None
        return [*self.members, self.server]
