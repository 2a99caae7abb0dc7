"""Measures a cluster on 16 hard disks at 8+4: seeks and bytes per operation, and the rates of scrub and rebuild.

Sixteen disks at full speed move 2.4 GB/s, which a small machine cannot simulate. So scrub and rebuild run in slow
motion: seeks and transfers take `--slowdown` times as long, and the rates are those of the disks' own time.

The exit code is 0 only if every goal is met.
"""

import argparse
import contextlib
import random
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from cluster import Cluster, Shape
from hard_disk import BYTES_PER_SECOND, HardDisk, Work
from s3 import GIB, KIB, MIB, body
from waiting import wait_until

NODES, DISKS_PER_NODE = 8, 2
SAMPLE_COUNT, READ_COUNT = 300, 2000
IDLE_SECONDS = 10
TIMEOUT_SECONDS = 3600
# Lowest rates, as parts of what one disk transfers in its share. That of a rebuild is lower, because its sources read
# through the shards of other placement groups.
SCRUB_GOAL, REBUILD_GOAL = 0.5, 0.4


@dataclass
class Measurement:
    seconds: float = 0
    busiest_seconds: float = 0
    work: Work = field(default_factory=Work)


class Bench:
    """The steps of a run, which print their figures."""

    def __init__(self, cluster: Cluster, arguments: argparse.Namespace) -> None:
        self.cluster, self.size, self.share = cluster, arguments.kib * KIB, arguments.share
        self.gateway, self.nodes = cluster.gateways()[0], cluster.names("storage")
        self.disks: list[HardDisk] = [disk for name in self.nodes for disk in cluster.disks[name]]
        self.keys = [f"photos/{number:08}" for number in range(arguments.objects)]
        self.random = random.Random(1)
        self.slowdown, self.missed = arguments.slowdown, 0

    def put(self, key: str) -> None:
        response = self.gateway.request("PUT", key, body(key, 0, self.size))
        assert response.status == 200, response

    def get(self, key: str) -> None:
        assert self.gateway.request("GET", key).content == body(key, 0, self.size), f"{key} is not readable"

    def delete(self, key: str) -> None:
        assert self.gateway.request("DELETE", key).status == 204

    def metric(self, name: str) -> float:
        return self.cluster.metric(self.nodes, name)

    def wait_until(self, condition: Callable[[], object], description: str) -> None:
        wait_until(condition, description, timeout_seconds=TIMEOUT_SECONDS, interval_seconds=0.25)

    def pace(self, slowdown: float) -> None:
        for disk in self.disks:
            disk.counters.slowdown = slowdown

    def work(self) -> Work:
        return sum((disk.work() for disk in self.disks), Work())

    def is_quiet(self) -> bool:
        before = self.work()
        time.sleep(IDLE_SECONDS)
        return (self.work() - before).seconds < 0.02 * IDLE_SECONDS * len(self.disks)

    def drop_caches(self) -> None:
        for disk in self.disks:
            disk.drop_cache()

    @contextlib.contextmanager
    def measured(self, name: str, count: float) -> Iterator[Measurement]:
        """Prints the work of all disks during the block, divided by `count`."""
        result = Measurement()
        before, start = [disk.work() for disk in self.disks], time.monotonic()
        yield result
        result.seconds = time.monotonic() - start
        works = [disk.work() - earlier for disk, earlier in zip(self.disks, before, strict=True)]
        result.busiest_seconds = max(work.seconds for work in works)
        work = result.work = sum(works, Work())
        figures = work.read_seeks, work.write_seeks, work.read_bytes / KIB, work.written_bytes / KIB
        print(f"{name:<34}", *(f"{figure / count:>12.2f}" for figure in figures), f"{result.seconds:>12.1f}")

    def judge(self, text: str, *, is_met: bool) -> None:
        print(f"  {'met' if is_met else 'MISSED'}: {text}")
        self.missed += not is_met

    def judge_rate(self, name: str, disk_bytes: float, useful_bytes: float, result: Measurement, goal: float) -> None:
        seconds = result.seconds / self.slowdown
        rate, allowed = disk_bytes / seconds, BYTES_PER_SECOND * self.share / 100
        text = f"{name} of a disk at {rate / 1e6:.1f} MB/s, {rate / allowed:.2f} of one disk's share (goal: {goal})"
        self.judge(text, is_met=rate >= allowed * goal)
        busy, busiest = result.work.seconds / seconds / len(self.disks), result.busiest_seconds / seconds
        useful = useful_bytes / BYTES_PER_SECOND / result.work.seconds
        print(
            f"  disks were busy {busy:.0%} of the time (at most {busiest:.0%}); needed bytes took {useful:.0%} of that"
        )

    @contextlib.contextmanager
    def used_by_a_client(self) -> Iterator[None]:
        """Slows the disks down, and keeps reading cached objects: the share holds only on disks that clients use."""
        keys, ended = self.random.sample(self.keys, 40), threading.Event()
        in_parallel(self.get, keys * 3)

        def read() -> None:
            while not ended.wait(0.3):
                for key in keys:
                    self.get(key)

        with ThreadPoolExecutor(1) as pool:
            reader = pool.submit(read)
            self.pace(self.slowdown)
            try:
                yield
            finally:
                self.pace(1)
                ended.set()
            reader.result()

    def fill(self) -> None:
        in_parallel(self.put, self.keys)
        self.cluster.wait_until_whole()
        self.cluster.admin("repair", "share", str(self.share))
        self.cluster.admin("rebalance", "pause")
        self.pace(1)
        stored = self.metric("cairn_disk_live_bytes")
        print(f"{stored / len(self.disks) / MIB:.0f} MiB a disk, {stored / len(self.keys) / self.size:.2f} a byte")
        columns = "read seeks", "write seeks", "KiB read", "KiB written", "seconds"
        print(f"{'':<34}", *(f"{column:>12}" for column in columns))

    def restart(self) -> None:
        self.cluster.kill(self.nodes)
        in_parallel(HardDisk.remount, self.disks)
        with self.measured("start after a kill, per disk", len(self.disks)):
            self.cluster.start(self.nodes)
            self.cluster.wait_until_ready(self.nodes)
        self.cluster.wait_until_healthy()

    def idle(self) -> None:
        # After a mount, ext4 reads its bitmaps.
        time.sleep(IDLE_SECONDS)
        with self.measured("idle, per disk and second", len(self.disks) * IDLE_SECONDS):
            time.sleep(IDLE_SECONDS)

    def reads(self) -> None:
        keys = self.random.sample(self.keys, SAMPLE_COUNT + READ_COUNT)
        self.drop_caches()
        with self.measured("cold GET, the first ones", SAMPLE_COUNT):
            in_parallel(self.get, keys[:SAMPLE_COUNT], 2)
        self.drop_caches()
        with self.measured("cold GET, index in memory", READ_COUNT) as result:
            in_parallel(self.get, keys[SAMPLE_COUNT:], 4)
        # The count includes the health checks of that time, so it has no meaning beyond one decimal place.
        reads = round(result.work.read_seeks / READ_COUNT, 1)
        self.judge(f"{reads} disk reads for a cold GET (goal: 2)", is_met=reads <= 2)

    def writes(self) -> None:
        keys = [f"later/{number:08}" for number in range(SAMPLE_COUNT)]
        with self.measured("PUT, 16 clients", len(keys)):
            in_parallel(self.put, keys)
        self.keys += keys

    def scrub(self) -> None:
        self.drop_caches()
        before = self.metric("cairn_disk_scrubbed_bytes_total")
        with self.used_by_a_client(), self.measured("scrub, per object", len(self.keys)) as result:
            self.cluster.admin("scrub", "start", "--wait")
        scrubbed = self.metric("cairn_disk_scrubbed_bytes_total") - before
        self.judge_rate("scrub", scrubbed / len(self.disks), scrubbed, result, SCRUB_GOAL)

    def rebuild(self) -> None:
        names = "cairn_repair_read_bytes_total", "cairn_repair_written_bytes_total"
        self.cluster.admin("repair", "pause")
        self.disks.pop().shut_down()
        self.wait_until(lambda: self.metric("cairn_disk_in_service") == len(self.disks), "the disk has failed")
        lost = wait_until(lambda: self.cluster.census()["under_replicated_versions"], "the census shows the loss")
        before = [self.metric(name) for name in names]
        goal = self.metric("cairn_repair_rebuilt_shards_total") + lost
        self.drop_caches()
        with self.used_by_a_client(), self.measured("rebuild, per shard", lost) as result:
            self.cluster.admin("repair", "resume")
            self.wait_until(lambda: self.metric("cairn_repair_rebuilt_shards_total") >= goal, "all is rebuilt")
        read, written = (self.metric(name) - earlier for name, earlier in zip(names, before, strict=True))
        self.judge_rate("rebuild", written, read + written, result, REBUILD_GOAL)
        self.cluster.wait_until_whole()

    def deletions(self) -> None:
        """Deletes a random tenth, and waits until the disks are quiet again."""
        keys, live = self.random.sample(self.keys, len(self.keys) // 10), self.metric("cairn_disk_live_bytes")
        self.drop_caches()
        with self.measured("DELETE of a random tenth", len(keys)):
            in_parallel(self.delete, keys)
            self.wait_until(lambda: self.metric("cairn_disk_live_bytes") < 0.92 * live, "the shards are removed")
            self.wait_until(self.is_quiet, "the disks are quiet")
        print(f"  {self.metric('cairn_disk_removed_bytes') / (live / 10):.0%} of that space waits for compaction")
        self.keys = sorted(set(self.keys) - set(keys))


STEPS = ("idle", "reads", "writes", "scrub", "rebuild", "deletions")


def in_parallel(action: Callable, items: Sequence, clients: int = 16) -> None:
    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(action, items))


