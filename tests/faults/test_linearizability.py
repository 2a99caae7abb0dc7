"""The check accepts every history that S3 allows, and finds each kind of wrong one."""

import tempfile
import time
import unittest
from pathlib import Path

from linearizability import ABSENT, Timeline
from s3 import Response, body

OK, DELETED, TIMEOUT = Response(200), Response(204), Response(0)
MISSING, UNMET, REFUSED = (Response(status, is_refused=True) for status in (404, 412, 503))


def put(number, response=OK, expected=None, method="PUT"):
    arguments = {"method": method, "value": str(number), "expected": None if expected is None else str(expected)}
    return lambda timeline, start: timeline.add_write("k", start, response, **arguments)


def delete(response=DELETED, expected=None):
    return put(ABSENT, response, expected, "DELETE")


def get(result, key="k"):
    response = result if isinstance(result, Response) else Response(200, body(key, result, 100))
    return lambda timeline, start: timeline.add_read(key, start, response)


def together(*steps):
    return lambda timeline, start: [step(timeline, start) for step in steps]


ALLOWED = {
    "one client": [get(MISSING), put(1), get(1), put(2), get(2), delete(), get(MISSING)],
    "the first response is of the last write": [together(put(1), put(2)), get(1)],
    "reads during a write": [put(1), together(put(2), get(2), get(1))],
    "a timeout has no effect": [put(1), put(2, TIMEOUT), get(1)],
    "a timeout takes effect late": [put(1, TIMEOUT), put(2), get(2), get(1)],
    "an error without the mark of a refusal takes effect": [put(1, Response(503)), get(1)],
    "failed reads": [put(1), get(REFUSED), get(TIMEOUT)],
    "one winner": [together(put(1, UNMET, ABSENT), put(2, OK, ABSENT)), put(3, OK, 2), get(3)],
    "conditions on a deleted key": [put(1), delete(expected=1), delete(MISSING, 1), put(2, MISSING, 1)],
    "another key": [put(1), get(MISSING, key="other")],
}
WRONG = {
    "lost write": [put(1), get(MISSING)],
    "stale read": [put(1), put(2), get(1)],
    "read before the write": [get(1), put(1)],
    "deleted object returns": [put(1), delete(), get(1)],
    "wrong bytes": [put(1), get(Response(200, body("k", 1, 100)[:-4] + b"oops"))],
    "readers disagree": [together(put(1), put(2)), get(1), get(2)],
    "a refused write takes effect": [put(1, REFUSED), get(1)],
    "a timeout takes effect twice": [put(1, TIMEOUT), get(1), put(2), get(1)],
    "a timeout ignores its condition": [put(1), put(2, TIMEOUT, ABSENT), get(2)],
    "two creators win": [together(put(1, OK, ABSENT), put(2, OK, ABSENT))],
    "two updates win": [put(1), together(put(2, OK, 1), put(3, OK, 1))],
    "nobody wins": [put(1), together(put(2, UNMET, 1), put(3, UNMET, 1))],
    "a loser takes effect": [put(1), put(2, UNMET, ABSENT), get(2)],
    "a deletion ignores its condition": [put(1), put(2), delete(expected=1)],
    "a condition finds a deleted object": [put(1), delete(), put(2, UNMET, 1)],
    "two deletions win": [put(1), together(delete(expected=1), delete(expected=1))],
    "a condition misses the object": [put(1), put(2), put(3, MISSING, 1)],
}


class Check(unittest.TestCase):
    def check(self, steps):
        self.diagram = Path(self.enterContext(tempfile.TemporaryDirectory()), "history.html")
        timeline = Timeline()
        for step in steps:
            step(timeline, time.monotonic_ns())
        return timeline.check(self.diagram)

    def test_allowed_histories_pass(self):
        for name, steps in ALLOWED.items():
            with self.subTest(name):
                self.assertGreater(self.check(steps), 0)
                self.assertFalse(self.diagram.exists())

    def test_wrong_histories_fail_with_a_diagram(self):
        for name, steps in WRONG.items():
            with self.subTest(name):
                self.assertRaisesRegex(AssertionError, "the history of k is not linearizable", self.check, steps)
                self.assertTrue(self.diagram.exists())
