"""A machine that runs `cairn serve`: a directory with its disks, its home directory and its clock."""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from client import ACCESS_KEY, SECRET_KEY, Client
from dev_server import DevServer
from loopback import free_address
from paths import BINARY
from shell import Shell, last_lines, quoted
from status import Status
from violation import Violation
from waiting import WaitFailed, wait_until
from wrong_clock import WrongClock

START_TIMEOUT_SECONDS = 60
# Shorter timers, so that background work happens within a sequence.
TIMERS = {
    "CAIRN_TEST_POLLING_DIVISOR": "4",
    "CAIRN_BACKUP_INTERVAL": "500ms",
    "CAIRN_STORAGE_READ_GRACE_MS": "2000",
    "CAIRN_WORKERS_RECLAIM_INTERVAL_MS": "1000",
}
UNSHARE = ["unshare", "--map-root-user", "--mount"]


@dataclass
class Configuration:
    directories: list[Path]
    # None if the master key is on the disks.
    key_file: Path | None = None
    # Variables that name places outside the machine: the backup, the cold tier, a webhook, or another site.
    places: dict[str, str] = field(default_factory=dict)

    def arguments(self) -> list[str | Path]:
        return [*self.directories, *(["--master-key-file", self.key_file] if self.key_file else [])]


class Machine:
    """Machine whose files are in `root`, and whose programs find them in `view`.

    All machines of a sequence have the same view, through mount namespaces. So a copy has the paths of its original,
    and cannot reach the original's disks.
    """

    def __init__(self, shell: Shell, name: str, root: Path, view: Path, configuration: Configuration) -> None:
        self.shell, self.name, self.root, self.view, self.configuration = shell, name, root, view, configuration
        bind = f'mount --bind {root} {view} && exec "$@"'
        self.launcher = [] if root == view else [*UNSHARE, "sh", "-c", bind, "sh"]
        # Each sequence has its own loopback address, so that no other takes the ports of a stopped server.
        host = "127." + ".".join(map(str, (os.getpid() + (1 << 22)).to_bytes(3, "big")))
        variables = {
            "CAIRN_S3_ADDRESS": free_address(host),
            "CAIRN_CONSOLE_ADDRESS": free_address(host),
            "CAIRN_ROOT_ACCESS_KEY": ACCESS_KEY,
            "CAIRN_ROOT_SECRET_KEY": SECRET_KEY,
            "HOME": view / "home",
            "PATH": os.environ["PATH"],
            **TIMERS,
        }
        logs = shell.directory / "logs" / name
        self.server = DevServer(logs, disks=0, variables=variables, subcommand="serve", launcher=self.launcher)
        self.clock = WrongClock(logs / "clock")
        (root / "home").mkdir(parents=True, exist_ok=True)

    def outside(self, path: Path) -> Path:
        """Returns the place at which the test finds a path of this machine."""
        return self.root / path.relative_to(self.view)

    @property
    def is_running(self) -> bool:
        return hasattr(self.server, "process") and self.server.process.poll() is None

    @property
    def client(self) -> Client:
        return Client(self.server.address, self.clock.offset_seconds)

    def set_clock(self, offset_seconds: int) -> None:
        """Sets the clock's distance from the true time. The server must be stopped for the first change."""
        if offset_seconds != self.clock.offset_seconds:
            self.shell.record(f"{self.name}: date --set '{offset_seconds - self.clock.offset_seconds:+} seconds'")
            self.clock.set(offset_seconds)
            self.server.variables |= self.clock.variables()

    def start(self) -> None:
        """Starts a server that has no reason to refuse."""
        if refusal := self.start_or_get_refusal():
            raise Violation("start", f"{self.name} refuses to start: {refusal}")

    def try_start(self) -> bool:
        """Returns whether the server has started. It may refuse."""
        return self.start_or_get_refusal() is None

    def start_or_get_refusal(self, *flags: str) -> str | None:
        """Returns the message with which the server refuses to start, or None once it is ready."""
        places = self.configuration.places
        self.server.arguments = [*self.configuration.arguments(), *flags]
        self.server.variables |= places
        shown = [f"{name}={value}" for name, value in places.items() if name.endswith(("_URL", "_DESTINATION"))]
        self.shell.record(f"{self.name}: {quoted([*shown, 'cairn', 'serve', *self.server.arguments])} &")
        try:
            self.server.start(START_TIMEOUT_SECONDS)
        except WaitFailed:
            log = self.server.log()
            if self.server.process.returncode not in (1, 2):
                raise Violation("process", f"{self.name} neither starts nor refuses:\n{last_lines(log)}") from None
            refusal = log[log.rfind("\ncairn: ") + 1 :].strip()
            if not refusal:
                raise Violation("process", f"{self.name} ends without a message") from None
            self.shell.comment(refusal)
            return refusal
        return None

    def stop(self) -> None:
        if self.is_running:
            self.shell.record(f"{self.name}: kill %cairn; wait")
            self.server.stop()

    def kill(self) -> None:
        if self.is_running:
            self.shell.record(f"{self.name}: kill -KILL %cairn")
            self.server.kill()

    def cairn(self, *arguments: object, is_shown: bool = True) -> subprocess.CompletedProcess[str]:
        """Runs a command of Cairn on this machine."""
        shown = f"{self.name}: cairn {quoted(arguments)}" if is_shown else ""
        return self.shell.call([*self.launcher, BINARY, *map(str, arguments)], self.server.environment(), shown)

    def admin(self, *arguments: object) -> subprocess.CompletedProcess[str]:
        return self.cairn("admin", *arguments)

    def status(self) -> Status:
        return Status(lambda: self.cairn("admin", "status", "--json", is_shown=False))

    def confirm_clock(self) -> None:
        self.admin("clock", "confirm", time.strftime("%F", time.gmtime(time.time() + self.clock.offset_seconds)))

    def run_for(self, seconds: float, *arguments: object) -> int | None:
        """Runs a command of Cairn. Returns its exit code, or kills it after `seconds`."""
        self.shell.record(f"{self.name}: timeout -s KILL {seconds:.3f} cairn {quoted(arguments)}")
        command, environment = [*self.launcher, BINARY, *map(str, arguments)], self.server.environment()
        with contextlib.suppress(subprocess.TimeoutExpired):
            return subprocess.run(
                command, env=environment, capture_output=True, timeout=seconds, check=False
            ).returncode
        return None

    def wait_for_strays(self) -> None:
        """Waits until the server that a killed `cairn recover` has started for itself has ended."""

        def is_stray(process: Path) -> bool:
            with contextlib.suppress(OSError):
                words = (process / "cmdline").read_bytes().split(b"\0")
                return b"--for-recovery" in words and bytes(self.configuration.directories[0]) in words
            return False

        try:
            wait_until(lambda: not any(map(is_stray, Path("/proc").glob("[0-9]*"))), "the recovery's server ends")
        except WaitFailed:
            raise Violation("process", "a server has outlived `cairn recover`") from None

    def kill_during(self, seconds: float, *arguments: object) -> None:
        """Begins an admin command, and kills the server and the command after `seconds`, or when the command ends."""
        self.run_for(seconds, "admin", *arguments)
        self.kill()

    def copy_to(self, target: Path) -> None:
        """Copies all files as of one instant."""
        with self.frozen():
            self.shell.run(f"cp -a {self.root} {target}")

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        if not self.is_running:
            yield
            return
        process = self.server.process
        self.shell.record(f"{self.name}: kill -STOP %cairn")
        os.kill(process.pid, signal.SIGSTOP)
        os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        try:
            yield
        finally:
            self.shell.record(f"{self.name}: kill -CONT %cairn")
            process.send_signal(signal.SIGCONT)
