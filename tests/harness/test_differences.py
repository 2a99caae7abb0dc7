"""Tests of the verdicts of `make upgrade-test`, with stand-in tests: `python3 -m unittest discover -s tests/harness`."""

import sys
import tempfile
import unittest
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from paths import REPOSITORY

sys.path.append(str(REPOSITORY / "tests/released/upgrade"))

import differences
import old_manual
from differences import Difference, ListError

PAGE = "```sh\ncairn admin status\n```\n\n```text\nhealthy\n```\n"


def entry(old: str, *tests: str) -> Difference:
    return Difference("page.md", list(tests), "wrong", "reason", old, "new")


class StandIns:
    """Tests that fail unless all their outdated texts are corrected."""

    def __init__(self, **outdated: set[str]) -> None:
        self.outdated = outdated

    def names(self) -> list[str]:
        return list(self.outdated)

    def run(self, names: Sequence[str], corrections: Sequence[Difference]) -> dict[str, str]:
        corrected = {correction.old for correction in corrections}
        return {name: "output" for name in names if self.outdated[name] - corrected}


class Differences(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_only_exactly_listed_differences_pass(self) -> None:
        tests = StandIns(same=set(), listed={"a", "b"}, unlisted={"a"}, more={"a", "c"}, less={"a"}, mended=set())
        listed = [entry("a", "listed", "more", "less"), entry("b", "listed", "less", "mended", "misspelt")]
        faults = differences.check(tests, tests.names(), listed)
        expected = {
            "unlisted": "output",
            "more": "differs in more",
            "less": "no longer differs in the entry for `b`",
            "mended": "no longer differs",
            "misspelt": "no such test",
        }
        self.assertEqual(faults.keys(), expected.keys())
        for name, text in expected.items():
            self.assertIn(text, faults[name])

    def test_correction_matches_once_and_rewording_changes_only_samples(self) -> None:
        page = self.directory / "page.md"
        page.write_text(PAGE)
        old_manual.correct(self.directory, replace(entry("healthy"), kind="reworded"))
        self.assertEqual(page.read_text(), PAGE.replace("healthy", "new"))
        for old, error in (("absent", "matches 0 times"), ("```", "matches 4 times"), ("status", "no rewording")):
            with self.assertRaisesRegex(ListError, error):
                old_manual.correct(self.directory, replace(entry(old), kind="reworded"))

    def test_list_is_valid_and_malformed_entries_are_refused(self) -> None:
        differences.load()
        path = self.directory / "list.toml"
        valid = 'file = "a.md"\nkind = "wrong"\nreason = "why"\nold = "a"\nnew = "b"'
        for text, wrong_text, error in (
            ("wrong", "break", "must quote its step"),
            ('"wrong"', '"break"\nstep = "words of no step"', "must quote its step"),
            ("wrong", "changed", "one of the kinds"),
            ("why", "", "a reason"),
            ("new", "nwe", "entry 1"),
        ):
            path.write_text(f"[[difference]]\n{valid.replace(text, wrong_text)}")
            with self.assertRaisesRegex(ListError, error):
                differences.load(path)
        path.write_text(f"[[difference]]\n{valid.replace('wrong', 'break')}\nstep = 'cairn admin'")
        self.assertEqual(len(differences.load(path)), 1)
