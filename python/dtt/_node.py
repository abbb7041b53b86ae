"""Nodes: the common part, and the class for asyncio."""

from __future__ import annotations

import contextlib
import sys
import threading
import warnings
import weakref
from collections.abc import Callable
from dataclasses import dataclass
from types import TracebackType
from typing import ClassVar, Unpack, overload

from dtt import _closing, _dtt, _logging, _requests, _stats, _wait
from dtt._access import ticket_of
from dtt._address import NodeAddr, PeerPath
from dtt._blocks import Blocks
from dtt._checks import Bytes, Duration, path_of, seconds
from dtt._config import node_config
from dtt._dtt import NodeId, SecretKey, Ticket, TopicId
from dtt._errors import ClosedError, DttError
from dtt._events import Subscription
from dtt._joining import Arguments, JoinOptions
from dtt._options import NodeConfig, NodeOptions
from dtt._resuming import Position
from dtt._stats import NodeStats
from dtt._topic import Joining, Topic


@dataclass(frozen=True)
class SyncReport:
    """The result of :meth:`Node.sync_report`."""

    outcome: str
    """Why the call ended: ``"complete"``, ``"timed_out"``, ``"interrupted"``, ``"topic_closed"``, ``"keeper_lost"``,
    ``"table_full"``, ``"values_unconfirmed"``, ``"log_failed"`` or ``"messages_lost"``. Later versions may have more
    names."""
    keeper_answered: bool
    """Whether, on every topic, another member that is a keeper answered the call's catch-up or has confirmed its
    messages. A keeper that declines a message has answered too, so this does not show that a message is stored."""


