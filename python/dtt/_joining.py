"""The arguments of ``join``, for asyncio and for blocking code."""

from __future__ import annotations

import dataclasses
import os
from collections.abc import Hashable
from datetime import timedelta
from typing import Any, TypedDict

from dtt import _dtt, _requests
from dtt._checks import Bytes, Content, Duration, is_coroutine_function, keywords, path_of, seconds, well_formed
from dtt._dtt import NodeId, Ticket, TopicId
from dtt._errors import InvalidArgumentError
from dtt._options import NodeConfig, TopicConfig
from dtt._requests import RequestHandler
from dtt._rotation import SecretRotation, handle


class JoinOptions(TypedDict, total=False):
    """How a topic is joined, as keyword arguments of ``join``."""

    timeout: Duration | None
    """How long joining waits for a first neighbor, in seconds or as a ``timedelta``. If none comes in time, joining
    closes the topic and raises TimeoutError. That always happens to the first member of a topic. Without a
    ``timeout``, joining returns at once, and the topic looks for neighbors in the background."""
    history: int | timedelta | None
    """Which earlier messages come, as far as other members still have them: this many of the last ones, or all that
    are younger than a ``timedelta``. By default ``config`` decides, which says none."""
    log: str | os.PathLike[str] | None
    """The file of the topic's log, which is made if there is none. With it the topic remembers its messages: see ``after``
    of :meth:`Topic.events`. Several topics of a program can share a file. Nobody can read it without the topic's secret."""
    keep: Duration | None
    """How long the log keeps messages: 90 days by default. More is in :class:`LogConfig`."""
    config: TopicConfig | None
    """Options of this topic, instead of the node's."""
    options: str | None
    """Changes single options of this topic, as ``key=value`` with commas between them. All others stay those of
    ``config``, or of the node."""
    rotation: SecretRotation | None
    """A callable ``(topic_id, unix_minute, secret_hash) -> seed``. All members must use the same. A thread of its
    own calls it."""
    nick: str | None
    """This node's name for people: see :meth:`Topic.set_nick`."""
    status: Content | None
    """What this node says of itself: see :meth:`Topic.set_status`."""
    on_request: RequestHandler | None
    """Answers the requests of other members (see :meth:`Topic.request`): a function that takes a :class:`Request` and returns
    bytes or a text. A coroutine function runs in the loop, in a task for each request, which is cancelled when the topic closes.
    Any other function runs in a thread, and holds up no other request. To refuse with a text, it raises
    :class:`RefusedError`. Any other exception refuses too, but goes only to the logger ``dtt``. The last handler that a
    program gives for a topic answers alone."""
    cancel_abandoned: bool
    """Whether the task of ``on_request`` is also cancelled when nobody waits for its answer anymore: the member has timed
    out, cancelled or gone. It needs a coroutine function. By default, a handler runs to its end."""
    thread: bool
    """Whether ``on_request`` runs in a thread even if it is a coroutine function. Each request then has
    an event loop of its own, so the handler also answers when the caller's loop is blocked or has ended. Without this
    option, the logger ``dtt`` warns once if a request has waited 5 s for that loop."""
    access_dir: str | os.PathLike[str] | None
    """One more folder in which a managed topic keeps its access list. Any number of processes and keys can share it,
    and each then enforces the removals that any of them has seen."""
    access_source: NodeId | None
    """The member that may supply the access list, if the log of a managed topic has messages and no list."""


