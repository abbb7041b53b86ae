"""A node's files in awkward places: under ``~``, on SMB, without ``flock``, deleted, or with another owner."""

from __future__ import annotations

import logging
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually, run_program

import dtt
from dtt import blocking

#: flock(2), "CIFS details": while a file is locked, a read through another descriptor fails.
SMB = r"""
#define _GNU_SOURCE
#include <errno.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { MOST = 1024 };
static volatile ino_t locked[MOST];

static ino_t inode(int file) {
    struct stat status;
    return fstat(file, &status) == 0 && S_ISREG(status.st_mode) ? status.st_ino : 0;
}

int flock(int file, int operation) {
    int result = syscall(SYS_flock, file, operation);
    if (result == 0 && file < MOST) locked[file] = operation & LOCK_EX ? inode(file) : 0;
    return result;
}

int close(int file) {
    if (file >= 0 && file < MOST) locked[file] = 0;
    return syscall(SYS_close, file);
}

ssize_t read(int file, void *buffer, size_t size) {
    for (int other = 0; other < MOST; other++) {
        if (other != file && locked[other] && locked[other] == inode(file)) {
            errno = EACCES;
            return -1;
        }
    }
    return syscall(SYS_read, file, buffer, size);
}
"""

NO_FLOCK = """
#include <errno.h>
int flock(int file, int operation) {
    errno = %s;
    return -1;
}
"""

PRELUDE = """
import os, subprocess, sys
import dtt
from dtt import blocking

os.chdir(sys.argv[1])
CONFIG = dtt.Testnet.node_config_for("127.0.0.1:1")
TICKET = dtt.Ticket.from_secret("traps", b"secret")

def attempt(log=None, **options):
    try:
        with blocking.Node(CONFIG, **options) as node, node.join(TICKET, log=log):
            return "runs"
    except dtt.LogLockedError:
        return "locked"
"""

RIVALS = """
def in_another_process(call):
    program = os.environ["PRELUDE"] + f"print({call})"
    return subprocess.check_output([sys.executable, "-c", program, "."], text=True).strip()

with blocking.Node(CONFIG, dir="data") as node, node.join(TICKET, log="messages"):
    print(attempt(dir="data"))
    print(in_another_process("attempt(dir='data')"))
    print(in_another_process("attempt(log='data/messages')"))
    node.suspend()
    print(in_another_process("attempt(dir='data', log='messages')"))
print(attempt(dir="data", log="messages"))
"""

COMMANDS = """
from dtt.cli._shared._control import record

with blocking.Node(CONFIG, dir="data") as node:
    try:
        print(record.find(record.Subject.of_key(node.id, "data/key")))
    except record.Unreachable:
        print("held")
print(record.find(record.Subject.of_key(node.id, "data/key")))

command = [sys.executable, "-m", "dtt", "pub", str(TICKET), "--log", "outbox", "--wait", "0", "-m", "stored"]
print(subprocess.run([*command, "--no-lan", "--bootstrap", "127.0.0.1:1"]).returncode)
"""

#: Root may open every file, so root becomes another user. Any user can take the permissions from its own file.
WITHOUT_PERMISSION = """
if os.geteuid() == 0:
    attempt(dir="warm-up", log="messages")
    os.chown(".", 65534, 65534)
    os.setuid(65534)

attempt(dir="data", log="messages")
culprit = os.path.abspath(os.path.join("data", sys.argv[2]))
open(culprit, "ab").close()
os.chmod(culprit, 0)
try:
    attempt(dir="data", log="messages")
except dtt.InvalidArgumentError as error:
    print(error)
"""

needs_preloading = pytest.mark.skipif(sys.platform != "linux" or not shutil.which("cc"), reason="it needs Linux and cc")


