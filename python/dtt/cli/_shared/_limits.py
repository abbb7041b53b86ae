"""Which limits a keeper's log has. One start with lower ones deletes messages for good, so only the operator lowers them."""

from __future__ import annotations

import argparse
import os
from pathlib import Path
from typing import cast

import dtt
from dtt import _dtt, blocking
from dtt.cli._shared import _configs, _files, _notices, _offline, _saved_limits
from dtt.cli._shared._saved_limits import KEYS, InLog, Limits, Line, setting

#: The names of an option file, of the log, and of the folder of tickets to hand out, in the keeper's folder.
FILE = "limits"
LOG = "messages"
INVITATIONS = "invitations"

#: The name of the file that only a bridge has in that folder.
BRIDGE_STATE = "mqtt-state"

_DEFAULTS = _saved_limits.parse("log.keep=default,log.size=default")

#: These stand in for unknown limits, since no operator can have given higher ones.
_HIGHEST = _saved_limits.parse(_offline.EVERYTHING)


class Choice:
    """The limits of one log. They begin as those in the log, which the file and then the options may change."""

    def __init__(self, log: Path, file: Path | None) -> None:
        self._is_new = _is_new(log)
        self._log = log
        self._file = file
        in_log = _saved_limits.read_log(log)
        self._has_saved_limits = in_log is not None
        self._in_log = in_log or InLog(Limits())
        self.known = dict(self._in_log.limits)
        self.is_of_keeper = file is not None or (in_log is not None and in_log.is_of_keeper)
        #: What is wrong with the file, for ``dtt status``.
        self.problems: list[str] = []
        #: What else the start has said about the limits, for ``dtt status``.
        self.warnings: list[str] = []

        #: Why a lower limit was not taken, by its key.
        self._refusals: dict[str, str] = {}
        #: The limits that a new log gets if nobody gives others.
        self._defaults = dict(_DEFAULTS) if self._is_new else Limits()
        self._is_file_of_operator = file is not None and _saved_limits.is_operators(file)
        #: The lines of a file that the keeper does not update.
        self._of_operator: dict[str, Line] = {}
        #: The keys that a mistake in the file may concern.
        self._mistaken: set[str] = set()
        self._suspended = dict(self._in_log.suspended)

        if file is not None:
            self._take_file(file)

    def finish(self, options: argparse.Namespace) -> Limits:
        """Takes the options, and warns of each limit that was refused or stays unknown."""
        for key, text in _given_in(options).items():
            # The library has just warned of both readings.
            doubt = "an ambiguous spelling" if key in _dtt.ambiguous_options(text) else None
            self._take(key, _saved_limits.parse(text)[key], doubt)

        ungiven = {key: limit for key, limit in self._defaults.items() if key not in self.known}
        self.known = limits = self._defaults | self.known
        if self._file is not None and self._is_file_of_operator:
            # The file may be a copy from a keeper that had this limit only in its log.
            for key, limit in ungiven.items():
                self._warn(
                    f"{_files.shown(self._file)} has no {key}, so the new log gets the default {setting(key, limit)}; "
                    "if this keeper replaces another, write that keeper's limit there, and restart"
                )

        for key, doubt in self._refusals.items():
            stays = f"{setting(key, limits[key])} stays in force" if key in limits else f"{key} stays unknown"
            self._warn(f"{stays}, since {doubt} does not lower a limit")

        if unknown := [key for key in KEYS if key not in limits]:
            example = ",".join(setting(key, _DEFAULTS[key]) for key in unknown)
            self._warn(
                f"the log {_files.shown(self._log)} has an unknown {' and '.join(unknown)}, so the highest possible "
                "limit is used, and the log may grow; give the keeper its limits once, by --config, $DTT_CONFIG or "
                f"the file {FILE} in its folder (the default is {example})"
            )
        return limits

    def save_in_log(self, topic: blocking.Topic) -> None:
        # Limits that could not be read now may be readable at the next start.
        if not (self.known or self._is_new or self._has_saved_limits):
            return

        # A line that cannot be read now may come back unchanged.
        overridden = {key: spelling for key, spelling in self._in_log.overridden.items() if key in self._mistaken}
        overridden |= self._overridden()
        suspended = {key: limit for key, limit in self._suspended.items() if key not in self.known}
        _saved_limits.write_log(topic, InLog(self.known, overridden, suspended))

    def save(self, topic: blocking.Topic) -> None:
        """A failure only warns: a keeper with a full disk still serves its messages."""
        try:
            self.save_in_log(topic)
        except dtt.DttError as error:
            self._warn(f"the limits are not saved, so give them again next time: {error}")

        if self._file is None or not self.known:
            return

        shown = _files.shown(self._file)
        try:
            _saved_limits.note_edits(self._file, self._of_operator)
            _saved_limits.write_file(self._file, self.known)
        except OSError as error:
            self._warn(f"{shown} is not updated with the limits in force: {error.strerror}")

        differences = {key: f"still has {spelling}" for key, spelling in self._overridden().items()}
        differences |= {key: f"has no {key}" for key in self._missing_in_file()}
        for key, difference in differences.items():
            remedy = (
                f"write {setting(key, self.known[key])} there before you drop an option, copy the file or downgrade"
            )
            self._warn(f"{shown} {difference}; {remedy}")

    def _warn(self, warning: str) -> None:
        _notices.tell(warning)
        self.warnings.append(warning)

    def _missing_in_file(self) -> list[str]:
        """The limits in force that a new keeper with a copy of the operator's file would not get."""
        if not self._is_file_of_operator:
            return []
        named = self._of_operator.keys() | self._mistaken
        return [key for key, limit in self.known.items() if key not in named and limit != _DEFAULTS[key]]

    def _overridden(self) -> dict[str, str]:
        lines = self._of_operator
        return {
            key: line.spelling for key, line in lines.items() if key in self.known and line.limit != self.known[key]
        }

    def _take_file(self, file: Path) -> None:
        lines, mistakes = _saved_limits.read_file(file)
        if self._is_file_of_operator:
            self._of_operator = lines

        for key, default in self._suspended.items():
            # A missing file is no correction: the log may come from a backup.
            is_corrected = lines[key].limit == default if key in lines else bool(self._of_operator)
            if is_corrected:
                self.known[key] = default

        for key, line in lines.items():
            self._take_line(key, line, _files.shown(file))

        for mistake in mistakes:
            _notices.tell(mistake.reason)
            self.problems.append(mistake.reason)
            self._mistaken.update(mistake.keys)
        for key in self._mistaken:
            self._forget_default(key)

    def _take_line(self, key: str, line: Line, shown: str) -> None:
        if line.displaced:
            others = " and ".join(line.displaced)
            self._warn(f"{shown} repeats {key}: {line.spelling} (line {line.number}) counts, and not {others}")

        is_overridden = key in self.known and self._in_log.overridden.get(key) == line.spelling
        # The keeper would have updated this line of its own, if the whole file were its own.
        if is_overridden and (line.is_unedited or line.is_default_of_release_9):
            return

        # A keeper that starts in an empty folder writes the defaults, and a backup may replace its log afterward.
        may_be_of_another_log = line.is_unedited and (key in self.known or line.limit == _DEFAULTS[key])

        doubt = None
        if line.ambiguity is not None:
            self._warn(f"{shown}: {line.ambiguity}")
            doubt = "an ambiguous spelling"
        elif may_be_of_another_log:
            doubt = f"an unedited line of {shown}"
        elif line.is_default_of_release_9 and key in self.known:
            doubt = f"a default that 0.1.9 may have written into {shown}"
        elif is_overridden:
            doubt = f"a line of {shown} that an option has overridden"

        self._take(key, line.limit, doubt)
        if line.ambiguity is not None and key in self._refusals:
            self.problems.append(f"a line of {shown} is ignored: {line.ambiguity}")

    def _forget_default(self, key: str) -> None:
        """The operator has tried to give this limit, so its default must not delete anything."""
        self._defaults.pop(key, None)
        if self.known.get(key) == _DEFAULTS[key]:
            self._suspended[key] = self.known.pop(key)

    def _take(self, key: str, limit: float, doubt: str | None) -> None:
        """``doubt`` names the limit's source if the operator may not have meant this limit."""
        present = self.known.get(key, 0 if self._is_new else _HIGHEST[key])
        if doubt is not None and limit < present:
            self._refusals[key] = doubt
        else:
            self._refusals.pop(key, None)
            self.known[key] = limit


