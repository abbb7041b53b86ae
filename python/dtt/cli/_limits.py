"""The limits of a keeper's log. Its folder remembers them, since one start with lower ones deletes messages for good."""

from __future__ import annotations

import argparse
import contextlib
import os
from pathlib import Path
from typing import cast

import dtt
from dtt import _dtt
from dtt.cli import _files, _options

#: The name of an option file in the keeper's folder.
FILE = "limits"

#: The log's name in the keeper's folder.
LOG = "messages"


def restore(folder: Path, options: argparse.Namespace, config: dtt.NodeConfig) -> dtt.NodeConfig:
    """``config`` with each remembered limit that is not given, or is lowered in an ambiguous spelling."""
    remembered = _read(folder / FILE)

    for key, limit in _limits(config).items():
        if key not in remembered:
            continue

        earlier = _setting(key, remembered[key])
        given_in = [text for text in _options.texts(options).values() if key in _dtt.parse_options(text)]
        if not given_in:
            config = config.with_options(earlier)
        elif limit < remembered[key] and key in _dtt.ambiguous_options(given_in[-1]):
            # The library has just warned of both readings.
            _options.tell(f"{earlier} stays in force, since an ambiguous spelling does not lower a limit")
            config = config.with_options(earlier)

    return config


def restore_for_log(
    log: str | os.PathLike[str] | None, options: argparse.Namespace, config: dtt.NodeConfig
) -> dtt.NodeConfig:
    """:func:`restore` for another command, which may open a stopped keeper's log."""
    if not log:
        return config

    path = Path(os.path.realpath(os.path.expanduser(log)))
    if path.name != LOG or not os.path.isfile(path.with_name(FILE)):
        return config
    return restore(path.parent, options, config)


def save(folder: Path, config: dtt.NodeConfig) -> None:
    """A failure only warns: a keeper with a full disk still serves its messages."""
    path = folder / FILE
    content = "".join(f"{setting}\n" for setting in settings(config)).encode()

    with contextlib.suppress(OSError):
        if path.read_bytes() == content:
            return

    try:
        _files.replace(path, content, 0o644)
        _files.sync_name(path)
    except OSError as error:
        _options.tell(f"the limits are not saved, so give them again next time: {_files.shown(path)}: {error.strerror}")


def settings(config: dtt.NodeConfig) -> list[str]:
    """Each limit as ``key=value``."""
    return [_setting(key, limit) for key, limit in _limits(config).items()]


def _limits(config: dtt.NodeConfig) -> dict[str, float]:
    # Options hold a time as seconds, however it was given.
    return {"log.keep": cast("float", config.topics.log.keep), "log.size": config.topics.log.size}


def _setting(key: str, limit: float) -> str:
    text = _dtt.show_option(key, limit)
    return f"{key}={text}B" if text.isdigit() else f"{key}={text}"


def _read(path: Path) -> dict[str, float]:
    try:
        text = _files.displayed(path.read_bytes())
    except FileNotFoundError:
        return {}
    except (OSError, ValueError) as error:
        _options.tell(f"the limits in {_files.shown(path)} are ignored: {error}")
        return {}

    # A mistake in one limit must not reset the other.
    limits: dict[str, object] = {}
    for number, line in enumerate(text.splitlines()):
        try:
            # The empty lines give an error its line's number.
            limits |= _dtt.parse_options("\n" * number + f"{line}\n")
        except ValueError as error:
            _options.tell(f"a line of {_files.shown(path)} is ignored: {error}")
    return cast("dict[str, float]", limits)