def run_on(file_system: str, program: str, folder: Path) -> list[str]:
    """The words that a program prints while a preloaded library imitates a file system."""
    library = str(folder / "file_system.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", library], input=file_system, text=True, check=True)
    done = run_program(PRELUDE + program, str(folder), LD_PRELOAD=library, PRELUDE=PRELUDE)
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty home folder. The working directory is another empty folder."""
    for name in "home", "work":
        (tmp_path / name).mkdir()
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path / "work")
    return tmp_path / "home"


def use_option(key: str, as_text: bool) -> Callable[[dtt.NodeConfig], None]:
    def use(config: dtt.NodeConfig) -> None:
        if as_text:
            node = blocking.Node(config.with_options(f"{key}=~/used"))
        else:
            node = blocking.Node(config, **{key: "~/used"})  # type: ignore[arg-type]
        with node:
            node.join(dtt.Ticket.create())

    return use


def use_id(config: dtt.NodeConfig) -> None:
    assert blocking.Node(config, dir="~/used").id


def use_log(config: dtt.NodeConfig) -> None:
    with blocking.Node(config) as node:
        node.join(dtt.Ticket.create(), log="~/used")


def use_backup(config: dtt.NodeConfig) -> None:
    with blocking.Node(config) as node:
        node.join(dtt.Ticket.create(), log="../log").backup("~/used")


def use_access_dir(config: dtt.NodeConfig) -> None:
    with blocking.Node(config, dir="../owner") as node:
        node.join(dtt.Ticket.managed(node.id), log="messages", access_dir="~/used")


USES = {
    "dir": use_option("dir", as_text=False),
    "dir as text": use_option("dir", as_text=True),
    "state_dir": use_option("state_dir", as_text=False),
    "log.path as text": use_option("log.path", as_text=True),
    "id before the start": use_id,
    "log": use_log,
    "backup": use_backup,
    "access_dir": use_access_dir,
}


@pytest.mark.parametrize("use", USES)
def test_a_tilde_is_the_home_folder(testnet: dtt.Testnet, home: Path, use: str) -> None:
    USES[use](testnet.node_config())
    assert (os.listdir(home), os.listdir()) == (["used"], [])


@pytest.mark.parametrize("use", USES)
def test_a_folder_named_tilde_is_not_abandoned(testnet: dtt.Testnet, home: Path, use: str) -> None:
    Path("~").mkdir()
    with pytest.raises(dtt.InvalidArgumentError) as error:
        USES[use](testnet.node_config())
    assert str(home / "used") in str(error.value)
    assert str(Path.cwd() / "~" / "used") in str(error.value)
    assert (os.listdir(home), os.listdir("~")) == ([], [])


def test_a_tilde_in_ca_file_is_the_home_folder(testnet: dtt.Testnet, home: Path) -> None:
    with pytest.raises(dtt.InvalidArgumentError, match=f"{home}/ca.pem cannot be read"):
        blocking.Node(testnet.node_config(), ca_file="~/ca.pem").start()


def test_a_log_under_a_tilde_does_not_lie_in_the_nodes_folder(testnet: dtt.Testnet, home: Path) -> None:
    with blocking.Node(testnet.node_config(), dir="data") as node:
        node.join(dtt.Ticket.create(), log="~/log")
        assert (home / "log").is_file()

        Path("data/~").mkdir()
        with pytest.raises(dtt.InvalidArgumentError, match="data/~/log"):
            node.join(dtt.Ticket.create(), log="~/log")


def test_an_id_that_was_read_survives_a_change_of_directory(testnet: dtt.Testnet, home: Path) -> None:
    node = blocking.Node(testnet.node_config(), dir="data")
    before = node.id
    os.chdir(home)
    with node:
        assert (node.id, os.listdir()) == (before, [])


@pytest.mark.parametrize(("first", "told"), [(None, "without a log"), ("first", "with the log .*first")])
def test_a_second_join_with_another_log_is_refused(
    testnet: dtt.Testnet, tmp_path: Path, first: str | None, told: str
) -> None:
    ticket = dtt.Ticket.create()
    with blocking.Node(testnet.node_config(), dir=tmp_path) as node, node.join(ticket, log=first) as topic:
        with pytest.raises(dtt.InvalidArgumentError, match=f"log.path: .*second is given, but .* open {told}"):
            node.join(ticket, log="second")
        assert not topic.closed
    assert not (tmp_path / "second").exists()


def test_a_second_join_may_name_the_same_log_or_none(testnet: dtt.Testnet, tmp_path: Path) -> None:
    ticket = dtt.Ticket.create()
    (tmp_path / "link").symlink_to("messages")
    with blocking.Node(testnet.node_config(), dir=tmp_path) as node, node.join(ticket, log="messages") as topic:
        names = [None, "messages", tmp_path / "messages", "state/../messages", "link"]
        for name in names:
            node.join(ticket, log=name).broadcast("stored")
        assert len(list(topic.stored_after(0))) == len(names)


def test_a_node_resumes_after_its_folder_was_deleted(testnet: dtt.Testnet, tmp_path: Path) -> None:
    config, folder = testnet.node_config(), tmp_path / "cache"
    with blocking.Node(config) as server, blocking.Node(config, dir=folder) as app:
        served = server.join(dtt.Ticket.create())
        topic = app.join(served.ticket(addresses=True), timeout=PATIENCE)
        app.suspend()
        shutil.rmtree(folder)

        app.resume()
        assert not app.suspended
        topic.joined(PATIENCE)
        with pytest.raises(dtt.LogLockedError):
            blocking.Node(config, dir=folder).start()


@pytest.mark.parametrize(
    "key", [b"\xff" * 32, b"9f1c07be5a3d44e2b86f0c71d25ea390", b"put-your-own-secret-key-here-123"]
)
def test_a_placeholder_key_causes_a_warning(
    testnet: dtt.Testnet, tmp_path: Path, caplog: pytest.LogCaptureFixture, key: bytes
) -> None:
    (tmp_path / "key").write_bytes(key)
    warning = f"dir: {tmp_path / 'key'}: the key looks like a placeholder"
    with caplog.at_level(logging.WARNING, "dtt"), blocking.Node(testnet.node_config(), dir=tmp_path) as node:
        assert node.id == dtt.SecretKey(key).id
        eventually(lambda: warning in caplog.text, "the node warns")


@pytest.mark.parametrize("culprit", ["lock", "key", "messages", "messages-wal"])
def test_an_error_names_the_file_that_cannot_be_opened(culprit: str) -> None:
    # Another user cannot enter the parents of tmp_path.
    with tempfile.TemporaryDirectory() as folder:
        done = run_program(PRELUDE + WITHOUT_PERMISSION, folder, culprit)
    assert f"/data/{culprit}: " in done.stdout and "Permission denied" in done.stdout, done.stdout + done.stderr


@needs_preloading
def test_a_node_starts_again_on_smb(tmp_path: Path) -> None:
    program = """
for _ in range(2):
    with blocking.Node(CONFIG, dir="data") as node, node.join(TICKET, log="messages"):
        print(node.id)
"""
    assert run_on(SMB, program, tmp_path) == [str(blocking.Node(dir=tmp_path / "data").id)] * 2


@needs_preloading
@pytest.mark.parametrize("error", ["ENOSYS", "ENOLCK"])
def test_folder_and_log_are_locked_without_flock(tmp_path: Path, error: str) -> None:
    assert run_on(NO_FLOCK % error, RIVALS, tmp_path) == ["locked", "locked", "locked", "runs", "runs"]


@needs_preloading
def test_the_command_locks_without_flock(tmp_path: Path) -> None:
    assert run_on(NO_FLOCK % "ENOLCK", COMMANDS, tmp_path) == ["held", "None", "0"]
