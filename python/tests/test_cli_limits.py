"""A keeper trims its log only under limits that its operator has given."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest
from clocks import PRELOAD, needs_faketime
from conftest import PATIENCE, run_program
from test_cli_keeper import keep, status
from test_cli_reasons import line_with
from test_cli_scripts import PATIENT, Shell, announced, ended
from test_cli_slips import keep_once

import dtt
from dtt import _wait, blocking, cli
from dtt.cli._shared import _configs, _limits, _offline, _saved_limits

ONE_WAY = "the keeper is the subject"
HIGH = "log.keep=365d\nlog.size=1GiB\n"


def write_log(log: Path, limits: str = "", ticket: dtt.Ticket | None = None) -> None:
    """Without limits, the log is like one of 0.1.9."""
    with blocking.Node(_offline.isolated()) as node:
        _limits.save_none(node)
        with node.join(ticket or dtt.Ticket.create(), log=log) as topic:
            for _ in range(20):
                topic.broadcast(b"old")
            if limits:
                _saved_limits.write_log(topic, _saved_limits.InLog(_saved_limits.parse(limits)))


def in_force(folder: Path, given: str = "", other_commands_log: Path | None = None) -> str:
    (folder / "options").write_text(given)
    options = cli.parser().parse_args(["keep", "ticket", "--dir", str(folder), "--config", str(folder / "options")])
    config = _configs.network(options)

    if other_commands_log is None:
        config = _limits.apply(_limits.choose(folder, options, config).known, config)
    else:
        config = _limits.restore_for_log(other_commands_log, options, config)
    return " ".join(setting.partition("=")[2] for setting in _limits.settings(config))


def old_messages(shell: Shell, folder: Path) -> int:
    return shell.run("log export", "--log", folder / "messages")[1].count(b'"old"')


@pytest.mark.parametrize(("in_log", "present"), [(HIGH, "365d 1024MiB"), ("", "36500d 4095MiB")])
def test_only_a_clear_spelling_lowers_a_saved_or_unknown_limit(tmp_path: Path, in_log: str, present: str) -> None:
    write_log(tmp_path / "messages", in_log)
    file = tmp_path / "limits"
    cases = {
        "": present,
        "log.keep=1.095d,log.size=1.500MB": present,
        "log.keep=1w 1.000 h,log.size=4096": present,
        "log.keep=18m,log.size=1048575": present,
        "log.keep=1.50d,log.size=1048576": "36h 1MiB",
        "log.keep=1.5000d,log.size=4096B": "36h 4KiB",
        "log.keep=default,log.size=default": "90d 256MiB",
    }
    for text, expected in cases.items():
        assert in_force(tmp_path, text) == expected, text
        file.write_text(text, encoding="utf-16")
        assert in_force(tmp_path) == expected, text
        file.unlink()

    for unreadable in "log.keep=2y\nlog.size=1G", "log.keep=1,095d", "\0\0\0", "log.keep=1d" + 20_000 * "\n":
        file.write_text(unreadable)
        assert in_force(tmp_path) == present


def test_damaged_limits_are_unknown(tmp_path: Path) -> None:
    log = tmp_path / "messages"
    write_log(log, HIGH)
    log.write_bytes(log.read_bytes().replace(b"log.keep=365d", b"log.keep=165d"))
    assert in_force(tmp_path) == "36500d 4095MiB"


@pytest.mark.parametrize(("in_log", "size"), [(HIGH, "1024MiB"), ("", "4095MiB")])
def test_the_defaults_of_an_empty_folder_do_not_trim_a_restored_log(
    shell: Shell, tmp_path: Path, in_log: str, size: str
) -> None:
    assert "unknown" not in keep_once(shell, tmp_path, "")
    write_log(tmp_path / "backup", in_log)
    shutil.copy(tmp_path / "backup", tmp_path / "messages")

    file = tmp_path / "limits"
    file.write_text(file.read_text().replace("90d", "30d", 1))
    assert in_force(tmp_path) == f"30d {size}"


def test_limits_follow_a_moved_log_and_leave_other_logs_alone(shell: Shell, tmp_path: Path) -> None:
    keep_once(shell, tmp_path / "keeper", HIGH)
    moved = (tmp_path / "keeper/messages").rename(tmp_path / "moved")
    assert in_force(tmp_path, f"log.path={moved}") == "365d 1024MiB"
    assert in_force(tmp_path, other_commands_log=moved) == "365d 1024MiB"

    write_log(tmp_path / "messages")
    assert in_force(tmp_path, "log.keep=6m", other_commands_log=tmp_path / "messages") == "6min 256MiB"


def test_a_backup_carries_limits_that_were_only_in_the_file(shell: Shell, tmp_path: Path) -> None:
    write_log(tmp_path / "messages", ticket=shell.ticket)
    (tmp_path / "limits").write_text(HIGH)
    restored = tmp_path / "restored"
    restored.mkdir()

    assert shell.run("log backup", "--log", tmp_path / "messages", "--to", restored / "messages") == (0, b"", "")
    assert in_force(restored) == "365d 1024MiB"


def test_each_start_warns_until_both_limits_are_given(shell: Shell, tmp_path: Path) -> None:
    write_log(tmp_path / "messages", ticket=shell.ticket)
    said = keep_once(shell, tmp_path, "")
    assert "unknown log.keep and log.size" in said and "--config" in said
    assert in_force(tmp_path, other_commands_log=tmp_path / "messages") == "36500d 4095MiB"

    said = keep_once(shell, tmp_path, "log.keep=365d")
    assert "unknown log.size" in said and "deleted" not in said

    said = keep_once(shell, tmp_path, "log.size=2KiB")
    assert "unknown" not in said
    assert f"has deleted {20 - old_messages(shell, tmp_path)} messages under log.size=2KiB" in said


@needs_faketime
def test_a_start_counts_the_messages_that_expire_when_a_member_comes(shell: Shell, tmp_path: Path) -> None:
    # A log notes the time of a message only once another member has confirmed its clock.
    program = """
