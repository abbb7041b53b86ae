"""The operator's guide runs as written. Each machine is a folder, and small scripts stand in for systemd and for root's tools."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import stat
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import PATIENCE
from test_cli import free_port

import dtt

GUIDE = Path(__file__).parents[2] / "docs/guides/operating.md"

SYSTEMCTL = """
verb=$1
shift $(($# - 1))
case $1 in *.timer | prometheus) exit ;; esac
unit=$ROOT/etc/systemd/system/$1.service
line=$(sed -n 's/^ExecStart=//p' "$unit")
if grep -q ^Type=oneshot "$unit"; then exec $line >>"$ROOT/journal-$1" 2>&1; fi
if [ "$verb" = stop ]; then
  kill "$(cat "$ROOT/pid")"
  until [ -s "$ROOT/code" ]; do sleep 0.1; done
  [ "$(cat "$ROOT/code")" = 0 ]
else
  rm -f "$ROOT/code" "$ROOT/pid"
  ($line & echo $! >"$ROOT/pid"; wait $!; echo $? >"$ROOT/code") >>"$ROOT/journal" 2>&1 &
  # A process that is still starting up does not end in an orderly way.
  until dtt status --dir "$ROOT/var/lib/dtt" >/dev/null 2>&1 || [ -s "$ROOT/code" ]; do sleep 1; done
fi"""
#: An operator goes on in the same shell, and writes files that other users have to read.
UMASK_IS_UNCHANGED = '[ "$(umask)" = 0022 ]'
FETCH = "import sys, urllib.request as u; print(u.build_opener(u.ProxyHandler({})).open(sys.argv[-1]).read().decode(), end='')"
PROGRAMS = {
    "dtt": f'exec "{sys.executable}" -m dtt "$@"',
    "scp": 'case $1 in server:/*) cp "${1#*:}" "$2" ;; *) cp "$1" "../${2%:*}/${2#*:}" ;; esac',
    "curl": f'exec "{sys.executable}" -c "{FETCH}" "$@"',
    "systemctl": SYSTEMCTL,
    "journalctl": 'cat "$ROOT/journal-$2"',
    "useradd": "",
    "chown": "",
}


def free_tcp_port() -> int:
    while True:
        with socket.socket() as free, contextlib.suppress(OSError):
            free.bind(("127.0.0.1", port := free_port()))
            return port


def test_the_guide(testnet: dtt.Testnet, tmp_path: Path) -> None:
    # tools/dist/check-server runs the installation, which needs a wheel.
    text = re.sub("## Install\n.*?(?=\n## )", "", GUIDE.read_text(), flags=re.DOTALL)
    text = re.sub(r"(?<![\w/])/(var|etc|usr/local)/", rf"{tmp_path}/\1/", text)
    ports = {"4433": free_port(), "9433": free_tcp_port()}
    text = re.sub(r"(?<=[ :])[49]433\b", lambda port: str(ports[port[0]]), text)
    programs = tmp_path / "usr/local/bin"
    for folder in programs, tmp_path / "server", tmp_path / "laptop", tmp_path / "phone":
        folder.mkdir(parents=True)
    for name, source in PROGRAMS.items():
        (programs / name).write_text(f"#!/bin/sh\n{source}\n")
        (programs / name).chmod(0o755)
    environment = os.environ | {
        "PATH": f"{programs}:{os.environ['PATH']}",
        "ROOT": str(tmp_path),
        "DTT_BOOTSTRAP": ",".join(testnet.bootstrap),
        "DTT_CONFIG": "lan=false",
    }
    blocks = re.findall(r"^```\w+\n# (\S+)\n(.*?)^```", text, re.MULTILINE | re.DOTALL)
    assert 2 * len(blocks) == text.count("```")
    # A backup before the first message, and three restores.
    [start] = [place for place, (_, content) in enumerate(blocks) if "enable --now dtt-keep" in content]
    blocks.insert(start + 1, ("server", f"({dict(blocks)[f'{tmp_path}/usr/local/sbin/dtt-backup']})"))
    [backup] = [place for place, (_, content) in enumerate(blocks) if "systemctl start dtt-backup" in content]
    expected = tmp_path / "var/lib/dtt/expected"
    blocks.insert(backup, ("laptop", f"mkdir {expected} && dtt id --key-file key > {expected}/team"))
    blocks += 2 * [block for block in blocks if "dtt.broken" in block[1]]
    with contextlib.ExitStack() as stack:
        for place, content in blocks:
            if place.startswith("/"):
                Path(place).parent.mkdir(parents=True, exist_ok=True)
                Path(place).write_text(content)
                continue
            process = subprocess.Popen(
                ["sh", "-ec", f"{content}\n{UMASK_IS_UNCHANGED}"],
                cwd=tmp_path / place,
                env=environment | {"XDG_STATE_HOME": str(tmp_path / place)},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                text=True,
                umask=0o022,
                start_new_session=True,
            )
            stack.callback(end_group, stack.enter_context(process).pid)
            output = process.communicate(timeout=2 * PATIENCE)[0]
            assert process.returncode == 0, content
            for line in re.findall("^# prints: (.*)", content, re.MULTILINE):
                assert output.splitlines()[-1] == line, content

    assert len(list(tmp_path.glob("var/lib/dtt.broken.*/dtt/messages"))) == 3
    assert (expected / "team").read_text(), "each restore keeps the list of expected devices"
    limits = re.findall("the limits of each topic are (.*)", (tmp_path / "journal").read_text())
    assert limits == 4 * ["log.keep=365d and log.size=1024MiB"], "each restore keeps the limits"
    for secret in "laptop/ticket", "laptop/invitation", "phone/invitation", "phone/ticket", "var/lib/dtt/tickets/team":
        assert stat.S_IMODE((tmp_path / secret).stat().st_mode) == 0o600, secret
    if analyze := shutil.which("systemd-analyze"):
        units = map(str, (tmp_path / "etc/systemd/system").iterdir())
        verified = subprocess.run([analyze, "verify", "--man=no", *units], capture_output=True, text=True, check=False)
        # An unknown key is only a warning. Other units of this machine may have their own.
        assert (verified.returncode, re.findall(".*dtt-(?:keep|backup).*", verified.stderr)) == (0, [])


@pytest.mark.skipif(not shutil.which("promtool"), reason="it needs promtool")
def test_each_failure_fires_an_alert_of_the_guide(tmp_path: Path) -> None:
    files = dict(re.findall(r"^# /etc/prometheus/(\S+)\n(.*?)^```", GUIDE.read_text(), re.MULTILINE | re.DOTALL))
    for name, content in files.items():
        (tmp_path / name).write_text(content)
    rules = files["dtt.rules.yml"]
    up, healthy, damaged, missed = "up", "dtt_healthy", "dtt_topic_stored_damaged_total", "dtt_topic_missed"
    backup = "node_systemd_unit_state"
    labels = {backup: '{job="dtt",name="dtt-backup.service",state="failed"}'}
    # The values for each minute. test_cli_keeper.py shows that each trouble sets these metrics.
    cases = [
        ({up: "1x10", healthy: "1x10", damaged: "0x10", missed: "0x10"}, None),
        ({up: "1 0 0 1x7", healthy: "1 _ _ 0 1x6"}, None),
        ({up: "1 0x9"}, "KeeperDown"),
        ({up: "1x10", healthy: "1 0x9"}, "KeeperHasTrouble"),
        ({up: "1x10", damaged: "0 0 1x8"}, "LogIsDamaged"),
        ({up: "1x10", damaged: "1x10"}, "LogIsDamaged"),
        ({up: "1x10", missed: "0 0 1x8"}, "KeeperMissesMessages"),
        ({up: "1x10", missed: "0 56 20 0x7"}, None),
        ({backup: "0x10"}, None),
        ({backup: "0 1x9"}, "BackupFailed"),
    ]
    tests = [
        {
            "input_series": [
                {"series": name + labels.get(name, '{job="dtt"}'), "values": values} for name, values in series.items()
            ],
            "alert_rule_test": [
                {
                    "eval_time": "10m",
                    "alertname": alert,
                    "exp_alerts": [{"exp_labels": {"job": "dtt"}}] * (alert == fired),
                }
                for alert in re.findall(r"alert: (\w+)", rules)
            ],
            "interval": "1m",
        }
        for series, fired in cases
    ]
    assert {fired for _, fired in cases} == {None, *re.findall(r"alert: (\w+)", rules)}
    (tmp_path / "tests.yml").write_text(json.dumps({"rule_files": ["dtt.rules.yml"], "tests": tests}))
    for arguments in ("check", "config", "prometheus.yml"), ("test", "rules", "tests.yml"):
        done = subprocess.run(["promtool", *arguments], cwd=tmp_path, capture_output=True, check=False)
        assert done.returncode == 0, (done.stdout + done.stderr).decode()


def end_group(leader: int) -> None:
    """A keeper outlives the block that has started it."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)
