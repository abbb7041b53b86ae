"""A work queue for a lab. One submitter has the jobs. Workers on any machines do them, come when they like, and may be killed.

usage: work_queue.py submit TICKET-FILE
       work_queue.py work TICKET-FILE PROGRAM [ARGUMENT ...]

Make a ticket once, and copy the file to all machines:     dtt ticket > lab.ticket

submit reads a job from each line of its input, and prints the results as they come. It ends when its input has ended and all jobs
are done. It keeps the jobs in lab.jobs, beside the ticket. So you can end it and start it again at any time. These lines are
commands:

/status         shows how many jobs are open, and who is there
/retry          does the jobs again that have failed
/quit           ends the program, as Ctrl-C does

A slash with nothing but letters after it counts as a mistyped command. A path like /data/a.png or /data/ is a job. At the end of
its input, submit exits with 1 if it has rejected a line, or if a job in lab.jobs has failed.

work runs the program for each job, one after another. The program reads the job from its input, and what it prints is the result.
The job has failed if the program ends with another code than 0. If a worker goes before it has answered, another does its job.
"""

from __future__ import annotations

import asyncio
import platform
import shutil
import sqlite3
import sys
import uuid
from datetime import timedelta
from pathlib import Path

from chat import node_config, printable, read_lines

import dtt

#: How long a job may take.
LONGEST = timedelta(days=300)
#: Bytes of a job, and of a result. What a program prints after them is cut off.
MOST = 1_000_000


class Jobs:
    """The jobs and their results, in a file."""

    def __init__(self, path: Path) -> None:
        self.db = sqlite3.connect(path, isolation_level=None, timeout=0)
        # A second submitter would hand out the same jobs. It cannot open the file.
        self.db.executescript("""
            PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE;
            CREATE TABLE IF NOT EXISTS jobs (number INTEGER PRIMARY KEY, id TEXT UNIQUE, job TEXT, code TEXT, result TEXT);
            COMMIT""")
        self.waiting: dict[str, None] = {}
        self.more = asyncio.Event()
        for [name] in self.db.execute("SELECT id FROM jobs WHERE code IS NULL ORDER BY number").fetchall():
            self.put_back(name)

    def add(self, job: str) -> None:
        name = uuid.uuid4().hex
        self.db.execute("INSERT INTO jobs (id, job) VALUES (?, ?)", [name, job])
        self.put_back(name)

    def retry(self) -> None:
        failed = [name for [name] in self.db.execute("SELECT id FROM jobs WHERE code <> '0' ORDER BY number")]
        for name in failed:
            # With its old name, the worker would give the old result again.
            self.db.execute("UPDATE jobs SET id = ?, code = NULL WHERE id = ?", [new := uuid.uuid4().hex, name])
            self.put_back(new)

    def put_back(self, name: str) -> None:
        """Has a job wait for a worker, unless it is done."""
        if self.db.execute("SELECT 1 FROM jobs WHERE id = ? AND code IS NULL", [name]).fetchone():
            self.waiting[name] = None
            self.more.set()

    async def take(self, begun: str) -> str:
        """The next job. If a worker has begun one that waits, it is that."""
        while not self.waiting:
            self.more.clear()
            await self.more.wait()
        name = begun if begun in self.waiting else next(iter(self.waiting))
        del self.waiting[name]
        return name

    def order(self, name: str) -> bytes:
        [job] = self.db.execute("SELECT job FROM jobs WHERE id = ?", [name]).fetchone()
        return f"{name}\n{job}".encode()

    def finish(self, name: str, worker: str, answer: bytes) -> None:
        code, _, result = answer.decode(errors="replace").partition("\n")
        self.db.execute("UPDATE jobs SET code = ?, result = ? WHERE id = ?", [code, result, name])
        [number] = self.db.execute("SELECT number FROM jobs WHERE id = ?", [name]).fetchone()
        failed = f"failed on {worker} with code {code}. " if code != "0" else ""
        print(printable(f"{number}: {failed}{result.rstrip()}", keep="\n\t"))

    def count(self, which: str) -> int:
        return int(self.db.execute(f"SELECT count(*) FROM jobs WHERE {which}").fetchone()[0])


async def serve(topic: dtt.Topic, worker: dtt.Member, jobs: Jobs) -> None:
    """Gives a worker one job after another. After an error, it is asked for the same one again, which it does not run twice."""
    name = worker.status.decode().removeprefix("worker ")
    while name := await jobs.take(begun=name):
        try:
            jobs.finish(name, worker.nick, await topic.request(worker, jobs.order(name), timeout=LONGEST))
        except (dtt.DttError, sqlite3.Error) as error:
            print(f"{worker.nick} is asked again: {error}", file=sys.stderr)
            await asyncio.sleep(1)
        finally:
            jobs.put_back(name)


