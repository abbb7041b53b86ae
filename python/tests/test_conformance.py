"""The scenarios that every language passes: see tests/conformance."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

SUITE = Path(__file__).parents[2] / "tests/conformance"
RUN = (sys.executable, str(SUITE / "run.py"))


@pytest.mark.parametrize("scenario", subprocess.check_output([*RUN, "--list"], text=True).split())
def test_scenario(scenario: str) -> None:
    command = [*RUN, "--only", scenario, sys.executable, str(SUITE / "drivers/driver.py")]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
