#!/usr/bin/env python3
"""The verdicts of `make compare`, and the stories that it draws. No member runs here."""

import argparse
import contextlib
import io
import os
import sys
import tempfile
import unittest
from collections import Counter
from dataclasses import replace
from pathlib import Path
from unittest import mock

import campaign
import costs
import judging
import processes
import running
import stories
import weak_links
from judging import Cost, Grade, Result, Verdict

FINE = Result("complete", seconds=1)
TIMEOUT = Result("timed_out", Grade.FAILED, seconds=35)
UNTRUE = Result("complete but not stored", Grade.UNTRUE, missing=1)
HANG = Result("sync did not end", Grade.NO_ANSWER)


def verdict(new: list[Result], old: list[Result]) -> Verdict:
    return judging.overall(judging.compare([{"sync": it} for it in new], [{"sync": it} for it in old]))


class Verdicts(unittest.TestCase):
    def test_truth_comes_before_progress_and_progress_before_time(self) -> None:
        best_first = [FINE, replace(FINE, seconds=30), replace(FINE, missing=1), TIMEOUT, UNTRUE, HANG]
        for index, better in enumerate(best_first):
            self.assertEqual(verdict([better] * 3, [better] * 3), Verdict.SAME)
            for worse in best_first[index + 1 :]:
                self.assertEqual(verdict([worse] * 3, [better] * 3), Verdict.WORSE)
                self.assertEqual(verdict([better] * 3, [worse] * 3), Verdict.BETTER)

    def test_two_of_three_runs_must_be_worse_than_all_others(self) -> None:
        self.assertEqual(verdict([TIMEOUT, TIMEOUT, FINE], [FINE] * 3), Verdict.WORSE)
        self.assertEqual(verdict([TIMEOUT, FINE, FINE], [FINE] * 3), Verdict.VARIES)
        self.assertEqual(verdict([TIMEOUT] * 3, [FINE, FINE, TIMEOUT]), Verdict.VARIES)

    def test_among_more_runs_one_outlier_hides_nothing(self) -> None:
        self.assertEqual(verdict([TIMEOUT] * 6, [FINE] * 5 + [TIMEOUT]), Verdict.WORSE)

    def test_a_call_is_slower_only_beyond_the_margin(self) -> None:
        old = [replace(FINE, seconds=10)]
        self.assertEqual(verdict([replace(FINE, seconds=23)], old), Verdict.SAME)
        self.assertEqual(verdict([replace(FINE, seconds=23.1)], old), Verdict.WORSE)

    def test_another_error_is_only_different(self) -> None:
        self.assertEqual(verdict([replace(TIMEOUT, text="keeper_lost")], [TIMEOUT]), Verdict.DIFFERENT)

    def test_without_a_server_only_an_untrue_answer_is_worse(self) -> None:
        fine, timeout, untrue = ([replace(it, is_served=False)] for it in (FINE, TIMEOUT, UNTRUE))
        self.assertEqual(verdict(timeout, fine), Verdict.DIFFERENT)
        self.assertEqual(verdict(untrue, timeout), Verdict.WORSE)

    def test_an_improvement_hides_no_regression(self) -> None:
        findings = judging.compare([{"a": FINE, "b": TIMEOUT, "c": FINE}], [{"a": UNTRUE, "b": FINE}])
        self.assertEqual([finding.verdict for finding in findings], [Verdict.BETTER, Verdict.WORSE])
        self.assertEqual(judging.overall(findings), Verdict.WORSE)

    def test_closing_excuses_an_unread_message_but_not_a_missed_one(self) -> None:
        self.assertEqual(judging.grade_history(["a"], {"a", "b"}, missed=0, is_cut_short=False).missing, 1)
        self.assertEqual(judging.grade_history(["a"], {"a", "b"}, missed=0, is_cut_short=True), Result())
        self.assertEqual(judging.grade_history(["a"], {"a", "b"}, missed=1, is_cut_short=True).grade, Grade.UNTRUE)

    def test_answers_are_graded_by_what_was_published(self) -> None:
        self.assertEqual(judging.grade_receipt("complete", {"a"}, {"a", "b"}).grade, Grade.FINE)
        self.assertEqual(judging.grade_receipt("complete", {"a", "b"}, {"a"}).grade, Grade.UNTRUE)
        self.assertEqual(judging.grade_messages(["a"], {"a", "b"}).missing, 1)
        self.assertEqual(judging.grade_messages(["a", "a"], {"a"}).grade, Grade.UNTRUE)
        self.assertEqual(judging.grade_values({"k": 1}, {"k": 2}, {"k"}), Result(missing=1))
        self.assertEqual(judging.grade_values({}, {"k": 2}, set()), Result(missing=1))
        self.assertEqual(judging.grade_values({}, {"k": 2}, {"k"}).grade, Grade.UNTRUE)


