#!/usr/bin/env python3
"""Runs two of a chat program on a testnet: they must meet, talk both ways, survive what cannot be sent, end with their input. A third
one comes later and hears what was said.

usage: pair.py DTT_TESTNET PROGRAM [OTHER]        (with two programs, these two meet)
"""
import os
import queue
import re
import subprocess
import sys
import threading
import time


class Program:
    all = []

    def __init__(self, path, bootstrap):
        self.all.append(self)
        # The largest message then fits into a line.
        environment = dict(os.environ, DTT_BOOTSTRAP=bootstrap, DTT_CONFIG="delivery.max_payload=0")
        pipe = subprocess.PIPE
        self.process = subprocess.Popen([path, "lounge", "secret"], env=environment, stdin=pipe, stdout=pipe,
                                        stderr=subprocess.STDOUT)
        self.lines, self.seen = queue.Queue(), []
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.process.stdout:
            self.lines.put(line.decode(errors="replace").rstrip("\r\n"))

    def say(self, text):
        self.process.stdin.write(text.encode() + b"\n")
        self.process.stdin.flush()

    def hears(self, what, fits):
        deadline = time.monotonic() + 400
        while not any(map(fits, self.seen)):
            try:
                self.seen.append(self.lines.get(timeout=max(0, deadline - time.monotonic())))
            except queue.Empty:
                others = [[*other.seen, *other.lines.queue] for other in self.all if other is not self]
                sys.exit(f"no {what!r} within 400 s, but {self.seen}; the others said {others}")

    def ends(self):
        self.process.stdin.close()
        status = self.process.wait(timeout=60)
        if status != 0:
            sys.exit(f"it ended with {status}")


def main():
    testnet = subprocess.Popen([sys.argv[1]], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    bootstrap = testnet.stdout.readline().decode().strip()
    refused = subprocess.run([sys.argv[2]], stdin=subprocess.DEVNULL, capture_output=True)
    assert refused.returncode == 2 and b"usage: " in refused.stderr, refused
    wrong = dict(os.environ, DTT_BOOTSTRAP="router")
    refused = subprocess.run([sys.argv[2], "t", "s"], env=wrong, stdin=subprocess.DEVNULL, capture_output=True)
    assert refused.returncode == 2 and b"bootstrap" in refused.stderr, refused
    one, two = programs = [Program(path, bootstrap) for path in (sys.argv[2], sys.argv[-1])]
    for program in programs:
        program.hears("* Joined", lambda line: line == "* Joined")
    said = {"hello from one": (one, two), "hello from two": (two, one)}
    for text, (speaker, listener) in said.items():
        speaker.say(text)
        # What is said just after joining may also come with the history.
        listener.hears(text, lambda line: re.fullmatch(f"[0-9a-f]{{10}}(, earlier)?: {text}", line))
    late = Program(sys.argv[2], bootstrap)
    for text in said:
        late.hears(text, lambda line: re.fullmatch(f"[0-9a-f]{{10}}, earlier: {text}", line))
    authors = {line.split(",")[0] for line in late.seen if ", earlier: hello" in line}
    assert len(authors) == 2, late.seen
    # This one takes several packets.
    one.say("y" * 3000)
    two.hears("3,000 bytes", lambda line: line.endswith("y" * 3000))
    one.say("x" * 5000)
    one.hears("not sent", lambda line: line.startswith("not sent: message: 5000 bytes, the limit is 3935"))
    one.say("still here")
    two.hears("still here", lambda line: line.endswith("still here"))
    for program in [*programs, late]:
        program.ends()
    testnet.stdin.close()
    testnet.wait(timeout=60)


main()
