"""Topics: the common part, and the class for asyncio."""

from __future__ import annotations

import os
import typing
import warnings
import weakref
from collections.abc import AsyncIterator, Callable, Generator, Iterable
from pathlib import Path
from types import EllipsisType, TracebackType
from typing import TYPE_CHECKING, Any, Literal, NoReturn, Self, cast

from dtt import _closing, _dtt, _requests, _stats, _wait
from dtt._access import AccessList, KeptHistory, Keys, OpenInvitation, Removal, Role, ids_of, is_stolen, ticket_of
from dtt._address import Peer, for_engine
from dtt._blocks import Blocks, EndedHandle, Join, SharedTopic
from dtt._checks import Content, Duration, count, path_of, seconds
from dtt._dtt import Lagged, Missed, NodeId, Received, Ticket, TopicId
from dtt._errors import ClosedError, InvalidArgumentError
from dtt._events import Event, Events, LogQueue, Reader, Subscription, Watch
from dtt._files import SavedFile, Upload, saved_file, uploads
from dtt._joining import Arguments, check_handler, check_thread
from dtt._members import Member, id_of
from dtt._message_id import MessageId
from dtt._options import Protocol
from dtt._requests import MemberResponse, RequestHandler
from dtt._resuming import LoggedEvents, NamedReaderEvents, Position, ResumingEvents
from dtt._stats import DhtHealth, TopicStats
from dtt._values import Value

#: The state of a topic.
TopicState = Literal["looking_up", "joined", "alone"]


class _Node(typing.Protocol):
    """What a topic needs of its node."""

    _blocks: Blocks
    _positions: dict[TopicId, Position]
    _subscriptions: weakref.WeakSet[Subscription]

    @property
    def closed(self) -> bool: ...
    def _running(self) -> _dtt.Node: ...


