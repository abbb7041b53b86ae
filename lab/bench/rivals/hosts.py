"""Members in network namespaces without a way out, and the link between them."""

from __future__ import annotations

import contextlib
import json
import os
import select
import signal
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path
from typing import IO, Any, NamedTuple

from members import NET, PATIENCE

HERE = Path(__file__).resolve().parent
#: The programs and the certificate.
BUILD = HERE.parents[2] / "target/rivals"
#: Milliseconds one way, loss in percent, and Mbit/s. A link without them is a veth pair, or that of `wire_homes`.
LINKS = {"near": None, "far": (50, 0, 100), "lossy": (50, 1, 100), "city": (5, 0, 100), "homes": None}


class Interface(NamedTuple):
    """The counters of a network device."""

    bytes_received: int
    packets_received: int
    bytes_sent: int
    packets_sent: int


class Host:
    """The process of a member."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        assert process.stdin is not None and process.stdout is not None
        self.input, self.output, self.proc = process.stdin, process.stdout, Path(f"/proc/{process.pid}")

    def tell(self, do: str, **arguments: object) -> None:
        print(json.dumps({"do": do, **arguments}), file=self.input, flush=True)

    def answer(self) -> Any:
        if not select.select([self.output], [], [], PATIENCE)[0]:
            raise TimeoutError(f"no answer in {PATIENCE} s")
        return json.loads(self.output.readline())

    def ask(self, do: str, **arguments: object) -> Any:
        self.tell(do, **arguments)
        return self.answer()

    def wait_for(self, count: int, seconds: float) -> None:
        end = time.time() + seconds
        while time.time() < end and self.ask("count") < count:
            time.sleep(0.1)

    def interface(self, device: str) -> Interface:
        columns = (self.proc / "net/dev").read_text().split(f"{device}:")[1].split()
        return Interface(int(columns[0]), int(columns[1]), int(columns[8]), int(columns[9]))

    def bytes_sent(self, device: str = "net0") -> int:
        """With their IP headers."""
        return self.interface(device).bytes_sent

    def bytes_received(self) -> int:
        return self.interface("net0").bytes_received

    def bytes_written(self) -> int:
        """Of the pages that the process has made dirty."""
        return int((self.proc / "io").read_text().split("\nwrite_bytes:")[1].split()[0])

    def switches(self) -> Counter[str]:
        """The voluntary context switches, by thread, since a thread that ends takes its count with it."""
        counts: Counter[str] = Counter()
        for thread in (self.proc / "task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                status = (thread / "status").read_text()
                counts[thread.name] = int(status.split("\nvoluntary_ctxt_switches:")[1].split()[0])
        return counts

    def processor_ms(self) -> float:
        """Of all its threads, also those that have ended."""
        # The clock id of clock_getcpuclockid(3) on Linux.
        return time.clock_gettime(~int(self.proc.name) << 3 | 2) * 1e3

    def resident_mib(self) -> float:
        return int((self.proc / "status").read_text().split("\nVmRSS:")[1].split()[0]) / 1024


class World(contextlib.ExitStack):
    """The members of one system on one link. dtt's members load ``library``, or else the file in $LIBDTT."""

    def __init__(self, system: str, link: str, library: Path | None = None) -> None:
        super().__init__()
        self.environment = {**os.environ, "LIBDTT": str(library)} if library else None
        self.system, self.link = system, LINKS[link]
        self.contacts: list[str] = []
        self.spaces: list[str] = []
        self.processes: list[subprocess.Popen[str]] = []

    def wire(self, hosts: int) -> None:
        self.spaces = self.lab(*((hosts, *self.link) if self.link else ())).readline().split()
        if self.system.startswith("dtt"):
            self.host("dht", 0).ask("start", address=f"{NET}1", others=[])

    def wire_homes(self, hosts: int, family: str) -> tuple[str, list[str]]:
        """Hosts behind NATs, with a DHT and four relays. Returns dtt's options for them, and the routers' namespaces."""
        lab = self.lab("homes", hosts, family)
        relays, routers, self.spaces = lab.readline().strip(), lab.readline().split(), lab.readline().split()
        return f"{relays},dht.bootstrap=default,bind_addresses=default", routers

    def lab(self, *arguments: object) -> IO[str]:
        command = [os.environ["DTT_LAB_NET"], "hosts", *map(str, arguments)]
        # In its own session it survives Ctrl-C, and removes the namespaces.
        pipe = subprocess.PIPE
        lab = self.enter_context(subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, start_new_session=True))
        self.callback(self.end)
        return Host(lab).output

    def slow_down(self, number: int, mbit: int) -> None:
        """Limits a host's rate in both directions."""
        bucket = f"root tbf rate {mbit}mbit burst 4k latency 200ms"
        for command in (
            "ip link add down0 up type ifb",
            "tc qdisc add dev net0 ingress",
            "tc filter add dev net0 ingress u32 match u32 0 0 action mirred egress redirect dev down0",
            f"tc qdisc add dev down0 {bucket}",
            f"tc qdisc add dev net0 {bucket}",
        ):
            subprocess.run(["ip", "netns", "exec", self.spaces[number], *command.split()], check=True)

    def start(self, *command: object) -> Host:
        pipe = subprocess.PIPE
        words = list(map(str, command))
        process = subprocess.Popen(words, stdin=pipe, stdout=pipe, text=True, cwd=BUILD, env=self.environment)
        self.processes.append(process)
        return Host(process)

    def end(self) -> None:
        # All stop first, so that none complains of another's end.
        for number in signal.SIGSTOP, signal.SIGKILL:
            for process in self.processes:
                process.send_signal(number)
        for process in self.processes:
            process.wait()

    def host(self, system: str, number: int) -> Host:
        program = [BUILD / system] if system == "gossipsub" else [sys.executable, HERE / "members.py", system]
        return self.start("ip", "netns", "exec", self.spaces[number], *program)

    def join(self, options: str = "") -> Host:
        """Another member. The options are dtt's."""
        host = self.host(self.system, number := len(self.contacts))
        self.contacts.append(host.ask("start", address=f"{NET}{number + 1}", others=self.contacts, options=options))
        return host

    def members(self, count: int, options: str = "") -> list[Host]:
        """So many members, once the last one hears the first."""
        self.wire(count)
        hosts = [self.join(options) for _ in range(count)]
        for _ in range(40):
            hosts[0].ask("send", size=16, count=1)
            time.sleep(0.3)
            if hosts[-1].ask("take"):
                return hosts
        raise TimeoutError("the members have not met")
