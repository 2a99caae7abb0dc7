"""Storage nodes that are away, and a disk that is slow."""

import statistics
import time
from collections import Counter

import load as sdk
from cluster import Shape
from history import History, Key, Load, in_parallel
from s3 import KIB, MIB
from scenario import Run, check_all
from waiting import wait_until

SLOW_IOPS = 20
# Requests of each method in a phase, at every scale. With a hundred, the 99th percentile is the one slowest request.
PHASE_REQUESTS = 2000


def read_rate(history: History, keys: list[Key]) -> float:
    """Returns the median throughput of several passes over `keys`, in MiB/s."""
    rates = []
    for _ in range(5):
        start = time.monotonic()
        sizes = in_parallel(lambda key: len(history.gateways[0].request("GET", key.name).content), keys)
        rates.append(sum(sizes) / MIB / (time.monotonic() - start))
        assert sizes == [key.writes[-1].size for key in keys], "a read failed"
    return statistics.median(rates)


def two_nodes_lost(run: Run) -> None:
    """m nodes lost"""
    with run.cluster(Shape()) as (cluster, history):
        keys = history.store(run.scaled(64), 16 * MIB)
        healthy = read_rate(history, keys)
        access = cluster.access_key, cluster.secret_key
        clients = [sdk.client(endpoint, *access) for endpoint in cluster.endpoints]
        clients[0].create_bucket(Bucket="sdk")
        lost = run.chance.sample(cluster.names("storage"), 2)
        with sdk.Load(clients, "sdk") as load:
            load.wait_for_requests(300)
            cluster.kill(lost)
            run.fire("kill-storage", " ".join(lost))
            load.wait_for_requests(run.scaled(3000))
        load.assert_nothing_lost()
        run.report(f"boto3: {len(load.failed)} of {load.requests:,} requests failed", is_met=not load.failed)
        ratio = read_rate(history, keys) / healthy
        run.report(f"GET {ratio:.2f} times the healthy {healthy:.0f} MiB/s (limit 0.6)", is_met=ratio >= 0.6)
        cluster.start(lost)
        check_all(cluster, history)


def three_nodes_lost(run: Run) -> None:
    """m+1 nodes lost for longer than their grace, and back"""
    with run.cluster(Shape(nodes=7, settings={"cluster.away_grace": "5s"})) as (cluster, history):
        keys = history.store(64, 300 * KIB) + history.store(32, 1100 * KIB)
        lost = run.chance.sample(cluster.names("storage"), 3)
        with Load(history, run.seed) as load:
            load.wait_for_writes(100)
            cluster.kill(lost)
            run.fire("kill-storage", " ".join(lost))
            responses = in_parallel(history.read, keys * 3, len(keys))
            statuses = Counter(response.status or response.reason for response in responses)
            run.report(f"statuses of reads: {dict(statuses)}", is_met=set(statuses) <= {200, 503} and 503 in statuses)
            assert cluster.census()["unreadable_versions"] > 0, "the census shows no unreadable version"
            cluster.start(lost)
            load.wait_for_writes(100)
        check_all(cluster, history)
        cluster.wait_until_healthy()


def slow_disk(run: Run) -> None:
    """one slow disk"""
    with run.cluster(Shape()) as (cluster, history), Load(history, run.seed, sizes=[300 * KIB]) as load:
        name = run.chance.choice(cluster.names("storage"))
        (disk,) = cluster.disks[name]

        def has_enough_requests() -> bool:
            disk.drop_cache()
            return min(map(len, load.latencies.values())) >= PHASE_REQUESTS

        def measure() -> dict[str, float]:
            load.take_p99()
            wait_until(has_enough_requests, "a phase has enough requests", timeout_seconds=600, interval_seconds=1)
            return load.take_p99()

        def is_noticed() -> bool:
            return any(listed["condition"] == "slow" for listed in cluster.admin("disk", "list"))

        load.wait_for_writes(300)
        healthy = measure()
        with disk.throttled(cluster.process(name)["pid"], SLOW_IOPS):
            run.fire("slow-disk", name)
            start = time.monotonic()
            load.take_p99()
            wait_until(is_noticed, "the disk is slow", timeout_seconds=120, interval_seconds=1)
            worst = max(load.take_p99().values())
            run.report(
                f"noticed after {time.monotonic() - start:.0f} s, with a p99 of {worst * 1000:.0f} ms until then"
            )
            slow = measure()
        for method, before in healthy.items():
            ratio = slow[method] / before
            run.report(
                f"p99 of {method} {ratio:.1f} times the healthy {before * 1000:.0f} ms (limit 3)", is_met=ratio <= 3
            )
        load.stop()
        check_all(cluster, history)
