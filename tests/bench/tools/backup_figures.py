"""The figures of `backups`. Each yields its lines, and whether they meet the goal."""

import contextlib
import dataclasses
import os
import random
import re
import statistics
import subprocess
import threading
import time
from argparse import Namespace
from collections import defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path

from backup_stores import (
    CLUSTER,
    SERVER,
    Object,
    begin_backup,
    check,
    finish_restore,
    name_destination,
    objects_of,
    rclone_sync,
    replacement,
    running,
    start,
    wait_for_point,
    wait_for_work,
    write,
)
from cluster import Cluster
from s3 import KIB, MIB

Lines = Iterator[tuple[str, bool]]
# Numbers of objects by size.
MIXED = {8 * KIB: 10_000, 128 * KIB: 4_000, MIB: 974, 8 * MIB: 190, 64 * MIB: 32}
MOSTLY_SMALL = {8 * KIB: 100_000, 128 * KIB: 1_000, MIB: 100}
SMALL_AND_BLOBS = {4 * KIB: 300_000, 32 * KIB: 100_000}
SENT_SHARE_MAX = 0.03
MEMORY_RATIO_MAX = 1.3
RESTORE_COMMAND = "`cairn restore`"
# `CACHE_LEN` of crates/backup/src/archive/tree/nodes.rs. Each volume of rows adds a window to that cache, so only a
# store with gigabytes of rows fills it. A ratio does not suit a process that is smaller than its cache.
RESTORE_CACHE_MIB = 32
# Part of the objects that the smaller store has. With fewer, its backup and restore end before their fixed buffers are
# full, and the ratio would show those instead of a growth with the store.
SMALLER_STORE_SHARE = 1 / 4
# The smallest caches that the metadata can have, which the smaller store already fills.
SMALL_CACHES = dataclasses.replace(CLUSTER, meta_nodes=1, settings={"meta.memory_bytes": 32 * MIB})
# By default, freed pages stay resident for seconds. Their peak depends on the speed and the duration of the work, and
# would hide what a process holds.
NO_FREED_PAGES = {"MIMALLOC_PURGE_DELAY": "0"}
SAMPLE_INTERVAL_SECONDS = 0.02


def timed(work: Callable[[], object]) -> float:
    # Otherwise the work would compete with the write-back of earlier steps.
    os.sync()
    started = time.monotonic()
    work()
    return time.monotonic() - started


def turn_of_cairn(source: Cluster, destination: Cluster, objects: list[Object]) -> dict[str, float]:
    os.sync()
    begin_backup(source, destination)
    started = time.monotonic()
    wait_for_point(source, destination)
    seconds = {"backup": time.monotonic() - started}

    def is_read_back() -> bool:
        time.sleep(0.5)
        return bool(source.admin("status", exit_codes=(0, 2))["full_backup"]["verified_ms"])

    wait_for_work(source, is_read_back, "the backup is read back")
    seconds["read-back"] = time.monotonic() - started - seconds["backup"]
    source.kill(source.names())
    with replacement(source, destination) as store:
        seconds["restore"] = timed(lambda: (store.restore(), finish_restore(store, objects[0])))
        check(store, objects)
    return seconds


def turn_of_rclone(source: Cluster, destination: Cluster, objects: list[Object]) -> dict[str, float]:
    seconds = {"backup": timed(lambda: rclone_sync(source, destination))}
    source.kill(source.names())
    with running(CLUSTER) as store:
        seconds["restore"] = timed(lambda: rclone_sync(destination, store))
        check(store, objects)
    return seconds


def speed(options: Namespace) -> Lines:
    objects = objects_of(MIXED, options.scale)
    mib = sum(one.size for one in objects) / MIB
    turns = [("Cairn", turn_of_cairn), ("rclone", turn_of_rclone)]
    seconds: dict[tuple[str, str], list[float]] = defaultdict(list)
    with running(CLUSTER) as source:
        write(source, objects)
        for number in range(options.rounds):
            for tool, turn in reversed(turns) if number % 2 else turns:
                source.variables = {}
                start(source)
                with running(SERVER) as destination:
                    times = turn(source, destination, objects)
                for step, taken in times.items():
                    seconds[tool, step].append(taken)
                steps = ", ".join(f"{step} {taken:.1f} s" for step, taken in times.items())
                yield f"round {number + 1}, {tool}: {steps}", True
    medians = {row: statistics.median(times) for row, times in seconds.items()}
    for step in ("backup", "restore"):
        own, other = medians["Cairn", step], medians["rclone", step]
        rates = f"{mib / own:.0f} MiB/s, rclone {mib / other:.0f} MiB/s"
        yield f"{step} of {len(objects):,} objects, {mib:,.0f} MiB: {rates}: {other / own:.2f} × (goal 1)", own <= other
    yield f"the read-back after a backup takes {medians['Cairn', 'read-back']:.1f} s", True


