"""Backups under load and faults, the loss of every disk, and restores onto other layouts."""

import contextlib
import json
import re
import shutil
import statistics
import subprocess
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from cluster import Cluster, Shape, machines
from facts import KMS_KEY, read_state
from instants import Chronicle, distance
from s3 import GIB, MIB
from scenario import Run
from server import Server
from tenants import Tenants
from waiting import wait_until

ROUNDS = 10
# Largest distance between the time of a point and the instant whose state it has.
TOLERANCE_SECONDS = 1
KILLS = ["kill-root-leader", "kill-data-leader", "kill-storage"]
RESTORES = ["restore-by-command", "restore-by-setting", "restore-with-kills"]
SETTINGS = {
    # Data that no lease holds is soon gone.
    "workers.reclaim_interval_ms": 200,
    "storage.read_grace_ms": 1000,
}


@dataclass(frozen=True)
class Layout:
    """Machines of a round, and the profile to which they convert. One server has no metadata nodes."""

    meta_nodes: int
    nodes: int
    disks_per_node: int
    profile: str
    next_profile: str

    def __str__(self) -> str:
        machines = f"{self.meta_nodes} + {self.nodes} nodes" if self.meta_nodes else "one server"
        return f"{machines} with {self.nodes * self.disks_per_node} disks at {self.profile}"


FIRST_LAYOUT = Layout(3, 6, 1, "4+2", "2+2")
LAYOUTS = [
    FIRST_LAYOUT,
    Layout(3, 4, 1, "2+2", "2+1"),
    Layout(3, 3, 2, "2+1", "1+1"),
    Layout(1, 5, 1, "1+1", "2+2"),
    Layout(0, 1, 2, "1+1", "1+0"),
]


class Backups:
    """Requests one backup after the other, from `__enter__` until `__exit__`."""

    def __init__(self, store: Cluster) -> None:
        self.store = store
        # Numbers of the points that a command has reported as made.
        self.points: list[int] = []
        self.last_failure = ""
        self.is_stopping = False
        self.thread = threading.Thread(target=self.run)

    def __enter__(self) -> Self:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_stopping = True
        self.thread.join()

    def run(self) -> None:
        command = self.store.admin_command("--json", "backup", "now", "--wait")
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        while not self.is_stopping:
            with subprocess.Popen(command, env=self.store.environment(), **pipes) as process:
                while process.returncode is None:
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        output, errors = process.communicate(timeout=0.2)
                    if self.is_stopping:
                        process.kill()
            if process.returncode == 0:
                self.points.append(json.loads(output)["restorable_ms"])
            else:
                self.last_failure = f"exit {process.returncode}: {errors[-1000:]}{output[-1500:]}"
                time.sleep(0.3)

    def describe(self) -> str:
        return f"last failure: {self.last_failure or 'none'}\n{self.store.try_admin('backup').stdout}"

    def wait_for_points(self, count: int) -> None:
        for goal in range(len(self.points), len(self.points) + count):
            wait_until(lambda goal=goal: len(self.points) > goal, "a backup succeeds", details=self.describe)


@dataclass(frozen=True)
class Loss:
    """Remains of a destroyed store."""

    chronicle: Chronicle
    # Points from the time of the load, the oldest first.
    points: list[int]