class BaseTopic:
    """The part that needs no loop and never waits. See :class:`dtt.Topic` and :class:`dtt.blocking.Topic`."""

    __slots__ = (
        "__weakref__",
        "_id",
        "_limit",
        "_native",
        "_node",
        "_own",
        "_readers",
        "_rejoin",
        "_rotation",
        "_shared",
    )

    def __init__(self, native: _dtt.Topic, node: _Node, rotation: _dtt.Rotation | None) -> None:
        self._native = native
        self._id = native.id()
        self._limit = native.max_message_size()
        # The node stays open as long as its topics.
        self._node = node
        self._rotation = rotation
        self._own: Events | None = None
        #: The readers that end with this handle's last block.
        self._readers: weakref.WeakSet[Reader[Any]] = weakref.WeakSet()
        self._shared = SharedTopic(None)
        #: The arguments of the join, until the program enters, reads or closes this handle.
        self._rejoin: Arguments | None = None

    @classmethod
    def _of_join(cls, node: _Node, arguments: Arguments, native: _dtt.Topic, shared: SharedTopic) -> Self:
        topic = cls(arguments.joined(native), node, arguments.rotation)
        topic._shared = shared
        topic._rejoin = arguments
        return topic

    @property
    def id(self) -> TopicId:
        """The topic's id. On a version 2 topic it follows from the secret, and nobody can get in with it."""
        return self._id

    @property
    def protocol(self) -> Protocol:
        """The version of the protocol: ``"v2"`` by default, or ``"v1"``."""
        return self._native.protocol()

    def ticket(self, *, addresses: bool = False) -> Ticket:
        """A ticket for the topic, which lets others in without its name and secret. It is as secret as the secret.

        With ``addresses``, it also says where this node and up to 7 of its neighbors can be reached now, so that a newcomer
        need not wait for the DHT. Raises InvalidArgumentError on a topic of protocol version 1.
        """
        return self._native.ticket(addresses)

    def access(self) -> AccessList:
        """The access list of a managed topic. When this node learns that it was removed, the topic closes, and this
        raises RefusedError."""
        return AccessList(*self._native.access())

    @property
    def max_message_size(self) -> int:
        """The most bytes that :meth:`broadcast` takes: ``delivery.max_payload``, 1,048,576 by default. On a topic of protocol
        version 1 it is what one gossip message carries: 4,057 by default."""
        return self._limit

    @property
    def neighbors(self) -> set[NodeId]:
        """The present direct neighbors."""
        return self._native.neighbors()

    @property
    def state(self) -> TopicState | None:
        """``"looking_up"``, ``"joined"`` or ``"alone"``; None when the topic is closed."""
        return self._native.state()

    @property
    def is_joined(self) -> bool:
        """Whether there is a neighbor now."""
        return self.state == "joined"

    @property
    def closed(self) -> bool:
        """Whether the topic is closed."""
        return self.state is None

    def stats(self) -> TopicStats:
        """The topic's statistics."""
        return _stats.topic_stats(self._native.stats())

    def events(self, timeout: Duration | None = None, *, after: int | EllipsisType | None = ...) -> Events:
        """Creates a subscriber with its own event queue.

        It returns at once. Iterate the result with ``async for``, or with ``for``, which blocks this thread. When the
        topic closes, the iteration ends after the queued events. ``timeout`` limits each wait, in seconds or as a
        timedelta. After it, the iteration raises TimeoutError.

        The first subscriber of a handle gets the events since the join, with at most the last 4 MiB of messages. Each
        further one begins with the present state and neighbors. This node's own broadcasts do not come back. A
        subscriber that falls behind by more than ``event_capacity`` events loses the oldest ones, and gets
        :class:`Lagged`.

        With a log, the topic's first subscriber resumes. It gets what the last run has left unhandled and what was
        published meanwhile, flagged :attr:`Received.replayed`, and it reads from the log when it falls behind. An event
        counts as handled when the program asks for the next one. So does the last event of a loop that ``break`` or
        ``return`` has left, once the same task closes the queue, the topic or the node. A message may come again, but
        none is skipped.

        With the option ``log.reader``, the subscriber begins as if ``after`` were the cursor of the last
        :meth:`Topic.commit`. It goes back to that commit when an exception has left its loop.

        With ``after``, the subscriber reads the topic's log instead, and then follows new messages. Pass the
        :attr:`Received.cursor` of the last message that the program has handled, or None for the whole log. Save the
        cursor after handling each message. A program that ends in between gets that message again. To stop at the end
        of the log, use :meth:`stored_after`.

        Each message comes once, and an author's messages come in order. They include this node's own, and those
        published while it was away, if a member still holds them. :class:`HistoryEnd` says that the node has caught up,
        and never comes while it is alone. Messages that the log has trimmed unread are reported as :class:`Missed` or
        :class:`Lagged`. A cursor that the log does not know gives :class:`Lagged`, and then the whole log.

        Raises:

        - InvalidArgumentError: ``after`` is given, and the topic has no log.
        - ClosedError: the topic is closed, and ``after`` is not given.

        Example:

        .. code-block:: python

            hers = await ada.join("home", secret="our secret")
            his = await bob.join("home", secret="our secret")
            await hers.broadcast("door open")

            async for event in his.events():
                match event:
                    case dtt.Received(content=content):
                        print(content.decode())  # prints: door open
                        break
                    case dtt.Missed() | dtt.Lagged():
                        print("messages may be missing")

        Example with a cursor, in which each run handles one message:

        .. code-block:: python

            async with ada.join("home", secret="our secret", log="ada.log") as topic:
                await topic.broadcast("door open")
                await topic.broadcast("door closed")

            saved = None
            handled = []
            for run in range(2):
                async with ada.join("home", secret="our secret", log="ada.log") as topic:
                    async for event in topic.events(after=saved):
                        if isinstance(event, dtt.Received):
                            handled.append(event.content.decode())
                            saved = event.cursor
                            break
            print(handled)  # prints: ['door open', 'door closed']
        """
        if timeout is not None:
            seconds("timeout", timeout)
        keep = (self._node, self._rotation)
        if after is ...:
            return self._events_of(self._subscribed(), timeout, keep)
        return self._track(Events(LogQueue(self._native, after or 0), timeout, keep))

    def stored_after(self, cursor: int | None = None) -> Events:
        """What the topic's log has now after this :attr:`Received.cursor`, or all of it, for ``for`` or ``async for``.

        The iteration ends by itself, and waits for no other member. It gives :class:`Received`, :class:`Missed`, and
        :class:`Lagged` if the cursor is not one of this log or a part of the log cannot be read. Raises
        InvalidArgumentError if the topic has no log.
        """
        return Events(self._native.stored_after(cursor or 0), keep=(self._node, self._rotation))

    def member_changes(self, timeout: Duration | None = None) -> Events:
        """Who comes, changes and goes, for ``for`` or ``async for``: :class:`MemberJoined`, :class:`MemberChanged` and
        :class:`MemberLeft`. It begins with a :class:`MemberJoined` for each member that is there, however late it is
        called, and turns on presence like :meth:`Topic.members`.

        It never lags: a reader that falls behind gets the net change. ``timeout`` is as for :meth:`events`. Raises
        ClosedError, and InvalidArgumentError on a topic of protocol version 1.
        """
        if timeout is not None:
            seconds("timeout", timeout)
        return self._track(Events(self._native.member_changes(), timeout, (self._node, self._rotation)))

    def get(self, key: str) -> Value | None:
        """The value that this node has for a key now. It asks no other member: see :meth:`Topic.values`."""
        return self._native.value(key)

    def watch(self, filter: str = "#", timeout: Duration | None = None) -> Watch:
        """Follows the retained values whose keys match a filter.

        In a filter, ``+`` matches one level of a key, and a final ``#`` zero or more.

        The call returns at once. Iterating the result, with ``async for`` or ``for``, yields the values that this node
        has now, and then each change, this node's own too, until the topic closes. ``timeout`` limits each wait, in
        seconds or as a timedelta. After it, the iteration raises TimeoutError.

        :attr:`Value.replayed` tells present values from changes. The content of a deleted key is None. A slow reader
        skips intermediate values of a key, and always gets the latest. To wait until the node has the other members'
        values, use :meth:`values`.

        Raises:

        - InvalidArgumentError: the filter is invalid, or ``values.keys`` excludes every key that it could match.
        - RefusedError: this node was removed from the managed topic.
        - ClosedError: the topic is closed.

        Example:

        .. code-block:: python

            hers = await ada.join("home", secret="our secret")
            his = await bob.join("home", secret="our secret")
            await hers.joined()
            await hers.set("lights/hall", "on")
            await hers.set("doors/front", "open")

            async for value in his.watch("doors/+"):
                print(value.key, value.content)  # prints: doors/front b'open'
                break
        """
        if timeout is not None:
            seconds("timeout", timeout)
        return self._track(Watch(self._native.watch(filter), timeout, (self._node, self._rotation)))

    def cursor_before(self, count: int) -> int:
        """The cursor that precedes the last ``count`` messages of the topic's log, for ``after`` of :meth:`events`.
        Raises InvalidArgumentError if the topic has no log."""
        return self._native.cursor_before(count)

    def subscribe(self, callback: Callable[[Event], object], *, thread: bool = False) -> Subscription:
        """Calls ``callback(event)`` for every event, as a subscriber like that of :meth:`events`.

        It returns at once. Call :meth:`Subscription.close` to end the calls.

        If an event loop runs in this thread, that loop makes the calls, and their exceptions go to its exception
        handler. The logger ``dtt`` warns once if an event has waited 5 s for the loop. With ``thread=True``, or without
        a loop, a daemon thread makes the calls, and their exceptions go to ``threading.excepthook``. Pass
        ``thread=True`` in blocking code, since Jupyter and ASGI servers run such code inside their own loop.

        An event counts as handled when its call has ended, and the next call follows also after an exception. With
        ``log.reader``, an exception closes the subscription instead, so that no later commit covers the failed message.
        SystemExit and KeyboardInterrupt always close it: they leave the loop, or appear in the log if a thread makes the
        calls. ``callback`` may call anything of dtt, also ``close``.

        Raises:

        - ClosedError: the topic is closed.

        Example:

        .. code-block:: python

            hers = await ada.join("home", secret="our secret")
            his = await bob.join("home", secret="our secret")
            inbox = asyncio.Queue()

            def on_event(event):
                if isinstance(event, dtt.Received):
                    inbox.put_nowait(event.content.decode())

            subscription = his.subscribe(on_event)
            await hers.broadcast("door open")
            print(await inbox.get())  # prints: door open
            subscription.close()
        """
        check_thread(thread)
        subscription = Subscription(self._subscribed(), callback, self._rotation, thread=thread)
        self._track(subscription._events)
        self._node._subscriptions.add(subscription)
        return subscription

    def on_request(self, handler: RequestHandler, *, cancel_abandoned: bool = False, thread: bool = False) -> None:
        """Has ``handler`` answer the requests of other members from now on, in place of any earlier one: see
        :attr:`JoinOptions.on_request`, :attr:`JoinOptions.cancel_abandoned` and :attr:`JoinOptions.thread`. Raises
        ClosedError, and InvalidArgumentError on a topic of protocol version 1."""
        check_handler(handler, cancel_abandoned)
        check_thread(thread)
        if self.closed:
            raise ClosedError("the topic is closed")
        _requests.answer(self._native.requests(), handler, cancel_abandoned, thread)

    def _post(self, content: Content) -> _dtt.Call[tuple[NodeId, int, int]]:
        if self.protocol == "v1":
            raise InvalidArgumentError("topic: it has protocol version 1, whose messages have no id")
        return cast("_dtt.Call[tuple[NodeId, int, int]]", self._native.broadcast(content))

    def _save_piece(
        self, event: Event, folder: str | os.PathLike[str]
    ) -> _dtt.Call[tuple[bytes, int, int, Path | None] | None] | None:
        """None for an event that is no message."""
        if not isinstance(cast(object, event), Event):
            raise TypeError(f"event: an event is needed, not {type(event).__name__}")
        target = path_of("folder", folder)
        if not isinstance(event, Received):
            return None
        return self._native.save_piece(event.author or event.delivered_from, event.signed, event.content, target)

    def _of_own(self) -> Events:
        if self._own is None:
            # This also works for a closed topic, whose events can still be read.
            self._own = self._events_of(self._native.subscribe(), None, None)
        return self._own

    def _events_of(self, queue: _dtt.Queue, timeout: Duration | None, keep: object) -> Events:
        if queue.is_named_reader():
            return self._track(NamedReaderEvents(queue, timeout, keep, self._native))
        if (marker := queue.marker()) is None:
            return self._track(Events(queue, timeout, keep))

        position = Position(marker)
        self._node._positions[self._id] = position
        return self._track(ResumingEvents(queue, timeout, keep, position))

    def _end_position(self) -> None:
        """Comes before closing, since a closed log takes no mark."""
        if (position := self._node._positions.get(self._id)) is not None:
            position.end()

    def _track[R: Reader[Any]](self, reader: R) -> R:
        """Has a reader end with this handle's last block."""
        with self._node._blocks.lock:
            self._rejoin = None
            self._readers.add(reader)
        if self._has_ended():
            reader._finish(cast(EndedHandle, self._native).handle)
        return reader

    def _has_ended(self) -> bool:
        return isinstance(cast(object, self._native), EndedHandle)

    def _enter_block(self) -> Arguments | None:
        """Begins a block, unless another block has closed the topic since the join. In that case, it returns the
        arguments with which to join again."""
        _dtt.check_fork()
        with self._node._blocks.lock:
            if self._shared.has_ended and self._rejoin is not None and not self._node.closed:
                return self._rejoin
            self._rejoin = None
            if not self._has_ended():
                self._node._blocks.enter(self._shared, self._native)
            return None

    def _take_over(self, joined: BaseTopic) -> None:
        """Goes on with the result of a repeated join, unless another task or thread has been faster."""
        with self._node._blocks.lock:
            if self._rejoin is not None:
                self._native = joined._native
                self._limit = joined._limit
                self._shared = joined._shared

    def _leave_block(self) -> _dtt.Call[None] | None:
        """Ends a block. If that closes the topic, it returns the call to wait for."""
        _dtt.check_fork()
        with self._node._blocks.lock:
            if self._has_ended():
                return None
            self._end_position()
            closing = self._node._blocks.leave(self._shared, self._native)
            if closing is not None or self._native in self._shared.blocks:
                return closing
            native = self._native
            self._native = cast("_dtt.Topic", EndedHandle(native))
            readers = list(self._readers)

        for reader in readers:
            reader._finish(native)
        return None

    def _begin_close(self) -> _dtt.Call[None]:
        self._rejoin = None
        self._end_position()
        return self._native.close()

    def _subscribed(self) -> _dtt.Queue:
        if self._native.state() is None:
            raise ClosedError("the topic is closed")
        return self._native.subscribe()

    def __repr__(self) -> str:
        stands = "forked" if _wait.is_forked() else self.state or "closed"
        return f"<dtt.{type(self).__name__} {str(self._id)[:10]} {stands}>"