def choose(folder: Path, options: argparse.Namespace, config: dtt.NodeConfig) -> Choice:
    """The limits with which a keeper starts."""
    choice = Choice(Path(config.topics.log.path or folder / LOG), folder / FILE)
    choice.finish(options)
    return choice


def _given_in(options: argparse.Namespace) -> dict[str, str]:
    """The last text of options that gives each limit."""
    return {key: text for text in _configs.texts(options).values() for key in _saved_limits.parse(text)}


def given(options: argparse.Namespace, config: dtt.NodeConfig) -> str | None:
    """The options of a join that repeat the given limits. In ``config``, a default would count as unset."""
    keys = _given_in(options)
    return ",".join(text for key, text in zip(KEYS, settings(config), strict=True) if key in keys) or None


def apply(limits: Limits, config: dtt.NodeConfig) -> dtt.NodeConfig:
    """``config`` with these limits, and with the highest possible ones for those that are unknown."""
    return config.with_options(",".join(setting(key, limit) for key, limit in (_HIGHEST | limits).items()))


def restore_for_log(
    log: str | os.PathLike[str] | None, options: argparse.Namespace, config: dtt.NodeConfig
) -> dtt.NodeConfig:
    """The options for another command, which may open a stopped keeper's log."""
    if not log:
        return config

    path = Path(os.path.expanduser(log))
    choice = Choice(path, _file_beside(path))
    return apply(choice.finish(options), config) if choice.is_of_keeper else config