class WeakLinks(unittest.TestCase):
    def test_a_held_message_that_is_missed_is_worse_than_a_late_one(self) -> None:
        late = judging.grade_delivery(absent=5, missed=0, is_link_steady=True)
        missed = judging.grade_delivery(absent=0, missed=1, is_link_steady=True)
        self.assertEqual(late, Result(missing=5))
        self.assertEqual(verdict([missed], [late]), Verdict.WORSE)
        self.assertEqual(missed.broken_rule, judging.SLOW_LINK_RULE)

    def test_after_an_outage_a_missed_message_is_compared_but_breaks_no_rule(self) -> None:
        missed = judging.grade_delivery(absent=0, missed=1, is_link_steady=False)
        self.assertEqual((missed.grade, missed.broken_rule), (Grade.UNTRUE, ""))

    def test_only_the_callers_timeout_may_end_a_request(self) -> None:
        self.assertEqual(judging.grade_requests([]), Result())
        timed_out = judging.grade_requests(["TimeoutError"])
        self.assertEqual((timed_out.grade, timed_out.broken_rule), (Grade.FAILED, ""))
        lost = judging.grade_requests(["TimeoutError", "LostError"])
        self.assertEqual((lost.grade, lost.broken_rule), (Grade.FAILED, judging.SLOW_LINK_RULE))

    def test_background_syncs_must_store_the_photo(self) -> None:
        self.assertEqual(judging.grade_background_syncs(absent=0), Result())
        self.assertEqual(judging.grade_background_syncs(absent=1).broken_rule, judging.RESUMING_RULE)

    def test_no_job_on_a_steady_link_follows_an_interruption(self) -> None:
        for seed in range(500):
            for chapter in weak_links.draw(seed).chapters[:-1]:
                self.assertNotIn("cut_link", [step.action for step in chapter])

    def test_every_call_times_out_before_it_counts_as_hanging(self) -> None:
        steps = [step for seed in range(500) for chapter in weak_links.draw(seed).chapters for step in chapter]
        self.assertLess(max(step.arguments.get("timeout", 0) for step in steps), processes.HANG_LIMIT)


def using(*amounts: int) -> list[Result]:
    return [Result(cost=Cost(amount, noise=10)) for amount in amounts]


class Costs(unittest.TestCase):
    def test_a_rise_by_half_is_flagged(self) -> None:
        self.assertEqual(verdict(using(140, 150, 160), using(90, 100, 110)), Verdict.COSTLIER)
        self.assertEqual(verdict(using(140, 149, 160), using(90, 100, 110)), Verdict.SAME)
        self.assertEqual(verdict(using(100), using(200)), Verdict.SAME)

    def test_noise_is_not_flagged(self) -> None:
        self.assertEqual(verdict(using(12, 12, 12), using(2, 2, 2)), Verdict.SAME)
        self.assertEqual(verdict(using(100, 300, 300), using(100, 100, 100)), Verdict.SAME)
        self.assertEqual(verdict(using(300, 300, 300), using(100, 100, 300)), Verdict.SAME)

    @unittest.skipUnless(sys.platform == "linux", "the meter reads /proc")
    def test_the_meter_sees_freed_memory_and_deleted_files(self) -> None:
        before, after = costs.Meter(), costs.Meter()
        before.add("test", os.getpid())
        with tempfile.TemporaryFile() as file:
            file.write(b"x" * 50_000_000)
        after.add("test", os.getpid())
        flagged = [finding.step for finding in judging.compare([after.results()], [before.results()])]
        self.assertIn("cost: test's peak memory", flagged)
        self.assertIn("cost: test's disk writes", flagged)