class BaseNode:
    """The part that needs no loop and never waits. See :class:`dtt.Node` and :class:`dtt.blocking.Node`."""

    __slots__ = (
        "__weakref__",
        "_blocks",
        "_call",
        "_config",
        "_ending",
        "_id",
        "_key_lasts",
        "_lock",
        "_native",
        "_positions",
        "_start_config",
        "_subscriptions",
        "_was_closed",
    )

    #: Whether the first subscriber of a topic with a log has the program's position in that log.
    _resumes: ClassVar[bool] = True

    def __init__(self, config: NodeConfig | None = None, /, **options: Unpack[NodeOptions]) -> None:
        self._native: _dtt.Node | None = None
        self._was_closed = False
        self._subscriptions: weakref.WeakSet[Subscription] = weakref.WeakSet()
        self._blocks = Blocks()
        self._positions: dict[TopicId, Position] = {}
        # Reentrant, since a signal handler may close the node while it starts.
        self._lock = threading.RLock()
        self._call: _dtt.Call[_dtt.Node] | None = None
        #: Kept, since a call is cancelled when it is forgotten.
        self._ending: _dtt.Call[None] | None = None
        config = node_config(config, options)
        self._key_lasts = config.secret_key is not None or config.dir is not None
        self._config = config if self._key_lasts else node_config(config, {"secret_key": SecretKey.generate()})
        self._start_config = self._config
        key = self._config.secret_key
        #: None until the key in the folder has been read.
        self._id = key.id if isinstance(key, SecretKey) else None

    @property
    def id(self) -> NodeId:
        """The node's id: its public key. Before a node with ``dir`` has started, this reads or creates the folder's
        key. That also works while another process runs on the folder."""
        if self._id is None:
            assert self._config.dir is not None
            # The node starts on this folder, also if the program changes its working directory first.
            folder, self._id = _dtt.id_of_folder(path_of("dir", self._config.dir))
            self._start_config = node_config(self._config, {"dir": folder})
        return self._id

    @property
    def config(self) -> NodeConfig:
        """The options that the node was made with."""
        return self._config

    @property
    def closed(self) -> bool:
        """Whether the node has been closed."""
        return self._was_closed or (self._native is not None and self._native.is_closed())

    @property
    def paused(self) -> bool:
        """Whether the node is paused (see :meth:`dtt.Node.pause`) or suspended."""
        return self._native is not None and self._native.is_paused()

    @property
    def suspended(self) -> bool:
        """Whether the node is suspended (see :meth:`dtt.Node.suspend`)."""
        return self._native is not None and self._native.is_suspended()

    @property
    def address(self) -> NodeAddr:
        """The node's id with the addresses at which it can be reached, as far as it knows them."""
        relays, addresses = self._running().address()
        return NodeAddr(self.id, tuple(relays), tuple(addresses))

    def path(self, peer: NodeId) -> PeerPath | None:
        """How the node reaches a peer now, such as a neighbor. None if it has no connection to it."""
        found = self._running().path(peer)
        return None if found is None else PeerPath(*found)

    def _begin(self) -> _dtt.Call[_dtt.Node] | None:
        """The start that is under way, or None when the node runs. Several calls start the node only once."""
        with self._lock:
            if self._was_closed:
                raise ClosedError("the node is closed")
            if self._native is None and self._call is None:
                _logging.refresh()
                self._call = _dtt.start_node(self._start_config, self._key_lasts, self._resumes)
                _wait.end_with_worker()
            return self._call

    def _began(self, call: _dtt.Call[_dtt.Node]) -> None:
        """Takes the node from a start, or raises the start's error. If the program has closed the node meanwhile,
        the native node closes, too."""
        with self._lock:
            if self._call is call:
                self._call = None
                self._native = call.result()
                self._id = self._native.id()
                if self._was_closed:
                    self._ending = self._native.close()

    def _end(self) -> _dtt.Call[_dtt.Node] | None:
        """Marks the node as closed. Returns the start that is still under way, if there is one. The node closes when
        that is done, even if nobody waits."""
        for position in list(self._positions.values()):
            position.end()

        with self._lock:
            self._was_closed = True
            call = self._call
        if call is not None:
            number = _wait.add(None, lambda: self._ended(call))
            if call.arm(number):
                _wait.forget(number)
                self._ended(call)
        return call

    def _ended(self, call: _dtt.Call[_dtt.Node]) -> None:
        """Like :meth:`_began`, for a node that was closed. Its error no longer matters."""
        with contextlib.suppress(DttError):
            self._began(call)

    def _running(self) -> _dtt.Node:
        if self._was_closed:
            raise ClosedError("the node is closed")
        if self._native is None:
            raise ClosedError("the node has not been started: enter it with `with`, or call start()")
        return self._native

    def __repr__(self) -> str:
        if _wait.is_forked():
            stands = "forked"
        else:
            stands = "closed" if self.closed else "new" if self._native is None else "open"
        name = f"in {self._config.dir}" if self._id is None else self._id.short()
        return f"<dtt.{type(self).__name__} {name} {stands}>"

    def __del__(self, _is_finalizing: Callable[[], bool] = sys.is_finalizing) -> None:
        # By then the exit has closed every node, and Python may have cleared this module's names.
        if _is_finalizing():
            return
        native = getattr(self, "_native", None)
        if native is None or self._was_closed or _wait.is_forked():
            return
        has_subscription = not native.is_closed() and any(not one.closed for one in self._subscriptions)
        # A callback may keep one of the node's topics, which would keep the node forever. This comes first, since a
        # warning may raise.
        with contextlib.suppress(DttError):
            native.abandon()
        if has_subscription:
            # Python hides a ResourceWarning by default, and this program still waits for its callback.
            warnings.warn(
                f"node {self.id.short()} was garbage collected, which ends its subscriptions; keep the node or its topic",
                RuntimeWarning,
                stacklevel=2,
            )
        warnings.warn(
            f"unclosed node {self.id.short()}: the program has forgotten it, so it is closed; use `with`, or close()",
            ResourceWarning,
            source=self,
            stacklevel=2,
        )


