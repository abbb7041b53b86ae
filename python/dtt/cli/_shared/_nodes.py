"""The command's nodes. A command may open a program's log, so none of its subscribers moves that program's position."""

from __future__ import annotations

import dtt
from dtt import blocking


class BlockingNode(blocking.Node):
    __slots__ = ()
    _resumes = False


class AsyncNode(dtt.Node):
    __slots__ = ()
    _resumes = False
