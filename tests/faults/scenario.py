"""What all scenarios share: the seeded schedule, the count of faults, and the final check."""

import contextlib
import math
import random
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from cluster import Cluster, Shape, machines
from history import History


@dataclass(frozen=True)
class SickOptions:
    """Options of the scenario `sick`."""

    # Patterns of the names of rows; empty for all rows.
    rows: Sequence[str] = ()
    requests_per_second: float = 16
    minio: Path | None = None


class Run:
    """One run of a scenario. `scale` shrinks its rounds and amounts of data, but not its limits."""

    def __init__(self, seed: int, scale: float, sick: SickOptions) -> None:
        self.seed, self.scale, self.sick = seed, scale, sick
        self.chance = random.Random(seed)
        self.fired: Counter[str] = Counter()
        self.seen: list[str] = []
        self.missed: list[str] = []
        self.start = time.monotonic()

    def scaled(self, amount: int) -> int:
        return math.ceil(amount * self.scale)

    def expect(self, *faults: str) -> None:
        """Declares faults that must fire at least once."""
        self.fired.update(dict.fromkeys(faults, 0))

    def schedule(self, faults: list[str], rounds: int) -> list[str]:
        """Returns the faults for `rounds` rounds in a random order, each of them at least once."""
        self.expect(*faults)
        schedule = (faults * math.ceil(rounds / len(faults)))[: max(rounds, len(faults))]
        self.chance.shuffle(schedule)
        return schedule

    def fire(self, fault: str, detail: object = "") -> None:
        self.fired[fault] += 1
        print(f"  {time.monotonic() - self.start:6.1f} s  {fault} {detail}".rstrip(), flush=True)

    def report(self, text: str, *, is_met: bool = True) -> None:
        """Records a figure. A missed one fails the run, after the remaining checks."""
        self.seen.append(text if is_met else f"**missed:** {text}")
        if not is_met:
            self.missed.append(text)

    @contextlib.contextmanager
    def cluster(self, shape: Shape) -> Iterator[tuple[Cluster, History]]:
        """Starts a cluster on new `machines`. Afterwards checks its history."""
        with machines(shape) as cluster:
            cluster.create()
            history = History(cluster.gateways())
            try:
                yield cluster, history
            finally:
                # After another failure, the diagram may show its cause.
                checked = history.timeline.check(Path(f"{cluster.directory}-history.html"))
            if history.keys:
                self.report(str(history))
                self.report(f"{checked:,} operations linearizable", is_met=checked > 0)
            if self.missed:
                cluster.keep_logs()


def check_all(cluster: Cluster, history: History) -> None:
    """Checks every acknowledged byte and the listings, and then waits for a whole census."""
    history.verify()
    cluster.wait_until_whole()


Scenario = Callable[[Run], None]