import sys, dtt, dtt.blocking
from dtt.cli._shared import _offline
with dtt.blocking.Node(_offline.isolated()) as node, dtt.blocking.Node(_offline.isolated()) as other:
    topic = node.join(dtt.Ticket(sys.argv[1]), log=sys.argv[2])
    witness = other.join(topic.ticket(addresses=True), log=f"{sys.argv[2]}.other")
    for _ in range(20):
        topic.confirm(topic.broadcast(b"old"), 1, 120)
"""
    clock: dict[str, Any] = {**PRELOAD, "FAKETIME": "-100d"}
    done = run_program(program, str(shell.ticket), str(tmp_path / "messages"), **clock)
    assert done.returncode == 0, done.stderr

    (tmp_path / "limits").write_text("log.keep=99d,log.size=1GiB")
    keeper = shell.start("keep", "--dir", tmp_path, shell.ticket_file)
    announced(keeper)
    shell.ticket_file = tmp_path / "invitations" / shell.ticket_file.name
    assert old_messages(shell, tmp_path) == 20

    assert shell.run("pub", "-m", "new", *PATIENT)[0] == 0
    assert "deleted 20 messages under log.keep=99d" in line_with("deleted", keeper)


def test_replacing_a_limit_throughout_the_file_lowers_it(shell: Shell, tmp_path: Path) -> None:
    keep_once(shell, tmp_path, HIGH)
    file = tmp_path / "limits"
    file.write_text(file.read_text().replace("365d", "30d"))
    assert in_force(tmp_path) == "30d 1024MiB"


@pytest.mark.parametrize(("in_log", "expected"), [(HIGH, "365d 1024MiB"), ("", "90d 256MiB")])
def test_the_defaults_in_a_file_of_release_9_lower_no_saved_limit(tmp_path: Path, in_log: str, expected: str) -> None:
    write_log(tmp_path / "messages", in_log)
    (tmp_path / "limits").write_text("log.keep=90d\nlog.size=256MiB\n")
    assert in_force(tmp_path) == expected


@pytest.mark.parametrize("is_link", [False, True])
def test_the_operators_file_is_never_written(shell: Shell, tmp_path: Path, is_link: bool) -> None:
    file = written = tmp_path / "limits"
    if is_link:
        written = tmp_path / "managed"
        file.symlink_to(written)
    content = "# for the audit\r\nlog.keep = 30d\r\n".encode("utf-16")
    written.write_bytes(content)

    assert "still has log.keep=30d" in keep_once(shell, tmp_path, HIGH)
    assert "are log.keep=365d" in keep_once(shell, tmp_path, ""), "a forgotten option deletes nothing"
    assert (file.is_symlink(), file.read_bytes(), in_force(tmp_path)) == (is_link, content, "365d 1024MiB")

    written.write_text("log.keep=31d")
    assert in_force(tmp_path) == "31d 1024MiB"


def test_a_keeper_updates_its_own_file_until_the_operator_takes_it_over(tmp_path: Path) -> None:
    file, link = tmp_path / "limits", tmp_path / "link"
    for days in 1, 2:
        _saved_limits.write_file(file, {"log.keep": days * 86_400})
        assert file.read_text().startswith(f"log.keep={days}d\n")

    link.symlink_to(file)
    _saved_limits.write_file(link, {"log.keep": 5})
    file.write_text(f"{file.read_text()}# mine\n")
    _saved_limits.write_file(file, {"log.keep": 5})
    assert link.is_symlink() and file.read_text().startswith("log.keep=2d\n")


def test_a_line_that_cannot_be_used_is_a_problem_at_every_start(shell: Shell, tmp_path: Path) -> None:
    content = "log.keep=1y\nlog.size=4GiB\n"
    (tmp_path / "limits").write_text(content)
    said = keep_once(shell, tmp_path, "")
    assert "(line 1)" in said and "are log.keep=36500d and log.size=4095MiB" in said

    keeper, _ = keep(shell, tmp_path, shell.ticket_file)
    code, topics = status(shell, tmp_path)
    [trouble] = topics["our.ticket"]["trouble"]
    assert code == cli.TROUBLE and "(line 1)" in trouble and "(line 2)" in trouble
    keeper.terminate()
    ended(keeper)
    assert ((tmp_path / "limits").read_text(), in_force(tmp_path)) == (content, "36500d 4095MiB")


def test_a_limit_that_a_copy_of_the_file_would_lack_is_reported(shell: Shell, tmp_path: Path) -> None:
    old, new = tmp_path / "old", tmp_path / "new"
    for folder in old, new:
        folder.mkdir()
        (folder / "limits").write_text("log.keep=365d\n")

    warning = "limits has no log.size; write log.size=1024MiB there"
    assert warning in keep_once(shell, old, "log.size=1GiB")
    keeper = shell.start("keep", "--dir", old, shell.ticket_file)
    assert warning in line_with("limits", keeper)
    line_with("the limits of each topic", keeper)
    code, output, errors = shell.run("status", "--dir", old, "--json")
    assert (code, warning in errors, warning in json.loads(output)["warnings"][0]) == (0, True, True)

    assert "has no log.size, so the new log gets the default log.size=256MiB" in keep_once(shell, new, "")
    assert "has no" not in keep_once(shell, new, "")


@pytest.mark.parametrize(
    ("text", "limit", "warning"),
    [
        ("log.keep=365d\n{}", "365d", "log.keep=365d (line 1) counts, and not log.keep=90d (line 2)"),
        ("log.keep=30d\n{}", "90d", "log.keep=90d (line 2) counts, and not log.keep=30d (line 1)"),
        ("{}log.keep=30d", "30d", "log.keep=30d (line 4) counts, and not log.keep=90d (line 1)"),
        ("log.keep=365d, LOG.KEEP = 30d", "30d", "LOG.KEEP=30d (line 1) counts, and not log.keep=365d (line 1)"),
    ],
)
def test_a_repeated_limit_is_reported(shell: Shell, tmp_path: Path, text: str, limit: str, warning: str) -> None:
    keep_once(shell, tmp_path, "")
    file = tmp_path / "limits"
    file.write_text(text.format(file.read_text()))
    for _start in range(2):
        said = keep_once(shell, tmp_path, "")
        assert f"are log.keep={limit}" in said and warning in said


def test_a_mistake_suspends_a_saved_default(tmp_path: Path) -> None:
    write_log(tmp_path / "messages", "log.keep=default,log.size=default")
    file = tmp_path / "limits"
    cases = {"log.keep=1y": "36500d 256MiB", "delivery.log_size=9MiB": "90d 4095MiB", "log.kep=1d": "36500d 4095MiB"}
    for text, expected in cases.items():
        file.write_text(text)
        assert in_force(tmp_path) == expected, text

    file.unlink()
    file.symlink_to("not mounted")
    assert in_force(tmp_path) == "36500d 4095MiB"


def edit(folder: Path, old: str, new: str) -> None:
    file = folder / "limits"
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


@pytest.mark.parametrize("meanwhile", ["365d", "1y"])
def test_an_edit_can_be_undone(shell: Shell, tmp_path: Path, meanwhile: str) -> None:
    keep_once(shell, tmp_path, "")
    edit(tmp_path, "90d", meanwhile)
    keep_once(shell, tmp_path, "")
    edit(tmp_path, meanwhile, "90d")
    assert "are log.keep=90d" in keep_once(shell, tmp_path, "")
    assert "log.keep=90d" in (tmp_path / "limits").read_text()


def test_an_edit_is_remembered_until_the_file_is_deleted(tmp_path: Path) -> None:
    file = tmp_path / "limits"
    _saved_limits.write_file(file, {"log.keep": 86_400})
    edit(tmp_path, "1d", "2d")
    _saved_limits.note_edits(file, _saved_limits.read_file(file)[0])
    edit(tmp_path, "2d", "1d")
    assert _saved_limits.is_operators(file)

    file.unlink()
    _saved_limits.write_file(file, {"log.keep": 86_400})
    assert not _saved_limits.is_operators(file)


def test_options_outlast_the_defaults_in_a_file_of_0_1_9(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "limits").write_text("log.keep=90d\nlog.size=256MiB\n")
    keep_once(shell, tmp_path, "log.keep=30d,log.size=1GiB")
    said = keep_once(shell, tmp_path, "")
    assert "are log.keep=30d and log.size=1024MiB" in said and "still has log.size=256MiB" in said

    edit(tmp_path, "90d", "365d")
    assert in_force(tmp_path) == "365d 1024MiB", "an edit of one line does not lower the other limit"
    edit(tmp_path, "256MiB", "default")
    assert in_force(tmp_path) == "365d 256MiB"


def test_the_limits_outlast_a_start_that_cannot_read_the_file(shell: Shell, tmp_path: Path) -> None:
    target = tmp_path / "mounted"
    target.write_text("log.keep = 30d # for now\n")
    (tmp_path / "limits").symlink_to(target)
    keep_once(shell, tmp_path, "log.keep=365d")

    away = target.rename(tmp_path / "away")
    keep_once(shell, tmp_path, "")
    away.rename(target)
    assert in_force(tmp_path) == "365d 256MiB"

    (tmp_path / "limits").unlink()
    assert in_force(tmp_path) == "365d 4095MiB", "a backup without the file does not return to the default"


def old_log(folder: Path) -> dtt.Ticket:
    """Makes a log with 10 messages of the year 2025, whose keeper has saved log.keep=36500d."""
    data = Path(__file__).parents[2] / "tests/conformance/data"
    shutil.copy(data / "keeper.log", folder / "messages")
    return dtt.Ticket((data / "keeper.ticket").read_text())


@pytest.mark.parametrize(
    ("saved", "given", "left"),
    [
        (b"log.keep=36500d\n", {"config": dtt.TopicConfig(log=dtt.LogConfig(keep=90 * 86_400))}, 10),
        (b"log.keep=36500d\n", {"keep": 90 * 86_400}, 0),
        (b"log.keep=36500d\n", {"options": "log.keep=default"}, 0),
        (b"log.keep=100d\n", {}, 0),
        (b"log.size=1B\n# overridden: log.keep=1d\n", {}, 10),
        (b"log.keep=\xff\n", {}, 10),
    ],
)
def test_what_a_program_leaves_of_a_keepers_log(tmp_path: Path, saved: bytes, given: Any, left: int) -> None:
    ticket, log = old_log(tmp_path), tmp_path / "messages"
    config = _offline.without_internet(dtt.NodeConfig(bind_addresses=["127.0.0.1:0"]))
    with blocking.Node(config) as node, blocking.Node(config) as other:
        with node.join(ticket, log=log) as topic:
            _wait.block(topic._native.save_log_limits(saved))

        topic = node.join(ticket, log=log, **given)
        witness = other.join(topic.ticket(addresses=True), options="delivery.publish_only=true", timeout=PATIENCE)
        for _ in range(10):
            witness.confirm(witness.post(b"new"), 1, PATIENCE)
        assert sum(isinstance(it, dtt.Received) and it.content != b"new" for it in topic.stored_after()) == left


def test_the_operator_can_return_to_the_default(shell: Shell, tmp_path: Path) -> None:
    shell.ticket = old_log(tmp_path)
    shell.member()
    (tmp_path / "limits").write_text("log.keep=default")
    keeper = shell.start("keep", "--dir", tmp_path, shell.ticket_file)
    assert "deleted 10 messages under log.keep=90d" in line_with("deleted", keeper)


def write_as_program(log: Path, ticket: dtt.Ticket, options: str) -> None:
    config = _offline.without_internet(dtt.NodeConfig(bind_addresses=["127.0.0.1:0"]))
    with blocking.Node(config) as node, node.join(ticket, log=log, options=options) as topic:
        topic.broadcast(b"old")


def saved_in(log: Path) -> dict[str, float] | None:
    in_log = _saved_limits.read_log(log)
    return None if in_log is None else in_log.limits


def test_only_a_keeper_lowers_the_limit_that_a_program_has_saved(shell: Shell, tmp_path: Path) -> None:
    log, year = tmp_path / "messages", _saved_limits.parse("log.keep=365d")
    write_as_program(log, shell.ticket, "log.keep=365d")
    write_as_program(log, shell.ticket, "log.keep=100d,log.size=1MiB")
    assert saved_in(log) == year
    assert not _limits.is_of_keeper(log)

    assert "are log.keep=365d and" in keep_once(shell, tmp_path, "")
    assert saved_in(log) == year, "the stand-in for the unknown size is not saved"

    keep_once(shell, tmp_path, "log.keep=30d,log.size=1MiB")
    assert saved_in(log) == _saved_limits.parse("log.keep=30d,log.size=1MiB")

    write_as_program(log, shell.ticket, "log.keep=60d")
    assert in_force(tmp_path) == "60d 1MiB"


@pytest.mark.parametrize("options", ["log.keep=1d", "log.keep=365d"])
def test_a_backup_has_the_saved_limits_of_a_programs_log_and_no_others(
    shell: Shell, tmp_path: Path, options: str
) -> None:
    log, copy = tmp_path / "log", tmp_path / "copy"
    write_as_program(log, shell.ticket, options)
    assert shell.run("log backup", "--log", log, "--to", copy)[0] == 0
    assert saved_in(copy) == saved_in(log)


def test_a_command_saves_no_stand_in_for_a_keepers_unknown_limits(shell: Shell, tmp_path: Path) -> None:
    write_log(tmp_path / "messages", ticket=shell.ticket)
    (tmp_path / "invitations").mkdir()
    assert shell.run("pub", "--log", tmp_path / "messages", "-m", "new", "--wait", "0")[0] == 0
    assert saved_in(tmp_path / "messages") is None
