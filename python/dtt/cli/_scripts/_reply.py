"""``dtt reply``."""

from __future__ import annotations

import argparse
import contextlib
import os
import shutil
import subprocess
import threading
import time
from collections.abc import Generator
from concurrent.futures import Future, TimeoutError
from typing import IO

import dtt
from dtt import _requests
from dtt.cli._shared import _files, _notices, _session, _streams, _system

_READ = 1 << 16


def run(options: argparse.Namespace) -> int:
    """Answers requests with the output of a program, until a signal comes."""
    if not options.program:
        raise dtt.InvalidArgumentError("-- COMMAND is needed: the program that answers")
    if shutil.which(options.program[0]) is None:
        raise dtt.InvalidArgumentError(f"COMMAND: {_files.shown(options.program[0])} is no program")
    target = _session.Target(options)
    target.ensure_key()
    signals = _session.exit_on_signals(is_service=True)
    limit = target.config.topics.delivery.max_payload or target.config.max_message_size
    program = _Program(options.program, options.jobs, options.timeout, limit, queues=not options.no_queue)
    with contextlib.closing(program), target.hold(nick=options.nick, on_request=program.answer) as (topic, share):
        try:
            share(None)
            _notices.tell(f"answering as {target.key}")
            while target.is_managed:
                # It raises when this node is removed.
                topic.access_after(topic.access().version)
            _system.wait(threading.Event())
        except SystemExit:
            signals.listen()
            program.finish()
            raise
    return 0


class _Program:
    """Runs a program for each request. The library calls :meth:`answer` in several threads at once."""

    def __init__(self, arguments: list[str], jobs: int, timeout: float, limit: int, queues: bool = True) -> None:
        self._arguments, self._timeout, self._limit, self._queues = arguments, timeout, limit, queues
        self._turns = threading.Semaphore(jobs)
        self._lock = threading.Lock()
        self._running: set[subprocess.Popen[bytes]] = set()
        self._is_closed = False

    def answer(self, request: dtt.Request) -> bytes:
        try:
            self._wait_for_turn()
            try:
                return self._run(request)
            finally:
                self._turns.release()
        except dtt.RefusedError as error:
            _notices.tell(f"request of {request.author.short()}: {error}")
            raise

    def finish(self) -> None:
        """Starts no further program, and waits for those that run. Each is killed at its own time limit."""
        with self._lock:
            self._is_closed = True
            count = len(self._running)
        if count:
            _notices.tell(f"stopping; waiting for running commands: {count}. A second signal kills them")
        while self._running:
            time.sleep(_requests.CANCEL_INTERVAL)

    def close(self) -> None:
        """Kills the programs that still run: nobody could get their answers."""
        with self._lock:
            self._is_closed = True
            for process in self._running:
                _system.kill(process)

    def _wait_for_turn(self) -> None:
        deadline = time.monotonic() + self._timeout
        while not self._turns.acquire(timeout=_requests.CANCEL_INTERVAL if self._queues else 0):
            if not self._queues or self._is_closed:
                raise dtt.HandlerBusyError
            # An abandoned request would count against the limit on handlers.
            _require_caller()
            if time.monotonic() >= deadline:
                raise dtt.RefusedError(f"the command has not run: no turn came within {self._timeout:g} s (--jobs)")

    def _run(self, request: dtt.Request) -> bytes:
        result: Future[bytes] = Future()
        # A background child keeps the pipe open, so the answer ends with a marker that follows the command's exit.
        marker = os.urandom(16)
        with self._started(request.author) as (process, reader, writer):
            assert process.stdin is not None
            # Each of these may block for as long as the program likes.
            threading.Thread(target=_feed, args=(process.stdin, request.content), daemon=True).start()
            threading.Thread(target=_mark_exit, args=(process, writer, marker), daemon=True).start()
            threading.Thread(target=_collect, args=(reader, marker, self._limit, result), daemon=True).start()
            try:
                output = result.result(self._timeout)
            except TimeoutError:
                raise dtt.RefusedError(f"the command was killed after {self._timeout:g} s (--timeout)") from None
        if len(output) > self._limit:
            problem = f"wrote {len(output)} bytes or more, the limit is {self._limit} bytes (delivery.max_payload)"
        elif (code := process.wait()) != 0:
            problem = f"exited with code {code}" if code > 0 else f"was ended by signal {-code}"
        else:
            return output
        raise dtt.RefusedError(f"the command {problem}")

    @contextlib.contextmanager
    def _started(self, author: dtt.NodeId) -> Generator[tuple[subprocess.Popen[bytes], int, int]]:
        """The process, and both ends of the pipe of its output, which the caller closes."""
        environment = {**os.environ, "DTT_AUTHOR": str(author)}
        with self._lock, contextlib.ExitStack() as on_error:
            if self._is_closed:
                raise dtt.HandlerBusyError
            _require_caller()
            try:
                reader, writer = os.pipe()
                on_error.callback(os.close, reader)
                on_error.callback(os.close, writer)
                process = subprocess.Popen(
                    self._arguments, stdin=subprocess.PIPE, stdout=writer, env=environment, start_new_session=True
                )
            except OSError as error:
                raise dtt.RefusedError(f"the command has not run: {error.strerror}") from None
            on_error.pop_all()
            self._running.add(process)
        try:
            yield process, reader, writer
        finally:
            with self._lock:
                self._running.discard(process)
            if process.returncode is None:
                _system.kill(process)
                process.wait()


def _require_caller() -> None:
    if _requests.is_abandoned():
        raise dtt.RefusedError("the command has not run: its caller has gone")


def _mark_exit(process: subprocess.Popen[bytes], pipe: int, marker: bytes) -> None:
    with open(pipe, "wb", buffering=0):
        process.wait()
        _streams.write_all(pipe, marker)


def _collect(pipe: int, marker: bytes, limit: int, result: Future[bytes]) -> None:
    """Reads up to the marker, or past the limit."""
    with open(pipe, "rb", buffering=0):
        output, end = bytearray(), -1
        while end < 0 and len(output) < limit + len(marker) and (data := os.read(pipe, _READ)):
            output += data
            end = output.find(marker, -len(data) - len(marker))
        result.set_result(bytes(output if end < 0 else output[:end]))
        output.clear()
        # A background child would die of SIGPIPE if the pipe were closed.
        while os.read(pipe, _READ):
            pass


def _feed(pipe: IO[bytes], content: bytes) -> None:
    # A program need not read its input.
    with contextlib.suppress(OSError), pipe:
        pipe.write(content)