class Arguments:
    """The checked arguments of ``join``. Their ``repr`` shows no secret."""

    __slots__ = (
        "_cancel_abandoned",
        "_name",
        "_on_request",
        "_options",
        "_protocol",
        "_secret",
        "_thread",
        "_timeout",
        "rotation",
    )

    def __init__(
        self,
        of_node: TopicConfig,
        name: str | Bytes | TopicId | Ticket,
        secret: str | Bytes | None,
        options: JoinOptions,
    ) -> None:
        keywords("join", options, ("name", "secret", *JoinOptions.__optional_keys__))
        if not isinstance(name, (str, bytes, bytearray, memoryview, TopicId, Ticket)):
            raise TypeError(f"name: str, bytes, a TopicId or a Ticket is needed, not {type(name).__name__}")
        if isinstance(name, Ticket):
            if secret is not None:
                raise TypeError("secret: a ticket is joined without one")
        elif secret is None:
            raise TypeError("secret: str or bytes is needed, none is given; a ticket is joined as dtt.Ticket(text)")
        elif not isinstance(secret, (str, bytes, bytearray, memoryview)):
            raise TypeError(f"secret: str or bytes is needed, not {type(secret).__name__}")
        config, history = options.get("config"), options.get("history")
        if not isinstance(config, (TopicConfig, type(None))):
            raise TypeError(f"config: TopicConfig is needed, not {type(config).__name__}")
        if (changes := options.get("options")) is not None:
            config = _with_options(config or of_node, changes)
        if history is not None:
            config = _with_history(config or of_node, history)
        if (log := options.get("log")) is not None:
            config = _with_log(config or of_node, log, options.get("keep"))
        elif options.get("keep") is not None:
            raise TypeError("keep: the topic has no log; give the path of one as log")
        rotation, timeout = options.get("rotation"), options.get("timeout")
        self.rotation = None if rotation is None else handle(rotation)
        self._timeout = None if timeout is None else seconds("timeout", timeout)
        self._on_request = options.get("on_request")
        self._cancel_abandoned = options.get("cancel_abandoned", False)
        if self._on_request is not None or self._cancel_abandoned is not False:
            check_handler(self._on_request, self._cancel_abandoned)
        self._thread = options.get("thread", False)
        check_thread(self._thread)
        if self._thread and self._on_request is None:
            raise TypeError(
                "thread: it applies to on_request, and none is given; for a callback, pass it to subscribe()"
            )
        folder, shown = options.get("access_dir"), (options.get("nick"), options.get("status"))
        access = (None if folder is None else path_of("access_dir", folder), options.get("access_source"))
        self._name = name
        self._secret = secret
        self._protocol = (config or of_node).protocol
        self._options = (config, self.rotation, shown, access, _given(options))

    def begin(self, node: _dtt.Node, elapsed: float = 0.0) -> _dtt.Call[_dtt.Topic]:
        """Begins an attempt to join. Earlier attempts have used ``elapsed`` seconds of the timeout."""
        timeout = None if self._timeout is None else max(0.0, self._timeout - elapsed)
        call = node.join(self._name, self._secret, timeout, *self._options)

        # The program may overwrite its buffers before the next attempt.
        if isinstance(self._name, (bytearray, memoryview)):
            self._name = bytes(self._name)
        if isinstance(self._secret, (bytearray, memoryview)):
            self._secret = bytes(self._secret)
        return call

    def key(self, topic: _dtt.Topic) -> Hashable:
        """What tells a node's open topics apart. In protocol version 1, the id follows from the name alone."""
        if topic.protocol() != "v1":
            return topic.id()
        return self._key_in_version_1(topic.id())

    def expected_key(self) -> Hashable:
        """The :meth:`key` of a join that has failed. Deriving a key from a secret takes tens of milliseconds."""
        name = self._name
        if isinstance(name, Ticket):
            return name._identify()[1]
        if isinstance(name, TopicId):
            return self._key_in_version_1(name)
        if self._protocol == "v1":
            return self._key_in_version_1(TopicId(name))

        assert self._secret is not None
        return Ticket._topic_id_of(name, self._secret)

    def _key_in_version_1(self, topic_id: TopicId) -> Hashable:
        secret = self._secret.encode() if isinstance(self._secret, str) else self._secret
        return (topic_id, bytes(secret) if isinstance(secret, (bytearray, memoryview)) else secret, self.rotation)

    def joined(self, topic: _dtt.Topic) -> _dtt.Topic:
        """The program's handler answers the requests from now on."""
        if self._on_request is not None:
            _requests.answer(topic.requests(), self._on_request, self._cancel_abandoned, self._thread)
        return topic


def check_handler(handler: RequestHandler | None, cancel_abandoned: bool) -> None:
    if not isinstance(cancel_abandoned, bool):
        raise TypeError(f"cancel_abandoned: bool is needed, not {type(cancel_abandoned).__name__}")
    if cancel_abandoned and (handler is None or not is_coroutine_function(handler)):
        raise TypeError("cancel_abandoned: on_request has to be a coroutine function; a thread cannot be cancelled")
    if not callable(handler):
        raise TypeError(f"on_request: a callable is needed, not {type(handler).__name__}")


def check_thread(thread: bool) -> None:
    if not isinstance(thread, bool):
        raise TypeError(f"thread: bool is needed, not {type(thread).__name__}")


def _given(options: JoinOptions) -> dict[str, Any]:
    """The options that a join names itself. A TopicConfig cannot say that the program has given a default limit."""
    given = _dtt.parse_options(options.get("options") or "")
    if (keep := options.get("keep")) is not None:
        given["log.keep"] = keep
    return given


def _with_options(config: TopicConfig, text: str) -> TopicConfig:
    for key in _dtt.parse_options(well_formed("options", text)):
        if _dtt.is_node_option(key):
            raise InvalidArgumentError(f"options: {key} is an option of the node, not of a topic")
    return NodeConfig(topics=config).with_options(text).topics


def _with_history(config: TopicConfig, history: int | timedelta) -> TopicConfig:
    if isinstance(history, timedelta):
        delivery = dataclasses.replace(config.delivery, history=0, history_age=history)
    elif isinstance(history, int) and not isinstance(history, bool):
        delivery = dataclasses.replace(config.delivery, history=history, history_age=0)
    else:
        raise TypeError(f"history: int or timedelta is needed, not {type(history).__name__}")
    return dataclasses.replace(config, delivery=delivery)


def _with_log(config: TopicConfig, path: str | os.PathLike[str], keep: Duration | None) -> TopicConfig:
    log = dataclasses.replace(config.log, path=os.fspath(path))
    if keep is not None:
        log = dataclasses.replace(log, keep=keep)
    return dataclasses.replace(config, log=log)
