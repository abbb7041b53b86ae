"""The web services of the Python page run under their servers, with the commands that the page gives."""

from __future__ import annotations

import http.client
import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually

import dtt
from dtt import blocking

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the servers inherit their socket")

PAGE = Path(__file__).parents[2] / "docs/languages/python.md"


@pytest.mark.parametrize(
    ("server", "options"),
    [("gunicorn", "--bind=fd://{}"), ("gunicorn", "--bind=fd://{} --preload"), ("uvicorn", "--fd={}")],
)
def test_each_worker_is_a_member_and_a_request_is_published(
    testnet: dtt.Testnet, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, server: str, options: str
) -> None:
    ((command, source),) = re.findall(rf"^```python\n# ({server} .*?)\n(.*?)^```", PAGE.read_text(), flags=re.M | re.S)
    source = source.replace(".Node()", f".Node(dtt.Testnet.node_config_for({testnet.bootstrap!r}))")
    (tmp_path / "service.py").write_text("import dtt\n" + source.replace("orders", tmp_path.name))
    # gunicorn keeps a control socket there.
    monkeypatch.setenv("HOME", str(tmp_path))
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        blocking.Node(testnet.node_config()) as node,
        node.join(tmp_path.name, secret="our secret") as topic,
    ):
        events = topic.events(timeout=PATIENCE)
        arguments = [sys.executable, "-m", *command.split(), *options.format(listener.fileno()).split()]
        process = subprocess.Popen(
            arguments, cwd=tmp_path, pass_fds=[listener.fileno()], stderr=subprocess.PIPE, text=True
        )
        try:
            eventually(lambda: len(topic.members()) == 2, "both workers are members")
            client = http.client.HTTPConnection("127.0.0.1", listener.getsockname()[1], timeout=PATIENCE)
            client.request("POST", "/", b"one pizza")
            assert client.getresponse().status == 202
            client.close()
            assert next(event.content for event in events if isinstance(event, dtt.Received)) == b"one pizza"
        finally:
            process.terminate()
            _, errors = process.communicate(timeout=PATIENCE)
            print(errors)
    assert process.returncode == 0
    assert not re.search("Traceback|Warning|SIGKILL", errors)
