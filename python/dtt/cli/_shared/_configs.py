"""The options of a command's node and topics, from its flags, ``--config`` and ``$DTT_CONFIG``."""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import ipaddress
import os
import re
from pathlib import Path
from typing import Unpack

import dtt
from dtt import _dtt
from dtt.cli._shared import _files, _key_file, _notices, _offline, _options, _state

#: A chat begins with this many earlier messages, unless --history or $DTT_CONFIG says otherwise.
HISTORY = 20

#: A bridge's default of ``delivery.gap_wait``, in seconds. A message that comes later is out of order, and a link that
#: has just returned can stall for half a minute.
BRIDGE_GAP_WAIT = 120

#: A keeper's list of members takes its events in batches. A queue that filled up in between would slow the topic down.
KEEPER_EVENT_CAPACITY = 65_536

#: The options that the command refuses, since they would compete with its own key files and cursors.
REPLACED_BY_FLAGS = {"dir": "--key-file, --log and --dir", "log.reader": "dtt sub --log"}

#: The commands that read or store messages. Any other one must confirm none: a publisher would take them for delivered.
READERS = ("chat", "sub", "keep", "mqtt")


def _bootstrap(options: argparse.Namespace) -> list[str] | None:
    return re.split(r"[,\s]+", options.bootstrap.strip(", \t\r\n")) if options.bootstrap else None


def _is_here(bootstrap: list[str]) -> bool:
    """Whether all nodes of a list are on this machine: then it is a testnet."""

    def here(node: str) -> bool:
        host = node.rpartition(":")[0]
        with contextlib.suppress(ValueError):
            return ipaddress.ip_address(host).is_loopback
        return host.lower() == "localhost"

    return all(map(here, bootstrap))


def topics(options: argparse.Namespace) -> dtt.TopicConfig:
    """The options of topics."""
    return _config(options).topics


def named_topic(options: argparse.Namespace) -> tuple[str | dtt.Ticket, bytes | None]:
    """A name with its secret, or a ticket. Only protocol version 1 takes an empty secret."""
    name, secret = _options.topic(options)
    if secret == b"" and topics(options).protocol == "v1":
        return name, secret
    return _options.in_version_2(options, name, secret)


def network(options: argparse.Namespace, **defaults: Unpack[dtt.NodeOptions]) -> dtt.NodeConfig:
    """The options of the DHT and the relays."""
    config = _config(options, **defaults)
    if not options.relay:
        return config
    is_off = [relay.strip().lower() for relay in options.relay] in (["none"], ["disabled"])
    return dataclasses.replace(config, relays="disabled" if is_off else options.relay)


def node(options: argparse.Namespace, state_dir: Path | None = None, topic: object = None) -> dtt.NodeConfig:
    """The options of a command's node. Without a ``state_dir`` it takes a free one of this user."""
    is_chat = options.command == "chat"
    # Each command that publishes has waited for its confirmations before it closes, under its own limit and exit code.
    delivery = dtt.DeliveryConfig(history=HISTORY if is_chat else 0, confirm_on_close=False)
    if options.command == "mqtt":
        delivery = dataclasses.replace(delivery, gap_wait=BRIDGE_GAP_WAIT)
    topics = dtt.TopicConfig(delivery=delivery)
    if options.command == "keep":
        topics = dataclasses.replace(topics, event_capacity=KEEPER_EVENT_CAPACITY)
    config = network(options, lan=True, topics=topics)
    if options.command not in READERS:
        config = config.with_options("delivery.publish_only=true")
    if options.no_internet:
        config = _offline.without_internet(config)
    if options.no_lan:
        config = dataclasses.replace(config, lan=False)
    if options.key_file is not None:
        config = dataclasses.replace(config, secret_key=_key_file.key(options.key_file))
    elif is_managed(topic):
        raise dtt.InvalidArgumentError("--key-file is needed: a member of a managed topic has a lasting key")
    elif (log := _named_log(options, config)) and (kept := _key_file.beside_log(log)) is not None:
        # From here on, the file counts as given: only one node may use the key, and later commands go through that one.
        options.key_file, key = kept
        config = dataclasses.replace(config, secret_key=key)
    if options.no_state:
        return dataclasses.replace(config, state_dir=None)
    kind = "chat" if is_chat else "command"
    if is_managed(topic) and isinstance(config.secret_key, dtt.SecretKey):
        # Every run has to find the access list of the one before.
        kind = f"member-{config.secret_key.id.short()}"
    return dataclasses.replace(config, state_dir=config.state_dir or state_dir or _state_dir(kind))


def _named_log(options: argparse.Namespace, config: dtt.NodeConfig) -> str | os.PathLike[str] | None:
    if config.topics.protocol == "v1":
        return None
    return getattr(options, "log", None) or config.topics.log.path


def is_managed(topic: object) -> bool:
    return isinstance(topic, dtt.Ticket) and topic.owner is not None


def access_dir(options: argparse.Namespace, topic: object) -> Path | None:
    """With it, a removal that one command has seen holds for every later one, whichever key and log that has."""
    if options.no_state or not is_managed(topic):
        return None
    try:
        return _state.access_folder()
    except OSError as error:
        _notices.tell(f"other commands do not learn of the removals that this one sees: {error} (--no-state)")
        return None


def _state_dir(kind: str) -> Path | None:
    try:
        return _state.folder(kind)
    except OSError as error:
        _notices.tell(f"whom this {kind} meets is not remembered: {error} (--no-state)")
        return None


def texts(options: argparse.Namespace) -> dict[str, str]:
    """The texts of ``--config`` and then ``$DTT_CONFIG``, by their names. The file is read once, since it may be a pipe."""
    by_source: dict[str, str] = {}
    if options.config is not None:
        if not hasattr(options, "config_text"):
            options.config_text = _options.file_text("--config", options.config)
        by_source[f"--config {_files.shown(options.config)}"] = options.config_text
    by_source["DTT_CONFIG"] = os.environ.get("DTT_CONFIG", "")

    # With a line end, even a single line is read as a file, which may have comments.
    return {source: f"{text}\n" for source, text in by_source.items()}


def _with_options(config: dtt.NodeConfig, text: str) -> dtt.NodeConfig:
    given = _dtt.parse_options(text)
    for key, flags in REPLACED_BY_FLAGS.items():
        if given.get(key) is not None:
            raise ValueError(f"{key}: this option is for programs; the command has {flags} instead")
    for key in "state_dir", "ca_file", "log.path":
        _options.warn_of_variable(str(given.get(key, "")))
    if given.get("state_dir", "") is None:
        _notices.tell("state_dir names no folder, so the command uses its own unless --no-state is given")
    return config.with_options(text)


def _config(options: argparse.Namespace, **defaults: Unpack[dtt.NodeOptions]) -> dtt.NodeConfig:
    """The options of ``--config`` and ``$DTT_CONFIG``. They replace the command's defaults, and those for a testnet if
    the bootstrap list names one. The list itself comes from the command line."""
    config, bootstrap = dtt.NodeConfig(**defaults), _bootstrap(options)
    if bootstrap and _is_here(bootstrap):
        config = dtt.Testnet.node_config_for(bootstrap, **defaults)
    for source, text in texts(options).items():
        try:
            config = _with_options(config, text)
        except ValueError as error:
            raise dtt.InvalidArgumentError(f"{source}: {error}") from None
    if not bootstrap:
        return config
    dht = dataclasses.replace(config.topics.dht, bootstrap=bootstrap)
    return dataclasses.replace(config, topics=dataclasses.replace(config.topics, dht=dht))
