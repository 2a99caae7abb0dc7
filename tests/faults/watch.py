"""Records the status of a store while a scenario runs, and judges its claims."""

import itertools
import json
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Self

from stores import Cairn, leaders, terms

POLL_INTERVAL_SECONDS = 1


@dataclass(frozen=True)
class Sample:
    """One status, with the instants at which it was requested and received."""

    requested: float
    received: float
    status: dict[str, Any]

    @classmethod
    def take(cls, store: Cairn) -> Self:
        requested, status = time.monotonic(), store.status()
        return cls(requested, time.monotonic(), status)

    @property
    def is_healthy(self) -> bool:
        return bool(self.status["is_healthy"])

    @property
    def problems(self) -> list[dict[str, Any]]:
        return [finding for finding in self.status.get("findings", []) if not finding["warning"]]

    @property
    def survival(self) -> int:
        """Number of nodes whose loss the store claims to survive, or of disks on one server."""
        survives = self.status.get("survives") or {"nodes": 0}
        return int(survives["disks"] if survives["nodes"] is None else survives["nodes"])

    def naming(self, names: Sequence[str]) -> list[str]:
        """Returns the kinds of the problems that have a cure and one of these names."""
        cured = (problem for problem in self.problems if (problem.get("advice") or {}).get("cure"))
        return [problem["kind"] for problem in cured if any(name in json.dumps(problem) for name in names)]


class Watch:
    """Requests the status again and again, from `__enter__` until `__exit__`."""

    def __init__(self, store: Cairn) -> None:
        self.store = store
        self.samples = [Sample.take(store)]
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.poll, daemon=True)

    def __enter__(self) -> Self:
        self.thread.start()
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        self.stopping.set()
        if failure is None:
            self.thread.join()

    def poll(self) -> None:
        while not self.stopping.wait(POLL_INTERVAL_SECONDS):
            self.samples.append(Sample.take(self.store))

    def between(self, start: float, end: float = float("inf")) -> list[Sample]:
        return [sample for sample in self.samples if start <= sample.requested and sample.received <= end]


def successions(samples: Sequence[Sample]) -> dict[int, list[str]]:
    """Returns the leaders that each group has had, in their order."""
    seen = [leaders(sample.status) for sample in samples]
    groups = sorted({group for led in seen for group in led})
    return {
        group: [name for name, _ in itertools.groupby(led[group] for led in seen if group in led)] for group in groups
    }


def elections(samples: Sequence[Sample]) -> int:
    """Returns the number of terms that all groups together have begun since the first sample."""
    seen = [terms(sample.status) for sample in samples]
    return sum(max(later.get(group, 0) for later in seen) - first for group, first in seen[0].items())
