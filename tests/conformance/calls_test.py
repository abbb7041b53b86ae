#!/usr/bin/env python3
"""Tests that calls.py notices what it is there for, in copies of the sources."""

from __future__ import annotations

import shutil
import tempfile
import unittest
from collections.abc import Callable, Iterator
from pathlib import Path

import calls

ROOT = Path(__file__).resolve().parents[2]
SOURCES = "dtt-core/src python/dtt include bindings/kotlin/src bindings/swift/Sources go node/lib bindings/web/lib"

Check = Callable[[Path, calls.Table], Iterator[str]]


class CallsTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = Path(folder.name)
        for source in [*SOURCES.split(), "tests/conformance"]:
            shutil.copytree(ROOT / source, self.root / source)

    def replace(self, pattern: str, old: str, new: str) -> None:
        paths = [path for path in self.root.glob(pattern) if old in path.read_text(encoding="utf-8")]
        self.assertTrue(paths, f"no file {pattern} has {old}")
        for path in paths:
            path.write_text(path.read_text(encoding="utf-8").replace(old, new), encoding="utf-8")

    def problems(self, check: Check) -> list[str]:
        return list(check(self.root, calls.read_table(self.root)))

    def test_a_new_call_of_the_engine_needs_a_row(self) -> None:
        self.replace("dtt-core/src/topic/**/*.rs", "pub async fn collect_history(", "pub async fn gather(")
        self.assertEqual(
            self.problems(calls.engine_problems),
            [
                "the engine has Topic.gather, which the table lacks",
                "the table has Topic.collect_history, which the engine lacks",
            ],
        )

    def test_each_language_needs_its_name(self) -> None:
        self.replace("python/dtt/blocking.py", "def collect_history(", "def gather(")
        self.replace("include/dtt.h", "dtt_topic_collect_history(", "dtt_topic_gather(")
        self.replace("include/dtt.hpp", " collect_history(", " gather(")
        self.replace("bindings/kotlin/src/main/**/*.kt", "collectHistory", "gather")
        self.replace("bindings/swift/Sources/Dtt/*.swift", "func collectHistory(", "func gather(")
        self.replace("go/*.go", ") CollectHistory(", ") Gather(")
        self.replace("node/lib/topic.ts", "collectHistory(", "gather(")
        lacking = [problem.split(" lacks ")[0] for problem in self.problems(calls.language_problems)]
        self.assertEqual(lacking, list(calls.TITLES.values()))

    def test_the_suite_has_to_use_a_row(self) -> None:
        self.replace("tests/conformance/drivers/driver.rs", ".collect_history(", ".gather(")
        self.replace("tests/conformance/scenarios.py", '"remove_with"', '"remove"')
        self.assertEqual(
            self.problems(calls.suite_problems),
            ['no scenario gives the command "remove_with"', "the conformance suite does not use Topic.collect_history"],
        )


if __name__ == "__main__":
    unittest.main()
