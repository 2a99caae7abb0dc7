"""Scenarios that measure speed and memory. They need an otherwise idle machine."""

import os
import re
import shutil
import statistics
import subprocess
import time
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import sources
from client import KIB, MIB, Client, in_parallel
from destination import Cairn, run_import
from local_cluster import LocalCluster

ROUNDS = 3
# Allows for the variation of a peak between runs.
MEMORY_RATIO_MAX = 1.2


def fill(source: Client, bucket: str, count: int, size: int) -> None:
    source.ok("PUT", bucket)
    body = os.urandom(size)
    in_parallel(lambda number: source.ok("PUT", f"{bucket}/{number % 20}/{number}", body), range(count))


def with_import(source: Client, cairn: Cairn) -> None:
    cairn.run("start", source)
    cairn.run("status --wait")


def with_mc(source: Client, cairn: Cairn) -> None:
    sources.mc("mirror", "old/data", "new/data", old=source, new=cairn.s3)


def with_rclone(source: Client, cairn: Cairn) -> None:
    remotes = [
        f":s3,provider=Minio,endpoint='{s3.url}',access_key_id={s3.access_key},secret_access_key={s3.secret_key}:data"
        for s3 in (source, cairn.s3)
    ]
    flags = ["--config=/dev/null", "--quiet", "--transfers=16", "--fast-list"]
    subprocess.run([sources.RCLONE, "sync", *flags, *remotes], check=True)


def race(count: int, size: int, goal: float) -> None:
    """Compares the median times of the tools. Each run has a new Cairn."""
    tools = {"import": with_import, "mc mirror": with_mc, "rclone sync": with_rclone}
    seconds = {name: [] for name in tools}
    with sources.minio(scanner="default") as source:
        fill(source, "data", count, size)
        for name in [*tools] * ROUNDS:
            with Cairn() as cairn:
                cairn.s3.ok("PUT", "data")
                os.sync()
                started = time.monotonic()
                tools[name](source, cairn)
                seconds[name].append(round(time.monotonic() - started, 2))
                if name == "import":
                    assert cairn.status()[0]["copied"] == {"versions": count, "bytes": count * size}, cairn.status()
                    cairn.finish()
                assert [entry.size for (entry,) in cairn.s3.history("data").values()] == [size] * count, name
            shutil.rmtree(cairn.home)
    medians = {name: statistics.median(times) for name, times in seconds.items()}
    for name, median in medians.items():
        print(f"  {name}: {count / median:.0f} objects/s, {count * size / MIB / median:.1f} MiB/s; {seconds[name]} s")
    ratio = min(medians["mc mirror"], medians["rclone sync"]) / medians["import"]
    print(f"  {count} objects of {size // KIB} KiB: {ratio:.2f} times the speed of the faster tool")
    assert ratio >= goal, f"the goal is {goal}"


def speed_small(options: Namespace) -> None:
    """objects of 4 KiB, against mc mirror and rclone sync"""
    race(options.versions // 10, 4 * KIB, goal=1.5)


def speed_large(options: Namespace) -> None:
    """the same with 64 MiB"""
    race(max(options.versions // 3125, 1), 64 * MIB, goal=1)


def gateway_peak_mib(source: Client, count: int) -> float:
    """Imports into a new cluster, whose gateway runs the import but stores neither metadata nor objects."""
    bucket = f"data-{count}"
    fill(source, bucket, count, KIB)
    with LocalCluster(Path(bucket), "--meta=1", "--storage=1", "--gateways=1") as cluster:
        pid = cluster.process("gateway-1")["pid"]

        def used_mib() -> float:
            return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) / KIB

        def move() -> dict:
            run_import({}, f"start {bucket} --cluster {cluster.file}", source)
            for line in ("status --wait", "switch", f"finish {bucket}"):
                output = run_import({}, f"{line} --cluster {cluster.file}")
            return output["buckets"][0]["report"]

        samples = [used_mib()]
        with ThreadPoolExecutor() as pool:
            moving = pool.submit(move)
            while wait([moving], timeout=0.05).not_done:
                samples.append(used_mib())
        assert moving.result()["equal"]["versions"] == count, moving.result()
    print(f"  {count} objects: {samples[0]:.0f} MiB before, {max(samples):.0f} MiB at most")
    tenths = (sorted(samples[len(samples) * tenth // 10 : len(samples) * (tenth + 1) // 10]) for tenth in range(10))
    print("    median and peak in each tenth:", *(f"{part[len(part) // 2]:.0f}/{part[-1]:.0f}" for part in tenths))
    return max(samples)


def memory(options: Namespace) -> None:
    """peak memory of the importing gateway, at ten times the objects"""
    with Cairn("source") as source:
        few, many = (gateway_peak_mib(source.s3, options.versions // share) for share in (10, 1))
    assert many <= few * MEMORY_RATIO_MAX, f"the memory has grown by a factor of {many / few:.2f}"


SCENARIOS = [speed_small, speed_large, memory]
