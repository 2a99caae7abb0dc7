"""Tests of results.py: `python3 -m unittest discover -s tests/faults`."""

import unittest

from results import COLUMNS, with_result


class Results(unittest.TestCase):
    def test_new_run_replaces_only_the_section_of_its_scenario(self) -> None:
        page = with_result("# Results\n", "kills", "kills", "--seed 1", ["old"])
        page = with_result(page, "kills-twice", "more kills", "--seed 2", ["other"])

        self.assertEqual(
            with_result(page, "kills", "kills", "--seed 3", ["new"]),
            page.replace("--seed 1", "--seed 3").replace("- old", "- new"),
        )

    def test_long_lines_are_wrapped(self) -> None:
        page = with_result("# Results\n", "kills", "word " * 50, "--seed 1", ["word " * 50])

        self.assertLessEqual(max(map(len, page.splitlines())), COLUMNS)
