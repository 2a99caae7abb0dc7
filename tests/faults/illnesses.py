"""Illnesses of a machine that goes on running: disks that hang, frozen processes, and one-way firewalls."""

import contextlib
import functools
import os
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path

import tools
from disks import Disk, shell
from isolation import thawed_at_exit
from network import Host
from waiting import wait_until

# All servers listen on these ports, and no connection starts from one of them.
SERVER_PORTS = "1:32767"


@functools.cache
def bindfs() -> list[str | Path]:
    """Returns the command that mounts a directory without a cache. Installs bindfs unless the machine has it."""
    command: list[str | Path] = ["bindfs"]
    if not shutil.which("bindfs"):
        root = tools.debian_root("bindfs")
        libraries = ":".join({str(library.parent) for library in root.rglob("*.so*")})
        command = ["env", f"LD_LIBRARY_PATH={libraries}", root / "usr/bin/bindfs"]
    usage = subprocess.run([*command, "--help"], capture_output=True, text=True, check=False).stdout
    # Older versions leave this option to FUSE 2.
    direct = "--direct-io" if "--direct-io" in usage else "-odirect_io,big_writes"
    return [*command, "-f", "--multithreaded", direct, "-oattr_timeout=0,entry_timeout=0"]


class FuseDisk(Disk):
    """Disk whose calls all pass through a FUSE process without a cache. They hang while that process is stopped."""

    def mount(self) -> None:
        super().mount()
        below = self.path.stat().st_dev
        # Ctrl-C must not reach the process, which would unmount the disk under the servers.
        self.server = subprocess.Popen([*bindfs(), self.path, self.path], start_new_session=True)
        wait_until(lambda: self.path.stat().st_dev != below, "bindfs has mounted the disk", process=self.server)

    def destroy(self) -> None:
        self.server.kill()
        self.server.wait()

    def unmount(self) -> None:
        if self.is_mounted:
            self.destroy()
            shell("umount", "--lazy", "--no-canonicalize", self.path)
        super().unmount()


@dataclass(frozen=True)
class Part:
    """Process of a machine with its disks. On one server, it is one directory and has no process."""

    # Words by which the status may name the process, and each of the disks.
    names: Sequence[str]
    disks: Sequence[Disk] = ()
    disk_names: Sequence[Sequence[str]] = ()
    pid: int | None = None


@dataclass(frozen=True)
class Machine:
    """Machine that falls ill, with its parts by role. On one server, it is the directory that falls ill."""

    parts: dict[str, Part]
    turn_off: Callable[[], None]
    host: Host | None = None
    # Its name as a leader of metadata groups.
    leader_name: str = ""


@dataclass(frozen=True)
class Illness:
    """Illness of the parts with these roles."""

    roles: Sequence[str]
    inject: Callable[[Machine, Illness], AbstractContextManager[None]]
    is_of_one_disk: bool = field(default=False, kw_only=True)

    def parts(self, machine: Machine) -> list[Part]:
        return [machine.parts[role] for role in self.roles if role in machine.parts]

    def disks(self, machine: Machine) -> list[Disk]:
        disks = [disk for part in self.parts(machine) for disk in part.disks]
        return disks[:1] if self.is_of_one_disk else disks

    def names(self, machine: Machine) -> list[str]:
        """Returns the words of which the status must have one."""
        parts = self.parts(machine)
        if self.is_of_one_disk:
            return list(parts[0].disk_names[0])
        return [name for part in parts for names in (part.names, *part.disk_names) for name in names]


@contextlib.contextmanager
def stopped(pids: Sequence[int]) -> Iterator[None]:
    with contextlib.ExitStack() as cure:
        for pid in pids:
            cure.callback(os.kill, pid, signal.SIGCONT)
            os.kill(pid, signal.SIGSTOP)
        yield


def frozen_processes(machine: Machine, illness: Illness) -> AbstractContextManager[None]:
    return stopped([part.pid for part in illness.parts(machine) if part.pid])


def hung_calls(machine: Machine, illness: Illness) -> AbstractContextManager[None]:
    pids = [disk.server.pid for disk in illness.disks(machine) if isinstance(disk, FuseDisk)]
    assert pids, "the machine has no disk on FUSE"
    return stopped(pids)


@contextlib.contextmanager
def hung_writes(machine: Machine, illness: Illness) -> Iterator[None]:
    disks = illness.disks(machine)
    for disk in disks:
        # Otherwise the path would lie on a file system of the real machine.
        disk.require_file_system()
    with thawed_at_exit([disk.path for disk in disks]), contextlib.ExitStack() as cure:
        for disk in disks:
            shell("fsfreeze", "--freeze", disk.path)
            cure.callback(shell, "fsfreeze", "--unfreeze", disk.path)
        yield


@contextlib.contextmanager
def firewall(machine: Machine, *direction: str) -> Iterator[None]:
    """Drops the packets to servers, also those of open connections. The machine still reaches itself."""
    assert machine.host, "one server has no network"
    rule = [*direction, "eth0", "--protocol", "tcp", "--dport", SERVER_PORTS, "--jump", "DROP"]
    shell(*machine.host.command("iptables", "--wait", "--append", *rule))
    try:
        yield
    finally:
        shell(*machine.host.command("iptables", "--wait", "--delete", *rule))


def no_way_in(machine: Machine, _illness: Illness) -> AbstractContextManager[None]:
    return firewall(machine, "INPUT", "--in-interface")


def no_way_out(machine: Machine, _illness: Illness) -> AbstractContextManager[None]:
    return firewall(machine, "OUTPUT", "--out-interface")
