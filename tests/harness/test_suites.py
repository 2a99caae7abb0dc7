"""Tests of suites.py with stand-in commands: `python3 -m unittest discover -s tests/harness`."""

import contextlib
import io
import os
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import suites
from suites import Suite


class Suites(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.output = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.enterContext(mock.patch.dict(os.environ, WORK=str(self.directory)))
        self.enterContext(mock.patch.object(suites, "STOP_GRACE_SECONDS", 0.5))

    def outcomes(self, *chosen: Suite, commit: str = "abc", **options: float) -> dict[str, str]:
        self.results = suites.run_suites(chosen, self.directory, commit, **options)
        return {name: result.outcome for name, result in self.results.items()}

    def read(self, name: str) -> str:
        return (self.directory / name).read_text()

    def assert_ended(self, pid_file: str) -> None:
        self.assertFalse(Path("/proc", self.read(pid_file).strip()).exists())

    def test_run_goes_on_after_a_failure_and_reports_it(self) -> None:
        chosen = [Suite("bad", "echo cause >&2; exit 3", 1), Suite("good", "true", 1)]
        self.assertEqual(self.outcomes(*chosen), {"bad": "failed", "good": "passed"})
        self.assertEqual(self.read("bad.log"), "cause\n")
        self.assertEqual(suites.report([*chosen, Suite("other", "true", 1)], self.results), 1)
        self.assertRegex(self.output.getvalue(), r"bad +failed +\d+:\d\d +abc +exit code 3\n")
        self.assertIn("1 passed, 1 failed, 0 skipped, 1 not run", self.output.getvalue())
        self.assertEqual(suites.report(chosen[1:], self.results), 0)

    def test_second_run_repeats_only_what_has_not_passed(self) -> None:
        chosen = [Suite("good", 'echo good >> "$WORK/runs"', 1), Suite("mended", 'test -e "$WORK/fix"', 1)]
        self.assertEqual(self.outcomes(*chosen)["mended"], "failed")
        self.assertEqual(self.outcomes(*chosen, minutes=0)["mended"], "failed")
        (self.directory / "fix").touch()
        self.assertEqual(self.outcomes(*chosen), {"good": "passed", "mended": "passed"})
        self.assertEqual(self.read("runs"), "good\n")

    def test_pass_with_uncommitted_changes_does_not_count_for_the_commit(self) -> None:
        self.outcomes(Suite("clean", "true", 1))
        self.assertEqual(len(self.outcomes(Suite("changed", "true", 1), commit="abc+dirty")), 2)
        self.assertEqual(self.outcomes(), {"clean": "passed"})

    def test_limit_ends_even_a_detached_server_that_ignores_sigterm(self) -> None:
        server = """setsid --fork sh -c 'trap "" TERM; echo $$ > "$WORK/pid"; exec sleep 600'"""
        self.assertEqual(self.outcomes(Suite("hung", f"{server}; sleep 600", 2 / 60)), {"hung": "failed"})
        self.assertIn("limit", self.results["hung"].note)
        self.assert_ended("pid")

    def test_processes_of_a_passed_suite_do_not_reach_the_next(self) -> None:
        self.assertEqual(self.outcomes(Suite("untidy", 'sleep 600 & echo $! > "$WORK/pid"', 1)), {"untidy": "passed"})
        self.assert_ended("pid")

    def test_end_of_the_budget_is_no_failure(self) -> None:
        outcomes = self.outcomes(Suite("slow", "sleep 600", 10), Suite("next", "true", 1), minutes=0.2 / 60)
        self.assertEqual(outcomes, {"slow": "not run", "next": "not run"})

    def test_suite_that_cannot_run_is_skipped_with_its_reason(self) -> None:
        chosen = [
            Suite("root", "true", 1, needs_root=True),
            Suite("foreign", "true", 1, checkout="MISSING_CHECKOUT"),
            Suite("offline", "echo no network; false", 1, unsupported="no network"),
        ]
        with mock.patch("os.geteuid", return_value=1000):
            self.assertEqual(set(self.outcomes(*chosen).values()), {"skipped"})
        for result, reason in zip(self.results.values(), ("root", "MISSING_CHECKOUT", "no network"), strict=True):
            self.assertIn(reason, result.note)

    def test_pass_names_the_tests_that_were_skipped(self) -> None:
        self.outcomes(Suite("partly", "echo 'power-cuts: skipped: no mounts'; echo '1 skipped, 2 passed'", 1))
        self.assertEqual(self.results["partly"].note, "1 skipped: no mounts")

    def test_suites_get_the_copy_of_the_binary_and_no_arguments_of_make(self) -> None:
        built = self.directory / "built"
        built.write_text("first")
        first = suites.set_binary_aside(built, self.directory)
        built.write_text("second")
        os.environ |= {"ARGS": "outer", "MAKEFLAGS": "CAIRN_BIN=outer"}
        self.outcomes(Suite("show", 'cat "$CAIRN_BIN"; echo "$ARGS$MAKEFLAGS"', 1))
        self.assertEqual(self.read("show.log"), "first\n")
        self.assertNotEqual(suites.set_binary_aside(built, self.directory), first)

    def test_unknown_name_is_refused(self) -> None:
        chosen = suites.choose(suites.SUITES, "fuzz,helm,vault", "vault")
        self.assertEqual([suite.name for suite in chosen], ["helm", "fuzz"])
        self.assertRaisesRegex(ValueError, "typo", suites.choose, suites.SUITES, "helm,typo", "")
        self.assertRaisesRegex(ValueError, "fuzz", suites.choose, suites.ACCEPTANCE, "", "fuzz")

    def test_each_short_form_belongs_to_a_suite(self) -> None:
        self.assertCountEqual([suite.name for suite in suites.ACCEPTANCE], suites.SHORT_FORMS)

    def test_acceptance_counts_no_earlier_pass(self) -> None:
        chosen = [Suite("rotting", 'test ! -e "$WORK/rot"', 1)]
        self.assertEqual(suites.accept(chosen, self.directory, "abc"), 0)
        (self.directory / "rot").touch()
        self.assertEqual(suites.accept(chosen, self.directory, "abc"), 1)

    def test_acceptance_fails_if_the_time_is_used_up(self) -> None:
        self.assertEqual(suites.accept([Suite("good", "true", 1)], self.directory, "abc", minutes=0), 1)


if __name__ == "__main__":
    unittest.main()
