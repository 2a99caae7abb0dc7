"""Disks that are lost, nodes that return, and nodes that are added."""

import os
import signal
import time

from cluster import HEALING_TIMEOUT_SECONDS, Cluster, Shape
from history import History, Key, Load, in_parallel
from s3 import GIB, KIB, MIB
from scenario import Run, check_all
from waiting import wait_until

OBJECT_BYTES = 16 * MIB
DATA_SHARDS, SHARDS = 4, 6
READ_METRIC, WRITTEN_METRIC = "cairn_repair_read_bytes_total", "cairn_repair_written_bytes_total"
SMALL_SIZES = (4 * KIB, 40 * KIB, 300 * KIB)


def fill(history: History, shard_bytes: int) -> list[Key]:
    """Stores objects whose shards take `shard_bytes` on all disks together."""
    return history.store(-(-shard_bytes * DATA_SHARDS // SHARDS // OBJECT_BYTES), OBJECT_BYTES)


def live_bytes(cluster: Cluster, name: str) -> float:
    return cluster.metric([name], "cairn_disk_live_bytes")


def lose_disk(run: Run, cluster: Cluster) -> None:
    """Destroys a disk under its running node, and waits until the census shows the loss."""
    disk = run.chance.choice(cluster.disks[run.chance.choice(cluster.names("storage"))])
    disk.destroy()
    run.fire("lose-disk", disk.path.relative_to(cluster.directory))
    wait_until(lambda: cluster.census()["under_replicated_versions"], "the loss is counted", timeout_seconds=60)


def repair_lost_disk(run: Run, shape: Shape) -> None:
    with run.cluster(shape) as (cluster, history):
        fill(history, run.scaled(2 * GIB) * shape.nodes * shape.disks_per_node)
        cluster.admin("rebalance", "pause")
        cluster.admin("repair", "--wait")
        nodes = cluster.names("storage")
        before = [cluster.metric(nodes, metric) for metric in (READ_METRIC, WRITTEN_METRIC)]
        with Load(history, run.seed, clients=2, sizes=SMALL_SIZES):
            start = time.monotonic()
            lose_disk(run, cluster)
            cluster.wait_until_whole()
            seconds = time.monotonic() - start
        read, written = (
            cluster.metric(nodes, READ_METRIC) - before[0],
            cluster.metric(nodes, WRITTEN_METRIC) - before[1],
        )
        text = (
            f"{written / MIB:,.0f} MiB rebuilt in {seconds:.0f} s, {read / written:.2f} bytes read per byte (limit 4.2)"
        )
        run.report(text, is_met=read / written <= DATA_SHARDS * 1.05)
        check_all(cluster, history)


def disk_lost_6x2(run: Run) -> None:
    """a disk lost with 2 GiB on it, in 6 nodes × 2 disks"""
    repair_lost_disk(run, Shape(disks_per_node=2))


def disk_lost_7x1(run: Run) -> None:
    """a disk lost with 2 GiB on it, in 7 nodes × 1 disk"""
    repair_lost_disk(run, Shape(nodes=7))


def no_place_left(run: Run) -> None:
    """a disk lost with 2 GiB on it, in 6 nodes × 1 disk"""
    with run.cluster(Shape()) as (cluster, history):
        keys = fill(history, run.scaled(2 * GIB) * SHARDS)
        lose_disk(run, cluster)

        def advice() -> list[str]:
            problems = cluster.admin("status", exit_codes=(2,))["problems"]
            return [problem for problem in problems if "add " in problem.lower()]

        run.report(f'status: "{wait_until(advice, "the status says what to add", timeout_seconds=60)[0]}"')
        history.store(10, MIB)
        history.verify()
        assert cluster.census()["under_replicated_versions"] >= len(keys), "the census hides the shortfall"
        run.fire("add-node", cluster.add_node())
        check_all(cluster, history)


def node_returns(run: Run) -> None:
    """a node back after its grace, 2 GiB changed meanwhile"""
    with run.cluster(Shape(settings={"cluster.away_grace": "5s"})) as (cluster, history):
        start = time.monotonic()
        keys = history.store(run.scaled(2 * GIB // OBJECT_BYTES), OBJECT_BYTES)
        copy_seconds = time.monotonic() - start
        name = run.chance.choice(cluster.names("storage"))
        cluster.kill([name])
        run.fire("kill-storage", name)
        in_parallel(lambda key: history.write(key, OBJECT_BYTES), keys)
        time.sleep(15)
        start = time.monotonic()
        cluster.start([name])
        cluster.wait_until_whole()
        seconds = time.monotonic() - start
        text = f"whole after {seconds:.0f} s; uploading the same objects took {copy_seconds:.0f} s (limit 2 times)"
        run.report(text, is_met=seconds <= 2 * copy_seconds)
        check_all(cluster, history)


def node_added(run: Run) -> None:
    """an empty node added to 6 with 12 GiB"""
    with run.cluster(Shape()) as (cluster, history):
        fill(history, run.scaled(12 * GIB))
        cluster.wait_until_whole()
        # Otherwise the writeback of the disk images would slow down the requests that serve as the baseline.
        os.sync()
        time.sleep(10)
        with Load(history, run.seed, clients=4, sizes=SMALL_SIZES) as load:
            load.wait_for_writes(200)
            load.take_p99()
            load.wait_for_writes(run.scaled(1500))
            before = load.take_p99()
            moved_before = cluster.metric(cluster.names("storage"), WRITTEN_METRIC)
            least = sum(live_bytes(cluster, name) for name in cluster.names("storage")) / 7
            new = cluster.add_node()
            run.fire("add-node", new)
            wait_until(
                lambda: live_bytes(cluster, new) > least / 2,
                "data moves",
                timeout_seconds=HEALING_TIMEOUT_SECONDS,
                # Parsing the metrics delays the clients, which are threads of this process.
                interval_seconds=1,
            )
            cluster.admin("rebalance", "--wait")
            during = load.take_p99()
        moved = (cluster.metric(cluster.names("storage"), WRITTEN_METRIC) - moved_before) / least
        share = live_bytes(cluster, new) / least
        text = f"moved {moved:.2f} times the least (limit 1.3); the new node holds {share:.2f} of its share"
        run.report(text, is_met=moved <= 1.3 and share >= 0.75)
        for method, seconds in before.items():
            ratio = during[method] / seconds
            run.report(
                f"p99 of {method} {ratio:.1f} times the earlier {seconds * 1000:.0f} ms (limit 2)", is_met=ratio <= 2
            )
        check_all(cluster, history)


def disturb_move(run: Run, cluster: Cluster, fault: str) -> None:
    """Waits until a move is open, and then injects the fault."""

    def open_moves() -> int:
        return (cluster.admin("status", exit_codes=(0, 2))["repair"] or {}).get("open_moves", 0)

    victim, delay = run.chance.choice(cluster.names("storage")), run.chance.uniform(0, 1.5)
    wait_until(open_moves, "a move is open", timeout_seconds=60)
    time.sleep(delay)
    name = victim if fault == "kill-storage" else cluster.leader(0)
    if fault == "pause-coordinator":
        # It wakes up in the middle of its work, which a successor has taken further.
        cluster.send([name], signal.SIGSTOP)
        time.sleep(8)
        cluster.send([name], signal.SIGCONT)
    else:
        cluster.kill([name])
        cluster.start([name])
    run.fire(fault, name)
    cluster.wait_until_ready([name])


def disturbed_moves(run: Run) -> None:
    """drains while the coordinator is killed or paused, or a node is killed"""
    with run.cluster(Shape(nodes=7)) as (cluster, history):
        history.store(200, 2 * MIB)
        nodes = cluster.names("storage")
        run.chance.shuffle(nodes)
        faults = run.schedule(["pause-coordinator", "kill-coordinator", "kill-storage"], run.scaled(6))
        with Load(history, run.seed, clients=3):
            for number, fault in enumerate(faults):
                drained = nodes[number % len(nodes)]
                cluster.admin("node", "drain", drained, "--yes")
                disturb_move(run, cluster, fault)
                cluster.admin("node", "drain", drained, "--wait")
                cluster.admin("node", "drain", drained, "--cancel")
        check_all(cluster, history)
