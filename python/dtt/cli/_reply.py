"""``dtt reply``."""

from __future__ import annotations

import argparse
import contextlib
import os
import shutil
import subprocess
import threading
from collections.abc import Generator
from concurrent.futures import Future, TimeoutError
from typing import IO

import dtt
from dtt import blocking
from dtt.cli import _files, _options, _session, _system


def run(options: argparse.Namespace) -> int:
    """Answers requests with the output of a program, until a signal comes."""
    if not options.program:
        raise dtt.InvalidArgumentError("-- COMMAND is needed: the program that answers")
    if shutil.which(options.program[0]) is None:
        raise dtt.InvalidArgumentError(f"COMMAND: {_files.shown(options.program[0])} is no program")
    (name, secret), config = _session.access(options), _options.node(options)
    _session.require_v2(options, config)
    _session.exit_on_signals(is_service=True)
    program = _Program(
        options.program, options.jobs, options.timeout, config.topics.delivery.max_payload or config.max_message_size
    )
    with contextlib.closing(program), blocking.Node(config) as node:
        # The node holds a topic open only as long as the program does.
        with _session.join(node, name, secret, nick=options.nick, on_request=program.answer):
            _options.tell(f"answering as {node.id}")
            _system.wait(threading.Event())
    return 0


class _Program:
    """Runs a program for each request. The library calls :meth:`answer` in a thread for each."""

    def __init__(self, arguments: list[str], jobs: int, timeout: float, limit: int) -> None:
        self._arguments, self._timeout, self._limit = arguments, timeout, limit
        self._turns = threading.Semaphore(jobs)
        self._lock = threading.Lock()
        self._running: set[subprocess.Popen[bytes]] = set()
        self._is_closed = False

    def answer(self, request: dtt.Request) -> bytes:
        try:
            # Whoever has waited this long has most likely given up, and must not be surprised by a late run.
            if not self._turns.acquire(timeout=self._timeout):
                raise dtt.RefusedError(f"the command has not run: no turn came within {self._timeout:g} s (--jobs)")
            try:
                return self._run(request)
            finally:
                self._turns.release()
        except dtt.RefusedError as error:
            _options.tell(f"request of {request.author.short()}: {error}")
            raise

    def close(self) -> None:
        """Kills the programs that still run: nobody could get their answers."""
        with self._lock:
            self._is_closed = True
            for process in self._running:
                _system.kill(process)

    def _run(self, request: dtt.Request) -> bytes:
        result: Future[bytes] = Future()
        with self._started(request.author) as process:
            assert process.stdin is not None
            # Either pipe may block for as long as the program likes.
            threading.Thread(target=_feed, args=(process.stdin, request.content), daemon=True).start()
            threading.Thread(target=self._collect, args=(process, result), daemon=True).start()
            try:
                return result.result(self._timeout)
            except TimeoutError:
                raise dtt.RefusedError(f"the command was killed after {self._timeout:g} s (--timeout)") from None

    def _collect(self, process: subprocess.Popen[bytes], result: Future[bytes]) -> None:
        assert process.stdout is not None
        with process.stdout as pipe:
            output = pipe.read(self._limit + 1)
        if len(output) > self._limit:
            problem = f"wrote {len(output)} bytes or more, the limit is {self._limit} bytes (delivery.max_payload)"
        elif (code := process.wait()) != 0:
            problem = f"exited with code {code}" if code > 0 else f"was ended by signal {-code}"
        else:
            result.set_result(output)
            return
        result.set_exception(dtt.RefusedError(f"the command {problem}"))

    @contextlib.contextmanager
    def _started(self, author: dtt.NodeId) -> Generator[subprocess.Popen[bytes], None, None]:
        pipe, environment = subprocess.PIPE, {**os.environ, "DTT_AUTHOR": str(author)}
        with self._lock:
            if self._is_closed:
                raise dtt.RefusedError("the command has not run: this member is stopping")
            try:
                process = subprocess.Popen(
                    self._arguments, stdin=pipe, stdout=pipe, env=environment, start_new_session=True
                )
            except OSError as error:
                raise dtt.RefusedError(f"the command has not run: {error.strerror}") from None
            self._running.add(process)
        try:
            yield process
        finally:
            with self._lock:
                self._running.discard(process)
            if process.returncode is None:
                _system.kill(process)
                process.wait()


def _feed(pipe: IO[bytes], content: bytes) -> None:
    # A program need not read its input.
    with contextlib.suppress(OSError), pipe:
        pipe.write(content)
