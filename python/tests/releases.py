"""The released versions, whose stored files are in tests/released, beside the programs of the last one."""

from __future__ import annotations

from pathlib import Path

RELEASED = Path(__file__).parents[2] / "tests/released"
_ROWS = [line.split() for line in (RELEASED / "releases.txt").read_text().splitlines() if not line.startswith("#")]
COMMITS = {version: commit for version, commit, *_ in _ROWS}
#: Oldest first.
RELEASES = list(COMMITS)
LAST_RELEASE = RELEASES[-1]


def releases_with(stored: str) -> list[str]:
    """The releases whose folder `data` has this file or folder."""
    found = [release for release in RELEASES if (RELEASED / release / "data" / stored).exists()]
    assert found, f"no release has data/{stored}"
    return found