def disasters(run: Run) -> None:
    """10 clusters are backed up under load and faults, destroyed, and restored onto other layouts"""
    layouts = plan_layouts(run, run.scaled(ROUNDS))
    ways = run.schedule(RESTORES[: len(layouts) - 1], len(layouts) - 1)
    run.expect(*KILLS, "convert")
    totals: Counter[str] = Counter()
    widths, distances = [], []
    with tempfile.TemporaryDirectory(prefix="cairn-backup-") as scratch:
        safe = Path(scratch)
        (safe / "place").mkdir()
        loss, state = None, {}
        for number, layout in enumerate(layouts):
            with new_store(run, layout, safe) as store:
                if loss is None:
                    found(store, safe)
                else:
                    # Every second restore takes an earlier point, from about the time of the kills.
                    point = run.chance.choice(loss.points[-4:-1]) if number % 2 else loss.points[-1]
                    run.fire(ways[number - 1], f"of point {loss.points.index(point) + 1} onto {layout}")
                    restore(run, store, point, ways[number - 1])
                    state = read_state(store)
                    start, end = loss.chronicle.find_instant(state, point / 1000, TOLERANCE_SECONDS)
                    widths.append(end - start)
                    distances.append(distance((start, end), point / 1000))
                    totals["facts"] += len(state)
                    store.wait_until_whole()
                    store.admin("promote")
                if number < len(layouts) - 1:
                    loss = work_until_destroyed(run, store, layout, Tenants(store, state, f"r{number}"), totals)
    changes = ", ".join(f"{totals[outcome]:,} {outcome}" for outcome in ("ok", "refused", "unknown"))
    run.report(f"changes: {changes}; {totals['points']} points")
    run.report(f"{len(widths)} restores with {totals['facts']:,} keys, buckets and users in all: no difference")
    run.report(
        f"each has the state of one instant, which the clients determine to within {statistics.median(widths):.3f} s"
        f" (median), at most {max(distances):.3f} s from the point's time (limit {TOLERANCE_SECONDS})"
    )


def plan_layouts(run: Run, clusters: int) -> list[Layout]:
    """Returns layouts of which each differs from the one before. All but the last are destroyed."""
    layouts = [FIRST_LAYOUT]
    while sum(layout.meta_nodes > 0 for layout in layouts[:-1]) < clusters:
        uses = Counter(layouts)
        others = [layout for layout in LAYOUTS if layout != layouts[-1]]
        layouts.append(min(others, key=lambda layout: (uses[layout], run.chance.random())))
    return layouts


@contextlib.contextmanager
def new_store(run: Run, layout: Layout, safe: Path) -> Iterator[Cluster]:
    """Yields empty machines with their configuration, and with the master key if there is one yet."""
    groups = {"meta.data_groups": 3} if layout.meta_nodes else {}
    shape = Shape(
        meta_nodes=layout.meta_nodes,
        nodes=layout.nodes,
        disks_per_node=layout.disks_per_node,
        disk_bytes=4 * GIB,
        profile=layout.profile,
        settings={"backup.destination": safe / "place", **SETTINGS, **groups},
    )
    with machines(shape, Cluster if layout.meta_nodes else Server) as store:
        if (safe / "master.key").exists():
            shutil.copy(safe / "master.key", store.master_key)
        store.write_files()
        yield store


def found(store: Cluster, safe: Path) -> None:
    shutil.copy(store.master_key, safe / "master.key")
    store.start(store.names())
    store.wait_until_ready(store.names())
    wait_until(lambda: store.placed_nodes() == set(store.names("storage")), "all nodes are in placement groups")
    store.admin("key", "create", KMS_KEY)
    store.admin("storage-class", "set", "STANDARD_IA", "--profile", "2+1", "--yes")


def work_until_destroyed(run: Run, store: Cluster, layout: Layout, tenants: Tenants, totals: Counter[str]) -> Loss:
    """Neither the load nor the backups stop before the disks are gone."""
    # The clients never rest, so a backup at the default share would take minutes.
    store.admin("repair", "share", "75")
    start_ms = time.time() * 1000
    with tenants, Backups(store) as backups:
        tenants.wait_for_changes(150)
        change_profile(store, layout.next_profile)
        store.admin("convert", "--all")
        has_converted = False
        for fault in run.chance.sample(KILLS, len(KILLS) if layout.meta_nodes else 1):
            time.sleep(run.chance.uniform(0, 2))
            has_converted |= store.metric(store.names("meta"), "cairn_converted_bytes_total") > 0
            kill(run, store, fault if layout.meta_nodes else "kill-server")
            tenants.wait_for_changes(20)
        backups.wait_for_points(2)
        time.sleep(run.chance.random())
        if has_converted or store.metric(store.names("meta"), "cairn_converted_bytes_total"):
            run.fire("convert", f"to {layout.next_profile}")
        store.kill(store.names())
    for disks in store.disks.values():
        for disk in disks:
            disk.replace()
    listed = list_points(store)
    assert set(backups.points) <= listed, f"points were reported, but are not listed: {set(backups.points) - listed}"
    points = sorted(point for point in listed if point >= start_ms)
    run.fire("destroy-everything", f"with {len(points)} points")
    totals.update({outcome: tenants.count(outcome) for outcome in ("ok", "refused", "unknown")}, points=len(points))
    return Loss(tenants.chronicle, points)


