"""A node's options from keyword arguments."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Any

from dtt._checks import keywords
from dtt._options import NodeConfig


def node_config(config: NodeConfig | None, options: Mapping[str, Any]) -> NodeConfig:
    """A node's options: those of ``config``, with the others changed."""
    keywords("Node", options, (one.name for one in dataclasses.fields(NodeConfig)))
    if config is None:
        return NodeConfig(**options)
    if not isinstance(config, NodeConfig):
        raise TypeError(f"config: NodeConfig is needed, not {type(config).__name__}")
    return dataclasses.replace(config, **options)
