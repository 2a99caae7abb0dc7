"""History of the writes to each key, by which every read is judged, and the load that produces it."""

import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Self

from linearizability import ABSENT, UNKNOWN, Timeline
from s3 import KIB, MIB, Gateway, Response, body, number_of
from waiting import wait_until

# Objects in the metadata, in one stripe, and in two stripes.
SIZES = (200, 4 * KIB, 40 * KIB, 40 * KIB, 300 * KIB, 300 * KIB, 5 * MIB)
KEYS_PER_CLIENT = 16
# Share of the overwrites that go to a new key instead, so that the old object stays until the final check.
KEPT_SHARE = 0.1
THREADS = 4


def in_parallel[Item, Result](
    work: Callable[[Item], Result], items: Iterable[Item], threads: int = THREADS
) -> list[Result]:
    with ThreadPoolExecutor(threads) as pool:
        return list(pool.map(work, items))


@dataclass
class Write:
    """PUT of `size` bytes, or DELETE if that is None."""

    size: int | None
    outcome: str = "unknown"


@dataclass
class Key:
    """Key that one client writes, and any client reads. A write with an unknown outcome is its last one."""

    name: str
    writes: list[Write] = field(default_factory=lambda: [Write(None, "ok")])
    # Number of the newest write that was acknowledged or read. No later read may return an older one.
    newest_seen: int = 0


class History:
    """Sends requests through all gateways, and records their outcomes and every violation."""

    def __init__(self, gateways: Sequence[Gateway]) -> None:
        self.gateways = gateways
        self.keys: list[Key] = []
        self.outcomes: Counter[str] = Counter()
        self.violations: list[str] = []
        self.timeline = Timeline()
        self.lock = threading.Lock()

    def __str__(self) -> str:
        writes = ", ".join(f"{self.outcomes[outcome]:,} {outcome}" for outcome in ("ok", "refused", "unknown"))
        return f"writes: {writes}; {self.outcomes['read']:,} reads verified; {len(self.violations)} violations"

    def new_key(self) -> Key:
        with self.lock:
            self.keys.append(Key(f"{len(self.keys) % 16:x}/{len(self.keys)}"))
            return self.keys[-1]

    def write(self, key: Key, size: int | None) -> Response:
        write, number, gateway = Write(size), len(key.writes), random.choice(self.gateways)
        key.writes.append(write)
        if size is None:
            method, value, content = "DELETE", ABSENT, b""
        else:
            method, value, content = "PUT", str(number), body(key.name, number, size)
        start_ns = time.monotonic_ns()
        response = gateway.request(method, key.name, content)
        self.timeline.add_write(key.name, start_ns, response, method=method, value=value)
        with self.lock:
            write.outcome = response.outcome
            self.outcomes[response.outcome] += 1
            if response.outcome == "ok":
                key.newest_seen = number
            elif response.outcome == "refused" and key.newest_seen == number:
                self.violations.append(f"{key.name}: write {number} was read, and then refused")
        return response

    def read(self, key: Key) -> Response:
        oldest, start_ns = key.newest_seen, time.monotonic_ns()
        response = random.choice(self.gateways).request("GET", key.name)
        self.timeline.add_read(key.name, start_ns, response)
        if response.status not in (200, 404):
            return response
        found = number_of(key.name, response.content) if response.status == 200 else None
        with self.lock:
            self.outcomes["read"] += 1
            possible = [
                number
                for number, write in enumerate(key.writes[oldest:], oldest)
                if write.outcome != "refused" and (write.size is None if response.status == 404 else number == found)
            ]
            if possible:
                key.newest_seen = max(key.newest_seen, possible[0])
            else:
                seen = "404" if response.status == 404 else "wrong bytes" if found is None else f"write {found}"
                expected = f"from write {oldest} on: {key.writes[oldest:]}"
                self.violations.append(f"{time.strftime('%T')} {key.name}: read {seen}, expected one {expected}")
        return response

    def allow_loss(self, keys: Iterable[Key]) -> None:
        """Permits objects that were written once to be missing from now on, as after a restore."""
        for key in keys:
            key.newest_seen = 0
            self.timeline.add_write(key.name, time.monotonic_ns(), Response(UNKNOWN), method="RESTORE", value=ABSENT)

    def store(self, count: int, size: int) -> list[Key]:
        """Writes `count` new objects. Repeats failed writes under other keys, as an application would."""

        def attempt() -> Key | None:
            key = self.new_key()
            return key if self.write(key, size).outcome == "ok" else None

        return in_parallel(lambda _: wait_until(attempt, "a write succeeds", timeout_seconds=90), range(count))

    def verify(self) -> None:
        """Reads every key and the listing, while nothing is written. Fails if any read was ever wrong."""

        def size_of(key: Key) -> int | None:
            def attempt() -> Response | None:
                response = self.read(key)
                return response if response.status in (200, 404) else None

            response = wait_until(attempt, f"{key.name} can be read", timeout_seconds=60)
            return len(response.content) if response.status == 200 else None

        assert self.outcomes["ok"] > 0, "no write was acknowledged"
        sizes = dict(zip((key.name for key in self.keys), in_parallel(size_of, self.keys), strict=True))
        assert not self.violations, "\n".join([str(self), *self.violations[:10]])
        stored = {(name, size) for name, size in sizes.items() if size is not None}
        for gateway in self.gateways:
            listed = list(gateway.listing())
            assert listed == sorted(stored), f"the listing differs from the reads: {list(stored ^ set(listed))[:10]}"