class Campaigns(unittest.TestCase):
    def campaign(self, step: str, **results: Result | None) -> tuple[bool, Counter[str]]:
        """Whether a campaign passes if each build has this result, and how often each build has run. The new build is first."""
        started = []

        def run(story: stories.Story, server: Path) -> judging.Run:
            started.append(server.name)
            result = results[server.name]
            if result is None:
                raise OSError("the network has not started")
            return {running.ENDING: Result(), step: result}

        new, *older = (campaign.Build(name, Path(name)) for name in results)
        with (
            tempfile.TemporaryDirectory() as folder,
            mock.patch.object(campaign, "REPORTS", Path(folder)),
            mock.patch.object(running, "run", run),
            contextlib.redirect_stdout(io.StringIO()),
        ):
            has_passed = campaign.run_campaign([0], new, older, jobs=1, least_runs=1)
        return has_passed, Counter(started)

    def test_only_builds_that_differ_run_three_times(self) -> None:
        self.assertEqual(self.campaign("sync", new=FINE, old=FINE), (True, {"new": 1, "old": 1}))
        self.assertEqual(self.campaign("sync", new=FINE, a=FINE, b=UNTRUE), (True, {"new": 3, "a": 1, "b": 3}))
        self.assertEqual(self.campaign("sync", new=TIMEOUT, a=FINE, b=UNTRUE), (False, {"new": 3, "a": 3, "b": 3}))

    def test_a_story_that_does_not_run_to_its_end_fails(self) -> None:
        self.assertFalse(self.campaign(running.ENDING, new=HANG, old=HANG)[0])
        self.assertFalse(self.campaign("sync", new=FINE, old=None)[0])

    def test_a_risen_cost_is_repeated_and_fails(self) -> None:
        new, old = using(200, 100)
        self.assertEqual(self.campaign("cost", new=new, old=old), (False, {"new": 3, "old": 3}))

    def test_a_broken_rule_fails_even_if_both_builds_break_it(self) -> None:
        lost = judging.grade_requests(["LostError"])
        self.assertFalse(self.campaign("request", new=lost, old=lost)[0])
        self.assertTrue(self.campaign("request", new=Result(), old=lost)[0])

    def test_a_feature_selects_seeds(self) -> None:
        seeds = list(range(100))
        self.assertEqual(campaign.select(seeds, None), seeds)
        self.assertEqual(campaign.select(seeds, "weak"), [seed for seed in seeds if weak_links.is_weak(seed)])
        for seed in campaign.select(seeds, "requests"):
            self.assertIn("requests", campaign.draw(seed).events)
        self.assertRaises(argparse.ArgumentTypeError, campaign.select, seeds, "waek")

    def test_a_campaign_needs_seeds(self) -> None:
        self.assertEqual(campaign.parse_seeds("3..5,9,4"), [3, 4, 9])
        for text in "", "5..5", "1-3":
            self.assertRaises(argparse.ArgumentTypeError, campaign.parse_seeds, text)


class Stories(unittest.TestCase):
    def test_each_seed_has_its_own_story(self) -> None:
        self.assertEqual(campaign.draw(7), campaign.draw(7))
        self.assertEqual(len({repr(replace(campaign.draw(seed), seed=0)) for seed in range(100)}), 100)

    def test_a_campaign_draws_every_action_that_can_run_and_no_other(self) -> None:
        chapters = [chapter for seed in range(100) for chapter in campaign.draw(seed).chapters]
        drawn = {f"do_{step.action}" for chapter in chapters for step in chapter}
        self.assertEqual(drawn, {name for name in vars(running._Runner) if name.startswith("do_")})


if __name__ == "__main__":
    unittest.main()
