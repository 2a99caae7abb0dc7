"""Compares the results of a release's tests with the list of accepted differences, differences.toml."""

import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from paths import REPOSITORY

LIST = Path(__file__).with_name("differences.toml")
CHANGELOG = REPOSITORY / "docs/CHANGELOG.md"
KINDS = ("wrong", "unsafe", "reworded", "break")


class ListError(Exception):
    """Entry of the list that is malformed, or does not fit the files of its release."""


@dataclass(frozen=True)
class Difference:
    """Entry of the list. The head of the list describes the fields."""

    file: str
    tests: list[str]
    kind: str
    reason: str
    old: str
    new: str
    step: str = ""

    def __str__(self) -> str:
        return f"the entry for `{' '.join(self.old.split())}` in {self.file}"

    @property
    def is_in_s3_tests(self) -> bool:
        return self.file.startswith("tests/conformance/")

    def apply(self, source: Path) -> None:
        """Replaces the old text in the files of a release."""
        path = source / self.file
        text = path.read_text() if path.is_file() else ""
        if text.count(self.old) != 1:
            raise ListError(f"{self} must match once, but matches {text.count(self.old)} times")
        path.write_text(text.replace(self.old, self.new))


class OldTests(Protocol):
    """Tests of one kind from one release."""

    def names(self) -> list[str]: ...

    def run(self, names: Sequence[str], corrections: Sequence[Difference]) -> dict[str, str]:
        """Runs these tests with these corrections against the present build. Returns the output of each failure."""


def load(path: Path = LIST) -> list[Difference]:
    changelog = " ".join(CHANGELOG.read_text().split())
    differences = []
    for number, entry in enumerate(tomllib.loads(path.read_text()).get("difference", []), start=1):
        try:
            difference = Difference(**{"tests": [entry.get("file")]} | entry)
        except TypeError as error:
            raise ListError(f"entry {number}: {error}") from error
        if difference.kind not in KINDS:
            raise ListError(f"{difference} must have one of the kinds {', '.join(KINDS)}")
        if not difference.tests or not difference.reason.strip():
            raise ListError(f"{difference} needs a test and a reason")
        if (difference.kind == "break" and not difference.step) or difference.step not in changelog:
            raise ListError(f"{difference} must quote its step in {CHANGELOG.name}")
        differences.append(difference)
    return differences


def check(tests: OldTests, selected: Sequence[str], differences: Sequence[Difference]) -> dict[str, str]:
    """Runs the selected tests. Returns the fault of each test that does not differ exactly as the list states."""
    listed = {name: [entry for entry in differences if name in entry.tests] for name in tests.names()}
    faults = {
        name: f"there is no such test, but {entry} names it"
        for entry in differences
        for name in entry.tests
        if name not in listed
    }
    unlisted = [name for name in selected if not listed[name]]
    if unlisted:
        faults |= tests.run(unlisted, [])
    for name in selected:
        if listed[name] and (fault := check_listed(tests, name, listed[name])):
            faults[name] = fault
    return faults


def check_listed(tests: OldTests, name: str, corrections: Sequence[Difference]) -> str | None:
    """Returns a fault unless a test passes with all its corrections, and fails without any one of them."""
    for entry in corrections:
        if not tests.run([name], [other for other in corrections if other is not entry]):
            return f"it no longer differs in {entry}: remove the test from that entry, or the entry"
    if failures := tests.run([name], corrections):
        return f"it differs in more than the list states:\n{failures[name]}"
    return None
