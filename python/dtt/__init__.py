"""Programs find each other by a topic's name and a shared secret, and talk: no broker, no address list.

    import asyncio, dtt

    async def main():
        async with dtt.Node() as node, node.join("my-topic", secret=b"...") as topic:
            await topic.joined()
            await topic.broadcast(b"hello")
            async for event in topic:
                match event:
                    case dtt.Received(content=content, author=author): print(author, content)
                    case dtt.NeighborUp(peer=peer): print("met", peer)
                    case dtt.Lagged(): print("messages may be missing")

    asyncio.run(main())

Programs without asyncio use :mod:`dtt.blocking`. :class:`Testnet` gives both a network on this machine.
"""

import atexit as _atexit
import sys as _sys
from typing import TYPE_CHECKING, Any

# The native half is built for the stable ABI, which these builds lack, and the package relies on the GIL.
if "free-threading" in _sys.version:
    raise ImportError("dtt does not support free-threaded builds of Python: use a build with the GIL")

if TYPE_CHECKING:
    from dtt import blocking as blocking
    from dtt._access import AccessList, KeptHistory, OpenInvitation, Removal, Role
    from dtt._address import NodeAddr, Peer, PeerPath
    from dtt._checks import Bytes, Duration
    from dtt._dtt import VERSION as __version__
    from dtt._dtt import (
        HistoryEnd,
        KeyInUse,
        Lagged,
        Missed,
        NeighborDown,
        NeighborUp,
        NodeId,
        Received,
        SecretKey,
        SecretSchedule,
        StateChanged,
        Ticket,
        TopicId,
    )
    from dtt._errors import (
        BindError,
        BusyError,
        ClosedError,
        DhtError,
        DttError,
        ForkedError,
        GossipError,
        HandlerBusyError,
        InternalError,
        InvalidArgumentError,
        LogLockedError,
        LostError,
        NotAMemberError,
        RecordError,
        RefusedError,
        StorageError,
        TimeoutError,
        TooLargeError,
        UnconfirmedError,
        UnsupportedError,
    )
    from dtt._events import Event, Events, Subscription, Watch
    from dtt._files import SavedFile, Upload
    from dtt._joining import JoinOptions
    from dtt._members import Member, MemberChanged, MemberJoined, MemberLeft
    from dtt._message_id import MessageId
    from dtt._node import Node, SyncReport
    from dtt._options import (
        AddressHints,
        AddressLookups,
        BootstrapConfig,
        BubbleMergeConfig,
        DeliveryConfig,
        DhtConfig,
        LogConfig,
        MergeConfig,
        MessageOverlapMergeConfig,
        NodeConfig,
        NodeOptions,
        Protocol,
        PublisherConfig,
        Relays,
        SlowMembers,
        TimeoutConfig,
        TopicConfig,
        ValuesConfig,
    )
    from dtt._peek import Slot, SlotRecord, SlotValue, peek
    from dtt._requests import MemberResponse, Request, RequestHandler
    from dtt._rotation import SecretRotation
    from dtt._stats import DhtHealth, FirstNeighbors, NodeStats, RefusedMessages, RefusedRecords, TopicStats
    from dtt._testnet import Testnet
    from dtt._topic import Joining, Topic, TopicState
    from dtt._values import Value

