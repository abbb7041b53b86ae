"""The parts of paho-mqtt that the bridge uses. The library is optional, so its absence is an error with a remedy."""

from __future__ import annotations

from dtt.cli._shared._exit import Failed

try:
    from paho.mqtt import client as paho
    from paho.mqtt import properties as paho_properties
    from paho.mqtt.client import topic_matches_sub
    from paho.mqtt.enums import CallbackAPIVersion, MQTTErrorCode
    from paho.mqtt.packettypes import PacketTypes
    from paho.mqtt.reasoncodes import ReasonCode
    from paho.mqtt.subscribeoptions import SubscribeOptions
except ImportError:
    raise Failed(1, "dtt mqtt needs paho-mqtt 2: in dtt's clone, run pip install './python[mqtt]'") from None

__all__ = [
    "CallbackAPIVersion",
    "MQTTErrorCode",
    "PacketTypes",
    "ReasonCode",
    "SubscribeOptions",
    "paho",
    "paho_properties",
    "topic_matches_sub",
]
