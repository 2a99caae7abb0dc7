"""The operator of a single server whose steps are spread over a year, with a retention and a small destination."""

import json
import os
import random
import shutil
import subprocess
import time
from datetime import UTC, datetime

from actions.backups import damage_the_backup, put_back_an_old_copy_of_the_backup
from bringing_back import contents
from claims import BACKUP_FINDINGS, CLAIMS, restore, spare_configuration
from owner import Owner, action
from play import Action
from shell import COMMAND_TIMEOUT_SECONDS, Shell
from violation import Violation

DAY_SECONDS = 86_400
YEAR_DAYS = 365
# Number of backups that are made while the time between two steps passes.
BACKUPS_PER_STEP = 3
# Time for which the points are watched while the schedule attempts a backup into the full place.
SCHEDULE_SECONDS = 5
DESTINATION_BYTES = 1 << 30
DUMP_BYTES = 2_000_000


class YearOwner(Owner):
    """The backup's directory is a file system of its own, in a mount namespace that only this sequence has."""

    def __init__(self, seed: int, shell: Shell) -> None:
        # Only a process without threads can do this.
        enter_own_namespaces()
        super().__init__(seed, shell, CLAIMS)
        self.share = shell.directory / "share"
        self.backup = self.share / "backup"
        self.retention_days = self.random.choice((3, 30))
        self.months = self.random.choice((3, 12))
        self.passed_days = 0
        # Expiries that `backup list` has shown, by point. Steps that may change them empty this.
        self.promised: dict[int, int] = {}
        # Objects of the points that no step has harmed.
        self.saved: dict[int, dict[str, bytes]] = {}
        self.has_harmed_points = False

    def set_up(self) -> None:
        self.shell.run(f"mkdir {self.share}; mount -t tmpfs -o size={DESTINATION_BYTES} tmpfs {self.share}")
        super().set_up()
        self.set_retention()

    def close(self) -> None:
        super().close()
        subprocess.run(["umount", "--lazy", self.share], check=False)

    def add_lifecycle_rule(self) -> None:
        """Adds none, because it would expire its objects within the year."""

    def touch(self, *areas: str) -> None:
        super().touch(*areas)
        if {"backup", "keys"} & set(areas):
            self.promised.clear()
        if "keys" in areas:
            self.saved.clear()

    def perform(self, action: Action) -> None:
        if action.perform in (damage_the_backup, put_back_an_old_copy_of_the_backup):
            self.has_harmed_points = True
            self.saved.clear()
        super().perform(action)

    def pass_time(self, share: float) -> None:
        """Makes a few backups on the way to a later date. While a mistake is open, the time passes later."""
        last_day = round(share * YEAR_DAYS)
        if self.mistakes or last_day <= self.passed_days:
            return
        earlier = range(self.passed_days + 1, last_day)
        days = random.Random(f"{self.seed} {last_day}").sample(earlier, min(len(earlier), BACKUPS_PER_STEP - 1))
        for day in [*sorted(days), last_day]:
            self.shell.heading(f"day {day}")
            with self.stopped():
                self.set_clock(self.machine.clock.offset_seconds + (day - self.passed_days) * DAY_SECONDS)
            self.passed_days = day
            self.machine.confirm_clock()
            self.recover()
            self.write()
            self.check_retention(self.back_up())
        self.restore_oldest_point()

    def set_retention(self) -> None:
        keep = f"daily:7,weekly:4,monthly:{self.months}"
        self.must("config", "set", f"backup.retention={self.retention_days}d", f"backup.keep={keep}", "--yes")

    def resize_destination(self, size: int) -> None:
        self.shell.run(f"mount -o remount,size={size} {self.share}")

    def back_up(self) -> int:
        """Makes a backup, and returns its point."""
        self.must("backup", "now", "--wait")
        number = max(self.points())
        self.saved[number] = contents(self.client())
        return number

    def points(self) -> dict[int, dict]:
        """Returns the points of the present history by their numbers."""
        result = self.machine.cairn("admin", "backup", "list", "--json", is_shown=False)
        if result.returncode:
            raise Violation("command", f"`cairn admin backup list` fails: {result.stderr}")
        listed = json.loads(result.stdout)["points"]
        return {point["number"]: point for point in listed if point["is_of_present_history"]}

    def lasting_points(self) -> set[int]:
        """Returns the unharmed points that do not expire in the next minutes."""
        soon_ms = (time.time() + self.machine.clock.offset_seconds + 600) * 1000
        return {
            number for number, point in self.points().items() if point["kept_until_ms"] > soon_ms
        } & self.saved.keys()

    def check_retention(self, newest: int) -> None:
        """Compares the points after a backup with the settings, and with the expiries that were shown before."""
        self.counts["claim: retention"] += 1
        points = self.points()
        now_ms = (time.time() + self.machine.clock.offset_seconds) * 1000
        if early := [number for number, end_ms in self.promised.items() if end_ms > now_ms and number not in points]:
            raise Violation("retention", f"these points are gone before their time: {early}")
        self.check_expiry(points[newest], points)
        # The newest of them may now be the last but one. After a stop, a backup deletes two of the others at least.
        expired = [number for number in sorted(self.promised)[:-1] if self.promised[number] < now_ms - 60_000]
        left = [number for number in expired if number in points]
        if len(left) > max(len(expired) - 2, 0):
            raise Violation("retention", f"these points have expired, and stay: {left}")
        # A point with a defect, even one that is found later, may hand its month over to another one.
        is_sound = not self.has_harmed_points and not any(point["defects"] for point in points.values())
        self.promised = {number: point["kept_until_ms"] for number, point in points.items() if is_sound}
        claimed = self.status().field("full_backup", "space", "used_bytes")
        files = [*self.backup.glob("*/packs/*"), *self.backup.glob("*/volumes/*")]
        if abs(claimed - (used := sum(file.stat().st_size for file in files))) > used / 10:
            raise Violation("retention", f"the status counts {claimed} bytes in the place, which has {used}")

    def check_expiry(self, point: dict, points: dict[int, dict]) -> None:
        """Compares the expiry of a new point with the settings."""
        needed_ms = point["time_ms"] + self.retention_days * DAY_SECONDS * 1000
        month = month_of(point["time_ms"])
        if [month_of(other["time_ms"]) for other in points.values()].count(month) == 1:
            needed_ms = max(needed_ms, start_of(month + self.months))
        if point["kept_until_ms"] < needed_ms:
            raise Violation("retention", f"a new point is kept only until {point['kept_until_ms']}, not {needed_ms}")

    def restore_oldest_point(self) -> None:
        points = self.points()
        sound = [number for number in self.saved if number in points and not points[number]["defects"]]
        self.restore_point(min(sound))

    def restore_point(self, number: int) -> None:
        machine = self.new_machine(self.new_place("spare").name, spare_configuration(self.root))
        with self.discarding(machine):
            if fault := restore(self, machine, number, COMMAND_TIMEOUT_SECONDS):
                raise Violation("retention", f"point {number} is kept, but {fault}")
            machine.start()
            if contents(machine.client) != self.saved[number]:
                raise Violation("retention", f"point {number} restores other objects than it was made of")