def change_profile(store: Cluster, profile: str) -> None:
    """Restarts the metadata nodes with another profile, the leader last."""
    leader = store.leader(0)
    for name in sorted(store.names("meta"), key=lambda name: name == leader):
        section = "SERVE" if isinstance(store, Server) else "POOL"
        store.variables.setdefault(name, {})[f"CAIRN_{section}_PROFILE"] = profile
        store.kill([name])
        store.start([name])
        store.wait_until_ready([name])
    wait_until(lambda: store.admin("convert")["profile"] == profile, f"the profile is {profile}", interval_seconds=0.5)


def kill(run: Run, store: Cluster, fault: str) -> None:
    group, seconds = run.chance.randint(1, 3), run.chance.uniform(0, 1.5)
    storage_node = run.chance.choice(store.names("storage"))
    name = storage_node if fault == "kill-storage" else store.leader(group if fault == "kill-data-leader" else 0)
    store.kill([name])
    run.fire(fault, name)
    time.sleep(seconds)
    store.start([name])
    store.wait_until_ready([name])


def list_points(store: Cluster) -> set[int]:
    return {int(number) for number in re.findall(r"(?m)^\s*(\d{13})\s", store.restore("--list"))}


def restore(run: Run, store: Cluster, point: int, way: str) -> None:
    """Restores a point as docs/operate/emergencies.md describes, and waits until the store serves its objects."""
    if way == "restore-by-setting":
        store.variables = {name: {"CAIRN_BACKUP_RESTORE_POINT": str(point)} for name in store.names("meta")}
    else:
        if way == "restore-with-kills":
            interrupt_command(run, store, point)
        store.restore("--point", str(point))
    store.start(run.chance.sample(store.names(), len(store.names())))
    if way == "restore-with-kills" and not isinstance(store, Server):
        interrupt_cluster(run, store)
    store.wait_until_ready(store.names())
    store.admin("restore", "--wait", "--timeout", "2m")


def interrupt_command(run: Run, store: Cluster, point: int) -> None:
    """Kills `cairn restore` soon after it has begun to write."""
    directory = store.disks[store.names("meta")[0]][0].path
    command, seconds = store.restore_command("--point", str(point)), run.chance.uniform(0, 0.3)
    with subprocess.Popen(command, env=store.environment(), stdout=subprocess.DEVNULL) as process:

        def has_begun() -> bool:
            return process.poll() is not None or any(path.is_file() for path in directory.rglob("*"))

        wait_until(has_begun, "the restore writes", interval_seconds=0.01, ignored=(OSError,))
        time.sleep(seconds * isinstance(store, Server))
        if process.poll() is None:
            process.kill()
            run.fire("kill-restore-command")


def interrupt_cluster(run: Run, store: Cluster) -> None:
    """Kills the leader and a storage node once the first objects have arrived."""
    storage_node = run.chance.choice(store.names("storage"))
    gateway = store.names("gateway")[0]

    def has_begun() -> bool:
        return store.metric([storage_node], "cairn_disk_written_bytes_total") > MIB / 4

    wait_until(lambda: has_begun() or store.console(gateway, "/-/ready"), "objects arrive")
    names = [store.leader(0), storage_node]
    is_in_time = not store.console(gateway, "/-/ready")
    store.kill(names)
    if is_in_time:
        run.fire("kill-during-restore", " ".join(names))
    store.start(names)
