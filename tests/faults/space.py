"""Disks that run full, and the space of deleted objects."""

import contextlib
import itertools
import os
import random
import shutil
import time
from pathlib import Path

from cluster import Shape
from history import Key, in_parallel
from s3 import GIB, KIB, MIB
from scenario import Run, check_all
from waiting import wait_until

SMALL_CLUSTER = Shape(disk_bytes=512 * MIB)
CHURN_CLIENTS = 4
# Bytes of the objects that each client keeps. Their shards fill about a third of the cluster.
CHURN_LIVE_BYTES = 160 * MIB


def shard_bytes(size: int) -> int:
    """Returns the bytes on disks of an object at 4+2, where small objects are stored as 2+2."""
    return size * 2 if size <= MIB else size * 3 // 2


def fill_to_the_last_byte(path: Path) -> None:
    with path.open("wb", buffering=0) as file:
        for length in (MIB, 4 * KIB, 1):
            with contextlib.suppress(OSError):
                while True:
                    file.write(bytes(length))
                    os.fdatasync(file.fileno())


def full_disks(run: Run) -> None:
    """disks filled to the last byte, then deletes"""
    with run.cluster(SMALL_CLUSTER) as (cluster, history):
        disks = [disk for name in cluster.names("storage") for disk in cluster.disks[name]]
        disks[0].require_file_system()
        keys = [history.new_key()]
        while history.write(keys[-1], 4 * MIB).status == 200:
            keys.append(history.new_key())
        for disk in disks:
            fill_to_the_last_byte(disk.path / "other-program")
            run.fire("fill-disk", disk.path.relative_to(cluster.directory))
        refusals = [history.write(history.new_key(), 40 * KIB) for _ in range(5)]
        answers = {f"{response.status} {response.reason}" for response in refusals}
        is_clear = all(
            response.status == 503 and response.is_refused and "full" in response.reason for response in refusals
        )
        run.report(f"after {len(keys) * 4} MiB: {', '.join(answers)}", is_met=is_clear)

        start = time.monotonic()
        deletions = in_parallel(lambda key: history.write(key, None), keys[:-1:2])
        assert all(response.status == 204 for response in deletions), "a deletion failed"
        wait_until(lambda: history.write(history.new_key(), 4 * MIB).status == 200, "a write", timeout_seconds=300)
        seconds = time.monotonic() - start
        run.report(f"writes again after {seconds:.0f} s (limit 60)", is_met=seconds <= 60)
        check_all(cluster, history)


def no_inodes(run: Run) -> None:
    """a disk without free inodes"""
    with run.cluster(SMALL_CLUSTER) as (cluster, history):
        disk = cluster.disks["storage-1"][0]
        disk.require_file_system()
        junk = disk.path / "other-program"
        junk.mkdir()
        with contextlib.suppress(OSError):
            for number in itertools.count():
                (junk / str(number)).touch()
        run.fire("use-up-inodes", disk.path.relative_to(cluster.directory))
        history.store(30, 4 * MIB)

        def is_reported() -> bool:
            findings = cluster.admin("status", exit_codes=(0, 2))["findings"]
            return any(finding["kind"] == "disk-full" and "storage-1" in finding["message"] for finding in findings)

        wait_until(is_reported, "the status names the disk", timeout_seconds=30, interval_seconds=1)
        shutil.rmtree(junk)
        check_all(cluster, history)
        cluster.wait_until_healthy()
        run.report("reported as full, and healthy again by itself")


def churn(run: Run) -> None:
    """30 GiB written and deleted through a cluster of 3 GiB"""
    with run.cluster(SMALL_CLUSTER) as (cluster, history):
        disks = [disk for name in cluster.names("storage") for disk in cluster.disks[name]]
        disks[0].require_file_system()

        def client(number: int) -> tuple[int, int]:
            """Returns the bytes of the shards that are live at the end, and the number of failed writes."""
            chance = random.Random(f"{run.seed}/{number}")
            live: list[tuple[Key, int]] = []
            written = kept = failed = 0
            while written < run.scaled(30 * GIB) / CHURN_CLIENTS:
                is_large = chance.random() < 0.1
                key, size = history.new_key(), chance.randint(*((MIB, 16 * MIB) if is_large else (17 * KIB, 200 * KIB)))
                failed += history.write(key, size).status != 200
                live.append((key, size))
                written, kept = written + size, kept + size
                while kept > CHURN_LIVE_BYTES:
                    key, size = live.pop(chance.randrange(len(live)))
                    failed += history.write(key, None).status != 204
                    kept -= size
            return sum(shard_bytes(size) for _, size in live), failed

        results = in_parallel(client, range(CHURN_CLIENTS), CHURN_CLIENTS)
        live, failed = (sum(column) for column in zip(*results, strict=True))
        run.fire("write-and-delete", f"{run.scaled(30 * GIB) / GIB:.1f} GiB")
        run.report(f"{failed} requests failed", is_met=failed == 0)

        def ratio() -> float:
            return sum(disk.used_bytes() for disk in disks) / live

        with contextlib.suppress(AssertionError):
            wait_until(lambda: ratio() <= 1.3, "the space is free", timeout_seconds=180, interval_seconds=1)
        run.report(f"`df` shows {ratio():.2f} times the live shards (limit 1.3)", is_met=ratio() <= 1.3)
        check_all(cluster, history)