class Load:
    """Clients that write their own keys and read everybody's, from `__enter__` until `__exit__`."""

    def __init__(
        self,
        history: History,
        seed: int,
        *,
        clients: int = 6,
        sizes: Sequence[int] = SIZES,
        pause_seconds: float = 0.03,
        kept_share: float = KEPT_SHARE,
    ) -> None:
        self.history, self.sizes, self.pause_seconds = history, sizes, pause_seconds
        self.kept_share = kept_share
        self.keys = [[history.new_key() for _ in range(KEYS_PER_CLIENT)] for _ in range(clients)]
        # Seconds that requests took, by method. A failed request counts as infinitely slow.
        self.latencies: dict[str, list[float]] = {"GET": [], "PUT": []}
        self.stopping = threading.Event()
        self.pool = ThreadPoolExecutor(clients)
        self.seed = seed

    def __enter__(self) -> Self:
        self.clients = [self.pool.submit(self.run, number) for number in range(len(self.keys))]
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        self.stopping.set()
        self.pool.shutdown()
        for client in self.clients:
            client.result()

    def wait_for_writes(self, count: int) -> None:
        goal = self.history.outcomes["ok"] + count
        wait_until(lambda: self.history.outcomes["ok"] >= goal, "writes succeed again", timeout_seconds=120)

    def take_p99(self) -> dict[str, float]:
        """Returns the 99th percentiles since the previous call."""
        taken, self.latencies = self.latencies, {"GET": [], "PUT": []}
        return {method: sorted(times)[len(times) * 99 // 100] for method, times in taken.items() if times}

    def run(self, number: int) -> None:
        chance, own = random.Random(f"{self.seed}/{number}"), self.keys[number]
        while not self.stopping.wait(self.pause_seconds):
            method, slot = chance.choices(("GET", "PUT", "DELETE"), (5, 4, 1))[0], chance.randrange(len(own))
            start = time.monotonic()
            if method == "GET":
                is_ok = self.history.read(chance.choice(chance.choice(self.keys))).status in (200, 404)
            else:
                if chance.random() < self.kept_share or own[slot].writes[-1].outcome == "unknown":
                    own[slot] = self.history.new_key()
                size = chance.choice(self.sizes) if method == "PUT" else None
                is_ok = self.history.write(own[slot], size).outcome == "ok"
            if method in self.latencies:
                self.latencies[method].append(time.monotonic() - start if is_ok else float("inf"))
