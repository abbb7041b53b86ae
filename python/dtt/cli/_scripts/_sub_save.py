"""``dtt sub --save``."""

from __future__ import annotations

import argparse
import os

import dtt
from dtt import blocking
from dtt.cli._shared import _content, _notices
from dtt.cli._shared._progress import ProgressBar, shown_note


def check(options: argparse.Namespace, has_log: bool) -> None:
    if not has_log:
        raise dtt.InvalidArgumentError("--save: a reader without a log would lose pieces, so --log is needed as well")
    if options.raw:
        raise dtt.InvalidArgumentError("--save: the output has paths and notes, so --raw is not possible")


class Saver:
    """Saves pieces, and prints a line for each file that is whole."""

    def __init__(self, topic: blocking.Topic, options: argparse.Namespace, bar: ProgressBar) -> None:
        self._topic = topic
        self._folder: str = options.save
        self._is_json: bool = options.json
        self._bar = bar

    def save(self, message: dtt.Received) -> bool:
        """Returns whether a line was printed."""
        file = self._topic.save_piece(message, self._folder)
        if file is not None and file.path is None:
            self._bar.draw(file.note, file.saved, file.size)
            return False

        self._bar.clear()
        if file is None or file.path is None:
            # In the output, any member's message could pass for the path of a file.
            author = "a member" if message.author is None else message.author.short()
            _notices.tell(f"--save: a message of {author} is skipped, since it is no valid piece of a file")
            return False

        if self._is_json:
            fields = {"event": "file", "path": str(file.path), "size": file.size, "author": str(message.author)}
            _content.write_json({**fields, **_content.as_json(file.note)})
        else:
            _content.write(os.fsencode(file.path) + f"\t{shown_note(file.note)}\n".encode())
        return True
