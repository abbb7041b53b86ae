"""The code in the documents runs, with someone at the other end who says what it waits for."""

from __future__ import annotations

import ast
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import PATIENCE

import dtt
from dtt import blocking
from dtt.cli._chat import _messages

ROOT = Path(__file__).parents[2]
INTRODUCTIONS = ["docs/languages/python.md", "python/README.md"]
DOCUMENTS = [*INTRODUCTIONS, "docs/guides/offline.md", "docs/guides/secrets.md"]
# The programs of these pages run all their members on a testnet of their own, and their comments say what they print.
SELF_CONTAINED = [
    *sorted(f"docs/concepts/{page.name}" for page in ROOT.glob("docs/concepts/*.md")),
    "docs/guides/files.md",
    "docs/guides/recipes.md",
    "docs/what-is-safe.md",
    "README.md",
]
HEAD = "import dtt\nNODE = dtt.Testnet.node_config_for({!r})\n"


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """What the programs write stays nowhere."""
    monkeypatch.chdir(tmp_path)


def blocks(documents: list[str] = DOCUMENTS) -> list[tuple[str, str]]:
    found: list[tuple[str, str]] = []
    for document in documents:
        text = (ROOT / document).read_text()
        parts = re.findall(r"^```python\n(.*?)^```", text, flags=re.MULTILINE | re.DOTALL)
        assert parts, document
        found += [(f"{document} {number}", part) for number, part in enumerate(parts, 1)]
    return found


def partners(source: str) -> set[str]:
    """The names of the topics that a program joins."""
    return set(re.findall(r'(?:\.join\(|watch\(node, )"([^"]+)"', source))


