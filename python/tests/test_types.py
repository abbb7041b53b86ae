"""The stub says what the native half is, and type checkers have nothing to say."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

PYTHON = Path(__file__).parents[1]


@pytest.fixture(scope="module")
def cache() -> str:
    """With it, mypy analyzes the standard library and the dependencies once."""
    return str(PYTHON.parent / "target/python/mypy")


def _run(*command: str, cwd: Path = PYTHON) -> None:
    done = subprocess.run([sys.executable, "-m", *command], cwd=cwd, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_stub_is_what_the_runtime_is(tmp_path: Path) -> None:
    allowed = str(PYTHON / "tests/stubtest-allowlist.txt")
    _run(
        "mypy.stubtest",
        "dtt",
        "--mypy-config-file",
        str(PYTHON / "pyproject.toml"),
        "--allowlist",
        allowed,
        cwd=tmp_path,
    )


@pytest.mark.parametrize(
    "what",
    [
        ["dtt"],
        ["../examples/python"],
        [
            "../lab/bench/rivals",
            "../lab/bench/sessions.py",
            "../lab/bench/backup.py",
            "../lab/bench/addresses.py",
            "../docs/pictures",
            "../bindings/kotlin/plain_records.py",
            "../tools/manual",
            "../tools/generate",
            "../tools/test/suites.py",
            "../lab/fuzz/corpus.py",
        ],
        ["../lab/compare"],
        ["tests", "../tests/conformance"],
        ["--platform", "win32", "dtt", "tests/test_windows.py"],
    ],
)
def test_mypy_strict(cache: str, what: list[str]) -> None:
    _run("mypy", "--config-file", "pyproject.toml", "--cache-dir", cache, *what)


@pytest.mark.parametrize("wrong", ["dtt.Nod()", "dtt.blocking.Nod()", "dtt.Node(event_capacity=3)"])
def test_a_wrong_name_is_found(cache: str, tmp_path: Path, wrong: str) -> None:
    program = tmp_path / "wrong.py"
    program.write_text(f"import dtt\n\ndtt.Node()\ndtt.blocking.Node()\n{wrong}\n")
    command = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", cache, str(program)]
    done = subprocess.run(command, cwd=PYTHON, capture_output=True, text=True, check=False)
    errors = [line for line in done.stdout.splitlines() if ": error:" in line]
    assert len(errors) == 1, done.stdout
    assert errors[0].startswith(f"{program}:5:"), done.stdout


def test_pyright_strict() -> None:
    _run("pyright", "-p", ".", "--pythonpath", sys.executable)


def test_the_style_is_ruffs() -> None:
    where = [".", "../examples/python", "../docs/pictures", "../lab/bench/receive.py", "../lab/bench/ask.py"]
    where += ["../lab/bench/sessions.py", "../lab/bench/backup.py", "../lab/bench/addresses.py", "../tools/manual"]
    where += ["../tests/conformance", "../lab/bench/rivals", "../tools/generate", "../examples/web"]
    where += ["../lab/fuzz/corpus.py", "../tools/test/suites.py", "../lab/compare"]
    where += ["../bindings/kotlin/plain_records.py"]
    _run("ruff", "check", "--no-cache", *where)
    _run("ruff", "format", "--no-cache", "--check", *where)