def is_of_keeper(log: str | os.PathLike[str] | None) -> bool:
    """This process must not have the log open."""
    if not log:
        return False

    path = Path(os.path.expanduser(log))
    in_log = _saved_limits.read_log(path)
    return _file_beside(path) is not None or (in_log is not None and in_log.is_of_keeper)


def save_none(node: dtt.Node | blocking.Node) -> None:
    """Keeps a started node from saving its limits as a program's. They may only stand in for unknown ones."""
    node._running().save_no_log_limits()


def store_in_copy(log: Path, copy: blocking.Topic) -> None:
    """Gives a backup the limits that are only in the file: edited ones, and those of a keeper of 0.1.9."""
    choice = Choice(log, _file_beside(log))
    if choice.is_of_keeper:
        choice.save_in_log(copy)


def report_deleted(name: str, topic: blocking.Topic, config: dtt.NodeConfig) -> None:
    """Says how many messages the topic's start has deleted since the last call."""
    counts = topic._native.take_trimmed_at_start()
    if not any(counts):
        return

    for count, limit in zip(counts, settings(config), strict=True):
        if count:
            _notices.tell(f"{name}: this start has deleted {count} message{'' if count == 1 else 's'} under {limit}")


def settings(config: dtt.NodeConfig) -> list[str]:
    """Each limit as ``key=value``."""
    log = config.topics.log
    # Options hold a time as seconds, however it was given.
    return [setting("log.keep", cast("float", log.keep)), setting("log.size", log.size)]


def _file_beside(log: Path) -> Path | None:
    """Where the file ``limits`` belongs, if the log is in a keeper's folder, or is a link from or to one."""
    for path in log, Path(os.path.realpath(log)):
        if path.name == LOG and (os.path.isfile(path.with_name(FILE)) or os.path.isdir(path.with_name(INVITATIONS))):
            return path.with_name(FILE)
    return None


def _is_new(log: Path) -> bool:
    """A disk that fails must not make a log look new."""
    try:
        return log.stat().st_size == 0
    except OSError as error:
        return isinstance(error, FileNotFoundError)
