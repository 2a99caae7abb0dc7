"""Directories that stand for disks: loop-mounted ext4 where the machine allows it, otherwise plain ones."""

import contextlib
import fcntl
import os
import shutil
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

# EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH: the file system writes neither data nor its journal.
SHUTDOWN_REQUEST, WITHOUT_FLUSH = 0x8004587D, 2
CGROUPS = Path("/sys/fs/cgroup")
# Set inside the runner's own mount namespace, which no mount outlives. See isolation.py.
ISOLATED = "FAULTS_ISOLATED"


class Unsupported(Exception):
    """This machine cannot inject the fault."""


def shell(*command: str | Path) -> None:
    subprocess.run(command, check=True, capture_output=True)


def can_mount() -> bool:
    return ISOLATED in os.environ and os.access("/dev/loop-control", os.W_OK) and bool(shutil.which("mkfs.ext4"))


class Disk:
    """Empty directory at `path`. With `can_mount()`, it is a file system of `size` bytes."""

    def __init__(self, path: Path, size: int) -> None:
        self.path, self.size = path, size
        self.image = path.with_name(f"{path.name}.image")
        self.is_mounted = False
        self.format()

    def format(self) -> None:
        self.path.mkdir(parents=True, exist_ok=True)
        if can_mount():
            with self.image.open("wb") as image:
                image.truncate(self.size)
            shell("mkfs.ext4", "-q", "-m0", "-b4096", "-i65536", "-Elazy_itable_init,lazy_journal_init", self.image)
            self.mount()

    def mount(self) -> None:
        shell("mount", "-o", "loop,noinit_itable", self.image, self.path)
        self.is_mounted = True

    def unmount(self) -> None:
        if self.is_mounted:
            shell("umount", "--lazy", self.path)
            self.is_mounted = False

    def require_file_system(self) -> None:
        if not self.is_mounted:
            raise Unsupported("needs root access and loop devices")

    def shut_down(self) -> None:
        """Discards everything that was not synced. All later I/O fails."""
        self.require_file_system()
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, SHUTDOWN_REQUEST, struct.pack("I", WITHOUT_FLUSH))
        finally:
            os.close(descriptor)

    def remount(self) -> None:
        """Mounts the file system again, which replays its journal. No file may be open."""
        shell("umount", self.path)
        self.mount()

    def destroy(self) -> None:
        """Loses all contents, under a process that may be running."""
        if self.is_mounted:
            self.shut_down()
        else:
            shutil.rmtree(self.path)

    def replace(self) -> None:
        """Puts an empty disk at the same path."""
        self.unmount()
        self.image.unlink(missing_ok=True)
        shutil.rmtree(self.path, ignore_errors=True)
        self.format()

    def used_bytes(self) -> int:
        """Returns the column "Used" of `df`."""
        self.require_file_system()
        return shutil.disk_usage(self.path).used

    @contextlib.contextmanager
    def throttled(self, pid: int, iops: int) -> Iterator[None]:
        """Limits the reads and the writes of a process on this disk."""
        self.require_file_system()
        number = self.path.stat().st_dev
        device = f"{os.major(number)}:{os.minor(number)}"
        if (CGROUPS / "blkio").is_dir():
            root = CGROUPS / "blkio"
            limits = {f"blkio.throttle.{kind}_iops_device": f"{device} {iops}" for kind in ("read", "write")}
        else:
            root, limits = CGROUPS, {"io.max": f"{device} riops={iops} wiops={iops}"}
        group = root / f"cairn-faults-{os.urandom(4).hex()}"
        with contextlib.ExitStack() as cleanup:
            try:
                group.mkdir()
                cleanup.callback(group.rmdir)
                for name, limit in limits.items():
                    (group / name).write_text(limit)
                (group / "cgroup.procs").write_text(str(pid))
                cleanup.callback((root / "cgroup.procs").write_text, str(pid))
            except OSError as error:
                raise Unsupported(f"needs a cgroup that limits I/O: {error}") from error
            yield

    def drop_cache(self) -> None:
        """Makes the next reads of this disk's files reach the device."""
        for path in self.path.rglob("*.seg"):
            with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def flip_bit(path: Path, offset: int, bit: int) -> None:
    with path.open("r+b", buffering=0) as file:
        (byte,) = os.pread(file.fileno(), 1, offset)
        os.pwrite(file.fileno(), bytes([byte ^ (1 << bit)]), offset)
        os.fsync(file.fileno())
