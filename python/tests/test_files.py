"""Files as people and their editors save them, and files that are written for people."""

from __future__ import annotations

import os
import pwd
import resource
import stat
import subprocess
import sys
import unicodedata
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

import dtt
from dtt import cli
from dtt.cli._chat import _input
from dtt.cli._shared import _configs, _files, _key_file, _options

KEY = bytes(range(32))
TICKET = str(dtt.Ticket.create("Book club"))

#: One text as programs save it.
SAVED: dict[str, Callable[[str], bytes]] = {
    "as it is": lambda text: text.encode(),
    "a line end": lambda text: f"{text}\n".encode(),
    "two line ends": lambda text: f"{text}\n\n".encode(),
    "Notepad": lambda text: f"{text}\n".replace("\n", "\r\n").encode("utf-8-sig"),
    "PowerShell": lambda text: b"\xff\xfe" + f"{text}\n".replace("\n", "\r\n").encode("utf-16-le"),
    "big endian": lambda text: b"\xfe\xff" + text.encode("utf-16-be"),
    "an old Mac": lambda text: f"{text}\n".replace("\n", "\r").encode(),
}


@pytest.fixture(params=SAVED, ids=str)
def saved(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    """A way to save a text."""
    path = tmp_path / "saved"
    path.write_text(request.param)
    yield path


def save(saved: Path, text: str) -> str:
    saved.write_bytes(SAVED[saved.read_text()](text))
    return str(saved)


@pytest.mark.parametrize("secret", ["our secret", "the café\n\nhas two lines"])
def test_a_secret_is_what_people_see(saved: Path, secret: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert _options.secret(save(saved, secret)) == secret.encode()
    assert secret not in capsys.readouterr().err


def test_a_ticket_is_read_however_it_was_saved(saved: Path) -> None:
    options = cli.parser().parse_args(["chat", "--ticket-file", save(saved, TICKET)])
    assert _options.topic(options) == (dtt.Ticket(TICKET), None)


def test_a_key_is_read_as_digits_too(saved: Path) -> None:
    assert _key_file.key(save(saved, KEY.hex())).to_bytes() == KEY


def test_options_are_read_from_the_text_of_a_file(saved: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    save(saved, "event_capacity=5\ndht.retries=7")
    text = _files.text(saved.read_bytes())
    for line_end in ("\n", "\r\n", ",\n", ","):
        monkeypatch.setenv("DTT_CONFIG", f"\ufeff{text}".replace("\n", line_end))
        topics = _configs.topics(cli.parser().parse_args(["peek", "x"]))
        assert (topics.event_capacity, topics.dht.retries) == (5, 7)


def test_a_secret_may_come_by_the_standard_input() -> None:
    command = [sys.executable, "-m", "dtt", "ticket", "club", "--secret-file", "-"]
    done = subprocess.run(command, input=b"our secret\n", capture_output=True, check=True)
    assert (done.stdout.decode().strip(), done.stderr) == (str(dtt.Ticket.from_secret("club", b"our secret")), b"")


def test_a_secret_of_any_bytes_stays_as_it_is(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "secret"
    for content, secret in ((b"\x00\xff\r\n\xfe", b"\x00\xff\r\n\xfe"), (b"\x00\xff\n\n", b"\x00\xff\n")):
        path.write_bytes(content)
        assert _options.secret(str(path)) == secret
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    ("content", "told"),
    [
        ("café".encode("latin-1"), "the file is not UTF-8, so its bytes are the secret"),
        (b"secret ", "it has a space at its beginning, or at the end of a line; that counts"),
        (b"our \r\nsecret", "it has a space at its beginning, or at the end of a line"),
        (b"two\n\n\nlines\n", None),
        ("our\u00a0secret".encode(), "it has an invisible character, or a space that is no common one"),
        (b"secret\0", "it has an invisible character"),
        (unicodedata.normalize("NFD", "café").encode(), "it has letters whose accents are characters of their own"),
        (b"secret\r\n", None),
        ("\U0001f469\u200d\U0001f4bb \u0645\u06cc\u200c\u062e".encode(), None),
    ],
)
def test_what_nobody_sees_in_a_secret_is_told(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], content: bytes, told: str | None
) -> None:
    path = tmp_path / "secret"
    path.write_bytes(content)
    _options.secret(str(path))
    shown = capsys.readouterr().err
    assert (shown == "") if told is None else (f"dtt: --secret-file {path}: {told}" in shown), shown


def test_a_ticket_is_found_in_what_was_copied_with_it(tmp_path: Path) -> None:
    wrapped = f"{TICKET[:40]}\r\n{TICKET[40:]}"
    for text in (
        f" {TICKET}\n",
        f"\ufeff{TICKET}",
        f'"{TICKET}"',
        f"<{TICKET.upper()}>",
        f"\u201c{TICKET}\u201d",
        wrapped,
    ):
        options = cli.parser().parse_args(["chat", text])
        assert _options.topic(options) == (dtt.Ticket(TICKET), None), ascii(text)
    picture = tmp_path / "picture"
    picture.write_bytes(b"\x89PNG\r\n")
    with pytest.raises(dtt.InvalidArgumentError, match="picture: the file is neither UTF-8 nor UTF-16 text"):
        _options.topic(cli.parser().parse_args(["chat", "--ticket-file", str(picture)]))


def test_a_key_file_that_holds_no_key_says_so(tmp_path: Path) -> None:
    path = tmp_path / "key"
    for content, told in (
        (b"", "the file is empty; restore the file, or delete it to get a new key"),
        (KEY[1:], "31 bytes are given, 32 bytes are needed, or 64 hexadecimal digits"),
        (KEY.hex()[1:].encode(), "63 bytes are given"),
    ):
        path.write_bytes(content)
        with pytest.raises(dtt.InvalidArgumentError) as error:
            _key_file.key(str(path))
        assert str(error.value) == f"--key-file {path}: {told}" or told == "63 bytes are given"
        assert told in str(error.value)
        assert path.read_bytes() == content


def test_a_key_is_written_whole_or_not_at_all(tmp_path: Path) -> None:
    folder = tmp_path / "keys"
    folder.mkdir()
    path = folder / "key"
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    # As on a full disk, the beginning can be written, and the rest cannot.
    resource.setrlimit(resource.RLIMIT_FSIZE, (10, limits[1]))
    try:
        with pytest.raises(OSError, match=f"--key-file {path}: File too large"):
            _key_file.key(str(path))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert list(folder.iterdir()) == []
    link = tmp_path / "link"
    link.symlink_to(path)
    made = _key_file.key(str(link))
    assert (list(folder.iterdir()), path.read_bytes()) == ([path], made.to_bytes())
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert _key_file.key(str(link)).to_bytes() == made.to_bytes()


@pytest.mark.parametrize("has_links", [True, False])
def test_a_new_file_replaces_none(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_links: bool) -> None:
    def link(*_: object) -> None:
        raise PermissionError("as on a memory card")

    if not has_links:
        monkeypatch.setattr(os, "link", link)
    path = tmp_path / "file"
    assert _files.write_new(path, b"one")
    assert not _files.write_new(path, b"two")
    assert ([path], path.read_bytes()) == (list(tmp_path.iterdir()), b"one")


def test_a_user_without_a_home_can_chat(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    def unknown(_: int) -> None:
        raise KeyError("getpwuid(): uid not found")

    monkeypatch.setattr(pwd, "getpwuid", unknown)
    monkeypatch.delenv("HOME", raising=False)
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    options = cli.parser().parse_args(["chat", "x", "--bootstrap", "127.0.0.1:1"])
    assert _configs.node(options).state_dir is None
    assert "is not remembered: this user has no home directory; HOME or XDG_STATE_HOME" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("content", "lines"),
    [
        (b"one\ntwo\n", ["one", "two", ""]),
        (b"\xef\xbb\xbfone\r\ntwo", ["one", "two"]),
        (b"\xff\xfe" + "é\r\ntwo\r\n".encode("utf-16-le"), ["é", "two", ""]),
        (b"", [""]),
        (b"\xef", ["\ufffd"]),
        (b"a\xffb\n", ["a\ufffdb", ""]),
    ],
)
def test_lines_are_read_from_any_text(tmp_path: Path, content: bytes, lines: list[str]) -> None:
    path = tmp_path / "lines"
    path.write_bytes(content)
    with path.open("rb") as file:
        assert list(_input.lines(file.fileno(), 100)) == lines
    # A pipe may bring them one byte at a time.
    parts = [bytes([byte]) for byte in content] + [b""]
    reading = pytest.MonkeyPatch()
    with reading.context() as patched:
        patched.setattr(os, "read", lambda *_: parts.pop(0))
        assert list(_input.lines(0, 100)) == lines