def main() -> None:
    parser = argparse.ArgumentParser(prog="make scale ARGS='disks ...'", description=__doc__)
    parser.add_argument("--objects", type=int, default=20_000, help="number of objects, at least 2300 [20000]")
    parser.add_argument("--kib", type=int, default=100, help="size of an object [100]")
    parser.add_argument("--share", type=int, default=30, help="repair's share in percent [30]")
    parser.add_argument("--slowdown", type=float, default=5, help="slow motion of scrub and rebuild [5]")
    parser.add_argument("--set", action="append", default=[], metavar="SECTION.KEY=VALUE", help="a server setting")
    parser.add_argument("--only", nargs="+", choices=STEPS, default=STEPS, help="steps to run")
    arguments = parser.parse_args()
    settings = {"storage.read_grace_ms": 1000} | dict(setting.split("=", 1) for setting in arguments.set)
    shape = Shape(
        meta_nodes=1,
        nodes=NODES,
        disks_per_node=DISKS_PER_NODE,
        disk_bytes=64 * GIB,
        disk_type=HardDisk,
        profile="8+4",
        settings=settings,
    )
    with tempfile.TemporaryDirectory() as home, contextlib.closing(Cluster(Path(home), shape)) as cluster:
        cluster.create()
        bench = Bench(cluster, arguments)
        bench.fill()
        bench.restart()
        for step in arguments.only:
            getattr(bench, step)()
    sys.exit(1 if bench.missed else 0)


if __name__ == "__main__":
    main()
