"""Grades what a user has seen, and decides whether one build does worse than another.

The order is that of the contract: a true result first, then progress, then cost.
"""

from __future__ import annotations

import enum
import statistics
from collections import Counter
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass

#: A call is slower only if it takes this many times as long, and this many seconds more. Load and jitter cause less than that.
SLOWER_FACTOR = 1.5
SLOWER_SECONDS = 8
COSTLIER_FACTOR = 1.5
#: The rules that a build has to keep even if the older builds break them.
SLOW_LINK_RULE = "a slow link only delays"
RESUMING_RULE = "an interrupted download goes on where it stopped"


class Grade(enum.IntEnum):
    """From best to worst."""

    FINE = 0
    #: The call has reported a failure, although a server was working.
    FAILED = 1
    #: The call has reported something that is not so.
    UNTRUE = 2
    NO_ANSWER = 3


class Verdict(enum.IntEnum):
    """A story gets the highest verdict of its steps, so no improvement hides a regression."""

    SAME = 0
    #: Runs differ, but not by build.
    VARIES = 1
    #: The builds differ, and neither result is preferable.
    DIFFERENT = 2
    BETTER = 3
    COSTLIER = 4
    WORSE = 5


@dataclass(frozen=True)
class Cost:
    """What a member has used of one resource in a whole story, in bytes."""

    used: int
    #: A smaller rise than this can be chance, however little the member has used.
    noise: int


@dataclass(frozen=True)
class Result:
    """What a user has after one step."""

    text: str = "ok"
    grade: Grade = Grade.FINE
    #: How many messages or values are absent or out of date.
    missing: int = 0
    seconds: float = 0
    #: False while no server works. A timeout is then as good as a true answer, however late or partial.
    is_served: bool = True
    #: For people. It is not compared.
    detail: str = ""
    cost: Cost | None = None
    broken_rule: str = ""

    def __str__(self) -> str:
        return f"{self.text}, {self.missing} missing" if self.missing else self.text


#: The results of one run, by step. A run lacks the steps that it has skipped.
Run = Mapping[str, Result]


@dataclass(frozen=True)
class Finding:
    step: str
    verdict: Verdict
    new: Sequence[Result]
    old: Sequence[Result]


def grade_receipt(text: str, published: Set[str], stored: Set[str]) -> Result:
    """A call has said that keepers have these messages."""
    absent = published - stored
    if absent:
        return Result(f"{text} but not stored", Grade.UNTRUE, len(absent), detail=" ".join(sorted(absent)))
    return Result(text)


def grade_messages(labels: Sequence[str], published: Set[str]) -> Result:
    absent = published - set(labels)
    if len(set(labels)) < len(labels):
        return Result("a message came twice", Grade.UNTRUE, len(absent))
    return Result(missing=len(absent), detail=" ".join(sorted(absent)))


def grade_history(labels: Sequence[str], published: Set[str], missed: int, is_cut_short: bool) -> Result:
    """A member has all messages, so none may be reported as missed. `is_cut_short` means that `close` excuses the rest."""
    if missed:
        return Result("stored messages are reported as missed", Grade.UNTRUE, missed)
    return grade_messages(labels, set() if is_cut_short else published)


def grade_values(table: Mapping[str, int], written: Mapping[str, int], stored_keys: Set[str]) -> Result:
    """An old version is only missing. But it is untrue to call a key absent that a keeper has stored."""
    outdated = [key for key, version in written.items() if table.get(key, 0) < version]
    if any(key in stored_keys and key not in table for key in outdated):
        return Result("a stored key is absent", Grade.UNTRUE, len(outdated))
    return Result(missing=len(outdated))


def grade_delivery(absent: int, missed: int, is_link_steady: bool) -> Result:
    """The authors still hold all messages. The counts are sums over the subscribers, and `absent` excludes `missed`."""
    if missed:
        rule = SLOW_LINK_RULE if is_link_steady else ""
        return Result("held messages are reported as missed", Grade.UNTRUE, missed + absent, broken_rule=rule)
    return Result(missing=absent)


