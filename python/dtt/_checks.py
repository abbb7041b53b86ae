"""The base of the options in :mod:`dtt._options`. The engine's table checks each option when it is set.

Times are seconds (``float`` or ``int``) or a ``timedelta``, and become ``float`` seconds.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import inspect
import logging
import os
import re
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import timedelta
from typing import Any, ClassVar, Self, cast

from dtt import _dtt
from dtt._dtt import SecretKey
from dtt._errors import InvalidArgumentError

#: A time: seconds, or a ``timedelta``.
Duration = float | timedelta
#: Bytes that can be sent: anything with a buffer.
Bytes = bytes | bytearray | memoryview
#: What a program sends: bytes, or a text, which stands for its bytes in UTF-8.
Content = Bytes | str

_YEAR = 365 * 24 * 3600
_MOST = 2**63 - 1


def seconds(name: str, value: object, least: int = 0) -> float:
    """A time as float seconds."""
    if isinstance(value, timedelta):
        value = value.total_seconds()
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        raise TypeError(f"{name}: seconds (float) or a timedelta is needed, not {type(value).__name__}")
    if not least <= value <= _YEAR:
        raise InvalidArgumentError(f"{name}: {value} s are given, {least} to {_YEAR} s (a year) are possible")
    return float(value)


def count(name: str, value: object) -> int:
    """A whole number that is not negative."""
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name}: int is needed, not {type(value).__name__}")
    if not 0 <= value <= _MOST:
        raise InvalidArgumentError(f"{name}: {value} is given, 0 to {_MOST} are possible")
    return value


def well_formed(name: str, text: str, errors: str = "strict") -> str:
    """Refuses a text with a lone surrogate. Python's own error would contain the text, which may be a secret."""
    with contextlib.suppress(UnicodeEncodeError):
        str.encode(text, errors=errors)
        return text
    raise InvalidArgumentError(f"{name}: the text has a lone surrogate, so it has no form in UTF-8")


def path_of(name: str, path: str | os.PathLike[str]) -> str:
    """A path as a text that the file system can take."""
    return well_formed(name, os.fsdecode(path), sys.getfilesystemencodeerrors())


def texts(name: str, value: object) -> tuple[str, ...]:
    """A sequence of str as a tuple. A single str is refused, since it would be split into characters."""
    if isinstance(value, (str, bytes)) or not isinstance(value, Sequence):
        raise TypeError(f"{name}: a list of str is needed, not {type(value).__name__}")
    found: list[str] = []
    for one in cast("Sequence[object]", value):
        if not isinstance(one, str):
            raise TypeError(f"{name}: a list of str is needed, not of {type(one).__name__}")
        found.append(well_formed(name, one))
    return tuple(found)


def keywords(call: str, given: Iterable[str], known: Iterable[str]) -> None:
    """Refuses unknown keyword arguments, as Python does, and suggests the nearest name."""
    known = list(known)
    for name in given:
        if name not in known:
            import difflib

            near = difflib.get_close_matches(name, known, 1)
            hint = f"; did you mean {near[0]}?" if near else ""
            raise TypeError(f"{call}() got an unexpected keyword argument {name!r}{hint}")


def is_coroutine_function(callback: Callable[..., object]) -> bool:
    """Whether a call returns a coroutine: for an async function, an object with an async ``__call__``, or a partial
    of them."""
    while isinstance(callback, functools.partial):
        callback = callback.func
    return inspect.iscoroutinefunction(callback) or inspect.iscoroutinefunction(type(callback).__call__)


def repr_without_tokens(instance: Any) -> str:
    """The ``repr`` of a dataclass, with ``***`` for the token of each relay URL."""
    fields = ", ".join(f"{one.name}={getattr(instance, one.name)!r}" for one in dataclasses.fields(instance))
    hidden = re.sub(r"token=(?:[^&'\"]|['\"](?![,)]))*", "token=***", fields)
    return f"{type(instance).__qualname__}({hidden})"


