"""A keeper from the outside: its status, its metrics, its trouble and its ticket files."""

from __future__ import annotations

import contextlib
import dataclasses
import http.client
import json
import os
import re
import resource
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE, eventually
from holders import one_way
from prometheus_client.parser import text_string_to_metric_families
from test_cli_scripts import PATIENT, Shell, announced, ended

import dtt
from dtt import blocking, cli
from dtt.cli._keeper import _metrics, _tickets
from dtt.cli._shared import _health


def says(process: subprocess.Popen[bytes], text: str) -> str:
    assert process.stderr is not None
    return next(line for line in map(bytes.decode, process.stderr) if text in line)


def get(address: str, path: str) -> tuple[int, str]:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def status(shell: Shell, folder: Path) -> tuple[int, dict[str, Any]]:
    code, output, _ = shell.run("status", "--dir", folder, "--json")
    return code, {topic["name"]: topic for topic in json.loads(output)["topics"]}


def test_a_keeper_shows_its_statistics_and_a_log_that_cannot_be_written(shell: Shell, tmp_path: Path) -> None:
    topic, name = shell.member(), 'a "b" \\ <c>'
    (tmp_path / name).write_text(str(shell.ticket))
    keeper = shell.start("keep", "--dir", tmp_path / "k", "--http", "0", tmp_path / name)
    announced(keeper)
    address = says(keeper, "/metrics").split("http://")[1].strip()
    assert address.startswith("127.0.0.1:")
    topic.joined(PATIENCE)
    sent = topic.broadcast(b"stored")
    assert sent is not None
    topic.confirm(sent, 1, PATIENCE)
    code, output, _ = shell.run("status", "--dir", tmp_path / "k")
    line = re.escape(name) + r"\tok\tneighbors: 1, stored bytes: [1-9]\d*, oldest message: \d+ (s|min)"
    assert code == 0 and re.fullmatch(line, output.decode().splitlines()[1]), output
    assert (get(address, "/healthz"), get(address, "/")[0]) == ((200, "ok\n"), 404)

    text = get(address, "/metrics")[1]
    families = {family.name: family for family in text_string_to_metric_families(text)}
    (received,) = families["dtt_topic_received"].samples
    assert (received.name, received.labels, received.value) == ("dtt_topic_received_total", {"topic": name}, 1)
    assert families["dtt_topic_received"].documentation == "Messages received."
    for gauge in "dtt_topic_neighbors", "dtt_topic_healthy", "dtt_healthy", "dtt_node_topics":
        assert (families[gauge].type, families[gauge].samples[0].value) == ("gauge", 1)
    for field in dataclasses.fields(dtt.TopicStats):
        assert any(family.startswith(f"dtt_topic_{field.name}") for family in families), field.name
    assert re.search("[a-z2-7]{40}|[0-9a-f]{40}", text) is None, "neither tickets nor keys"

    # To the keeper, this is a full disk.
    limits = resource.prlimit(keeper.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(keeper.pid, resource.RLIMIT_FSIZE, (4096, limits[1]))
    topic.broadcast(os.urandom(100_000))
    says(keeper, _health.LOG_FAILING)
    code, topics = status(shell, tmp_path / "k")
    assert (code, topics[name]["trouble"]) == (cli.TROUBLE, [_health.LOG_FAILING])
    assert get(address, "/healthz") == (503, f"{name}: trouble\n")
    assert re.search(r"^dtt_topic_healthy\{.*\} 0", get(address, "/metrics")[1], re.MULTILINE)
    eventually(lambda: [one.status for one in topic.members()] == [_health.LOG_FAILING.encode()], "members see it")
    resource.prlimit(keeper.pid, resource.RLIMIT_FSIZE, limits)
    says(keeper, "ok again")
    eventually(lambda: [one.status for one in topic.members()] == [b""], "members see the recovery")


def keep(shell: Shell, folder: Path, *arguments: str | Path) -> tuple[subprocess.Popen[bytes], str]:
    """A keeper, and the address of its metrics."""
    keeper = shell.start("keep", "--dir", folder, "--http", "0", *arguments)
    return keeper, says(keeper, "/metrics").split("http://")[1].strip()


def assert_alarm(shell: Shell, folder: Path, address: str, *trouble: str) -> None:
    """All three views show the trouble. The guide's alert is on ``dtt_healthy``."""
    eventually(lambda: get(address, "/healthz")[0] == 503, "the health check fails")
    code, topics = status(shell, folder)
    assert (code, [one for topic in topics.values() for one in topic["trouble"]]) == (cli.TROUBLE, list(trouble))
    assert "dtt_healthy 0.0" in get(address, "/metrics")[1].splitlines()


def test_a_keeper_without_a_topic_raises_an_alarm(shell: Shell, tmp_path: Path) -> None:
    _, address = keep(shell, tmp_path / "k", shell.ticket_file)
    shell.ticket_file.unlink()
    assert_alarm(shell, tmp_path / "k", address)


def test_a_keeper_that_may_store_nothing_raises_an_alarm(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "options").write_text("delivery.publish_only = true")
    _, address = keep(shell, tmp_path / "k", "--config", tmp_path / "options", shell.ticket_file)
    assert_alarm(shell, tmp_path / "k", address, _health.STORES_NOTHING)


def test_a_keeper_whose_table_is_full_raises_an_alarm_until_it_has_room(shell: Shell, tmp_path: Path) -> None:
    topic, keys = shell.member(log=tmp_path / "log"), "abcdef"
    for key in keys:
        topic.set(key, bytes(60_000))
    (tmp_path / "options").write_text("values.size = 100KiB")
    _, address = keep(shell, tmp_path / "k", "--config", tmp_path / "options", shell.ticket_file)
    assert_alarm(shell, tmp_path / "k", address, _health.VALUES_FULL)
    for key in keys:
        topic.delete(key)
    eventually(lambda: get(address, "/healthz")[0] == 200, "it has room again")


def test_a_keeper_that_cannot_write_a_value_raises_an_alarm(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member()
    keeper, address = keep(shell, tmp_path / "k", shell.ticket_file)
    topic.set("stored", b"", stores=1, timeout=PATIENCE)
    resource.prlimit(keeper.pid, resource.RLIMIT_FSIZE, (4096, 4096))
    topic.set("not stored", os.urandom(60_000))
    assert_alarm(shell, tmp_path / "k", address, _health.LOG_FAILING)


def test_a_keeper_whose_options_refuse_messages_shows_it(shell: Shell, tmp_path: Path) -> None:
    def member(options: str) -> blocking.Topic:
        return shell.member(config=shell.testnet.node_config().with_options(options).topics)

    topic = member("delivery.max_payload=2MiB")
    _, address = keep(shell, tmp_path / "k", shell.ticket_file)
    topic.joined(PATIENCE)
    topic.broadcast(bytes(2 << 20))
    metric = 'dtt_topic_missed{topic="our.ticket"} 1.0'
    eventually(lambda: metric in get(address, "/metrics")[1], "the message is too large for the keeper")
    assert b"missed messages: 1" in shell.run("status", "--dir", tmp_path / "k")[1]

    topic.close()
    topic = member("unsigned_messages=true")
    topic.joined(PATIENCE)
    topic.broadcast(b"unsigned")
    assert_alarm(shell, tmp_path / "k", address, _health.UNSIGNED)


def test_a_keeper_whose_key_another_node_uses_raises_an_alarm(shell: Shell, tmp_path: Path) -> None:
    _, address = keep(shell, tmp_path / "k", shell.ticket_file)
    shutil.copy(tmp_path / "k/key", tmp_path / "copy")
    shell.start("sub", "--key-file", tmp_path / "copy")
    assert_alarm(shell, tmp_path / "k", address, _health.KEY_IN_USE)


def test_a_keeper_that_has_lost_a_side_file_raises_an_alarm(shell: Shell, tmp_path: Path) -> None:
    topic = shell.member()
    keeper, _ = keep(shell, tmp_path / "k", shell.ticket_file)
    sent = topic.broadcast(b"stored")
    assert sent is not None
    topic.confirm(sent, 1, PATIENCE)
    keeper.kill()
    keeper.wait()
    (tmp_path / "k/messages-wal").unlink()
    _, address = keep(shell, tmp_path / "k", shell.ticket_file)
    assert_alarm(shell, tmp_path / "k", address, _health.DAMAGED)


def test_foreign_files_in_the_folder_stop_no_topic(shell: Shell, tmp_path: Path) -> None:
    (tickets := tmp_path / "tickets").mkdir()
    (tickets / "README").write_text("Put tickets here.")
    assert shell.run("keep", "--dir", tmp_path / "k", tickets)[0] == 2
    topic = shell.member()
    for name in "team", "team~":
        (tickets / name).write_text(str(shell.ticket))
    assert shell.run("keep", "--dir", tmp_path / "k", tickets / "team", tickets / "README")[0] == 2
    (tickets / "image").write_bytes(bytes(range(256)))
    (tickets / "archive").write_bytes(bytes(_tickets.MAX_BYTES + 1))
    (tickets / "folder").mkdir()
    os.mkfifo(tickets / "pipe")
    keeper = shell.start("keep", "--dir", tmp_path / "k", tickets)
    says(keeper, "README: TICKETS")
    sent = topic.broadcast(b"stored")
    assert sent is not None
    topic.confirm(sent, 1, PATIENCE)
    topics = status(shell, tmp_path / "k")[1]
    assert [name for name in topics if topics[name]["trouble"]] == ["README", "archive", "folder", "image", "pipe"]
    assert "the limit is 1048576 bytes" in topics["archive"]["trouble"][0]


def test_each_gauge_is_a_statistic() -> None:
    names = {
        field.name for kind in (dtt.TopicStats, dtt.NodeStats, dtt.DhtHealth) for field in dataclasses.fields(kind)
    }
    assert _metrics.GAUGES <= names


def test_an_address_for_http() -> None:
    def parsed(*arguments: str) -> object:
        return cli.parser().parse_args(["keep", "--dir", "k", "t", *arguments]).http

    assert parsed() is None
    for text, address in ("80", ("127.0.0.1", 80)), (":80", ("127.0.0.1", 80)), ("[::1]:80", ("::1", 80)):
        assert parsed("--http", text) == address
    for text in "65536", "::1", "localhost", "":
        with pytest.raises(SystemExit):
            parsed("--http", text)


def test_a_keeper_follows_its_ticket_files(shell: Shell, tmp_path: Path) -> None:
    (tickets := tmp_path / "tickets").mkdir()
    (tickets / "first").write_text(str(dtt.Ticket.create()))
    keeper = shell.start("keep", "--dir", tmp_path / "k", tickets)
    announced(keeper)
    topic = shell.member()
    (tickets / "second").write_text(str(shell.ticket))
    topic.joined(PATIENCE)
    (tickets / "second").write_text("half of a tick")
    says(keeper, "second: TICKETS")
    code, topics = status(shell, tmp_path / "k")
    assert (code, topics["first"]["trouble"], topics["second"]["neighbors"]) == (cli.TROUBLE, [], 1)
    (tickets / "second").unlink()
    eventually(lambda: not topic.neighbors, "the keeper leaves")
    code, topics = status(shell, tmp_path / "k")
    assert (code, list(topics), os.listdir(tmp_path / "k/invitations")) == (0, ["first"], ["first"])


def test_a_pipe_is_read_once_and_one_that_appears_later_is_not_opened(tmp_path: Path) -> None:
    ticket, (reader, writer) = dtt.Ticket.create(), os.pipe()
    with open(reader, "rb"):
        with open(writer, "w") as pipe:
            pipe.write(str(ticket))
        files = _tickets.TicketFiles([f"/dev/fd/{reader}", str(tmp_path)])
        os.mkfifo(tmp_path / "fifo")
        found = files.read()
    assert (found[str(reader)], "not a regular file" in str(found["fifo"])) == (ticket, True)


@one_way("the keeper and the subscriber are the holders")
def test_a_key_without_access_says_so_and_a_removed_keeper_exits(shell: Shell, tmp_path: Path) -> None:
    owner = shell.stack.enter_context(blocking.Node(shell.testnet.node_config(secret_key=dtt.SecretKey.generate())))
    topic = owner.create_topic(log=tmp_path / "owner")
    shell.ticket_file.write_text(str(topic.ticket(addresses=True)))
    arguments = ("--dir", tmp_path / "k", shell.ticket_file)
    keeper = shell.start("keep", *arguments)
    sub = shell.start("sub", "--key-file", tmp_path / "key", "--log", tmp_path / "inbox")
    key = announced(keeper)
    for process in keeper, sub:
        says(process, "this key is not on the list")
    assert status(shell, tmp_path / "k")[0] == cli.TROUBLE

    # Each is admitted through its own control socket, while it runs.
    for key_file in tmp_path / "key", tmp_path / "k/key":
        (tmp_path / "invitation").write_text(str(topic.invite("reader")))
        accept = ("--key-file", key_file, "--invitation-file", tmp_path / "invitation", *PATIENT)
        assert shell.start("accept", *accept, stdout=subprocess.DEVNULL).wait(2 * PATIENCE) == 0
    says(keeper, "ok again")
    code, topics = status(shell, tmp_path / "k")
    assert (code, topics["our.ticket"]["role"]) == (0, "reader")
    topic.broadcast(b"welcome")
    assert sub.stdout is not None and sub.stdout.readline() == b"welcome\n"

    topic.remove(key)
    code, _, errors = ended(keeper)
    assert (code, _health.REMOVED in errors) == (cli.REFUSED, True), errors
    assert shell.run("keep", *arguments)[0] == cli.REFUSED
