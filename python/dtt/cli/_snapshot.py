"""A temporary copy of a log. Opening a log writes to it: it recovers from a crash, migrates and compacts."""

from __future__ import annotations

import glob
import shutil
from pathlib import Path

from dtt.cli import _files, _system


def copy(log: Path, target: Path) -> None:
    """Copies a log and its journals. No process can open the log meanwhile."""
    try:
        with _system.open_unless_in_use(log) as source:
            try:
                with target.open("wb") as file:
                    shutil.copyfileobj(source, file)
                for journal in log.parent.glob(f"{glob.escape(log.name)}-wal*"):
                    shutil.copyfile(journal, f"{target}{journal.name.removeprefix(log.name)}")
            except OSError as error:
                raise OSError(f"it cannot be copied to {_files.shown(target.parent)} ($TMPDIR): {error}") from None
    except BlockingIOError:
        raise OSError(f"the log {_files.shown(log)}: another process uses it") from None
    except OSError as error:
        raise OSError(f"the log {_files.shown(log)}: {error.strerror or error}") from None
