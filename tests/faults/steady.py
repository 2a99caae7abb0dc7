"""Requests at a fixed rate on several buckets, which a stall of one bucket does not slow down."""

import itertools
import math
import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from typing import Self

from history import History, Key
from s3 import KIB, MIB, Gateway, Response
from waiting import wait_until

# Each 40 requests have one PUT and one GET of each entry, so that all phases of a run have the same mix.
SIZES = (*[4 * KIB] * 6, *[64 * KIB] * 5, *[300 * KIB] * 4, *[MIB] * 3, 2 * MIB, 8 * MIB)
# One for each data group of a new cluster.
BUCKETS = 8
# Enough for all requests that are due until the client's timeout.
THREADS_MAX = 1024


@dataclass(frozen=True)
class Request:
    """Request that has ended. Its time counts from the instant at which it was due."""

    due: float
    seconds: float
    # Empty after a success.
    error: str


@dataclass(frozen=True)
class Figures:
    """Summary of requests."""

    count: int
    longest_seconds: float
    p99_seconds: float
    errors: Counter[str]

    @classmethod
    def of(cls, requests: Sequence[Request]) -> Self:
        times = sorted(request.seconds for request in requests) or [math.nan]
        errors = Counter(request.error for request in requests if request.error)
        return cls(len(requests), times[-1], times[len(times) * 99 // 100], errors)

    def __str__(self) -> str:
        kinds = ", ".join(f"{count} × {error}" for error, count in self.errors.most_common())
        errors = f"{self.errors.total()} errors ({kinds})" if kinds else "no error"
        return f"longest request {self.longest_seconds:.1f} s, {errors} in {self.count:,} requests"


def error_of(method: str, response: Response) -> str:
    code = response.content.partition(b"<Code>")[2].partition(b"<")[0].decode() if response.status >= 300 else ""
    return "" if response.outcome == "ok" else f"{method} {response.status} {response.reason or code}".rstrip()


def create_buckets(gateways: Callable[[str], Sequence[Gateway]], count: int = BUCKETS) -> list[History]:
    """Returns the histories of new buckets, whose clients share one connection per thread and gateway."""
    clients = gateways("")
    histories = [History([client.for_bucket(f"steady-{number}") for client in clients]) for number in range(count)]
    for history in histories:

        def exists(history: History = history) -> bool:
            return history.gateways[0].request("PUT").status in (200, 409)

        wait_until(exists, "the bucket exists", timeout_seconds=60)
    return histories


class SteadyLoad:
    """PUTs of new keys and GETs of acknowledged ones without retries, from `__enter__` until `__exit__`."""

    def __init__(self, histories: Sequence[History], seed: int, rate: float, sizes: Sequence[int] = SIZES) -> None:
        self.histories, self.sizes, self.rate = histories, sizes, rate
        self.chance = random.Random(seed)
        self.stored: dict[int, list[tuple[History, Key]]] = {size: [] for size in sizes}
        self.requests: list[Future[Request]] = []
        self.stopping = threading.Event()
        self.pool = ThreadPoolExecutor(THREADS_MAX)
        self.scheduler = threading.Thread(target=self.schedule, daemon=True)

    def __enter__(self) -> Self:
        # Each size and each bucket has an object from the start.
        sizes, count = itertools.cycle(self.stored), max(len(self.stored), len(self.histories))
        for history, size in itertools.islice(zip(itertools.cycle(self.histories), sizes), count):
            self.stored[size].append((history, history.store(1, size)[0]))
        self.scheduler.start()
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        self.stopping.set()
        self.scheduler.join()
        self.pool.shutdown(wait=failure is None, cancel_futures=failure is not None)

    def due(self, start: float, end: float = math.inf) -> Figures:
        """Summarizes the requests that were due between two instants. Call it after the load has ended."""
        requests = (future.result() for future in self.requests)
        return Figures.of([request for request in requests if start <= request.due < end])

    def ended(self, start: float, end: float = math.inf) -> Figures:
        """Summarizes the requests that have ended between two instants."""
        requests = (future.result() for future in self.requests)
        return Figures.of([request for request in requests if start <= request.due + request.seconds < end])

    def mix(self) -> Iterator[tuple[str, int]]:
        deck = list(itertools.product(("PUT", "GET"), self.sizes))
        while True:
            self.chance.shuffle(deck)
            yield from deck

    def schedule(self) -> None:
        start = time.monotonic()
        for number, (method, size) in enumerate(self.mix()):
            due = start + number / self.rate
            if self.stopping.wait(max(0, due - time.monotonic())):
                return
            self.requests.append(self.pool.submit(self.send, due, method, size))

    def send(self, due: float, method: str, size: int) -> Request:
        if method == "GET":
            history, key = random.choice(self.stored[size])
            response = history.read(key)
        else:
            history = random.choice(self.histories)
            key = history.new_key()
            response = history.write(key, size)
            if response.outcome == "ok":
                self.stored[size].append((history, key))
        return Request(due, time.monotonic() - due, error_of(method, response))
