"""Flipped bits in shards and in the metadata."""

import mmap
import signal
import struct
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from cluster import Cluster, Shape
from disks import flip_bit
from history import History, Load, in_parallel
from s3 import KIB, MIB
from scenario import Run, check_all
from waiting import wait_until

# Format of records: crates/storage/src/record.rs.
MAGIC, HEADER_LEN, HASH_LEN, CELL_KINDS = b"CRec", 64, 16, (1, 2)
DATA_SHARDS = 4
SHARD_FAULTS = ["flip-data", "flip-parity", "flip-header"]
METADATA_FILES = {"flip-log": "*.log", "flip-table": "*.sst", "flip-manifest": "MANIFEST-*"}
# Several times the delay with which a metadata node records that its log is durable.
WATERMARK_SECONDS = 0.5
REBUILT_METRIC = "cairn_repair_rebuilt_shards_total"


@dataclass(frozen=True)
class Cell:
    """Record of a cell in a segment file."""

    path: Path
    offset: int
    blob: bytes
    shard: int
    data: range


def cells(cluster: Cluster) -> Iterator[Cell]:
    for path in sorted(cluster.directory.glob("storage-*/disk-*/segments/*.seg")):
        if path.stat().st_size == 0:
            continue
        with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
            offset = 0
            while content[offset : offset + len(MAGIC)] == MAGIC:
                kind, shard, blob, length, hashes = struct.unpack_from("<5xBBx16s4xI20xH", content, offset)
                start = offset + HEADER_LEN + hashes * HASH_LEN
                if kind in CELL_KINDS:
                    yield Cell(path, offset, blob, shard, range(start, start + length))
                offset = -(-(start + length) // HEADER_LEN) * HEADER_LEN


def flip_shards(run: Run, cluster: Cluster, schedule: list[str]) -> None:
    """Flips one bit for each fault, each in another blob.

    Only the metadata shows which shards of a narrow blob are parity, so there a flip may hit the other kind.
    """
    left = list(cells(cluster))
    for fault in schedule:
        fitting = [
            cell for cell in left if fault == "flip-header" or (cell.shard < DATA_SHARDS) == (fault == "flip-data")
        ]
        cell = run.chance.choice(fitting)
        left = [other for other in left if other.blob != cell.blob]
        offset = run.chance.choice(range(cell.offset, cell.data.start) if fault == "flip-header" else cell.data)
        flip_bit(cell.path, offset, run.chance.randrange(8))
        run.fire(fault, f"{cell.path.relative_to(cluster.directory)} at {offset}")


def scrub(cluster: Cluster) -> None:
    # The exit code is 2 if the scrub finds damage.
    cluster.admin("scrub", "start", "--wait", exit_codes=(0, 2))


def shard_flips(run: Run) -> None:
    """200 bit flips in shard data, parity and headers"""
    with run.cluster(Shape()) as (cluster, history):
        schedule, nodes = run.schedule(SHARD_FAULTS, run.scaled(200)), cluster.names("storage")
        keys = history.store(len(schedule), 300 * KIB) + history.store(len(schedule) // 2, 1100 * KIB)
        keys += history.store(len(schedule) // 10, 5 * MIB)
        cluster.wait_until_whole()
        flip_shards(run, cluster, schedule)
        with Load(history, run.seed, clients=2):
            # Reads meet half of the objects first; the scrub has to find the rest.
            assert all(response.status == 200 for response in in_parallel(history.read, keys[::2])), "a read failed"
            scrub(cluster)
        cluster.wait_until_whole()
        healed = cluster.metric(nodes, REBUILT_METRIC, 'cause="damaged"')
        cluster.admin("repair", "pause")
        scrub(cluster)
        left = cluster.census()["under_replicated_versions"]
        text = f"{healed:.0f} of {len(schedule)} noticed and healed, {left} left in a second scrub"
        run.report(text, is_met=healed == len(schedule) and left == 0)
        check_all(cluster, history)


def node_id(cluster: Cluster, name: str) -> int | None:
    nodes = cluster.admin("status", exit_codes=(0, 2))["nodes"]
    return next((node["id"] for node in nodes if node["name"] == name), None)


def flip_metadata(run: Run, cluster: Cluster, history: History, fault: str) -> bool:
    """Damages a file of a stopped metadata node. Returns whether the node noticed it and replaced its files."""
    name = run.chance.choice(cluster.names("meta"))
    directory, old_id = cluster.directory / name, node_id(cluster, name)
    if fault == "flip-table":
        # A start turns the log into tables.
        cluster.kill([name], signal.SIGTERM)
        cluster.start([name])
        cluster.wait_until_ready([name])
    history.store(20, 4 * KIB)
    # A flip in the last records of a log or manifest looks like a write that the crash interrupted.
    time.sleep(WATERMARK_SECONDS)
    cluster.kill([name])
    files = [path for path in directory.glob(f"db/{METADATA_FILES[fault]}") if path.stat().st_size > 0]
    path = max(files, key=lambda path: path.name) if fault != "flip-table" else run.chance.choice(sorted(files))
    offset = run.chance.randrange(len(path.read_bytes().rstrip(b"\0")) * 3 // 4)
    flip_bit(path, offset, run.chance.randrange(8))
    run.fire(fault, f"{path.relative_to(cluster.directory)} at {offset}")

    def has_rejoined() -> bool:
        # A node that finds damage while it runs ends, and its supervisor starts it again.
        cluster.start([name])
        return node_id(cluster, name) not in (old_id, None)

    def is_ready() -> bool:
        cluster.start([name])
        return bool(cluster.console(name, "/-/ready"))

    wait_until(is_ready, f"{name} is ready", timeout_seconds=120, interval_seconds=0.2)
    if not has_rejoined():
        cluster.try_admin("scrub", "start", "--wait", "--timeout=20s")
    wait_until(is_ready, f"{name} is ready", timeout_seconds=120, interval_seconds=0.2)
    cluster.wait_until_healthy()
    if not has_rejoined():
        print(f"  {name} was not replaced; its log ends with:\n{cluster.log(name).read_text()[-3000:]}")
        return False
    return True


def metadata_flips(run: Run) -> None:
    """50 bit flips in Raft logs, tables and manifests"""
    with run.cluster(Shape()) as (cluster, history):
        history.store(500, 4 * KIB)
        schedule = run.schedule(list(METADATA_FILES), run.scaled(50))
        with Load(history, run.seed, clients=2, pause_seconds=0.1):
            unnoticed = [fault for fault in schedule if not flip_metadata(run, cluster, history, fault)]
        text = f"{len(schedule) - len(unnoticed)} of {len(schedule)} noticed and healed"
        run.report(f"{text}; not {unnoticed}" if unnoticed else text, is_met=not unnoticed)
        check_all(cluster, history)
