"""Runs stories on a new build and on older ones, and reports where the results differ. tools/lab/compare starts it."""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import signal
import sys
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass
from pathlib import Path

import judging
import processes
import running
import stories
import teams
import weak_links
from judging import Finding, Grade, Run, Verdict

REPORTS = Path("target/compare")
#: How often a story that differs runs on each build.
REPEATS = 3


@dataclass(frozen=True)
class Build:
    name: str
    server: Path


@dataclass(frozen=True)
class Comparison:
    story: stories.Story
    new: Build
    runs: dict[Build, list[Run]]
    #: By older build.
    findings: dict[Build, list[Finding]]

    def is_unfinished(self) -> bool:
        """Whether a run of the new build ended early. That fails the campaign even if the older builds do the same."""
        return any(run[running.ENDING].grade != Grade.FINE for run in self.runs[self.new])

    def summary(self, least: Verdict) -> str:
        """The verdicts, and the steps that have at least the verdict `least`."""
        lines = []
        for old, findings in self.findings.items():
            lines.append(f"seed {self.story.seed} against {old.name}: {judging.overall(findings).name} ({self.story})")
            for finding in findings:
                if finding.verdict >= least:
                    lines.append(f"  {finding.verdict.name}: {finding.step}")
                    lines.append(f"    {self.new.name}: {judging.counts(finding.new)}")
                    lines.append(f"    {old.name}: {judging.counts(finding.old)}")
        for step, results in judging.broken_rules(self.runs[self.new]).items():
            lines.append(f"  BROKEN RULE, {results[0].broken_rule}: {step}")
            lines.append(f"    {self.new.name}: {judging.counts(results)}")
        return "\n".join(lines)

    def details(self) -> str:
        lines = [str(member) for member in self.story.members.values()]
        steps = {step for runs in self.runs.values() for run in runs for step in run}
        for step in sorted(steps):
            lines.append(step)
            for build, runs in self.runs.items():
                results = [run[step] for run in runs if step in run]
                if any(result != judging.Result() for result in results):
                    details = sorted({result.detail for result in results if result.detail})
                    lines.append(" | ".join([f"    {build.name}: {judging.counts(results)}", *details]))
        return "\n".join([*lines, self.summary(Verdict.VARIES)])


def draw(seed: int) -> stories.Story:
    if weak_links.is_weak(seed):
        return weak_links.draw(seed)
    return teams.draw(seed) if teams.is_team(seed) else stories.draw(seed)


def features(story: stories.Story) -> set[str]:
    """The names by which `--with` selects a story: those of its events, and `weak`."""
    names = {event.split()[0] for event in story.events}
    return names | {"weak"} if story.weak_link else names


def select(seeds: list[int], feature: str | None) -> list[int]:
    if feature is None:
        return seeds
    selected = [seed for seed in seeds if feature in features(draw(seed))]
    if not selected:
        known = sorted({name for seed in seeds for name in features(draw(seed))})
        raise argparse.ArgumentTypeError(f"none of these seeds has {feature!r}. They have: {', '.join(known)}")
    return selected


def compare(seed: int, new: Build, older: list[Build], least_runs: int) -> Comparison:
    story = draw(seed)
    runs: dict[Build, list[Run]] = {build: [] for build in [new, *older]}

    def run_on(builds: list[Build], count: int) -> None:
        # The builds run at the same time, so that they meet the same load.
        with ThreadPoolExecutor(len(builds) * count) as pool:
            started = [(build, pool.submit(running.run, story, build.server)) for build in builds * count]
        for build, future in started:
            runs[build].append(future.result())

    run_on([new, *older], least_runs)
    findings = {old: judging.compare(runs[new], runs[old]) for old in older}
    differing = [old for old in older if findings[old]]
    if differing and least_runs < REPEATS:
        run_on([new, *differing], REPEATS - least_runs)
        findings |= {old: judging.compare(runs[new], runs[old]) for old in differing}
    return Comparison(story, new, runs, findings)


