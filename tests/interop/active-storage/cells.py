"""Finds and damages the cells on the disks of a cluster."""

import mmap
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from local_cluster import LocalCluster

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


def stored_cells(cluster: LocalCluster) -> list[Cell]:
    disks = (Path(disk) for node in cluster.processes("storage") for disk in node["data"])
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
