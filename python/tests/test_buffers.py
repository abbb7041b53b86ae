"""Which buffers count as bytes."""

from __future__ import annotations

import ctypes

import pytest

import dtt


class Row(ctypes.Structure):
    _fields_ = (("number", ctypes.c_int64), ("text", ctypes.py_object))


class Reading(ctypes.Structure):
    _fields_ = (("CO2", ctypes.c_int64),)


def test_a_buffer_of_objects_is_refused(testnet: dtt.Testnet) -> None:
    with dtt.blocking.Node(testnet.node_config()) as node, node.join(dtt.Ticket.create()) as topic:
        for objects in memoryview(ctypes.py_object("kitchen")), memoryview(Row(1, "kitchen")):
            with pytest.raises(TypeError, match="the buffer holds Python objects"):
                topic.broadcast(objects)
            with pytest.raises(TypeError, match="the buffer holds Python objects"):
                topic.set("key", objects)
        topic.broadcast(memoryview(Reading(400)))