class Node(BaseNode):
    """A node has what topics need: an endpoint, the gossip layer and the DHT.

    ``async with dtt.Node(...) as node`` starts it and closes it at the end. :meth:`start` and :meth:`close` do the
    same. The options are those of :class:`NodeConfig`, as one object, as keyword arguments, or both (the keywords
    win). Any number of topics, tasks, loops and threads can share a node. It closes by itself, with a
    ResourceWarning, when the program has forgotten it, its topics and their iterators over events.

    Raises InvalidArgumentError (a ValueError) or TypeError for bad options.
    """

    __slots__ = ()

    async def start(self) -> Node:
        """Binds the sockets and starts the node. The DHT client opens in the background. Starting twice is fine.

        Raises BindError, or ClosedError if it has been closed. With ``dir``, it raises InvalidArgumentError if the
        folder's key is damaged, and LogLockedError if another node still runs on the folder after ``log.lock_wait``.
        """
        _wait.loop()
        while (call := self._begin()) is not None:
            await _wait.done(call)
            self._began(call)
        return self

    @overload
    def join(self, name: Ticket, *, secret: None = None, **options: Unpack[JoinOptions]) -> Joining: ...

    @overload
    def join(self, name: str | Bytes | TopicId, *, secret: str | Bytes, **options: Unpack[JoinOptions]) -> Joining: ...

    def join(
        self,
        name: str | Bytes | TopicId | Ticket,
        *,
        secret: str | Bytes | None = None,
        **options: Unpack[JoinOptions],
    ) -> Joining:
        """Joins a topic by its name and a secret that its members share, or by a :class:`Ticket`.

        ``await node.join(...)`` returns the topic, and ``async with node.join(...) as topic`` also closes it. Name and
        secret are texts or bytes, and ``options`` are those of :class:`JoinOptions`. It starts the node if need be.

        It returns once the topic is open, and the node looks for other members in the background. With a ``timeout``,
        it also waits for a first neighbor, and gives the topic up if none comes, as may happen to a topic's first
        member. Next, call :meth:`Topic.events` to receive, :meth:`Topic.broadcast` to publish, or :meth:`Topic.joined`
        to wait for a neighbor.

        Without the secret, nobody can find the topic or take part, unless the option ``protocol`` selects version 1. A
        wrong secret is no error: the node just finds nobody. Stretching the secret takes some tens of milliseconds,
        which joining by a ticket avoids. Version 2 refuses an empty secret: see :meth:`Ticket.public_topic`.

        A :class:`TopicId` in place of the name joins a topic of protocol version 1,
        whatever the option says.

        Joining an open topic again, with the same secret and rotation, gives another handle to it, with the options of
        the first call. The end of an ``async with`` block ends its own handle, and the last open block closes the
        topic. :meth:`Topic.close` closes the topic with all its handles.

        Raises:

        - InvalidArgumentError: an option is invalid, the topic is open with another rotation, or the log cannot be
          opened, as when another process has it (LogLockedError).
        - TimeoutError: no neighbor came within the timeout.
        - RefusedError: the invitation is not valid, or this node was removed from the managed topic.
        - NotAMemberError: the owner cannot be reached to redeem the invitation.
        - StorageError: the disk is full, or the stored access list is unusable.
        - ClosedError: the node is closed.

        Example, with the two nodes ``ada`` and ``bob``:

        .. code-block:: python

            async with ada.join("home", secret="our secret") as hers, bob.join(hers.ticket()):
                await hers.joined()
                print(bob.id in hers.neighbors)  # prints: True
        """
        arguments = Arguments(self._config.topics, name, secret, options)

        async def join() -> Topic:
            await self.start()
            _logging.refresh()
            return await Topic._join(self, arguments)

        return Joining(join)

    def create_topic(self, **options: Unpack[JoinOptions]) -> Joining:
        """Creates a managed topic that this node owns. It needs a ``log``, and a ``dir`` or a ``secret_key``. Later
        runs join by the topic's ticket."""
        return self.join(Ticket.managed(self.id), **options)

    def accept(self, invitation: Ticket | str, **options: Unpack[JoinOptions]) -> Joining:
        """Joins a managed topic, and waits until its owner has admitted this node. It needs a ``dir``, or else a
        ``secret_key`` with a ``log`` or a ``state_dir``.
        Raises RefusedError if the invitation is not valid, and NotAMemberError if the owner is away.

        A node that is on the list uses an invitation only if that raises its role. It waits up to 5 s for the owner,
        and then joins in any case, with a warning if the owner is away or refuses the invitation.
        """
        return self.join(ticket_of(invitation), **options)

    async def stats(self) -> NodeStats:
        """The node's statistics."""
        return _stats.node_stats(await _wait.result(self._running().stats()))

    async def network_changed(self) -> None:
        """Tells the node that the network may have changed. Most systems notice by themselves."""
        await _wait.result(self._running().network_changed())

    async def pause(self) -> None:
        """Pauses the node, for a program that goes to the background. Until :meth:`resume`, its topics look nothing
        up, publish nothing and dial nobody by themselves. Neighbors stay, and calls of the program still work. After
        some minutes, newcomers do not find a paused node. Pausing twice is fine."""
        await _wait.result(self._running().pause())

    async def suspend(self) -> None:
        """Suspends the node. Until :meth:`resume` it has no socket, sets no timer and locks no file. Topics and their
        events stay valid. Broadcasts and requests wait for it to resume, or time out."""
        await _wait.result(self._running().suspend())

    async def sync(self, timeout: Duration) -> bool:
        """Sends what is pending and fetches what is missing, on all topics. A topic without another member is never
        done. A paused or suspended node is active meanwhile, and is paused or suspended again before the call returns.

        It returns True when that is done. It returns False only if calling again can help: after ``timeout`` (seconds
        or a timedelta), after a pause, or if the only keeper has gone away meanwhile. :meth:`sync_report` has the
        details.

        Raises:

        - LostError: a message or a value of this node may be lost. Only one call reports that, so publish the data
          again.
        - RefusedError: a table of values is full, on this node or on all responding members.
        - StorageError: a log cannot be written.
        - ClosedError: the node or one of its topics is closed.
        """
        return await _wait.result(self._running().sync(seconds("timeout", timeout)))

    async def sync_report(self, timeout: Duration) -> SyncReport:
        """Sends what is pending and fetches what is missing, on all topics, and reports the outcome.

        It returns with the outcome ``"complete"`` once the node has caught up with the responding members, and its new
        messages and values are confirmed. That covers the broadcasts and writes that were begun before the call.
        Otherwise it ends after ``timeout``, or earlier if it cannot finish. A topic without another member is never
        complete.

        Call it again after ``"timed_out"``, ``"interrupted"`` or ``"keeper_lost"``. Do not repeat it blindly: only one
        call reports ``"messages_lost"``, and the next can be complete without those messages. The other outcomes are
        ``"table_full"``, ``"values_unconfirmed"``, ``"topic_closed"`` and ``"log_failed"``, and later versions may add
        more.

        A member that has a message only in memory can complete the call too. :attr:`SyncReport.keeper_answered` says
        whether a keeper has answered on every topic, and is true even if that keeper has declined the message. So
        delete your own copy only after :meth:`Topic.confirm` has succeeded for one or more stores, or after a complete
        call with ``delivery.keepers`` set to keepers other than this node.
        That call covers only the messages published since the last call that was complete or reported a loss. It
        covers messages of earlier runs only if the node has an intact log.

        A paused or suspended node is active meanwhile, and is paused or suspended again within the time limit. The call
        reserves the last 0.5 s for that.

        Raises:

        - ClosedError: the node is closed. An incomplete outcome is no error.

        Example, with the two nodes ``ada`` and ``bob``:

        .. code-block:: python

            hers = await ada.join("home", secret="our secret", options=f"delivery.keepers={bob.id}")
            his = await bob.join("home", secret="our secret", log="bob.log")
            await hers.broadcast("door open")

            report = await ada.sync_report(30)
            while report.outcome in ("timed_out", "interrupted", "keeper_lost"):
                report = await ada.sync_report(30)
            print(report.outcome)  # prints: complete
        """
        return SyncReport(*await _wait.result(self._running().sync_report(seconds("timeout", timeout))))

    async def resume(self) -> None:
        """Ends a pause or a suspension: topics without neighbors look for one at once, and records are published again."""
        await _wait.result(self._running().resume())

    async def close(self) -> None:
        """Closes all topics as :meth:`Topic.close` does, and raises like that call. So a topic without a log first waits
        until a member has its newest message and write. Then the node tells its peers, and closes all connections.

        This closes every handle. Closing twice is fine. A cancellation ends the wait, and the rest of closing goes on in the
        background.
        """
        await self._close(_closing.interruption())

    async def _close(self, error: BaseException | None) -> None:
        _requests.closes()
        if (call := self._end()) is not None:
            await _wait.done(call)
            self._ended(call)
        if self._native is not None:
            with _closing.yielding_to(error, self._native):
                await _wait.result(self._native.close())

    async def __aenter__(self) -> Node:
        return await self.start()

    async def __aexit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._close(value)