def start(testnet: dtt.Testnet, source: str) -> subprocess.Popen[str]:
    """Starts a program that is written for the public network, with its nodes moved to the testnet."""
    source = re.sub(r"\b(dtt|blocking)\.Node\((?=\)|secret_key|dir=)", r"\1.Node(NODE, ", source).replace("…", "...")
    program = HEAD.format(testnet.bootstrap) + source
    settings = {"SECRET": "our secret", "NEW_SECRET": "our new secret", "DTT_BOOTSTRAP": ",".join(testnet.bootstrap)}
    return subprocess.Popen(
        [sys.executable, "-c", program],
        env=os.environ | settings,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def run_as_printed(source: str) -> subprocess.CompletedProcess[str]:
    """Runs the unchanged text of a program that has all its members in one process."""
    # This is checked first, because a node without the testnet's configuration would reach beyond this machine.
    calls = [ast.unparse(part) for part in ast.walk(ast.parse(source)) if isinstance(part, ast.Call)]
    public_nodes = [call for call in calls if re.match(r"[\w.]*\bNode\((?!dht\.node_config\()", call)]
    assert public_nodes == [], "these nodes need the internet"
    return subprocess.run(
        [sys.executable, "-c", source],
        env=os.environ | {"SECRET": "our secret"},
        capture_output=True,
        text=True,
        timeout=2 * PATIENCE,
    )


@pytest.mark.parametrize("document", INTRODUCTIONS)
def test_ctrl_c_ends_the_first_program_without_a_traceback(testnet: dtt.Testnet, document: str) -> None:
    process = start(testnet, dict(blocks())[f"{document} 1"])
    with blocking.Node(testnet.node_config()) as node, node.join("my-topic", secret="our secret") as topic:
        topic.joined(PATIENCE)
        process.send_signal(signal.SIGINT)
        output, errors = process.communicate(timeout=PATIENCE)
    # The signal can come before the acknowledgment of the program's greeting, which is then rightly reported.
    others = [line for line in errors.splitlines() if "no other member has acknowledged" not in line]
    assert (process.returncode, others) == (0, []), (output, errors)


def test_no_program_joins_the_public_network_with_a_fixed_secret() -> None:
    pages = [*DOCUMENTS, *SELF_CONTAINED, "docs/guides/applications.md"]
    examples = [(path.name, path.read_text()) for path in ROOT.glob("examples/python/*.py")]
    assert [name for name, source in blocks(pages) + examples if re.search(r'secret=b?"', source)] == []


def unannounced(errors: str, source: str) -> str:
    """The error output, without the warnings that the program's comments announce."""
    for warning in re.findall(r"# .*warns: (.*\n)", source):
        errors = errors.replace(warning, "")
    return errors


def after_a_signal(errors: str) -> str:
    """A signal ends the wait of `close`. If the acknowledgment was still on its way, the program says so."""
    return re.sub("the topic is closed, but no other member has acknowledged its newest message.*\n", "", errors)


def needs_a_signal(source: str) -> bool:
    return "SIGTERM" in source or ("except KeyboardInterrupt" in source and "break" not in source)


def run(testnet: dtt.Testnet, source: str, message: Callable[[str], bytes]) -> dtt.Received | None:
    """Runs a program to its end, beside someone who says what it waits for. Gives the answer, if it answers."""
    process = start(testnet, source)
    with blocking.Node(testnet.node_config()) as node:
        # One secret only: topics of one name share their slots, and another secret's record hides what is waited for.
        secret = "our secret" if "our secret" in source or "SECRET" in source else "..."
        topics = [node.join(topic, secret=secret) for topic in partners(source)]
        # Only a member that reads acknowledges the program's messages.
        subscribers = [topic.events(timeout=PATIENCE) for topic in topics]
        deadline, number, ended = time.monotonic() + 2 * PATIENCE, 0, False
        while process.poll() is None and time.monotonic() < deadline:
            for topic in topics:
                number += 1
                topic.broadcast(message(f"!echo {number}"))
            # Some programs end by a signal alone. Once: at its end Python gives the signal its old meaning back.
            by = signal.SIGTERM if "SIGTERM" in source else signal.SIGINT
            if needs_a_signal(source) and not ended and any(topic.is_joined for topic in topics):
                process.send_signal(by)
                ended = True
            time.sleep(0.1)
        if process.poll() is None:
            process.kill()
        output, errors = process.communicate()
        errors = after_a_signal(errors) if ended else errors
        assert (process.returncode, unannounced(errors, source)) == (0, ""), (output, errors)
        if "!echo " not in source:
            return None
        return next(event for event in subscribers[0] if isinstance(event, dtt.Received))


@pytest.mark.parametrize(("name", "source"), blocks(), ids=[name for name, _ in blocks()])
def test_the_code_runs(testnet: dtt.Testnet, name: str, source: str) -> None:
    assert "NODE" not in source, "a reader cannot run it"
    run(testnet, source, str.encode)


def test_the_bot_answers_a_line_of_the_chat(testnet: dtt.Testnet) -> None:
    source = (ROOT / "examples/python/echo_bot.py").read_text()
    event = run(testnet, source, lambda text: _messages.line("ann", text))
    assert event is not None
    answer = _messages.read(event.content)
    assert (answer.nick, answer.text.isdigit()) == ("bot", True), answer


@pytest.mark.parametrize(("name", "source"), blocks(SELF_CONTAINED), ids=[name for name, _ in blocks(SELF_CONTAINED)])
def test_a_program_prints_what_the_page_says(name: str, source: str) -> None:
    result = run_as_printed(source)
    says = re.findall(r"# prints: (.*)", source)
    assert says, name
    printed = [line for line in result.stdout.splitlines() if line in says]
    assert (result.returncode, printed, unannounced(result.stderr, source)) == (0, says, ""), result.stdout


def test_three_newcomers_who_start_at_once_each_hear_both_others(testnet: dtt.Testnet) -> None:
    source = dict(blocks())["python/README.md 1"].replace(
        "print(event.content.decode())", "print(event.content.decode(), flush=True)"
    )
    for turn in range(3):
        three = [start(testnet, source.replace("my-topic", f"three {turn}")) for _ in range(3)]
        heard = [{process.stdout.readline() for _ in range(2)} for process in three if process.stdout]
        for process in three:
            process.send_signal(signal.SIGINT)
            _, errors = process.communicate(timeout=PATIENCE)
            assert (process.returncode, after_a_signal(errors)) == (0, "")
        assert [len(greetings) for greetings in heard] == [2, 2, 2], heard
        assert len(set().union(*heard)) == 3, heard


def test_one_option_of_a_topic_is_changed_as_the_page_says(testnet: dtt.Testnet) -> None:
    (shown,) = re.findall(r"`(node\.join\(ticket, options=[^`]+)`", (ROOT / "docs/languages/python.md").read_text())
    with dtt.blocking.Node(testnet.node_config()) as node:
        assert eval(shown, {"node": node, "ticket": dtt.Ticket.create()}).max_message_size == 8192