def run_campaign(seeds: list[int], new: Build, older: list[Build], jobs: int, least_runs: int) -> bool:
    """Returns whether every story has run to its end, and none breaks a rule, is worse or is costlier."""
    verdicts: dict[Build, dict[int, Verdict]] = {old: {} for old in older}
    unfinished = []
    breaking = []
    run_count = 0
    REPORTS.mkdir(parents=True, exist_ok=True)

    with ThreadPoolExecutor(jobs) as pool:
        started = {pool.submit(compare, seed, new, older, least_runs): seed for seed in seeds}
        for future in as_completed(started):
            seed = started[future]
            try:
                comparison = future.result()
            except Exception:
                print(f"seed {seed} could not run:\n{traceback.format_exc()}", flush=True)
                unfinished.append(seed)
                continue

            (REPORTS / f"{seed}.txt").write_text(comparison.details() + "\n")
            print(comparison.details() if len(seeds) == 1 else comparison.summary(Verdict.DIFFERENT), flush=True)
            run_count += sum(len(runs) for runs in comparison.runs.values())
            if comparison.is_unfinished():
                unfinished.append(seed)
            if judging.broken_rules(comparison.runs[new]):
                breaking.append(seed)
            for old, findings in comparison.findings.items():
                verdicts[old][seed] = judging.overall(findings)

    print(f"\n{run_count} runs; the steps of each story are in {REPORTS}/SEED.txt")
    for old, by_seed in verdicts.items():
        print(f"{new.name} against {old.name}: {totals(by_seed)}")
    if unfinished:
        print(f"did not run to the end: {seed_list(unfinished)}")
    if breaking:
        print(f"{new.name} breaks a rule: {seed_list(breaking)}")
    return not unfinished and not breaking and not any(failing_seeds(by_seed) for by_seed in verdicts.values())


def failing_seeds(verdicts: dict[int, Verdict]) -> list[int]:
    return [seed for seed, verdict in verdicts.items() if verdict >= Verdict.COSTLIER]


def totals(verdicts: dict[int, Verdict]) -> str:
    tally = Counter(verdicts.values())
    text = ", ".join(f"{tally[verdict]} {verdict.name.lower()}" for verdict in Verdict)
    failing = failing_seeds(verdicts)
    return f"{text}: {seed_list(failing)}" if failing else text


def seed_list(seeds: list[int]) -> str:
    return "SEEDS=" + ",".join(str(seed) for seed in sorted(seeds))


def parse_seeds(text: str) -> list[int]:
    seeds: list[int] = []
    for part in text.split(","):
        match = re.fullmatch(r"(\d+)(?:\.\.(\d+))?", part)
        if match is None:
            raise argparse.ArgumentTypeError(f"{part!r} is neither a seed nor FIRST..END")
        first = int(match[1])
        end = int(match[2]) if match[2] else first + 1
        if end <= first:
            raise argparse.ArgumentTypeError(f"{part} has no seeds, since a range excludes its end")
        seeds.extend(range(first, end))
    return list(dict.fromkeys(seeds))


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is given, at least 1 is needed")
    return int(text)


def package_of(name: str) -> Path:
    for folder in Path(name), Path("target/released", name, "site"):
        if (folder / "dtt/__init__.py").is_file():
            return folder.resolve()
    sys.exit(f"{name} is neither a commit that has been built nor a folder with the package dtt")


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/lab/compare", description=__doc__)
    parser.add_argument("new", help="a build: today, last for the last release, a commit, or a folder for PYTHONPATH")
    parser.add_argument("older", nargs="+", help="the builds to compare it with")
    parser.add_argument("--seeds", type=parse_seeds, default="0..100", help="for example 0..100, or 7,12")
    parser.add_argument("--with", dest="feature", help="only the seeds with a weak link (weak), or with this event")
    parser.add_argument("--jobs", type=positive, default=4 * len(os.sched_getaffinity(0)), help="stories at once")
    parser.add_argument("--runs", type=positive, default=1, help="runs on each build, even if they do not differ")
    parser.add_argument("--check-arguments", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    try:
        options.seeds = select(options.seeds, options.feature)
    except argparse.ArgumentTypeError as error:
        parser.error(str(error))
    if options.check_arguments:
        return

    # Ctrl-C need not wait for the stories: the other processes clean up when their input ends.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    began = os.times()
    with contextlib.ExitStack() as stack:
        builds = []
        for name in [options.new, *options.older]:
            builds.append(Build(name, stack.enter_context(processes.fork_server(package_of(name)))))
        has_passed = run_campaign(options.seeds, builds[0], builds[1:], options.jobs, options.runs)

    ended = os.times()
    minutes = (ended.elapsed - began.elapsed) / 60
    # The first four times are those of this process and of its children, in user mode and in the kernel.
    processor_seconds = sum(ended[:4]) - sum(began[:4])
    count = len(options.seeds)
    print(f"{count} stories in {minutes:.1f} minutes, with {processor_seconds / count:.1f} processor seconds for each")
    sys.exit(0 if has_passed else 1)


if __name__ == "__main__":
    main()
