"""Search for the one instant at which a store had a given state, in the changes that its clients have recorded.

A state consists of *facts*, such as the versions of one key or the keys of one user. Only one client changes a fact,
with one request at a time. So each value of a fact can have held from the start of the request that set it, until
the end of the request that replaced it. A state has existed only if all its facts can have held at the same instant.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass

# Kind and name of a fact, such as ("object", bucket, key).
Name = tuple[str, ...]
# Facts that are absent are left out, or have the value None.
State = Mapping[Name, object]
# First and last instant, in seconds since 1970.
Span = tuple[float, float]
SHOWN_FACTS = 8


@dataclass(frozen=True)
class Change:
    """Request that has set a fact. The parts of `value` that its client has not learned are `unittest.mock.ANY`."""

    value: object
    start: float
    # Infinite if the outcome is unknown: the request takes effect at any later time, or never.
    end: float


class NoInstant(AssertionError):
    """State that the store never had, or not at the given time."""


class Chronicle:
    """Changes to a store that began with the state `initial`."""

    def __init__(self, initial: State) -> None:
        self.changes = {name: [Change(value, -math.inf, -math.inf)] for name, value in initial.items()}

    def changes_of(self, name: Name) -> list[Change]:
        return self.changes.get(name) or [Change(None, -math.inf, -math.inf)]

    def add(self, name: Name, change: Change) -> None:
        changes = self.changes_of(name)
        assert changes[-1].end <= change.start, f"{name} is changed while an earlier change may be in flight"
        self.changes[name] = [*changes, change]

    def values(self, name: Name) -> list[tuple[object, Span]]:
        """Returns each value of a fact, with the span in which it can have held."""
        changes = self.changes_of(name)
        ends = [*(change.end for change in changes[1:]), math.inf]
        return [(change.value, (change.start, end)) for change, end in zip(changes, ends, strict=True)]

    def find_instant(self, state: State, time: float, tolerance_seconds: float) -> Span:
        """Returns the span nearest to `time` in which the store can have had `state`. Raises NoInstant."""
        spans = {
            name: [span for value, span in self.values(name) if value == state.get(name)]
            for name in {*self.changes, *state}
        }
        common = [(-math.inf, math.inf)]
        for own in spans.values():
            common = intersection(common, own)
        if not common:
            raise NoInstant(self.explain(state, spans, time))
        nearest = min(common, key=lambda span: distance(span, time))
        if distance(nearest, time) > tolerance_seconds:
            raise NoInstant(f"the store had this state only {relative(nearest, time)} from the point's time")
        return nearest

    def explain(self, state: State, spans: dict[Name, list[Span]], time: float) -> str:
        """Describes the facts that contradict the instant which fits best."""

        def misfits(instant: float) -> list[Name]:
            return [name for name, own in spans.items() if not any(start <= instant <= end for start, end in own)]

        starts = {start for own in spans.values() for start, _ in own if start > -math.inf}
        best = min({time, *starts}, key=lambda instant: (len(misfits(instant)), abs(instant - time)))
        names = sorted(misfits(best))
        lines = [f"the store never had this state: {len(names)} of {len(spans)} facts differ at {best - time:+.3f} s"]
        for name in names[:SHOWN_FACTS]:
            held = ", ".join(relative(span, time) for span in spans[name]) or "never"
            lines += [" ".join(name), f"  found: {state.get(name)}", f"  that held: {held}"]
            lines += [f"  expected: {value}" for value, (start, end) in self.values(name) if start <= best <= end]
        return "\n".join(lines)


def intersection(first: list[Span], second: list[Span]) -> list[Span]:
    """Returns the instants that are in both, as spans that do not overlap."""
    pairs = sorted((max(one[0], other[0]), min(one[1], other[1])) for one in first for other in second)
    merged: list[Span] = []
    for start, end in (pair for pair in pairs if pair[0] <= pair[1]):
        if merged and start <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(end, merged[-1][1]))
        else:
            merged.append((start, end))
    return merged


def distance(span: Span, time: float) -> float:
    return max(span[0] - time, time - span[1], 0)


def relative(span: Span, time: float) -> str:
    return f"{span[0] - time:+.3f} s to {span[1] - time:+.3f} s"
