"""Processes that are killed or paused, and power cuts."""

import signal
import statistics
import time

from cluster import Cluster, Shape
from history import Load
from scenario import Run, check_all
from waiting import wait_until

ROLES = ("gateway", "meta", "storage")
PROCESS_FAULTS = [*(f"{action}-{role}" for action in ("kill", "pause") for role in ROLES), "restart-leader"]
POWER_FAULTS = ["power-cut-meta", "power-cut-storage", "power-cut-all"]
QUICK_RESTART_SECONDS = 0.3
# With one data group, the leader of the bucket is known.
ONE_DATA_GROUP: dict[str, object] = {"meta.data_groups": 1}


def disturb_process(run: Run, cluster: Cluster, fault: str) -> None:
    action, role = fault.split("-")
    # All random numbers are drawn first, so that the seed alone decides the schedule.
    group, seconds = run.chance.choice((0, 1, 1)), run.chance.uniform(0, 2)
    name = cluster.leader(group) if role == "leader" else run.chance.choice(cluster.names(role))
    if action == "pause":
        cluster.send([name], signal.SIGSTOP)
        time.sleep(2 * seconds)
        cluster.send([name], signal.SIGCONT)
        run.fire(fault, f"{name} for {2 * seconds:.1f} s")
    else:
        killed = time.monotonic()
        cluster.kill([name])
        time.sleep(seconds / 10 if action == "restart" else seconds)
        cluster.start([name])
        down = time.monotonic() - killed
        is_late = action == "restart" and down > QUICK_RESTART_SECONDS
        run.fire("kill-meta" if is_late else fault, f"{name} for {down:.2f} s")
    cluster.wait_until_ready([name])


def cut_power(run: Run, cluster: Cluster, fault: str) -> None:
    role = fault.removeprefix("power-cut-")
    names = cluster.names() if role == "all" else [run.chance.choice(cluster.names(role))]
    disks = [disk for name in names for disk in cluster.disks.get(name, [])]
    marker = disks[0].path / "unsynced"
    cluster.send(names, signal.SIGSTOP)
    marker.write_text("lost")
    for disk in disks:
        disk.shut_down()
    cluster.kill(names)
    for disk in disks:
        disk.remount()
    # A file that was never synced shows whether the cut discarded anything.
    if not marker.exists() or marker.read_text() != "lost":
        run.fire(fault, "" if role == "all" else names[0])
    marker.unlink(missing_ok=True)
    cluster.start(names)
    cluster.wait_until_ready(names)


def kills(run: Run) -> None:
    """200 rounds of SIGKILL and SIGSTOP of any role"""
    with run.cluster(Shape(settings=ONE_DATA_GROUP)) as (cluster, history):
        with Load(history, run.seed) as load:
            for fault in run.schedule(PROCESS_FAULTS, run.scaled(200)):
                load.wait_for_writes(10)
                disturb_process(run, cluster, fault)
        check_all(cluster, history)


def power_cuts(run: Run) -> None:
    """50 power cuts of one node or of all"""
    with run.cluster(Shape()) as (cluster, history):
        cluster.disks["meta-1"][0].require_file_system()
        with Load(history, run.seed) as load:
            for fault in run.schedule(POWER_FAULTS, run.scaled(50)):
                load.wait_for_writes(run.chance.randrange(20, 80))
                cut_power(run, cluster, fault)
        check_all(cluster, history)


def leader_loss(run: Run) -> None:
    """leader loss to first acknowledged write"""
    with run.cluster(Shape(settings=ONE_DATA_GROUP)) as (cluster, history):
        gaps = []
        with Load(history, run.seed, clients=2) as load:
            for fault in run.schedule(["kill-leader", "pause-leader"], run.scaled(20)):
                load.wait_for_writes(40)
                name = cluster.leader(1)
                lost = time.monotonic()
                cluster.send([name], signal.SIGKILL if fault == "kill-leader" else signal.SIGSTOP)
                wait_until(lambda: history.write(history.new_key(), 200).status == 200, "a write", timeout_seconds=60)
                gaps.append(time.monotonic() - lost)
                run.fire(fault, f"{name}: {gaps[-1]:.2f} s")
                cluster.kill([name])
                cluster.start([name])
                cluster.wait_until_ready([name])
        median, worst = statistics.median(gaps), max(gaps)
        run.report(
            f"p50 {median:.2f} s (limit 1.5), worst {worst:.2f} s (limit 3)", is_met=median <= 1.5 and worst <= 3
        )
        check_all(cluster, history)