class Topic(BaseTopic):
    """A topic that has been joined. Made by :meth:`Node.join`; an async iterator over its events.

    ``async for event in topic`` reads the one queue of this handle, however often it begins. With ``log.reader``, each
    such loop begins after the last commit. :meth:`events` returns further independent queues.

    Leaving an ``async with`` block ends this handle with its iterations and subscriptions. The topic closes when the last
    open block of its handles ends, as by :meth:`close`. If an exception ends that block, closing waits for no
    acknowledgment.

    Protocol version 1 promises neither delivery nor order: a message without a neighbor goes nowhere, and an identical
    payload within about 90 s is dropped. It has no message ids, logs, values, requests, presence or tickets, and their
    calls fail with InvalidArgumentError. :meth:`broadcast` returns None. For :meth:`Node.sync_report`, such a topic is
    complete when it has a neighbor.

    In the examples, ``ada`` and ``bob`` are two running nodes.
    """

    __slots__ = ()

    @classmethod
    async def _join(cls, node: _Node, arguments: Arguments) -> Topic:
        join = Join(node._blocks, arguments)
        while join.result is None:
            with join.attempt(node._running()) as call:
                join.accept(await _wait.result(call))
        return cls._of_join(node, arguments, *join.result)

    async def broadcast(self, content: Content) -> MessageId | None:
        """Publishes a message to all other members. The result is its id.

        It returns once the message is queued and, with a log, stored. It waits while the neighbors or the disk cannot
        keep up. To learn that the message has arrived, pass the id to :meth:`confirm`.

        It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member
        holds it. One that joins afterward gets it if it reads its log from a cursor, asks for a history, or joins
        within ``delivery.recent`` (3 s).

        Subscribers get an author's messages once and in order. A stored message survives a crash of the process, and
        after :meth:`flush` a loss of power. Without a log, :meth:`close` waits until a member has the newest message.

        Raises:

        - TooLargeError: the content exceeds :attr:`max_message_size`.
        - TimeoutError: the message was not queued within ``timeouts.broadcast_timeout`` (5 s). The neighbors or the
          disk are too slow, or the node is suspended.
        - RefusedError: the topic is managed, and this node may not write.
        - StorageError: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
        - ClosedError: the topic is closed.

        Example, in which the reader joins later:

        .. code-block:: python

            hers = await ada.join("home", secret="our secret")
            await hers.broadcast("door open")

            his = await bob.join("home", secret="our secret", history=10)
            async for event in his:
                if isinstance(event, dtt.Received):
                    print(event.content.decode())  # prints: door open
                    break
        """
        sent = await _wait.result(self._native.broadcast(content))
        # The pause comes after sending. Otherwise a message of another task could overtake this one.
        await _wait.after_send()
        return message_id(sent)

    async def post(self, content: Content) -> MessageId:
        """Like :meth:`broadcast`, and the result is always an id, for :meth:`confirm` and :meth:`holders`. On a topic of
        protocol version 1, it raises InvalidArgumentError and sends nothing."""
        sent = await _wait.result(self._post(content))
        await _wait.after_send()
        return MessageId(*sent)

    async def broadcast_neighbors(self, content: Content) -> None:
        """Sends a message to the direct neighbors only. It has to fit into one gossip message: 3,935 bytes by default, and
        4,057 on a topic of protocol version 1. Otherwise this is like :meth:`broadcast`."""
        await _wait.result(self._native.broadcast_neighbors(content))
        await _wait.after_send()

    async def set(self, key: str, content: Content, *, stores: int | None = None, timeout: Duration = 30) -> None:
        """Sets a key's retained value, which replaces the earlier one on every member.

        It returns once the write is in this node's table. With a log, that works offline unless the node is suspended,
        and the write survives a crash of the process. Without a log, the first write waits until the node has caught up
        with another member. With ``stores``, the call also waits for keepers, as :meth:`confirm` does. Members read the
        value with :meth:`watch` or :meth:`values`.

        A key has 1 to 255 bytes of UTF-8 without NUL, ``+`` or ``#``, and a slash separates its levels. A write wins
        over every value of its key that this node has seen. Of concurrent writes, the same one wins everywhere: the
        later, if the writers' clocks are right.

        Raises:

        - InvalidArgumentError: the key is invalid, or ``stores`` exceeds 8.
        - TooLargeError: the content exceeds 64 KiB.
        - TimeoutError: ``timeout`` has passed. It is an UnconfirmedError if the write has happened.
        - RefusedError: the table would exceed ``values.size``, or the topic is managed and this node may not write.
        - StorageError: the log cannot be written, as on a full disk.
        - ClosedError: the topic is closed.

        Example:

        .. code-block:: python

            hers = await ada.join("home", secret="our secret")
            his = await bob.join("home", secret="our secret")
            await hers.joined()

            await hers.set("doors/front", "open")
            await hers.set("doors/front", "closed")

            doors = await his.values("doors/+")
            print(doors["doors/front"].content)  # prints: b'closed'
        """
        await _wait.result(self._native.set_value(key, content, *write_limits(stores, timeout)))
        await _wait.after_send()

    async def delete(self, key: str, *, stores: int | None = None, timeout: Duration = 30) -> None:
        """Deletes a key's value on every member. It is a write like :meth:`set`."""
        await _wait.result(self._native.delete_value(key, *write_limits(stores, timeout)))
        await _wait.after_send()

    async def values(self, filter: str = "#", *, timeout: Duration = 30, wait: bool = True) -> dict[str, Value]:
        """Catches up with the neighbors and the responding keepers, and returns the values whose keys match a filter. In a
        filter, ``+`` matches one level, and a final ``#`` zero or more. With ``wait=False`` it returns what this node has
        now, which works offline.

        Raises TimeoutError, also if no other member is there, UnsupportedError if all those members are of releases
        without values, and RefusedError if they have more values than this node has room for.
        """
        return await _wait.result(self._native.values(filter, read_limit(timeout, wait)))

    async def local_values(self, filter: str = "#") -> dict[str, Value]:
        """:meth:`values` with ``wait=False``: what this node has now."""
        return await self.values(filter, wait=False)

    async def request(self, member: Member | NodeId, content: Content, timeout: Duration = 30) -> bytes:
        """Sends a request to one member, and waits for its response. Nobody else can read either.

        The member answers with a handler (:meth:`on_request`), and need not be a neighbor. If any member with a handler
        will do, use :meth:`request_any`.

        A request is sent at most once. After TimeoutError, LostError or ClosedError, the handler may have acted. After
        NotAMemberError, UnsupportedError or BusyError, it has not.

        Raises:

        - RefusedError: the handler has refused or failed, or the request or response exceeds the member's limit.
        - NotAMemberError: the member has left, or cannot be reached.
        - UnsupportedError: the member has no handler, or is closing the topic.
        - BusyError: the handler has declined, or too many requests are open.
        - LostError: the connection or the member's topic closed before the response.
        - TimeoutError: no response came within ``timeout``.
        - TooLargeError: the request, or the response of a member with a higher limit, exceeds :attr:`max_message_size`.
        - InvalidArgumentError: the member is this node.
        - ClosedError: the topic is closed, or closes meanwhile.

        Example:

        .. code-block:: python

            hers = await ada.join("home", secret="our secret")
            his = await bob.join("home", secret="our secret")
            his.on_request(lambda request: request.content.upper())
            await hers.joined()

            print(await hers.request(bob.id, "hello"))  # prints: b'HELLO'
        """
        return await _wait.result(self._native.request(id_of(member), content, seconds("timeout", timeout)))

    async def request_any(
        self, content: Content, timeout: Duration = 30, *, nick: str | None = None, wait: Duration | None = None
    ) -> MemberResponse:
        """Like :meth:`request`, to any other member that has a handler, and this ``nick`` if one is given. Calls are
        spread over the members, and at most one handler acts on each: a call moves on only from a member that is busy
        (see :class:`HandlerBusyError`), has no handler or cannot be reached.

        It waits for a member that accepts the request. If the time ends during that wait, no handler has acted, and it
        raises BusyError, NotAMemberError or UnsupportedError. ``timeout`` limits the whole call, unless ``wait`` limits
        the search for a member: then each member that is asked gets all of ``timeout``.
        """
        wait = None if wait is None else seconds("wait", wait)
        call = self._native.request_any(content, seconds("timeout", timeout), nick, wait)
        return MemberResponse(*await _wait.result(call))

    async def members(self) -> list[Member]:
        """The members that are there now, without this node. Neighbors or not.

        The first call may take up to 2 s. From then on, events tell who comes and goes: :class:`MemberJoined`,
        :class:`MemberChanged` and :class:`MemberLeft`. Raises InvalidArgumentError on a topic of protocol version 1.
        """
        return await _wait.result(self._native.members())

    async def confirm(self, message: MessageId | Received, stores: int = 1, timeout: Duration = 30) -> None:
        """Waits until other members have a message that this node has published. :meth:`post` gives its id.

        The argument ``stores`` counts keepers, which are other members with a log. The call returns once that many are
        connected and have stored the message. For 1, an earlier confirmation suffices while no keeper is connected or
        being dialed. If the topic may have no keeper, pass 0: the call then waits for one keeper or, if no responding
        keeper would accept the message, for a member without a log to deliver it. By default, such a member gets no
        message from more than 3 s before its join. Leaves confirm nothing.
        Such a member counts only if a subscriber has got the message, and never if the ticket marks a keeper.

        To wait for all of this node's new messages, use :meth:`Node.sync_report`.

        Raises:

        - TimeoutError: too few confirmations came within ``timeout``. The message may still arrive, and the call can be
          repeated. The error names each keeper that has declined the message, and why.
        - InvalidArgumentError: ``stores`` exceeds 8, or this node has not published the message.
        - ClosedError: the topic is closed.

        Example:

        .. code-block:: python

            hers = await ada.join("home", secret="our secret")
            his = await bob.join("home", secret="our secret", log="bob.log")
            await hers.joined()

            sent = await hers.post("door open")
            await hers.confirm(sent, stores=1)

            async for stored in his.stored_after():
                print(stored.content.decode())  # prints: door open
        """
        await _wait.result(self._native.confirm(*parts(message), count("stores", stores), seconds("timeout", timeout)))

    async def invite(self, role: Role, expires: Duration = 86_400, *, name: str | None = None) -> Ticket:
        """Creates an invitation: a ticket that admits one key to a managed topic, with a role.

        It returns once the owner has stored the invitation. Send it to the guest privately, since it contains the
        topic's secret. The guest passes it to :meth:`Node.accept` while the owner is online. :meth:`cancel_invitation`
        revokes an unused invitation.

        The owner's clock decides when the invitation expires. The guest gets the ``name`` in the access list: at most
        64 bytes of UTF-8, without control characters. Only the owner and admins may invite, manage invitations, grant,
        remove others or collect, and those calls fail in the same ways.

        Raises:

        - InvalidArgumentError: the topic is not managed, the role or the name is invalid, or ``expires`` is not between
          1 s and 365 days.
        - RefusedError: this node is neither the owner nor an admin, or the owner denies it, as when 1,024 invitations
          are open.
        - NotAMemberError: the owner cannot be reached.
        - LostError: the owner's answer did not arrive. Repeating the call is safe.
        - StorageError: the owner's disk is full.
        - ClosedError: the topic is closed.

        Example, in which both nodes have a ``secret_key``:

        .. code-block:: python

            hers = await ada.create_topic(log="ada.log")
            invitation = await hers.invite("writer", expires=3600)

            his = await bob.accept(invitation, log="bob.log")
            print(his.access().members[bob.id])  # prints: writer
        """
        return await _wait.result(self._native.invite(role, seconds("expires", expires, least=1), name))

    async def cancel_invitation(self, invitation: Ticket | str) -> None:
        """Revokes an invitation. Fails if it has been used."""
        await _wait.result(self._native.cancel_invitation(ticket_of(invitation)))

    async def invitations(self) -> list[OpenInvitation]:
        """Asks the owner for the invitations that can still be used, the oldest first. It is for admins."""
        return [OpenInvitation(*fields) for fields in await _wait.result(self._native.invitations())]

    async def cancel_invitation_by_handle(self, handle: str) -> None:
        """Like :meth:`cancel_invitation`, by the handle of an :class:`OpenInvitation`."""
        await _wait.result(self._native.cancel_invitation_by_handle(handle))

    async def grant(self, keys: Keys, role: Role, *, name: str | None = None) -> None:
        """Admits up to 256 keys, which then join by the topic's ticket, or raises their role. Each gets the ``name``
        if one is given, and an empty one deletes the present name."""
        await _wait.result(self._native.grant(ids_of(keys), role, name))

    async def remove(self, member: Member | NodeId) -> None:
        """Removes a key for good. Nothing that this node publishes afterward reaches it.

        Any member but the owner may remove its own key, and so leave the topic. It first waits up to 10 s for other
        members to confirm its messages, and raises TimeoutError if they have not.
        """
        await _wait.result(self._native.remove(id_of(member)))

    async def remove_with(
        self, member: Member | NodeId, history: KeptHistory = "reachable", timeout: Duration = 30
    ) -> Removal:
        """Like :meth:`remove` for another key, and waits up to ``timeout`` while the owner collects that key's messages
        from the keepers. For a stolen key, ``"owner_only"`` keeps only the messages that the owner has. For a key that
        was removed before, it only reports."""
        call = self._native.remove_with(id_of(member), is_stolen(history), seconds("timeout", timeout))
        return Removal(*await _wait.result(call))

    async def collect_history(self, member: Member | NodeId, keepers: Keys = ()) -> Removal:
        """Makes the messages of a removed key valid that up to 8 keepers hold, by default the advertised ones."""
        return Removal(*await _wait.result(self._native.collect_history(id_of(member), ids_of(keepers))))

    async def access_after(self, version: int) -> AccessList:
        """Waits for an access list with a higher version. Fails when this node is removed, or the topic closes."""
        return AccessList(*await _wait.result(self._native.access_after(count("version", version))))

    async def holders(self, message: MessageId | Received) -> list[Member]:
        """The members that have a message, or whose programs were told of it, as far as they answer within some seconds.
        Raises InvalidArgumentError on a topic of protocol version 1."""
        return await _wait.result(self._native.holders(*parts(message)))

    async def stored_before(self, cursor: int | None = None, count: int = 100) -> list[Received | Missed | Lagged]:
        """A page of the topic's log: its last ``count`` entries before a cursor, the oldest first. None gives the last
        page. The cursor of a page's first message gives the page before it, which has no message at the beginning of the
        log. Otherwise like :meth:`stored_after`."""
        with Events(self._native.stored_before(cursor, count)) as page:
            return [entry async for entry in page if isinstance(entry, Received | Missed | Lagged)]

    async def commit(self, cursor: int | None) -> None:
        """Saves a cursor in the log, as the position of the reader that the option ``log.reader`` names.

        It returns when the position is on disk. Call it with :attr:`Received.cursor` after handling that message. Each
        later subscriber begins after the position, also after a crash or a loss of power. A commit covers all earlier
        messages, so a fast reader can commit once for many.

        A lower cursor rewinds later subscribers, and 0 rewinds them to the start of the log. None saves nothing: a
        message to the neighbors has no cursor.

        Commits are saved in the order of their calls. While the node is suspended, the call waits until the node resumes,
        or until the subscriber, the topic or the node closes.

        Raises:

        - InvalidArgumentError: the topic has no ``log.reader``, or the cursor is not one of this log.
        - StorageError: the log cannot be written, as on a full disk.
        - ClosedError: the topic is closed, or the subscriber was closed while the node is suspended.

        Example, in which each run handles one message:

        .. code-block:: python

            async with ada.join("home", secret="our secret", log="ada.log") as topic:
                await topic.broadcast("door open")
                await topic.broadcast("door closed")

            handled = []
            for run in range(2):
                async with ada.join("home", secret="our secret", log="ada.log", options="log.reader=printer") as topic:
                    async for event in topic:
                        if isinstance(event, dtt.Received):
                            handled.append(event.content.decode())
                            await topic.commit(event.cursor)
                            break
            print(handled)  # prints: ['door open', 'door closed']
        """
        await _wait.result(self._native.commit(checked_cursor(cursor)))

    async def unconfirmed(self, limit: int = 100) -> list[Upload]:
        """Lists this node's messages and files that no keeper has stored yet: at most ``limit``, the oldest first.

        It asks no other member, so it works offline. With a log, it includes earlier runs. A file has one row, whose
        :attr:`Upload.stored` grows while the file is uploaded. The newest file also stays listed while it is unfinished.

        A row also leaves the list when this node's own log trims it, so an empty list is no proof of delivery. For that,
        call :meth:`Node.sync`. Without a log, a message that has left the node's memory has an empty note and the size 0.

        Raises:

        - InvalidArgumentError: the topic has protocol version 1.
        - StorageError: the log cannot be read.
        - ClosedError: the topic is closed.
        """
        return uploads(await _wait.result(self._native.unconfirmed(count("limit", limit))))

    async def send_file(self, path: str | os.PathLike[str], note: Content = b"") -> None:
        """Publishes a file as a run of messages, with a note of up to 1,024 bytes, such as its name. Readers pass those
        messages to :meth:`save_piece`.

        It returns once the whole file is flushed to this node's log, which works offline. While members are connected, it
        goes at their pace, and has no time limit. :meth:`unconfirmed` shows the progress. Afterward, :meth:`Node.sync`
        waits until a keeper has the file.

        After a kill or a cancellation, call it again with the same file and note. If the node has kept its id, the call
        continues behind the last piece in the log. A file that a keeper has confirmed, or that ``sync`` has reported as
        lost, is sent anew. A topic sends one file at a time.

        Raises:

        - InvalidArgumentError: the topic has no log, the file cannot be opened or changes while it is read, the note is
          too long, or ``delivery.max_payload`` is below the size of a piece.
        - StorageError: the file and the unconfirmed messages exceed three quarters of ``log.size``, or every connected
          keeper has too small a limit. Nothing was published then. The disk may also have failed.
        - RefusedError: the topic is managed, and this node may not write.
        - ClosedError: the topic is closed.
        """
        await _wait.result(self._native.send_file(path_of("path", path), note))

    async def save_piece(self, event: Event, folder: str | os.PathLike[str]) -> SavedFile | None:
        """Saves a received piece of a file in a folder, and tells how far that file has come. None if the event is no piece.

        It returns when the piece is on disk, so the event then counts as handled. Pieces may come in any order, and more
        than once. With the last piece, the file is verified, and the result has its :attr:`SavedFile.path`. The path comes
        again after a kill, and once for each time that the file is sent again. The file's name comes from its author and
        its digest, and never from its note.

        The folder is made if need be, and only one process may save into it. Incomplete files lie in its subfolder
        ``.dtt-partial``, until they have got no piece for ``log.keep``. A malformed piece, and a file that differs from its
        digest, give None and a warning.

        Raises:

        - InvalidArgumentError: the topic has no log. A reader without one would lose pieces.
        - StorageError: the folder cannot be written, as on a full disk. The call can be repeated.
        - ClosedError: the topic is closed.
        """
        call = self._save_piece(event, folder)
        return None if call is None else saved_file(await _wait.result(call))

    async def flush(self) -> None:
        """Waits until all that is in the topic's log survives a loss of power. Raises StorageError if the disk does not
        take it, and InvalidArgumentError if the topic has no log."""
        await _wait.result(self._native.flush())

    async def backup(self, path: str | os.PathLike[str]) -> None:
        """Writes a consistent copy of the log's file while the topic runs. The copy is a closed log with all topics of
        the file, and replaces the file at ``path``. Raises StorageError if it cannot be written, and
        InvalidArgumentError if the topic has no log or ``path`` is a log in use."""
        await _wait.result(self._native.backup(path_of("path", path)))

    async def delete_log(self) -> None:
        """Closes the topic, and deletes its messages and values from the log's file. Other topics in the file stay, and so does
        what other members have: a later join fetches it again. Raises InvalidArgumentError if the topic has no log, and
        ClosedError if it is closed already."""
        _requests.closes()
        await _wait.result(self._native.delete_log())

    async def set_nick(self, nick: str) -> None:
        """Sets this node's name for people: at most 64 bytes in UTF-8. Others may have the same."""
        self._native.set_nick(nick)

    async def set_status(self, status: Content) -> None:
        """Sets what this node says of itself to other members, in at most 1,024 bytes."""
        self._native.set_status(status)

    async def join_peers(self, peers: Iterable[Peer] | Peer) -> None:
        """Joins peers that the program knows, by id or by address. Do not repeat it in a loop: each join may make the
        peer drop another neighbor."""
        await _wait.result(self._native.join_peers(for_engine(peers)))

    async def joined(self, timeout: Duration | None = None) -> None:
        """Waits until there is a neighbor, but no longer than ``timeout`` (seconds or a timedelta).

        Raises TimeoutError, which says what was found and tried (the topic goes on looking), or ClosedError.
        """
        await _wait.result(self._native.joined(None if timeout is None else seconds("timeout", timeout)))

    async def dht_health(self) -> DhtHealth:
        """The statistics of the topic's DHT client."""
        return DhtHealth(**await _wait.result(self._native.dht_health()))

    async def close(self) -> None:
        """Closes the topic with all its handles, and tells the neighbors. Iterations end after the events in their queues.

        Without a log, the call first waits until another member has acknowledged the newest message and write. That wait
        ends 30 s after the :meth:`broadcast` or :meth:`set`, or later while bytes move. A given ``close_timeout`` replaces
        the 30 s, and ``delivery.confirm_on_close=false`` turns the wait and its error off. A cancellation ends the wait.

        The rest takes 2 s at most, unless a slow disk needs longer to close the log. Closing twice is fine, and repeats no
        error.

        Raises, although the topic is closed all the same:

        - UnconfirmedError: no other member has acknowledged the newest message or write, which may be lost.
        - StorageError: the disk has refused the rest of the log.
        """
        _requests.closes()
        with _closing.yielding_to(_closing.interruption(), self._native):
            await _wait.result(self._begin_close())

    def __aiter__(self) -> AsyncIterator[Event]:
        own = self._of_own()
        return own._loop_over_topic(self) if isinstance(own, LoggedEvents) else self

    async def __anext__(self) -> Event:
        """The next event of the handle's queue. The iteration ends when the topic is closed and everything has been
        read."""
        return await self._of_own().__anext__()

    async def __aenter__(self) -> Topic:
        while (arguments := self._enter_block()) is not None:
            self._take_over(await self._join(self._node, arguments))
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        if (closing := self._leave_block()) is not None:
            _requests.closes()
            with _closing.yielding_to(value, self._native):
                await _wait.result(closing)


