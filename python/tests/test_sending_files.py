"""Files through Python's blocking calls and through the command. The conformance suite has the calls for asyncio."""

from __future__ import annotations

import json
import os
import pty
import random
from pathlib import Path

import pytest
from conftest import PATIENCE
from test_cli_scripts import PATIENT, Shell, ended

import dtt
from dtt import blocking

ONE_WAY = "a file is never sent through a holder"
OFFLINE = ("--wait", "0")
SIZE = 600_000


@pytest.fixture
def video(tmp_path: Path) -> Path:
    path = tmp_path / "video.mp4"
    path.write_bytes(random.Random(1).randbytes(SIZE))
    return path


def test_the_blocking_calls_send_list_and_save_a_file(testnet: dtt.Testnet, video: Path, tmp_path: Path) -> None:
    with blocking.Node(testnet.node_config()) as node, node.join(dtt.Ticket.create(), log=tmp_path / "log") as topic:
        topic.send_file(video, note="vidéo")
        (row,) = topic.unconfirmed()
        assert row == dtt.Upload(dtt.MessageId(node.id, row.id.session, 0), "vidéo".encode(), SIZE, SIZE, 0)

        assert topic.save_piece(dtt.HistoryEnd(), tmp_path / "in") is None
        *_, file = (topic.save_piece(event, tmp_path / "in") for event in topic.stored_after())
        assert file is not None and file.path is not None
        assert (file.note, file.saved, file.path.read_bytes()) == (row.note, SIZE, video.read_bytes())

        with pytest.raises(TypeError, match="event: an event is needed"):
            topic.save_piece(b"content", tmp_path / "in")  # type: ignore[arg-type]


def test_a_named_pipe_is_refused_without_a_wait(testnet: dtt.Testnet, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    with blocking.Node(testnet.node_config()) as node, node.join(dtt.Ticket.create(), log=tmp_path / "log") as topic:
        with pytest.raises(dtt.InvalidArgumentError, match="no regular file"):
            topic.send_file(tmp_path / "pipe")


def test_the_command_carries_a_file_through_a_keeper_and_is_quiet_in_a_pipe(shell: Shell, video: Path) -> None:
    keeper = shell.member(log=video.with_name("keeper"))
    keeper.broadcast("/etc/passwd\tno file")
    outbox, inbox, folder = (video.with_name(name) for name in ("outbox", "inbox", "incoming"))
    assert shell.run("pub", "--log", outbox, "--file", video, "--stores", "1", *PATIENT) == (0, b"", "")
    assert len(keeper.stored_before()) == 1 + 3

    code, output, errors = shell.run("sub", "--log", inbox, "--save", folder, "--until-caught-up", *PATIENT)
    path, note = output.decode().removesuffix("\n").split("\t")
    assert (code, note, Path(path).parent, Path(path).read_bytes()) == (0, video.name, folder, video.read_bytes())
    assert errors.count("\n") == 1 and "is skipped" in errors, errors

    line = json.loads(shell.run("sub", "--log", inbox, "--save", folder, "--after", "0", "--count", "1", "--json")[1])
    assert line == {"event": "file", "path": path, "size": SIZE, "author": line["author"], "text": video.name}


def test_the_command_fails_and_names_the_limit_of_a_keeper_that_is_too_small(shell: Shell, video: Path) -> None:
    arguments = ("--log", video.with_name("outbox"), "--file", video)
    assert shell.run("pub", *arguments, *OFFLINE)[0] == 0
    code, _, errors = shell.run("pub", *arguments, "--stores", "1", *OFFLINE)
    assert code == 3 and "the same command goes on with it" in errors, errors

    shell.member(log=video.with_name("keeper"), options="log.size=512KiB")
    code, _, errors = shell.run("pub", *arguments, *PATIENT)
    assert code == 6 and "log.size of 524288 bytes" in errors, errors


def test_both_commands_draw_a_bar_on_a_terminal(shell: Shell, video: Path) -> None:
    log = ("--log", video.with_name("log"))
    sending = ("pub", *log, "--file", video, "--wait", "1")
    saving = ("sub", *log, "--save", video.with_name("incoming"), "--after", "0", "--count", "1")
    for (command, *arguments), bar in (
        (sending, "[....................]   0 %"),
        (saving, "[########............]  43 %"),
    ):
        screen, terminal = pty.openpty()
        with open(screen, "rb", buffering=0) as shown, open(terminal, "wb") as errors:
            assert shell.start(str(command), *map(str, arguments), stderr=errors).wait(2 * PATIENCE) == 0
            assert f"\r{bar} of 585.9 KiB video.mp4" in shown.read(4096).decode()


def test_the_flags_need_a_log(shell: Shell, video: Path) -> None:
    for command, flag in ("pub", "--file"), ("sub", "--save"):
        code, _, errors = ended(shell.start(command, flag, video))
        assert code == 2 and "--log is needed as well" in errors, errors


def test_a_tilde_means_the_home_folder(
    testnet: dtt.Testnet, video: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    with blocking.Node(testnet.node_config()) as node, node.join(dtt.Ticket.create(), log=tmp_path / "log") as topic:
        topic.send_file(f"~/{video.name}")
        *_, file = (topic.save_piece(event, "~/in") for event in topic.stored_after())
        assert file is not None and file.path is not None
        assert file.path.parent == tmp_path / "in"