def increment(options: Namespace) -> Lines:
    objects = objects_of(MOSTLY_SMALL, options.scale)
    changed = []
    for size in MOSTLY_SMALL:
        alike = [one._replace(generation=1) for one in objects if one.size == size]
        changed += random.sample(alike, round(len(alike) / 100))
    changed_share = sum(one.size for one in changed) / sum(one.size for one in objects)
    for name, shape in (("a cluster", CLUSTER), ("one server", SERVER)):
        with running(SERVER) as destination, running(shape) as source:
            name_destination(source, destination, CAIRN_BACKUP_VERIFY_PERIOD="0")
            source.kill(source.names())
            start(source)
            received = []
            for batch in (objects, changed):
                write(source, batch)
                source.admin("backup", "now", "--wait")
                received.append(destination.metric(destination.names(), "cairn_http_received_bytes_total"))
        first, second = received[0], received[1] - received[0]
        assert second >= sum(one.size for one in changed), f"the second backup has sent only {second:.0f} bytes"
        change = f"{len(changed):,} of {len(objects):,} objects have changed, {changed_share:.2%} of the bytes"
        sent = f"the backups send {first / MIB:,.1f} and {second / MIB:,.1f} MiB"
        yield f"{name}: {change}; {sent}: {second / first:.2%} (goal 3%)", second <= SENT_SHARE_MAX * first


@contextlib.contextmanager
def sampling(peaks: dict[str, float], name: str, pid: Callable[[], int | None]) -> Iterator[None]:
    """Keeps the largest anonymous memory of a process in `peaks`, in MiB. That leaves out the pages of its program."""

    def sample() -> None:
        while not is_over.wait(SAMPLE_INTERVAL_SECONDS):
            # The process may not have started yet, or may have ended.
            with contextlib.suppress(OSError):
                for kib in re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid()}/status").read_text()):
                    peaks[name] = max(peaks.get(name, 0), int(kib) / KIB)

    is_over = threading.Event()
    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def peaks_of(source: Cluster, objects: list[Object]) -> dict[str, float]:
    """Backs all objects up to a new destination, and restores them. Each measured process is a new one."""
    peaks: dict[str, float] = {}
    with running(SERVER) as destination:
        begin_backup(source, destination, CAIRN_BACKUP_VERIFY_PERIOD="0", **NO_FREED_PAGES)
        with sampling(peaks, "the node that backs up", lambda: source.process("meta-1")["pid"]):
            wait_for_point(source, destination)
        source.kill(source.names())
        source.variables = {}
        with replacement(source, destination, **NO_FREED_PAGES) as store:
            command, environment = store.restore_command(), store.environment_of("meta-1")
            with (
                subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL) as process,
                sampling(peaks, RESTORE_COMMAND, lambda: process.pid),
            ):
                assert process.wait() == 0, "`cairn restore` has failed"
            with sampling(peaks, "the node that restores", lambda: store.process("meta-1")["pid"]):
                finish_restore(store, objects[0])
            check(store, objects)
    return peaks


def memory(options: Namespace) -> Lines:
    objects = objects_of(SMALL_AND_BLOBS, options.scale)
    count = int(len(objects) * SMALLER_STORE_SHARE)
    with running(SMALL_CACHES) as source:
        write(source, objects[:count])
        few = peaks_of(source, objects[:count])
        start(source)
        write(source, objects[count:])
        many = peaks_of(source, objects)
    for name, peak in few.items():
        figures = f"{peak:.0f} MiB with {count:,} objects, {many[name]:.0f} MiB with {len(objects):,}"
        if name == RESTORE_COMMAND:
            growth = many[name] - peak
            yield f"{name}: {figures}: {growth:+.0f} MiB (goal {RESTORE_CACHE_MIB})", growth <= RESTORE_CACHE_MIB
        else:
            ratio = many[name] / peak
            yield f"{name}: {figures}: {ratio:.2f} × (goal {MEMORY_RATIO_MAX})", ratio <= MEMORY_RATIO_MAX
