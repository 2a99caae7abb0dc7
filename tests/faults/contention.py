"""Keys that all clients write at once. Only a search for an order can judge their histories."""

import hashlib
import itertools
import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from cluster import Shape
from crashes import ONE_DATA_GROUP, POWER_FAULTS, PROCESS_FAULTS, cut_power, disturb_process
from disks import can_mount
from history import Load, in_parallel
from linearizability import ABSENT, UNKNOWN, Timeline
from s3 import KIB, Gateway, Response, body, number_of
from scenario import Run, check_all
from waiting import wait_until

BUCKET = "contended"
CLIENTS = 8
KEYS = 2
WRITES = ("PUT", "COPY", "RENAME", "DELETE")
SIZES = (200, 40 * KIB)
PAUSE_SECONDS = 0.01
# A key is retired at either limit, because the search is exponential in the number of unknown outcomes.
OPERATIONS_PER_KEY_MAX = 200
UNKNOWN_PER_KEY_MAX = 3


@dataclass(frozen=True)
class Condition:
    """Headers of a write, and the value that they require."""

    headers: dict[str, str]
    expected: str | None


UNCONDITIONAL = Condition({}, None)


def if_unchanged(key: str, method: str, seen: Response) -> Condition:
    if seen.status == 200:
        etag = hashlib.md5(seen.content).hexdigest()
        return Condition({"If-Match": f'"{etag}"'}, str(number_of(key, seen.content)))
    return UNCONDITIONAL if method == "DELETE" else Condition({"If-None-Match": "*"}, ABSENT)


class Contenders:
    """Clients that read a key and then write it, in half of the cases only if it has not changed."""

    def __init__(self, gateways: list[Gateway], timeline: Timeline) -> None:
        self.gateways, self.timeline = gateways, timeline
        self.numbers = itertools.count()
        self.current = [f"shared/{slot}" for slot in range(KEYS)]
        self.keys = list(self.current)
        self.lock, self.stopping = threading.Lock(), threading.Event()

    def run(self, chance: random.Random) -> None:
        while not self.stopping.wait(PAUSE_SECONDS):
            key, method = self.key_in(chance.randrange(KEYS)), chance.choice(WRITES)
            self.update(key, method, chance.choice(SIZES), is_conditional=chance.random() < 0.5)

    def key_in(self, slot: int) -> str:
        with self.lock:
            operations = self.timeline.operations[self.current[slot]]
            unknown = sum(operation.status == UNKNOWN for operation in operations)
            if len(operations) >= OPERATIONS_PER_KEY_MAX or unknown >= UNKNOWN_PER_KEY_MAX:
                self.current[slot] = f"shared/{len(self.keys)}"
                self.keys.append(self.current[slot])
            return self.current[slot]

    def read(self, key: str) -> Response:
        start_ns = time.monotonic_ns()
        response = random.choice(self.gateways).request("GET", key)
        self.timeline.add_read(key, start_ns, response)
        return response

    def update(self, key: str, method: str, size: int, *, is_conditional: bool) -> None:
        number, request = next(self.numbers), random.choice(self.gateways).request
        source, content = f"sources/{number}", body(key, number, size)
        # The source is written before the read, or else these writes would lose nearly every race.
        if method in ("COPY", "RENAME") and request("PUT", source, content).status != 200:
            return
        seen = self.read(key)
        condition = if_unchanged(key, method, seen) if is_conditional else UNCONDITIONAL
        headers, start_ns = condition.headers, time.monotonic_ns()
        if method == "COPY":
            response = request("PUT", key, headers=headers | {"x-amz-copy-source": f"{BUCKET}/{source}"})
            # A slow copy sends its status before its result.
            if response.status == 200 and b"<CopyObjectResult" not in response.content:
                response = Response(UNKNOWN)
        elif method == "RENAME":
            response = request("PUT", key, query="?renameObject", headers=headers | {"x-amz-rename-source": source})
        else:
            response = request(method, key, content if method == "PUT" else b"", headers=headers)
        value = ABSENT if method == "DELETE" else str(number)
        self.timeline.add_write(key, start_ns, response, method=method, value=value, expected=condition.expected)
        if method == "COPY":
            # The copy shares the shards of its source, and must outlive it.
            request("DELETE", source)

    def read_all(self) -> None:
        def read(key: str) -> None:
            wait_until(lambda: self.read(key).status in (200, 404), f"{key} can be read", timeout_seconds=60)

        in_parallel(read, self.keys)

    def report(self, run: Run) -> None:
        """Reports the writes with If-Match. Each kind must have both won and lost a race."""
        operations = (operation for key in self.keys for operation in self.timeline.operations[key])
        counts = Counter((one.method, one.status // 100) for one in operations if one.expected not in (None, ABSENT))
        for method in WRITES:
            won, lost, unknown = (counts[method, status_class] for status_class in (2, 4, UNKNOWN))
            run.report(
                f"{method} with If-Match: {won:,} won, {lost:,} lost, {unknown} unknown", is_met=min(won, lost) > 0
            )


def contended_keys(run: Run) -> None:
    """100 kills, pauses and power cuts while 8 clients race to write, copy to, rename to and delete 2 keys"""
    with run.cluster(Shape(settings=ONE_DATA_GROUP)) as (cluster, history):
        gateways = cluster.gateways(BUCKET)
        wait_until(lambda: gateways[0].request("PUT").status in (200, 409), "the bucket exists", timeout_seconds=60)
        contenders = Contenders(gateways, history.timeline)
        with Load(history, run.seed, clients=1, sizes=SIZES) as load, ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(contenders.run, random.Random(f"{run.seed}/{n}")) for n in range(CLIENTS)]
            try:
                for fault in run.schedule(PROCESS_FAULTS + (POWER_FAULTS if can_mount() else []), run.scaled(100)):
                    load.wait_for_writes(10)
                    (cut_power if fault in POWER_FAULTS else disturb_process)(run, cluster, fault)
            finally:
                contenders.stopping.set()
        for client in clients:
            client.result()
        check_all(cluster, history)
        contenders.read_all()
        contenders.report(run)
