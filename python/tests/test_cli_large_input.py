"""Each file and line that the command reads has a limit."""

from __future__ import annotations

from pathlib import Path

import pytest
from test_cli import dtt_command
from test_cli_scripts import PATIENT, Shell, ended, messages

import dtt
from dtt.cli._chat import _input
from dtt.cli._shared import _options

LIMIT = 16 << 20


def zeros(path: Path, size: int) -> str:
    with path.open("wb") as file:
        file.truncate(size)
    return str(path)


@pytest.mark.parametrize(
    "words", ["--ticket-file", "name --secret-file", "name --public --key-file", "name --public --config"]
)
def test_a_huge_file_is_named_with_the_limit(tmp_path: Path, words: str) -> None:
    huge = zeros(tmp_path / "huge", 2 << 30)
    done = dtt_command("pub", "-m", "x", "--no-internet", "--no-lan", *words.split(), huge)
    assert done.returncode == 2
    assert f"{words.split()[-1]} {huge}: {2 << 30} bytes, the limit is {LIMIT} bytes" in done.stderr


def test_a_huge_file_of_certificates_is_named_with_the_limit(tmp_path: Path) -> None:
    huge = zeros(tmp_path / "huge", LIMIT + 1)
    done = dtt_command("pub", "name", "--public", "-m", "x", "--no-internet", "--no-lan", DTT_CONFIG=f"ca_file={huge}")
    assert f"{huge} is larger than the limit of {LIMIT} bytes" in done.stderr


def test_a_file_may_reach_the_limit(tmp_path: Path) -> None:
    assert len(_options.file_text("--ids-file", zeros(tmp_path / "full", LIMIT))) == LIMIT

    for path in zeros(tmp_path / "over", LIMIT + 1), "/dev/zero":
        with pytest.raises(dtt.InvalidArgumentError, match=f"the limit is {LIMIT} bytes"):
            _options.file_text("--ids-file", path)


def test_a_line_may_reach_the_limit(tmp_path: Path) -> None:
    (tmp_path / "lines").write_text("12345\n123456\nlast")
    with (tmp_path / "lines").open("rb") as file:
        lines = list(map(str, _input.lines(file.fileno(), 5)))
    assert lines == ["12345", "line 2 of the input is too long, the limit is 5 bytes", "last"]


def test_an_endless_line_ends_the_input() -> None:
    with open("/dev/zero", "rb") as file:
        _, last = _input.lines(file.fileno(), 5)
    assert str(last) == "the rest of the input, since line 1 does not end"


def test_a_chat_refuses_a_line_before_its_end_and_sends_the_next(shell: Shell) -> None:
    topic = shell.member()
    heard = messages(topic)
    chat = shell.start("chat", "--no-log", *PATIENT)
    assert chat.stdin is not None and chat.stdout is not None

    chat.stdin.write(bytes(topic.max_message_size + 1))
    chat.stdin.flush()
    assert b"line 1 of the input is too long" in next(line for line in chat.stdout if b"not sent" in line)

    assert ended(chat, b"its rest\nhello\n")[0] == 1
    assert b'"hello"' in next(heard)
