"""Tests of instants.py, with planted differences: `python3 -m unittest discover -s tests/faults`."""

import math
import unittest
from unittest.mock import ANY

from facts import Bucket, Entry, Upload, Version
from instants import Change, Chronicle, NoInstant, State

FIRST, SECOND, USER = ("object", "first", "key"), ("object", "second", "key"), ("user", "alice")
OLD = Version("v1", "noon", "etag", "5:abc", "AES256", "STANDARD", "note", "a=b", "COMPLIANCE 2090-01-01", True)
MARKER = Version("v2", "night")
INITIAL = {("bucket", "first"): Bucket(True, True), FIRST: Entry((OLD,)), USER: ("KEY",)}
DELETED, WRITTEN = {FIRST: Entry((MARKER, OLD))}, {SECOND: Entry((OLD,))}


def chronicle(second_end: float = 21) -> Chronicle:
    """Returns a deletion in one bucket from 10 to 11, and a write in another that starts at 20."""
    changes = Chronicle(INITIAL)
    changes.add(FIRST, Change(Entry((Version("v2", ANY), OLD)), 10, 11))
    changes.add(SECOND, Change(WRITTEN[SECOND], 20, second_end))
    return changes


class Instants(unittest.TestCase):
    def assert_rejected(self, changes: Chronicle, state: State, time: float, text: str) -> None:
        with self.assertRaisesRegex(NoInstant, text):
            changes.find_instant(state, time, tolerance_seconds=1)

    def test_each_past_state_has_its_span(self) -> None:
        self.assertEqual(chronicle().find_instant(INITIAL, 5, 0), (-math.inf, 11))
        self.assertEqual(chronicle().find_instant(INITIAL | DELETED, 15, 0), (10, 21))
        self.assertEqual(chronicle().find_instant(INITIAL | DELETED | WRITTEN, 25, 0), (20, math.inf))

    def test_change_in_flight_may_go_either_way(self) -> None:
        for state in (INITIAL, INITIAL | DELETED):
            chronicle().find_instant(state, 10.5, 0)

    def test_unknown_change_may_take_effect_later_or_never_but_not_earlier(self) -> None:
        for state in (INITIAL | DELETED, INITIAL | DELETED | WRITTEN):
            chronicle(math.inf).find_instant(state, 100, 0)
        self.assert_rejected(chronicle(math.inf), INITIAL | DELETED | WRITTEN, 15, "only")

    def test_buckets_from_different_instants_are_rejected_whatever_the_tolerance(self) -> None:
        with self.assertRaisesRegex(NoInstant, "1 of 4 facts differ"):
            chronicle().find_instant(INITIAL | WRITTEN, 15, math.inf)

    def test_state_from_another_time_is_rejected(self) -> None:
        self.assert_rejected(chronicle(), INITIAL, 15, "only -inf s to -4.000 s")

    def test_value_that_returns_holds_in_both_spans_but_not_between(self) -> None:
        changes = chronicle()
        changes.add(USER, Change((), 12, 13))
        changes.add(USER, Change(("KEY",), 18, 19))

        self.assertEqual(changes.find_instant(INITIAL | DELETED, 12, 0), (10, 13))
        self.assertEqual(changes.find_instant(INITIAL | DELETED, 19, 0), (18, 21))
        self.assert_rejected(changes, INITIAL | DELETED, 15.5, "only")

    def test_any_wrong_field_of_a_version_is_rejected(self) -> None:
        for name in Version._fields:
            with self.subTest(name):
                wrong = Entry((MARKER, OLD._replace(**{name: ""})))
                self.assert_rejected(chronicle(), INITIAL | {FIRST: wrong}, 15, "object first key")

    def test_missing_and_foreign_facts_are_rejected(self) -> None:
        for name, value in (
            (FIRST, None),
            (FIRST, Entry((MARKER,))),
            (FIRST, Entry((OLD, MARKER))),
            (FIRST, Entry((MARKER, OLD), (Upload("id"),))),
            (("bucket", "first"), Bucket(True, False)),
            (("bucket", "foreign"), Bucket(False, False)),
            (USER, ()),
            (USER, None),
        ):
            with self.subTest(name=name, value=value):
                self.assert_rejected(chronicle(), INITIAL | DELETED | {name: value}, 15, " ".join(name))