class Options:
    """A group of options. Its fields are options of the engine's table, and other groups."""

    #: The beginning of the options' keys in the table.
    _prefix: ClassVar[str] = ""
    #: The fields that the class itself checks.
    _others: ClassVar[tuple[str, ...]] = ()
    #: With pydantic, an unknown option is an error, too.
    __pydantic_config__: ClassVar[Any] = {"extra": "forbid"}

    def __init_subclass__(cls, prefix: str = "", **rest: Any) -> None:
        super().__init_subclass__(**rest)
        cls._prefix = prefix

    def __post_init__(self) -> None:
        for one in dataclasses.fields(self):  # type: ignore[arg-type]
            if one.name in self._others:
                continue
            value = getattr(self, one.name)
            if isinstance(one.default, Options):
                is_optional = str(one.type).endswith("| None")
                if not (isinstance(value, type(one.default)) or (is_optional and value is None)):
                    kind = type(one.default).__name__
                    raise TypeError(f"{one.name}: {kind} is needed, not {type(value).__name__}")
            else:
                key = self._prefix + one.name
                _refuse_surrogates(key, value)
                _refuse_default_as_reader(key, value)
                self._set(one.name, _dtt.check_option(key, value))

    def _set(self, name: str, value: object) -> None:
        object.__setattr__(self, name, value)


class TopicBase(Options):
    """The methods of a topic's options."""

    def __post_init__(self) -> None:
        super().__post_init__()
        _dtt.show_topic_config(self)


class NodeBase(Options):
    """The methods of a node's options. Their ``repr`` shows no secret."""

    _others: ClassVar[tuple[str, ...]] = ("secret_key", "topics")
    secret_key: SecretKey | bytes | None
    topics: Any

    def __post_init__(self) -> None:
        super().__post_init__()
        key = self.secret_key
        if key is not None and not isinstance(key, SecretKey):
            self._set("secret_key", SecretKey(key))
        if not isinstance(self.topics, TopicBase):
            raise TypeError(f"topics: TopicConfig is needed, not {type(self.topics).__name__}")
        _dtt.check_node_config(self)

    def __repr__(self) -> str:
        return repr_without_tokens(self)

    def with_options(self, text: str) -> Self:
        """Returns these options with some changed by a text: ``key=value`` with commas between them.

        A part without a key and ``=`` belongs to the list before it. docs/options.md has the keys::

            config = dtt.NodeConfig().with_options("dht.bootstrap=192.0.2.1:6881,192.0.2.2:6881,relays=disabled")

        The command line reads ``$DTT_CONFIG`` with it. The package itself does not read that variable.
        """
        changes: dict[str, Any] = {}
        for key, value in _dtt.parse_options(well_formed("text", text)).items():
            _add(changes, _path(key), value)
        # The engine's log reaches Python only from the first node on.
        for warning in _dtt.ambiguous_options(text).values():
            logging.getLogger("dtt.node").warning(warning)
        return cast("Self", _replaced(self, changes))

    @classmethod
    def __get_pydantic_core_schema__(cls, source: Any, handler: Any) -> Any:
        from dtt import _pydantic

        return _pydantic.node_config(handler(source))


def _refuse_surrogates(key: str, value: object) -> None:
    """Checks the texts in an option's value. The engine checks its type."""
    if isinstance(value, str):
        well_formed(key, value)
    elif isinstance(value, os.PathLike):
        path_of(key, cast("os.PathLike[str]", value))
    elif isinstance(value, (list, tuple)):
        for entry in cast("Sequence[object]", value):
            _refuse_surrogates(key, entry)


def _refuse_default_as_reader(key: str, value: object) -> None:
    """The engine gets each option as text, where this word means that the topic has no reader."""
    if key == "log.reader" and value == "default":
        raise InvalidArgumentError(f'{key}: "default" is given, a name other than the word default is needed')


def _path(key: str) -> list[str]:
    """The place of an option in a NodeConfig."""
    group, _, name = key.rpartition(".")
    if not group:
        return [name] if _dtt.is_node_option(key) else ["topics", name]
    return ["topics", "merge", group, name] if group.endswith("_merge") else ["topics", group, name]


def _add(changes: dict[str, Any], path: list[str], value: object) -> None:
    """Notes an option and its value, by groups."""
    *groups, name = path
    for group in groups:
        changes = changes.setdefault(group, {})
    changes[name] = value


def _replaced(config: Any, changes: Mapping[str, Any]) -> Any:
    """A copy of some options with others changed. Each group is made once, since some options are checked together."""
    new: dict[str, Any] = {}
    for name, change in changes.items():
        if not isinstance(change, dict):
            new[name] = change
            continue
        group, inner = getattr(config, name), dict(cast("dict[str, Any]", change))
        is_on = inner.pop("enabled", group is not None)
        if not is_on:
            # An option of a group that is switched off has no effect.
            new[name] = None
            continue
        # If a group is on, its options stay. If it is switched on, it has its defaults.
        default = next(one.default for one in dataclasses.fields(config) if one.name == name)
        new[name] = _replaced(group or default, inner) if inner else group or default
    return dataclasses.replace(config, **new)