def message_id(sent: tuple[NodeId, int, int] | None) -> MessageId | None:
    """The id of a message that was sent."""
    return None if sent is None else MessageId(*sent)


def parts(message: MessageId | Received) -> tuple[NodeId, int, int]:
    """The parts of a message's id."""
    author, session, number = message.author, message.session, message.number
    if author is None or session is None or number is None:
        raise InvalidArgumentError("message: it has no id, since its topic has protocol version 1")
    return author, session, number


def checked_cursor(cursor: object) -> int | None:
    """The argument of ``commit``. A log of an earlier release has cursors of up to 64 bits."""
    if cursor is None:
        return None
    if isinstance(cursor, bool) or not isinstance(cursor, int):
        raise TypeError(f"cursor: int is needed, not {type(cursor).__name__}")
    if not 0 <= cursor < 2**64:
        raise InvalidArgumentError(f"cursor: {cursor} is given, which is no cursor of this log")
    return cursor


def write_limits(stores: int | None, timeout: Duration) -> tuple[int | None, float]:
    """The checked options of ``set`` and ``delete``."""
    return None if stores is None else count("stores", stores), seconds("timeout", timeout)


def read_limit(timeout: Duration, wait: bool) -> float | None:
    """How long ``values`` may take to catch up. None stands for not catching up."""
    if not isinstance(wait, bool):
        raise TypeError(f"wait: bool is needed, not {type(wait).__name__}")
    limit = seconds("timeout", timeout)
    return limit if wait else None


class Joining:
    """A join that is under way. ``await`` it, or enter it with ``async with``, which enters the :class:`Topic`."""

    __slots__ = ("_join", "_topic", "_used")

    def __init__(self, join: Callable[[], Any]) -> None:
        self._join = join
        self._topic: Topic | None = None
        self._used = False

    def __del__(self) -> None:
        if not self._used:
            warnings.warn("Node.join() was never awaited", RuntimeWarning, source=self, stacklevel=2)

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> NoReturn:
            hint = "; the topic is what `await node.join(...)` gives" if hasattr(Topic, name) else ""
            raise AttributeError(f"'Joining' object has no attribute {name!r}{hint}", name=name, obj=self)

    def __await__(self) -> Generator[Any, None, Topic]:
        self._used = True
        return self._join().__await__()  # type: ignore[no-any-return]

    async def __aenter__(self) -> Topic:
        self._topic = topic = await self
        return await topic.__aenter__()

    async def __aexit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._topic is not None:
            await self._topic.__aexit__(kind, value, trace)
