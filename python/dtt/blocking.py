"""The same for programs without asyncio. Calls wait in the thread that makes them, without the interpreter's lock.

    from dtt import blocking

    with blocking.Node() as node, node.join("my-topic", secret=b"...") as topic:
        topic.joined()
        topic.broadcast(b"hello")
        for event in topic:
            print(event)

Ctrl-C ends a wait. Several threads may use nodes and topics.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from types import TracebackType
from typing import Unpack, overload

from dtt import _closing, _green, _logging, _stats, _wait
from dtt._access import AccessList, KeptHistory, Keys, OpenInvitation, Removal, Role, ids_of, is_stolen, ticket_of
from dtt._address import Peer, for_engine
from dtt._blocks import Join
from dtt._checks import Bytes, Content, Duration, count, path_of, seconds
from dtt._dtt import Lagged, Missed, NodeId, Received, Ticket, TopicId
from dtt._events import Event, Events
from dtt._files import SavedFile, Upload, saved_file, uploads
from dtt._joining import Arguments, JoinOptions
from dtt._members import Member, id_of
from dtt._message_id import MessageId
from dtt._node import BaseNode, SyncReport
from dtt._requests import MemberResponse
from dtt._resuming import LoggedEvents
from dtt._stats import DhtHealth, NodeStats
from dtt._topic import BaseTopic, _Node, checked_cursor, message_id, parts, read_limit, write_limits
from dtt._values import Value

__all__ = ["Node", "Topic"]


class Topic(BaseTopic):
    """A topic that has been joined. Made by :meth:`Node.join`; an iterator over its events.

    ``for event in topic`` reads the one queue of this handle, however often it begins, and ends when the topic is
    closed. With ``log.reader``, each such loop begins after the last commit. :meth:`events` returns further independent
    queues.

    Leaving a ``with`` block ends this handle with its iterations and subscriptions. The topic closes when the last open
    block of its handles ends, as by :meth:`close`. If an exception ends that block, closing waits for no acknowledgment.

    :class:`dtt.Topic` says what differs in protocol version 1. In the examples, ``ada`` and ``bob`` are two running
    nodes.
    """

    __slots__ = ()

    @classmethod
    def _join(cls, node: _Node, arguments: Arguments) -> Topic:
        join = Join(node._blocks, arguments)
        while join.result is None:
            with join.attempt(node._running()) as call:
                join.accept(_wait.block(call))
        return cls._of_join(node, arguments, *join.result)

    def broadcast(self, content: Content) -> MessageId | None:
        """Publishes a message to all other members. The result is its id.

        It returns once the message is queued and, with a log, stored. It waits while the neighbors or the disk cannot
        keep up. To learn that the message has arrived, pass the id to :meth:`confirm`.

        It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member
        holds it. See :meth:`dtt.Topic.broadcast` for the details.

        Raises:

        - TooLargeError: the content exceeds :attr:`max_message_size`.
        - TimeoutError: the message was not queued within ``timeouts.broadcast_timeout`` (5 s). The neighbors or the
          disk are too slow, or the node is suspended.
        - RefusedError: the topic is managed, and this node may not write.
        - StorageError: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
        - ClosedError: the topic is closed.

        Example, in which the reader joins later:

        .. code-block:: python

            hers = ada.join("home", secret="our secret")
            hers.broadcast("door open")

            his = bob.join("home", secret="our secret", history=10)
            for event in his:
                if isinstance(event, dtt.Received):
                    print(event.content.decode())  # prints: door open
                    break
        """
        return message_id(_wait.block(self._native.broadcast(content)))

    def post(self, content: Content) -> MessageId:
        """Like :meth:`broadcast`, and the result is always an id: see :meth:`dtt.Topic.post`."""
        return MessageId(*_wait.block(self._post(content)))

    def broadcast_neighbors(self, content: Content) -> None:
        """Sends a message to the direct neighbors only: see :meth:`dtt.Topic.broadcast_neighbors`."""
        _wait.block(self._native.broadcast_neighbors(content))

    def set(self, key: str, content: Content, *, stores: int | None = None, timeout: Duration = 30) -> None:
        """Sets a key's retained value, which replaces the earlier one on every member.

        It returns once the write is in this node's table. With a log, that works offline unless the node is suspended,
        and the write survives a crash of the process. Without a log, the first write waits until the node has caught up
        with another member. With ``stores``, the call also waits for keepers, as :meth:`confirm` does. Members read the
        value with :meth:`watch` or :meth:`values`. See :meth:`dtt.Topic.set` for the details.

        Raises:

        - InvalidArgumentError: the key is invalid, or ``stores`` exceeds 8.
        - TooLargeError: the content exceeds 64 KiB.
        - TimeoutError: ``timeout`` has passed. It is an UnconfirmedError if the write has happened.
        - RefusedError: the table would exceed ``values.size``, or the topic is managed and this node may not write.
        - StorageError: the log cannot be written, as on a full disk.
        - ClosedError: the topic is closed.

        Example:

        .. code-block:: python

            hers = ada.join("home", secret="our secret")
            his = bob.join("home", secret="our secret")
            hers.joined()

            hers.set("doors/front", "open")
            hers.set("doors/front", "closed")

            doors = his.values("doors/+")
            print(doors["doors/front"].content)  # prints: b'closed'
        """
        _wait.block(self._native.set_value(key, content, *write_limits(stores, timeout)))

    def delete(self, key: str, *, stores: int | None = None, timeout: Duration = 30) -> None:
        """Deletes a key's value on every member. It is a write like :meth:`set`."""
        _wait.block(self._native.delete_value(key, *write_limits(stores, timeout)))

    def values(self, filter: str = "#", *, timeout: Duration = 30, wait: bool = True) -> dict[str, Value]:
        """Catches up, and returns the values whose keys match a filter: see :meth:`dtt.Topic.values`."""
        return _wait.block(self._native.values(filter, read_limit(timeout, wait)))

    def local_values(self, filter: str = "#") -> dict[str, Value]:
        """:meth:`values` with ``wait=False``: what this node has now."""
        return self.values(filter, wait=False)

    def request(self, member: Member | NodeId, content: Content, timeout: Duration = 30) -> bytes:
        """Sends a request to one member, and waits for its response. Nobody else can read either.

        The member answers with a handler (:meth:`on_request`), and need not be a neighbor. If any member with a handler
        will do, use :meth:`request_any`.

        A request is sent at most once. After TimeoutError, LostError or ClosedError, the handler may have acted. After
        NotAMemberError, UnsupportedError or BusyError, it has not. See :meth:`dtt.Topic.request` for the details.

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

            hers = ada.join("home", secret="our secret")
            his = bob.join("home", secret="our secret")
            his.on_request(lambda request: request.content.upper())
            hers.joined()

            print(hers.request(bob.id, "hello"))  # prints: b'HELLO'
        """
        return _wait.block(self._native.request(id_of(member), content, seconds("timeout", timeout)))

    def request_any(
        self, content: Content, timeout: Duration = 30, *, nick: str | None = None, wait: Duration | None = None
    ) -> MemberResponse:
        """Asks any member that has a handler and is not busy: see :meth:`dtt.Topic.request_any`."""
        wait = None if wait is None else seconds("wait", wait)
        call = self._native.request_any(content, seconds("timeout", timeout), nick, wait)
        return MemberResponse(*_wait.block(call))

    def members(self) -> list[Member]:
        """The members that are there now, without this node: see :meth:`dtt.Topic.members`."""
        return _wait.block(self._native.members())

    def confirm(self, message: MessageId | Received, stores: int = 1, timeout: Duration = 30) -> None:
        """Waits until other members have a message that this node has published. :meth:`post` gives its id.

        The argument ``stores`` counts keepers, which are other members with a log. The call returns once that many are
        connected and have stored the message. If the topic may have no keeper, pass 0: the call then waits for one
        keeper or, if no responding keeper would accept the message, for a member without a log to deliver it. By
        default, such a member gets no message from more than 3 s before its join.
        Such a member counts only if a subscriber has got the message, and never if the ticket marks a keeper.

        To wait for all of this node's new messages, use :meth:`Node.sync_report`. See :meth:`dtt.Topic.confirm` for the
        details.

        Raises:

        - TimeoutError: too few confirmations came within ``timeout``. The message may still arrive, and the call can be
          repeated. The error names each keeper that has declined the message, and why.
        - InvalidArgumentError: ``stores`` exceeds 8, or this node has not published the message.
        - ClosedError: the topic is closed.

        Example:

        .. code-block:: python

            hers = ada.join("home", secret="our secret")
            his = bob.join("home", secret="our secret", log="bob.log")
            hers.joined()

            sent = hers.post("door open")
            hers.confirm(sent, stores=1)

            for stored in his.stored_after():
                print(stored.content.decode())  # prints: door open
        """
        _wait.block(self._native.confirm(*parts(message), count("stores", stores), seconds("timeout", timeout)))

    def invite(self, role: Role, expires: Duration = 86_400, *, name: str | None = None) -> Ticket:
        """Creates an invitation: a ticket that admits one key to a managed topic, with a role.

        It returns once the owner has stored the invitation. Send it to the guest privately, since it contains the
        topic's secret. The guest passes it to :meth:`Node.accept` while the owner is online. :meth:`cancel_invitation`
        revokes an unused invitation. See :meth:`dtt.Topic.invite` for the details.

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

            hers = ada.create_topic(log="ada.log")
            invitation = hers.invite("writer", expires=3600)

            his = bob.accept(invitation, log="bob.log")
            print(his.access().members[bob.id])  # prints: writer
        """
        return _wait.block(self._native.invite(role, seconds("expires", expires, least=1), name))

    def cancel_invitation(self, invitation: Ticket | str) -> None:
        """Revokes an invitation. Fails if it has been used."""
        _wait.block(self._native.cancel_invitation(ticket_of(invitation)))

    def invitations(self) -> list[OpenInvitation]:
        """Asks the owner for the invitations that can still be used, the oldest first. It is for admins."""
        return [OpenInvitation(*fields) for fields in _wait.block(self._native.invitations())]

    def cancel_invitation_by_handle(self, handle: str) -> None:
        """Like :meth:`cancel_invitation`, by the handle of a :class:`dtt.OpenInvitation`."""
        _wait.block(self._native.cancel_invitation_by_handle(handle))

    def grant(self, keys: Keys, role: Role, *, name: str | None = None) -> None:
        """Admits up to 256 keys, raises their role, or names them: see :meth:`dtt.Topic.grant`."""
        _wait.block(self._native.grant(ids_of(keys), role, name))

    def remove(self, member: Member | NodeId) -> None:
        """Removes a key for good. Nothing that this node publishes afterward reaches it."""
        _wait.block(self._native.remove(id_of(member)))

    def remove_with(
        self, member: Member | NodeId, history: KeptHistory = "reachable", timeout: Duration = 30
    ) -> Removal:
        """Removes a key, and tells how many of its messages stay: see :meth:`dtt.Topic.remove_with`."""
        call = self._native.remove_with(id_of(member), is_stolen(history), seconds("timeout", timeout))
        return Removal(*_wait.block(call))

    def collect_history(self, member: Member | NodeId, keepers: Keys = ()) -> Removal:
        """Makes more messages of a removed key valid: see :meth:`dtt.Topic.collect_history`."""
        return Removal(*_wait.block(self._native.collect_history(id_of(member), ids_of(keepers))))

    def access_after(self, version: int) -> AccessList:
        """Waits for an access list with a higher version. Fails when this node is removed, or the topic closes."""
        return AccessList(*_wait.block(self._native.access_after(count("version", version))))

    def holders(self, message: MessageId | Received) -> list[Member]:
        """The members that have a message: see :meth:`dtt.Topic.holders`."""
        return _wait.block(self._native.holders(*parts(message)))

    def stored_before(self, cursor: int | None = None, count: int = 100) -> list[Received | Missed | Lagged]:
        """A page of the topic's log, the last one by default: see :meth:`dtt.Topic.stored_before`."""
        with Events(self._native.stored_before(cursor, count)) as page:
            return [entry for entry in page if isinstance(entry, Received | Missed | Lagged)]

    def commit(self, cursor: int | None) -> None:
        """Saves the position of the topic's ``log.reader``, and waits until it is on disk: see :meth:`dtt.Topic.commit`."""
        _wait.block(self._native.commit(checked_cursor(cursor)))

    def unconfirmed(self, limit: int = 100) -> list[Upload]:
        """This node's messages and files that no keeper has stored yet: see :meth:`dtt.Topic.unconfirmed`."""
        return uploads(_wait.block(self._native.unconfirmed(count("limit", limit))))

    def send_file(self, path: str | os.PathLike[str], note: Content = b"") -> None:
        """Publishes a file, and waits until it is flushed to the log: see :meth:`dtt.Topic.send_file`."""
        _wait.block(self._native.send_file(path_of("path", path), note))

    def save_piece(self, event: Event, folder: str | os.PathLike[str]) -> SavedFile | None:
        """Saves a received piece of a file in a folder: see :meth:`dtt.Topic.save_piece`."""
        call = self._save_piece(event, folder)
        return None if call is None else saved_file(_wait.block(call))

    def flush(self) -> None:
        """Waits until all that is in the topic's log survives a loss of power: see :meth:`dtt.Topic.flush`."""
        _wait.block(self._native.flush())

    def backup(self, path: str | os.PathLike[str]) -> None:
        """Writes a consistent copy of the log's file while the topic runs: see :meth:`dtt.Topic.backup`."""
        _wait.block(self._native.backup(path_of("path", path)))

    def delete_log(self) -> None:
        """Closes the topic, and deletes its messages and values from the log's file: see :meth:`dtt.Topic.delete_log`."""
        _wait.block(self._native.delete_log())

    def set_nick(self, nick: str) -> None:
        """Sets this node's name for people: at most 64 bytes in UTF-8. Others may have the same."""
        self._native.set_nick(nick)

    def set_status(self, status: Content) -> None:
        """Sets what this node says of itself to other members, in at most 1,024 bytes."""
        self._native.set_status(status)

    def join_peers(self, peers: Iterable[Peer] | Peer) -> None:
        """Joins peers that the program knows, by id or by address. Do not repeat it in a loop: each join may make the
        peer drop another neighbor."""
        _wait.block(self._native.join_peers(for_engine(peers)))

    def joined(self, timeout: Duration | None = None) -> None:
        """Waits until there is a neighbor, but no longer than ``timeout`` (seconds or a timedelta).

        Raises TimeoutError, which says what was found and tried (the topic goes on looking), or ClosedError.
        """
        _wait.block(self._native.joined(None if timeout is None else seconds("timeout", timeout)))

    def dht_health(self) -> DhtHealth:
        """The statistics of the topic's DHT client."""
        return DhtHealth(**_wait.block(self._native.dht_health()))

    def close(self) -> None:
        """Closes the topic with all its handles, and tells the neighbors. Iterations end after the events in their queues.

        Without a log, the call first waits about 30 s at most until another member has acknowledged the newest message and
        write. Ctrl-C ends the wait. See :meth:`dtt.Topic.close` for the details.

        Raises, although the topic is closed all the same:

        - UnconfirmedError: no other member has acknowledged the newest message or write, which may be lost.
        - StorageError: the disk has refused the rest of the log.
        """
        with _closing.yielding_to(_closing.interruption(), self._native):
            _wait.block(self._begin_close())

    def __iter__(self) -> Iterator[Event]:
        own = self._of_own()
        return own._loop_over_topic(self) if isinstance(own, LoggedEvents) else self

    def __next__(self) -> Event:
        """The next event of the handle's queue. The iteration ends when the topic is closed and everything has been
        read."""
        return next(self._of_own())

    def __enter__(self) -> Topic:
        while (arguments := self._enter_block()) is not None:
            self._take_over(self._join(self._node, arguments))
        return self

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        if (closing := self._leave_block()) is not None:
            with _closing.yielding_to(value, self._native):
                _wait.block(closing)


