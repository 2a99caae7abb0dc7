"""The operator of a single server: its set-up, and its knowledge of the disks, the keys and the clock."""

import contextlib
import itertools
import math
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

import recovery
import remedies
from client import ACCESS_KEY, BUCKET, SECRET_KEY, Client
from inbox import Inbox
from key_model import ARCHIVE_PREFIX
from machine import Configuration, Machine
from play import RECOVERY_SECONDS, Claim, Mistake, Operator, Repertoire
from report import Report, expect_report
from shell import Shell
from status import Status
from violation import Violation
from waiting import wait_until

ACTIONS = Repertoire()
action = ACTIONS.add
# Number of disks that may fail, by the number of disks.
PARITY = {1: 0, 2: 1, 3: 1, 4: 2, 5: 2, 6: 2}
LIFECYCLE_DAYS = 30
LIFECYCLE = (
    "<LifecycleConfiguration><Rule><Filter><Prefix>logs/</Prefix></Filter><Status>Enabled</Status>"
    f"<Expiration><Days>{LIFECYCLE_DAYS}</Days></Expiration></Rule></LifecycleConfiguration>"
)


class Owner(Operator):
    """Operator of `cairn serve`. A disk is named by its directory, such as `server/mnt/disk1/cairn`."""

    def __init__(self, seed: int, shell: Shell, claims: Sequence[Claim]) -> None:
        super().__init__(seed, shell, ACTIONS, claims)
        self.root = shell.directory / "server"
        self.numbers = itertools.count(1)
        self.disk_numbers = itertools.count(1)
        self.disks = [self.new_disk() for _ in range(self.random.choice((1, 2, 2, 2, 3, 3, 4, 4, 5, 6)))]
        key_file = self.root / "home/master.key" if self.random.random() < 0.5 else None
        self.machines: list[Machine] = []
        self.machine = self.new_machine("server", Configuration(list(self.disks), key_file), self.root)
        self.backup = shell.directory / "share/backup" if self.random.random() < 0.65 else None
        self.tier: Machine | None = None
        self.inbox = Inbox()
        self.has_lifecycle_rule = False
        # Disks that have been away or damaged since the store was last whole.
        self.harmed: set[Path] = set()
        # Those of them whose files the operator has changed. Only these may need to be replaced.
        self.spoiled: set[Path] = set()
        # Intact disks that are unmounted, with the mistake whose end mounts each again.
        self.away: dict[Path, Mistake] = {}
        # Kinds of `remedies.GRAVE` findings for which the operator has given a reason.
        self.provoked: set[str] = set()
        # The operator's safe copy of the key file.
        self.master_keys: list[str] = []
        # Keys from before the last rotation, which an outdated disk may still have.
        self.earlier_master_keys: set[str] = set()
        # Copy of the machine and of the backup from an earlier time.
        self.old_copy = shell.directory / "old"
        # True times at which the clock was set, with its offsets.
        self.clock_changes = [(0.0, 0)]

    def set_up(self) -> None:
        self.shell.heading("set up; `NAME:` runs a command on the machine NAME, which sees its files in $PWD/server")
        self.shell.run(f"mkdir -p {' '.join(map(str, self.disks))}")
        places = self.machine.configuration.places
        places["CAIRN_ALERTS_WEBHOOKS_INBOX_URL"] = self.inbox.url
        if self.seed % 4 == 3:
            # The metadata is crowded from the start, so all claims are cashed with small objects on the disks.
            places["CAIRN_META_INLINE_PERCENT"] = "0"
        if self.backup:
            self.shell.run(f"mkdir -p {self.backup}")
            places["CAIRN_BACKUP_DESTINATION"] = str(self.backup)
        if self.random.random() < 0.2:
            places |= self.start_tier()
        # Some stores have grown, and their configuration names only the first disks.
        first_count = self.random.choice((len(self.disks), len(self.disks), (len(self.disks) + 1) // 2))
        self.machine.configuration.directories = self.disks[:first_count]
        self.start()
        for disk in self.disks[first_count:]:
            self.must("disk", "add", disk)
        self.master_keys = self.key_files()[0].read_text().split()
        self.shell.record(f"aws s3 mb s3://{BUCKET}")
        assert self.client().request("PUT").is_success
        if self.tier:
            self.archive_objects()
        if self.random.random() < 0.25:
            self.add_lifecycle_rule()
        self.write(6)
        if self.backup:
            self.must("backup", "now", "--wait")
        self.recover()
        self.keep_old_copy()

    def start_tier(self) -> dict[str, str]:
        """Starts another server as the cold tier, and returns the settings for it."""
        self.tier = self.new_machine("tier", Configuration([self.root / "tier"]))
        self.tier.start()
        assert self.tier.client.request("PUT").is_success
        self.shell.run(f"echo {SECRET_KEY} > tier.secret")
        return {
            "CAIRN_TIERS_COLD_URL": f"s3://{BUCKET}/cairn",
            "CAIRN_TIERS_COLD_ENDPOINT": self.tier.server.endpoint,
            "CAIRN_TIERS_COLD_ACCESS_KEY": ACCESS_KEY,
            "CAIRN_TIERS_COLD_SECRET_KEY_FILE": str(self.shell.directory / "tier.secret"),
        }

    def archive_objects(self) -> None:
        self.must("storage-class", "set", "GLACIER", "--tier", "cold")
        for number in range(2):
            self.put(f"{ARCHIVE_PREFIX}{number}", self.random.randbytes(40_000), "GLACIER")
        wait_until(lambda: self.tier_bytes() >= 80_000, "the objects are in the tier", interval_seconds=0.3)

    def tier_objects(self) -> list[str]:
        return self.tier.client.request("GET").keys() if self.tier else []

    def tier_bytes(self) -> int:
        return sum(len(self.tier.client.request("GET", key).content) for key in self.tier_objects())

    def add_lifecycle_rule(self) -> None:
        """Adds objects that a rule expires later than any sequence ends, so only a wrong clock or a copy could."""
        self.has_lifecycle_rule = True
        self.shell.comment(f"a lifecycle rule expires logs/ after {LIFECYCLE_DAYS} days")
        assert self.client().request("PUT", content=LIFECYCLE.encode(), subresource="lifecycle").is_success
        for size in (300, 20_000):
            self.put(f"logs/{size}", self.random.randbytes(size))

    def keep_old_copy(self) -> None:
        self.shell.run(f"rm -rf {self.old_copy}; mkdir {self.old_copy}")
        with self.machine.frozen():
            self.shell.run(f"cp -a server {'share' if self.backup else ''} {self.old_copy}")

    def old_version(self, path: Path) -> Path:
        return self.old_copy / path.relative_to(self.shell.directory)

    def close(self) -> None:
        for machine in self.machines:
            if machine.is_running:
                machine.server.kill()

    def client(self) -> Client:
        return self.machine.client

    def status(self) -> Status:
        if not self.machine.is_running:
            self.shell.comment(f"the server has ended: {self.machine.server.log().splitlines()[-1]}")
            if not self.mistakes and not self.spoiled:
                raise Violation("process", "the server has ended without a reason")
            self.start()
        return self.machine.status()

    def consult(self) -> Report:
        """Returns what `cairn recover` finds on the running server."""
        if not self.machine.is_running:
            self.status()
        return recovery.consult(self)

    def expect_report(self, condition: Callable[[Report], object], what: str) -> None:
        expect_report(self.shell, self.consult, condition, what)

    def start(self) -> None:
        remedies.start(self)

    def recover(self) -> None:
        remedies.recover(self, RECOVERY_SECONDS)
        self.harmed.clear()
        self.spoiled.clear()

    def halt(self) -> None:
        """Stops or kills the server."""
        self.random.choice((self.machine.stop, self.machine.kill))()

    @contextlib.contextmanager
    def stopped(self, probability: float = 1) -> Iterator[None]:
        """Runs a block while the server is stopped or killed; or with the remaining probability, while it runs."""
        is_stopped = self.random.random() < probability and self.machine.is_running
        if is_stopped:
            self.halt()
        yield
        if is_stopped:
            self.start()

    def must(self, *arguments: object) -> None:
        """Runs an admin command that has no reason to fail."""
        result = self.machine.admin(*arguments)
        if result.returncode:
            raise Violation("command", f"`cairn admin {arguments[0]}` fails\nstatus: {self.status()}")

    def give_up(self, moment: float) -> None:
        """Accepts the loss of the writes since `moment`, and of no others."""
        self.provoked.add("quiet")
        if difference := self.model.give_up(moment, self.client()):
            raise Violation("acknowledged", f"more is lost than was given up: {difference.description}")

    def new_disk(self) -> Path:
        return self.root / f"mnt/disk{next(self.disk_numbers)}/cairn"

    def new_place(self, name: str) -> Path:
        """Returns an unused path outside the server."""
        return self.shell.directory / f"{name}{next(self.numbers)}"

    def new_machine(self, name: str, configuration: Configuration, root: Path | None = None) -> Machine:
        machine = Machine(self.shell, name, root or self.shell.directory / name, self.root, configuration)
        if self.machines:
            machine.set_clock(self.machine.clock.offset_seconds)
        self.machines.append(machine)
        return machine

    def clone(self, name: str) -> Machine:
        """Returns a stopped copy of the server's machine, without the settings for the backup and the tier."""
        root = self.new_place(name)
        self.machine.copy_to(root)
        return self.new_machine(root.name, replace(self.machine.configuration, places={}))

    def identical_clone(self, name: str) -> Machine:
        """Returns a clone that the server cannot tell from its original, like a snapshot of a virtual machine.

        A server knows its own directories by the inodes of their labels, so the two machines share those files.
        """
        clone = self.clone(name)
        for disk in self.disks:
            label = disk / "disk/label"
            if label.exists() and clone.outside(label).exists():
                self.shell.run(f"ln -f {label} {clone.outside(label)}")
        return clone

    @contextlib.contextmanager
    def discarding(self, machine: Machine) -> Iterator[Machine]:
        """Removes a machine after the block."""
        yield machine
        machine.kill()
        shutil.rmtree(machine.root)

    @property
    def parity(self) -> int:
        return PARITY[len(self.disks)]

    @property
    def can_spare_a_disk(self) -> bool:
        return len(self.harmed) < self.parity

    @property
    def has_all_disks(self) -> bool:
        return not self.harmed

    def harm_a_disk(self) -> Path:
        disk = self.random.choice([disk for disk in self.disks if disk not in self.harmed])
        self.harmed.add(disk)
        return disk

    def key_files(self) -> list[Path]:
        """Returns the key files that exist on the machine."""
        key_file = self.machine.configuration.key_file
        return [file for file in ([key_file] if key_file else (d / "master.key" for d in self.disks)) if file.exists()]

    def write_keys(self, files: list[Path]) -> None:
        """Puts the safe copy of the keys in place of each file."""
        self.shell.run(f"printf '%s\\n' {' '.join(self.master_keys)} > safe.key")
        paths = " ".join(map(str, files))
        self.shell.run(f"for file in {paths}; do install -m 600 safe.key next.key; mv next.key $file; done")

    def set_clock(self, offset_seconds: int) -> None:
        self.clock_changes.append((time.time(), offset_seconds))
        self.machine.set_clock(offset_seconds)
        if self.tier:
            # The tier would reject signatures from another time.
            self.tier.kill()
            self.tier.set_clock(offset_seconds)
            self.tier.start()

    def true_time(self, server_ms: int) -> float:
        """Returns the last true time at which the server's clock showed a time; minus infinity if it never did."""
        end = time.time()
        for begin, offset_seconds in reversed(self.clock_changes):
            if begin <= (moment := server_ms / 1000 - offset_seconds) <= end:
                return moment
            end = begin
        return -math.inf