__all__ = [
    "AccessList",
    "AddressHints",
    "AddressLookups",
    "BindError",
    "BootstrapConfig",
    "BubbleMergeConfig",
    "BusyError",
    "Bytes",
    "ClosedError",
    "DeliveryConfig",
    "DhtConfig",
    "DhtError",
    "DhtHealth",
    "DttError",
    "Duration",
    "Event",
    "Events",
    "FirstNeighbors",
    "ForkedError",
    "GossipError",
    "HandlerBusyError",
    "HistoryEnd",
    "InternalError",
    "InvalidArgumentError",
    "JoinOptions",
    "Joining",
    "KeptHistory",
    "KeyInUse",
    "Lagged",
    "LogConfig",
    "LogLockedError",
    "LostError",
    "Member",
    "MemberChanged",
    "MemberJoined",
    "MemberLeft",
    "MemberResponse",
    "MergeConfig",
    "MessageId",
    "MessageOverlapMergeConfig",
    "Missed",
    "NeighborDown",
    "NeighborUp",
    "Node",
    "NodeAddr",
    "NodeConfig",
    "NodeId",
    "NodeOptions",
    "NodeStats",
    "NotAMemberError",
    "OpenInvitation",
    "Peer",
    "PeerPath",
    "Protocol",
    "PublisherConfig",
    "Received",
    "RecordError",
    "RefusedError",
    "RefusedMessages",
    "RefusedRecords",
    "Relays",
    "Removal",
    "Request",
    "RequestHandler",
    "Role",
    "SavedFile",
    "SecretKey",
    "SecretRotation",
    "SecretSchedule",
    "Slot",
    "SlotRecord",
    "SlotValue",
    "SlowMembers",
    "StateChanged",
    "StorageError",
    "Subscription",
    "SyncReport",
    "Testnet",
    "Ticket",
    "TimeoutConfig",
    "TimeoutError",
    "TooLargeError",
    "Topic",
    "TopicConfig",
    "TopicId",
    "TopicState",
    "TopicStats",
    "UnconfirmedError",
    "UnsupportedError",
    "Upload",
    "Value",
    "ValuesConfig",
    "Watch",
    "__version__",
    "peek",
]

#: The module of each name. A module is imported when it is first needed, so that importing dtt costs little.
_NAMES = {
    "dtt._access": "AccessList KeptHistory OpenInvitation Removal Role",
    "dtt._address": "NodeAddr Peer PeerPath",
    "dtt._checks": "Bytes Duration",
    "dtt._dtt": "HistoryEnd KeyInUse Lagged Missed NeighborDown NeighborUp NodeId Received SecretKey SecretSchedule StateChanged Ticket TopicId",  # noqa: E501
    "dtt._errors": "BindError BusyError ClosedError DhtError DttError ForkedError GossipError HandlerBusyError InternalError InvalidArgumentError LogLockedError LostError NotAMemberError RecordError RefusedError StorageError TimeoutError TooLargeError UnconfirmedError UnsupportedError",  # noqa: E501
    "dtt._events": "Event Events Subscription Watch",
    "dtt._files": "SavedFile Upload",
    "dtt._joining": "JoinOptions",
    "dtt._members": "Member MemberChanged MemberJoined MemberLeft",
    "dtt._message_id": "MessageId",
    "dtt._node": "Node SyncReport",
    "dtt._options": "AddressHints AddressLookups BootstrapConfig BubbleMergeConfig DeliveryConfig DhtConfig LogConfig MergeConfig MessageOverlapMergeConfig NodeConfig NodeOptions Protocol PublisherConfig Relays SlowMembers TimeoutConfig TopicConfig ValuesConfig",  # noqa: E501
    "dtt._peek": "Slot SlotRecord SlotValue peek",
    "dtt._requests": "MemberResponse Request RequestHandler",
    "dtt._rotation": "SecretRotation",
    "dtt._stats": "DhtHealth FirstNeighbors NodeStats RefusedMessages RefusedRecords TopicStats",
    "dtt._testnet": "Testnet",
    "dtt._topic": "Joining Topic TopicState",
    "dtt._values": "Value",
}
_MODULES = {name: module for module, names in _NAMES.items() for name in names.split()}


if not TYPE_CHECKING:  # A type checker would take any name for a good one.

    def __getattr__(name: str) -> Any:
        import importlib

        if name == "__version__":
            value = importlib.import_module("dtt._dtt").VERSION
        elif name == "blocking":
            value = importlib.import_module("dtt.blocking")
        elif name in _MODULES:
            value = getattr(importlib.import_module(_MODULES[name]), name)
        else:
            raise AttributeError(f"module 'dtt' has no attribute {name!r}")
        globals()[name] = value
        return value


@_atexit.register
def _close_at_exit() -> None:
    """Handlers run in reverse order, so those that the program registers after importing dtt still have their nodes."""
    if (wait := _sys.modules.get("dtt._wait")) is not None:
        wait.end()


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