class Node(BaseNode):
    """A node has what topics need: an endpoint, the gossip layer and the DHT.

    ``with blocking.Node(...) as node`` starts it and closes it at the end. :meth:`start` and :meth:`close` do the
    same. The options are those of :class:`dtt.NodeConfig`, as one object, as keyword arguments, or both (the
    keywords win). Any number of topics and threads can share a node. It closes by itself, with a ResourceWarning,
    when the program has forgotten it, its topics and their iterators over events.

    Raises InvalidArgumentError (a ValueError) or TypeError for bad options.
    """

    __slots__ = ()

    def start(self) -> Node:
        """Binds the sockets and starts the node. The DHT client opens in the background. Starting twice is fine.

        Raises BindError, or ClosedError if it has been closed.
        """
        # Under eventlet it raises, also where the call is done before anybody has to wait.
        _green.is_on()
        while (call := self._begin()) is not None:
            _wait.block_done(call)
            self._began(call)
        return self

    @overload
    def join(self, name: Ticket, *, secret: None = None, **options: Unpack[JoinOptions]) -> Topic: ...

    @overload
    def join(self, name: str | Bytes | TopicId, *, secret: str | Bytes, **options: Unpack[JoinOptions]) -> Topic: ...

    def join(
        self,
        name: str | Bytes | TopicId | Ticket,
        *,
        secret: str | Bytes | None = None,
        **options: Unpack[JoinOptions],
    ) -> Topic:
        """Joins a topic by its name and a secret that its members share, or by a :class:`dtt.Ticket`.

        ``with node.join(...) as topic`` also closes the topic, unless another such block is still open. ``options`` are
        those of :class:`dtt.JoinOptions`. It starts the node if need be.

        It returns once the topic is open, and the node looks for other members in the background. With a ``timeout``,
        it also waits for a first neighbor, and gives the topic up if none comes, as may happen to a topic's first
        member. Next, call :meth:`Topic.events` to receive, :meth:`Topic.broadcast` to publish, or :meth:`Topic.joined`
        to wait for a neighbor. See :meth:`dtt.Node.join` for the details.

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

            with ada.join("home", secret="our secret") as hers, bob.join(hers.ticket()):
                hers.joined()
                print(bob.id in hers.neighbors)  # prints: True
        """
        arguments = Arguments(self._config.topics, name, secret, options)
        self.start()
        _logging.refresh()
        return Topic._join(self, arguments)

    def create_topic(self, **options: Unpack[JoinOptions]) -> Topic:
        """Creates a managed topic that this node owns. It needs a ``log``, and a ``dir`` or a ``secret_key``. Later
        runs join by the topic's ticket."""
        return self.join(Ticket.managed(self.id), **options)

    def accept(self, invitation: Ticket | str, **options: Unpack[JoinOptions]) -> Topic:
        """Joins a managed topic, and waits until its owner has admitted this node. It needs a ``dir``, or else a
        ``secret_key`` with a ``log`` or a ``state_dir``.
        Raises RefusedError if the invitation is not valid, and NotAMemberError if the owner is away."""
        return self.join(ticket_of(invitation), **options)

    def stats(self) -> NodeStats:
        """The node's statistics."""
        return _stats.node_stats(_wait.block(self._running().stats()))

    def network_changed(self) -> None:
        """Tells the node that the network may have changed. Most systems notice by themselves."""
        _wait.block(self._running().network_changed())

    def pause(self) -> None:
        """Pauses the node, for a program that goes to the background. Until :meth:`resume`, its topics look nothing
        up, publish nothing and dial nobody by themselves. Neighbors stay, and calls of the program still work. After
        some minutes, newcomers do not find a paused node. Pausing twice is fine."""
        _wait.block(self._running().pause())

    def suspend(self) -> None:
        """Suspends the node. Until :meth:`resume` it has no socket, sets no timer and locks no file. Topics and their
        events stay valid. Broadcasts and requests wait for it to resume, or time out."""
        _wait.block(self._running().suspend())

    def sync(self, timeout: Duration) -> bool:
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
        return _wait.block(self._running().sync(seconds("timeout", timeout)))

    def sync_report(self, timeout: Duration) -> SyncReport:
        """Sends what is pending and fetches what is missing, on all topics, and reports the outcome.

        It returns with the outcome ``"complete"`` once the node has caught up with the responding members, and its new
        messages and values are confirmed. Otherwise it ends after ``timeout``, or earlier if it cannot finish. A topic
        without another member is never complete.

        Call it again after ``"timed_out"``, ``"interrupted"`` or ``"keeper_lost"``. Do not repeat it blindly: only one
        call reports ``"messages_lost"``, and the next can be complete without those messages. See
        :meth:`dtt.Node.sync_report` for the details.

        Raises:

        - ClosedError: the node is closed. An incomplete outcome is no error.

        Example, with the two nodes ``ada`` and ``bob``:

        .. code-block:: python

            hers = ada.join("home", secret="our secret", options=f"delivery.keepers={bob.id}")
            his = bob.join("home", secret="our secret", log="bob.log")
            hers.broadcast("door open")

            report = ada.sync_report(30)
            while report.outcome in ("timed_out", "interrupted", "keeper_lost"):
                report = ada.sync_report(30)
            print(report.outcome)  # prints: complete
        """
        return SyncReport(*_wait.block(self._running().sync_report(seconds("timeout", timeout))))

    def resume(self) -> None:
        """Ends a pause or a suspension: topics without neighbors look for one at once, and records are published again."""
        _wait.block(self._running().resume())

    def close(self) -> None:
        """Closes all topics as :meth:`Topic.close` does, and raises like that call. So a topic without a log first waits
        until a member has its newest message and write. Then the node tells its peers, and closes all connections.

        This closes every handle. Closing twice is fine. Ctrl-C ends the wait, and the rest of closing goes on in the
        background.
        """
        self._close(_closing.interruption())

    def _close(self, error: BaseException | None) -> None:
        if (call := self._end()) is not None:
            _wait.block_done(call)
            self._ended(call)
        if self._native is not None:
            with _closing.yielding_to(error, self._native):
                _wait.block(self._native.close())

    def __enter__(self) -> Node:
        return self.start()

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._close(value)