def grade_requests(errors: Sequence[str]) -> Result:
    """The names of the errors of requests on a steady link. Only the caller's timeout may end such a request."""
    if not errors:
        return Result()
    rule = SLOW_LINK_RULE if set(errors) != {"TimeoutError"} else ""
    return Result(", ".join(sorted(set(errors))), Grade.FAILED, len(errors), broken_rule=rule)


def grade_background_syncs(absent: int) -> Result:
    """Together, the syncs had time to carry the messages several times."""
    if absent:
        return Result("the syncs store nothing", Grade.FAILED, absent, broken_rule=RESUMING_RULE)
    return Result()


def broken_rules(runs: Sequence[Run]) -> dict[str, list[Result]]:
    """The results that break a rule, by step."""
    broken: dict[str, list[Result]] = {}
    for run in runs:
        for step, result in run.items():
            if result.broken_rule:
                broken.setdefault(step, []).append(result)
    return broken


def is_worse(one: Result, other: Result) -> bool:
    if not one.is_served and max(one.grade, other.grade) <= Grade.FAILED:
        return False
    if one.grade != other.grade:
        return one.grade > other.grade
    if one.grade != Grade.FINE:
        return False
    if one.missing != other.missing:
        return one.missing > other.missing
    return one.seconds > other.seconds * SLOWER_FACTOR + SLOWER_SECONDS


def _is_mostly_worse(ours: Sequence[Result], theirs: Sequence[Result], run_count: int) -> bool:
    """Whether most of our runs are each worse than over three quarters of theirs. With three runs, two must be worse than all."""
    if 2 * len(theirs) <= run_count:
        return False

    worse_runs = 0
    for result in ours:
        beaten_by = sum(is_worse(result, other) for other in theirs)
        if 4 * beaten_by > 3 * len(theirs):
            worse_runs += 1
    return 2 * worse_runs > run_count


def _is_costlier(new: Sequence[Result], old: Sequence[Result]) -> bool:
    """Whether the median has risen by half, and each new run exceeds each old one by more than noise."""
    ours = [result.cost for result in new if result.cost]
    theirs = [result.cost.used for result in old if result.cost]
    if not ours or not theirs:
        return False
    has_risen = statistics.median(cost.used for cost in ours) >= COSTLIER_FACTOR * statistics.median(theirs)
    return has_risen and all(cost.used > max(theirs) + cost.noise for cost in ours)


def _judge_step(new: Sequence[Result], old: Sequence[Result], run_count: int) -> Verdict:
    if _is_costlier(new, old):
        return Verdict.COSTLIER
    if _is_mostly_worse(new, old, run_count):
        return Verdict.WORSE
    if _is_mostly_worse(old, new, run_count):
        return Verdict.BETTER
    if any(is_worse(ours, theirs) or is_worse(theirs, ours) for ours in new for theirs in old):
        return Verdict.VARIES

    new_texts = {result.text for result in new}
    old_texts = {result.text for result in old}
    if new_texts.isdisjoint(old_texts):
        return Verdict.DIFFERENT
    return Verdict.SAME if new_texts == old_texts else Verdict.VARIES


def compare(new: Sequence[Run], old: Sequence[Run]) -> list[Finding]:
    """The steps whose results differ, given equally many runs of each build."""
    findings = []
    for step in sorted({step for run in new for step in run}):
        ours = [run[step] for run in new if step in run]
        theirs = [run[step] for run in old if step in run]
        # A run skips steps only after a failure, and that failure is compared.
        if not theirs:
            continue
        verdict = _judge_step(ours, theirs, len(new))
        if verdict != Verdict.SAME:
            findings.append(Finding(step, verdict, ours, theirs))
    return findings


def overall(findings: Sequence[Finding]) -> Verdict:
    return max((finding.verdict for finding in findings), default=Verdict.SAME)


def counts(results: Sequence[Result]) -> str:
    """For example: 2 x timed_out; 1 x complete (30, 30, 1 s)"""
    megabytes = [f"{result.cost.used / 1e6:.2f}" for result in results if result.cost]
    if megabytes:
        return f"{', '.join(megabytes)} MB"

    tally = Counter(str(result) for result in results)
    outcomes = "; ".join(f"{count} x {text}" for text, count in tally.most_common())
    times = ", ".join(f"{result.seconds:.0f}" for result in results)
    return f"{outcomes} ({times} s)"