async def hand_out(topic: dtt.Topic, jobs: Jobs) -> None:
    """Serves the workers that are there. Those that have begun a job come first, and go on with it."""
    serving: dict[dtt.NodeId, asyncio.Task[None]] = {}
    while True:
        workers = [member for member in await topic.members() if member.status.startswith(b"worker")]
        for worker in sorted(workers, key=lambda worker: worker.status, reverse=True):
            if worker.id not in serving:
                serving[worker.id] = asyncio.create_task(serve(topic, worker, jobs))
        for gone in serving.keys() - {worker.id for worker in workers}:
            serving.pop(gone).cancel()
        await asyncio.sleep(0.2)


async def submit(ticket: Path) -> str | None:
    """Returns what has gone wrong, if anything has."""
    jobs = Jobs(ticket.with_suffix(".jobs"))
    async with dtt.Node(node_config()) as node, node.join(dtt.Ticket(ticket.read_text())) as topic:
        tasks = [asyncio.create_task(hand_out(topic, jobs)), asyncio.create_task(type_in(topic, jobs))]
        try:
            ended, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            return ended.pop().result()
        finally:
            # Nobody is asked while the topic closes.
            for task in asyncio.all_tasks() - {asyncio.current_task()}:
                task.cancel()


async def type_in(topic: dtt.Topic, jobs: Jobs) -> str | None:
    lines, rejected = read_lines(), 0
    while line := await lines.get():
        match line.strip():
            case "/quit":
                return None
            case "/retry":
                jobs.retry()
            case "/status":
                done, failed, open = (jobs.count(which) for which in ("code = '0'", "code <> '0'", "code IS NULL"))
                members = await topic.members()
                print(f"{done} done, {failed} failed, {open} open, {len(members)} others are here")
                for member in members:
                    print(printable(f"  {member.nick}: {member.status.decode(errors='replace')}"))
            case job if job.startswith("/") and job[1:].isalpha():
                rejected += 1
                print(f"{job} is unknown. There are /status, /retry and /quit")
            case job if len(job.encode()) > MOST:
                rejected += 1
                print(f"a job of {len(job.encode()):,} bytes is given, the limit is {MOST:,} bytes")
            case job if job:
                jobs.add(job)
            case _:
                pass
    while jobs.count("code IS NULL"):
        await asyncio.sleep(0.1)
    failed = jobs.count("code <> '0'")
    return f"work_queue: failed jobs: {failed}, rejected lines: {rejected}" if failed or rejected else None


class Worker:
    """Runs a program for each job."""

    topic: dtt.Topic

    def __init__(self, program: list[str]) -> None:
        self.program = program
        self.runs: dict[str, asyncio.Task[bytes]] = {}
        self.turn = asyncio.Lock()

    async def answer(self, request: dtt.Request) -> bytes:
        """The submitter asks again if it was cut off or started anew. That does not run the job again."""
        name, _, job = request.content.decode().partition("\n")
        if name not in self.runs:
            # Who asks for something new has got the results.
            self.runs = {name: run for name, run in self.runs.items() if not run.done()}
            self.runs[name] = asyncio.create_task(self.run(name, job))
        return await asyncio.shield(self.runs[name])

    async def run(self, name: str, job: str) -> bytes:
        async with self.turn:
            print("begins:", printable(job))
            await self.topic.set_status(f"worker {name}".encode())
            pipe = asyncio.subprocess.PIPE
            try:
                process = await asyncio.create_subprocess_exec(*self.program, stdin=pipe, stdout=pipe)
            except OSError as error:
                return f"127\n{error}".encode()
            try:
                output, _ = await process.communicate(f"{job}\n".encode())
            finally:
                if process.returncode is None:
                    process.kill()
            return f"{process.returncode}\n".encode() + output[:MOST]


async def work(ticket: Path, program: list[str]) -> None:
    worker, access, name = Worker(program), dtt.Ticket(ticket.read_text()), platform.node()[:20]
    async with dtt.Node(node_config()) as node:
        async with node.join(access, nick=name, status=b"worker", on_request=worker.answer) as worker.topic:
            print("waits for jobs")
            await asyncio.Event().wait()


def main() -> None:
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    match sys.argv[1:]:
        case ["submit", ticket]:
            sys.exit(asyncio.run(submit(Path(ticket))))
        case ["work", ticket, program, *arguments]:
            if shutil.which(program) is None:
                sys.exit(f"work_queue: {program} is no program")
            asyncio.run(work(Path(ticket), [program, *arguments]))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        pass
    except (OSError, ValueError, dtt.DttError, sqlite3.Error) as error:
        sys.exit(f"work_queue: {error}")