def enter_own_namespaces() -> None:
    """Does for this process what `unshare --map-root-user --mount` does for a command."""
    maps = {"setgroups": "deny", "uid_map": f"0 {os.geteuid()} 1", "gid_map": f"0 {os.getegid()} 1"}
    os.unshare(os.CLONE_NEWUSER | os.CLONE_NEWNS)
    for name, content in maps.items():
        with open(f"/proc/self/{name}", "w") as file:
            file.write(content)


def month_of(time_ms: int) -> int:
    date = datetime.fromtimestamp(time_ms / 1000, UTC)
    return 12 * date.year + date.month - 1


def start_of(month: int) -> int:
    return int(datetime(month // 12, month % 12 + 1, 1, tzinfo=UTC).timestamp()) * 1000


def has_calm_year(owner: Owner) -> bool:
    return isinstance(owner, YearOwner) and not owner.mistakes


def forget_all_but_the_newest(owner: YearOwner) -> None:
    owner.must("backup", "forget", *sorted(owner.points())[:-1], "--yes")


def shorten_the_retention(owner: YearOwner) -> None:
    """Neither the schedule nor `backup now` may delete a point for a lower setting. That needs a yes."""
    kept = owner.lasting_points()
    owner.must("config", "set", "backup.retention=1ms", "--unset", "backup.keep", "--yes")
    owner.machine.admin("backup", "now", "--wait")
    if owner.watch(lambda _: kept - owner.points().keys(), SCHEDULE_SECONDS):
        raise Violation("retention", f"the schedule has deleted {sorted(kept - owner.points().keys())}")
    owner.must("backup", "prune", "--shorten", "--yes")


def enlarge_the_destination(owner: YearOwner) -> None:
    owner.resize_destination(DESTINATION_BYTES)


@action(8, ["backup"], when=has_calm_year)
def fill_the_destination(owner: YearOwner) -> None:
    """A dump that is replaced before each backup fills the place. The operator takes one of the reported ways out."""
    for _ in range(4):
        owner.put("dump", owner.random.randbytes(DUMP_BYTES))
        last_good = owner.back_up()
    owner.resize_destination(shutil.disk_usage(owner.share).used + DUMP_BYTES // 4)
    owner.expect(lambda status: status.reports({"backup-space"}), "unnoticed", "the next backup will not fit")
    owner.put("dump", owner.random.randbytes(DUMP_BYTES))
    # Expired points may make room, and so may those from before `set_retention` that only their own retention keeps.
    if owner.machine.admin("backup", "now", "--wait").returncode:
        owner.expect_report(lambda report: report.reports(BACKUP_FINDINGS), "the full destination")
        owner.restore_point(last_good)
        ways = (forget_all_but_the_newest, shorten_the_retention, enlarge_the_destination)
        owner.random.choice(ways)(owner)
        owner.back_up()
    enlarge_the_destination(owner)
    owner.set_retention()
    owner.put("dump", None)


@action(4, ["backup"], when=has_calm_year)
def mistype_the_retention(owner: YearOwner) -> None:
    """A setting alone deletes no point before its time."""
    owner.back_up()
    kept = owner.lasting_points()
    owner.must("config", "set", "backup.retention=30s", "--unset", "backup.keep", "--yes")
    owner.back_up()
    owner.must("backup", "prune", "--yes")
    owner.must("backup", "prune", "--shorten", "--dry-run")
    if gone := kept - owner.points().keys():
        raise Violation("retention", f"a lower setting has deleted {sorted(gone)}")
    owner.set_retention()
