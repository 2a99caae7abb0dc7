"""A cluster whose disks are added and replaced one at a time, compared with a new cluster of the same size."""

import math
import time

from cluster import Cluster, Shape
from disks import Disk
from history import History, Load
from s3 import GIB, KIB
from scenario import Run, check_all

NODES, FIRST_DISKS_PER_NODE = 6, 2
OBJECT_BYTES = 40 * KIB
MEASUREMENTS = 10
PLANNING_SECONDS = 5


def group_count(cluster: Cluster) -> int:
    return len(cluster.admin("placement-group", "list"))


def add_disk(cluster: Cluster, node: str) -> None:
    disks = cluster.disks[node]
    disks.append(Disk(cluster.directory / node / f"disk-{len(disks) + 1}", GIB))
    cluster.admin("disk", "add", node, str(disks[-1].path))


def replace_disk(cluster: Cluster, node: str, disk: Disk) -> None:
    disk.destroy()
    disk.replace()
    cluster.admin("disk", "replace", f"{node}:{disk.path}")
    cluster.wait_until_whole()


def give_planner_its_turn(cluster: Cluster) -> None:
    """Keeps the disks unchanged for long enough, because the planner takes quick changes together."""
    cluster.admin("repair", "--wait")
    time.sleep(PLANNING_SECONDS)


def cpu_of_puts(cluster: Cluster, history: History, count: int) -> float:
    before = cluster.cpu_seconds("gateway")
    history.store(count, OBJECT_BYTES)
    return cluster.cpu_seconds("gateway") - before


def shape(disks_per_node: int) -> Shape:
    return Shape(nodes=NODES, disks_per_node=disks_per_node, disk_bytes=GIB)


def single_disks(run: Run) -> None:
    """200 single additions and replacements of disks"""
    rounds = run.scaled(200)
    added_per_node = math.ceil(rounds / 4 / NODES)
    additions = [f"storage-{number % NODES + 1}" for number in range(added_per_node * NODES)]
    steps = ["add-disk"] * len(additions) + ["replace-disk"] * max(1, rounds - len(additions))
    run.chance.shuffle(steps)
    with run.cluster(shape(FIRST_DISKS_PER_NODE)) as (cluster, history):
        history.store(200, OBJECT_BYTES)
        most_groups = 0
        with Load(history, run.seed, clients=1, sizes=(OBJECT_BYTES,), pause_seconds=0.2):
            for step in steps:
                node = additions.pop() if step == "add-disk" else run.chance.choice(cluster.names("storage"))
                run.fire(step, node)
                if step == "add-disk":
                    add_disk(cluster, node)
                else:
                    replace_disk(cluster, node, run.chance.choice(cluster.disks[node]))
                give_planner_its_turn(cluster)
                most_groups = max(most_groups, group_count(cluster))
        with run.cluster(shape(FIRST_DISKS_PER_NODE + added_per_node)) as (new_cluster, new_history):
            # The measurements alternate, so that other work on the machine affects both clusters alike.
            old_seconds, new_seconds, count = 0.0, 0.0, max(100, run.scaled(1000))
            for _ in range(MEASUREMENTS):
                old_seconds += cpu_of_puts(cluster, history, count)
                new_seconds += cpu_of_puts(new_cluster, new_history, count)
            most_groups, new_groups = max(most_groups, group_count(cluster)), group_count(new_cluster)
        text = f"at most {most_groups} placement groups, {new_groups} in a new cluster (limit 2 ×)"
        run.report(text, is_met=most_groups <= 2 * new_groups)
        ratio = old_seconds / new_seconds
        run.report(f"the gateways take {ratio:.2f} × the CPU time per PUT (limit 1.1)", is_met=ratio <= 1.1)
        check_all(cluster, history)
