"""Access to a cluster of deploy/local/cluster: its processes, its metrics and the cells on its disks."""

import json
import mmap
import struct
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from loopback import HTTP
from paths import CLUSTER_SCRIPT

# Header of a record in a segment, see crates/storage/src/record.rs: kind, shard, blob, stripe, length of the data,
# number of frame hashes.
HEADER = struct.Struct("<5xBBx16sII20xH10x")
CELL_KINDS = (1, 2)
HASH_LEN = 16


@dataclass(frozen=True)
class Cell:
    """Data of a cell in a segment file."""

    blob: bytes
    stripe: int
    shard: int
    segment: Path
    offset: int
    length: int

    def damage(self, position: int) -> None:
        """Flips a bit of the byte at this position of the cell."""
        with self.segment.open("r+b") as file:
            file.seek(self.offset + position)
            [byte] = file.read(1)
            file.seek(self.offset + position)
            file.write(bytes([byte ^ 0x40]))


class LocalCluster:
    """Cluster in a directory."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def run(self, *arguments: str) -> None:
        subprocess.run([CLUSTER_SCRIPT, "--dir", self.directory, *arguments], stdout=subprocess.DEVNULL, check=True)

    def description(self) -> dict[str, Any]:
        return json.loads((self.directory / "cluster.json").read_text())

    def processes(self, role: str) -> list[dict[str, Any]]:
        return [process for process in self.description()["processes"] if process["role"] == role]

    def metric(self, role: str, name: str) -> float:
        """Returns the sum of a metric over all its labels and over the running processes of a role."""
        total = 0.0
        for process in self.processes(role):
            if process["pid"]:
                with HTTP.open(f"http://{process['admin']}/metrics", timeout=60) as response:
                    lines = response.read().decode().splitlines()
                total += sum(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{")))
        return total

    def cells(self) -> list[Cell]:
        disks = (Path(disk) for node in self.processes("storage") for disk in node["data"])
        segments = (path for disk in disks for path in sorted(disk.glob("**/segments/*")))
        return [cell for segment in segments if segment.stat().st_size for cell in cells_of(segment)]


def cells_of(segment: Path) -> Iterator[Cell]:
    with segment.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as contents:
        start = 0
        while contents[start : start + 4] == b"CRec":
            kind, shard, blob, stripe, length, hashes = HEADER.unpack_from(contents, start)
            offset = start + HEADER.size + hashes * HASH_LEN
            if kind in CELL_KINDS:
                yield Cell(blob, stripe, shard, segment, offset, length)
            start = -(-(offset + length) // HEADER.size) * HEADER.size
