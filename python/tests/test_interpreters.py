"""One interpreter of a process can use dtt. Any other one, and a free-threaded one, gets an ImportError."""

from __future__ import annotations

import pytest
from conftest import run_program

#: `run_in_subinterp` makes an interpreter with Py_NewInterpreter, as mod_wsgi does, and ends it afterward.
HEAD = """
from _testcapi import run_in_subinterp as in_another

USE = '''
try:
    import dtt
    with dtt.Testnet(2):
        print("works", flush=True)
except ImportError as error:
    print("refused" if "one Python interpreter" in str(error) else error, flush=True)
'''
"""


@pytest.mark.parametrize(
    ("program", "expected"),
    [
        ("in_another(USE); exec(USE)", "works refused"),
        ("in_another(USE); in_another(USE)", "works refused"),
        ("exec(USE); in_another(USE); exec(USE)", "works refused works"),
    ],
)
def test_only_the_first_interpreter_can_use_dtt(program: str, expected: str) -> None:
    done = run_program(HEAD + program)
    assert (done.returncode, done.stdout.split(), done.stderr) == (0, expected.split(), "")


def test_the_first_interpreter_may_import_the_native_half_again() -> None:
    done = run_program("import sys, dtt._dtt\ndel sys.modules['dtt._dtt']\nimport dtt._dtt")
    assert (done.returncode, done.stderr) == (0, "")


def test_a_free_threaded_build_is_refused() -> None:
    done = run_program("import sys\nsys.version = '3.15.0 free-threading build (main) [GCC 16]'\nimport dtt")
    assert "ImportError: dtt does not support free-threaded builds" in done.stderr
