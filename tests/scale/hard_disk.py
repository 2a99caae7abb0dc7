"""A hard disk to count on: ext4 on a loop device, whose image a FUSE process serves at a hard disk's pace.

The disk serves one request at a time, in the order of arrival, and has no cache. Every request that does not start
where the last one ended costs a seek: the arm moves to another track, and the platter turns until the sector arrives.
So it is slower than a real disk, which reorders its queue.
"""

import ctypes
import errno
import multiprocessing
import os
import stat
import time
from dataclasses import astuple, dataclass
from pathlib import Path
from typing import Self

from disks import Disk, shell
from fusepy import FUSE, FuseOSError, Operations
from waiting import wait_until

# Mean time of a seek, of which half a turn at 7,200 rpm is spent waiting for the sector.
SEEK_SECONDS = 0.008
TURN_SECONDS = 60 / 7200
BYTES_PER_SECOND = 150e6
# A request that follows within this time counts as queued, so that FUSE's own delay does not slow a long transfer.
OVERHEAD_SECONDS = 0.001


@dataclass(frozen=True)
class Work:
    """Work that a disk has done."""

    read_seeks: int = 0
    write_seeks: int = 0
    read_bytes: int = 0
    written_bytes: int = 0

    def __add__(self, other: Self) -> "Work":
        return Work(*(one + two for one, two in zip(astuple(self), astuple(other), strict=True)))

    def __sub__(self, other: Self) -> "Work":
        return self + Work(*(-value for value in astuple(other)))

    @property
    def seconds(self) -> float:
        transfer = (self.read_bytes + self.written_bytes) / BYTES_PER_SECOND
        return (self.read_seeks + self.write_seeks) * SEEK_SECONDS + transfer


class Counters(ctypes.Structure):
    """Memory that the FUSE process shares with the test. The arrays have reads first, then writes."""

    _fields_ = (("seeks", ctypes.c_int64 * 2), ("bytes", ctypes.c_int64 * 2), ("slowdown", ctypes.c_double))


def seek_seconds(head: int, offset: int, start: float) -> float:
    """Returns the time until the head reaches `offset`, for a seek that begins at `start` in the disk's own time."""
    track, angle = divmod(offset / BYTES_PER_SECOND, TURN_SECONDS)
    arm = 0 if track == head / BYTES_PER_SECOND // TURN_SECONDS else SEEK_SECONDS - TURN_SECONDS / 2
    return arm + (angle - start - arm) % TURN_SECONDS


class Platter(Operations):
    """File system with the one file `image`."""

    use_ns = True

    def __init__(self, backing: Path, counters: Counters) -> None:
        self.file, self.counters = os.open(backing, os.O_RDWR | os.O_CREAT), counters
        self.head, self.busy_until = 0, 0.0

    def getattr(self, path: str, _handle: int | None = None) -> dict[str, int]:
        if path not in ("/", "/image"):
            raise FuseOSError(errno.ENOENT)
        kind = stat.S_IFDIR if path == "/" else stat.S_IFREG
        return {"st_mode": kind | 0o700, "st_nlink": 1, "st_size": os.fstat(self.file).st_size}

    def truncate(self, _path: str, size: int, _handle: int | None = None) -> None:
        os.ftruncate(self.file, size)

    def read(self, _path: str, size: int, offset: int, _handle: int) -> bytes:
        self.transfer(offset, size, is_write=False)
        return os.pread(self.file, size, offset)

    def write(self, _path: str, content: bytes, offset: int, _handle: int) -> int:
        self.transfer(offset, len(content), is_write=True)
        return os.pwrite(self.file, content, offset)

    def transfer(self, offset: int, size: int, *, is_write: bool) -> None:
        head, self.head = self.head, offset + size
        seeks = int(offset != head)
        self.counters.seeks[is_write] += seeks
        self.counters.bytes[is_write] += size
        if slowdown := self.counters.slowdown:
            now = time.monotonic()
            start = max(self.busy_until, now if seeks else now - OVERHEAD_SECONDS)
            seconds = seeks * seek_seconds(head, offset, start / slowdown) + size / BYTES_PER_SECOND
            self.busy_until = start + seconds * slowdown
            time.sleep(max(0, self.busy_until - now))


class HardDisk(Disk):
    """File system at `path`. It always counts, and its times are multiplied by `counters.slowdown`, at first 0."""

    def format(self) -> None:
        self.counters = multiprocessing.RawValue(Counters)
        self.device = self.path.with_name(f"{self.path.name}.device")
        self.device.mkdir(parents=True)
        platter, self.image = Platter(self.image, self.counters), self.device / "image"
        options = {"foreground": True, "nothreads": True, "direct_io": True, "big_writes": True}
        self.server = multiprocessing.get_context("fork").Process(
            target=FUSE, args=(platter, str(self.device)), kwargs=options, daemon=True
        )
        self.server.start()
        os.close(platter.file)
        # A disk does not wait for the processor.
        os.setpriority(os.PRIO_PROCESS, self.server.pid, -15)
        wait_until(self.image.exists, "the disk's image is mounted")
        super().format()

    def unmount(self) -> None:
        self.counters.slowdown = 0
        super().unmount()
        shell("umount", "--lazy", self.device)
        self.server.kill()

    def work(self) -> Work:
        return Work(*self.counters.seeks, *self.counters.bytes)
