"""The claims in the status of a single server, and how each is cashed."""

import contextlib
import json
import math
import random
import time
from http.client import HTTPConnection
from pathlib import Path

from archives import find_lost_archive
from client import BUCKET, Client
from key_model import read
from machine import Configuration, Machine
from owner import Owner
from play import AREAS, Claim, Operator
from shell import last_lines
from status import Status
from violation import Violation

# Findings that report a fault of the key files, of the backup of everything, and of the backup on the disks.
KEY_FINDINGS = {"master-key", "restart-blocked"}
BACKUP_FINDINGS = {"backup-stale", "backup-misconfigured", "place-missing", "other-copy"}
DISK_BACKUP_FINDINGS = {"backup-failing", "backup-missing"}
# Problems that are causes, and the time after which alerts have them: their grace and two checks, at the test's speed.
ANNOUNCED_FINDINGS = {
    *KEY_FINDINGS,
    *BACKUP_FINDINGS,
    "disk-missing",
    "disk-out-of-service",
    "histories-differ",
    "quiet-in-use",
    "tier-failing",
}
ANNOUNCE_SECONDS = 20
# Number of messages after which the cap may delay the next.
UNCAPPED_MESSAGES = 6
# Number of small objects up to which the promised room is tried.
SMALL_OBJECTS = 20
# Time in which a server that is awake writes to its directories, if it has several.
SLEEP_SECONDS = 6


def start_and_compare(owner: Owner, machine: Machine, moment: float = math.inf) -> str | None:
    if refusal := machine.start_or_get_refusal():
        return f"{machine.name} does not start: {refusal}"
    difference = owner.model.compare(machine.client, moment)
    return difference and f"on {machine.name}, {difference.description}"


def read_availability(_owner: Owner, status: Status) -> str:
    return "all reads succeed" if status.is_healthy else "no read is wrong"


def read_everything(owner: Owner, promise: str) -> str | None:
    """A problem in the status excuses an error, but nothing excuses a wrong result, not even for a moment."""
    difference = owner.model.compare(owner.client())
    if difference and not difference.is_unavailable:
        raise Violation("acknowledged", f"{difference.description}\nstatus: {owner.status()}")
    return difference.description if difference and promise == "all reads succeed" else None


def restart_a_copy(owner: Owner, _is_healthy: bool) -> str | None:
    with owner.discarding(owner.identical_clone("copy")) as copy:
        return start_and_compare(owner, copy)


def read_survival(owner: Owner, status: Status) -> tuple[int, bool] | None:
    """Returns the number of disks that may fail, and whether a key file apart from the disks is reported as faulty."""
    count = status.field("survives", "disks")
    return (count, bool(owner.machine.configuration.key_file) and status.reports(KEY_FINDINGS)) if count else None


def lose_disks(owner: Owner, promise: tuple[int, bool]) -> str | None:
    count, needs_key = promise
    # The loss of a disk that is harmed already would show little. A second attempt loses the same disks.
    draw = random.Random(f"{owner.seed} {sum(map(len, owner.model.writes.values()))}")
    disks = sorted(owner.disks, key=lambda disk: (disk in owner.harmed, draw.random()))
    with owner.discarding(owner.identical_clone("copy")) as copy:
        owner.shell.run(f"rm -rf {' '.join(str(copy.outside(disk)) for disk in disks[:count])}")
        if needs_key:
            owner.write_keys([copy.outside(copy.configuration.key_file)])
        return start_and_compare(owner, copy)


def read_backup(_operator: Operator, status: Status) -> int | None:
    return None if status.reports(BACKUP_FINDINGS | KEY_FINDINGS) else status.field("full_backup", "restorable_ms")


def find_miscount(status: Status, point_ms: int, restored: Client) -> str | None:
    """Compares the number of objects that the status gives for a point with that of its restore."""
    claimed, count = status.field("full_backup", "objects"), len(read(restored, "").keys())
    if status.field("full_backup", "restorable_ms") == point_ms and claimed not in (None, count):
        return f"the status counts {claimed} objects in the backup, but the restore has {count}"
    return None


def gaps(status: Status) -> set[str]:
    return {gap["kind"] for gap in status.field("not_covered") or []}


def read_coverage(_operator: Operator, status: Status) -> bool | None:
    """A healthy status that names no such gap promises that the backup has the objects."""
    return (status.is_healthy and not gaps(status) & {"metadata", "objects"}) or None


def find_unnamed_gap(owner: Owner, _is_covered: bool) -> str | None:
    if not owner.backup:
        return "the server has no backup.destination"
    if owner.tier and "cold-tiers" not in gaps(owner.status()):
        return "the objects in the cold tier are not in the backup"
    return None


def restore(owner: Owner, machine: Machine, point_ms: int, patience_seconds: float | None = None) -> str | None:
    """Restores the backup into a machine's directories, with the keys that exist on the server. Returns the fault.

    With `patience_seconds`, a first attempt is killed after that time.
    """
    key_file = machine.configuration.key_file
    lines = (line for file in owner.key_files() for line in file.read_text(errors="replace").split())
    keys = dict.fromkeys(line for line in lines if len(line) == 64)
    owner.shell.run(f"umask 077; printf '%s\\n' {' '.join(keys)} > {machine.outside(key_file)}")
    command = ["restore", "--from", owner.backup, *machine.configuration.arguments()]
    if patience_seconds is not None:
        command += ["--point", point_ms]
        if machine.run_for(patience_seconds, *command) == 0:
            return None
    result = machine.cairn(*command)
    if result.returncode and "--point" in result.stderr:
        result = machine.cairn(*command, "--point", point_ms)
    return f"the restore fails: {last_lines(result.stderr)}" if result.returncode else None


def spare_configuration(place: Path) -> Configuration:
    return Configuration([place / "spare"], place / "spare.key")


def restore_elsewhere(owner: Owner, point_ms: int) -> str | None:
    machine = owner.new_machine(owner.new_place("spare").name, spare_configuration(owner.root))
    with owner.discarding(machine):
        return (
            restore(owner, machine, point_ms)
            or start_and_compare(owner, machine, owner.true_time(point_ms))
            or find_miscount(owner.status(), point_ms, machine.client)
            or find_lost_archive(owner.model, machine.client, owner.true_time(point_ms))
        )


def read_older_point(owner: Owner, status: Status) -> int | None:
    """The list promises that a point without defects can be restored, if the server still has its master keys."""
    backup = status.field("full_backup") or {}
    if not status.is_healthy or not backup.get("read_back") or backup["older_master_keys"]:
        return None
    points = json.loads(owner.machine.admin("backup", "list", "--json").stdout or "{}").get("points", [])
    intact = [point["number"] for point in points[1:] if point["is_of_present_history"] and not point["defects"]]
    return min(intact, default=None)


def drill(owner: Owner, point: int) -> str | None:
    result = owner.machine.admin("backup", "drill", point)
    return f"the drill fails: {last_lines(result.stdout + result.stderr, 8)}" if result.returncode else None


def read_disk_backup(owner: Owner, status: Status) -> bool | None:
    """An older backup would name blobs that have been freed since, so only one with the last write is cashed."""
    age_ms = status.field("backup", "age_ms")
    if age_ms is None or not status.is_healthy or status.reports(DISK_BACKUP_FINDINGS):
        return None
    return status.requested - age_ms / 1000 > owner.model.last_write_time or None


def restore_metadata(owner: Owner, _is_current: bool) -> str | None:
    with owner.discarding(owner.clone("copy")) as copy:
        owner.shell.run(f"rm -rf {' '.join(str(copy.outside(disk) / 'meta') for disk in owner.disks)}")
        copy.server.variables["CAIRN_CLUSTER_MASTER_KEY_FILE"] = copy.configuration.key_file
        command = ["restore-metadata", "--from-disks", *owner.disks]
        result = copy.admin(*command)
        if result.returncode and "--accept-loss" in result.stderr:
            result = copy.admin(*command, "--accept-loss")
        if result.returncode:
            return f"the restore fails: {last_lines(result.stderr)}"
        return start_and_compare(owner, copy)


def read_room(_owner: Owner, status: Status) -> int | None:
    count = status.field("survives", "storable_objects")
    return min(count, SMALL_OBJECTS) if count and status.is_healthy else None


def store_small_objects(owner: Owner, count: int) -> str | None:
    with owner.discarding(owner.identical_clone("copy")) as copy:
        if refusal := copy.start_or_get_refusal():
            return f"{copy.name} does not start: {refusal}"
        for number in range(count):
            key, content = f"room-{number}", random.Random(number).randbytes(16 * 1024)
            if not (response := copy.client.request("PUT", key, content)).is_success:
                return f"small object {number + 1} of {count} is refused: {response}"
            if (response := read(copy.client, key)).content != content:
                return f"{key} is not read back: {response}"
    return None


def read_health(_owner: Owner, status: Status) -> bool | None:
    return None if status.reports({"no-status"}) else status.is_healthy


def call_health_path(owner: Owner, is_healthy: bool) -> str | None:
    connection = HTTPConnection(owner.machine.server.console, timeout=10)
    try:
        connection.request("GET", "/-/healthy")
        code = connection.getresponse().status
    except OSError:
        code = None
    finally:
        connection.close()
    return None if (code == 200) == is_healthy else f"/-/healthy responds with {code}"


def read_disuse(_operator: Operator, status: Status) -> bool | None:
    """A quiet store with a backup's place that has only the warning promises that no client has written to it."""
    has_only_warning = status.reports({"quiet"}) and not status.reports({"quiet-in-use"})
    return (has_only_warning and bool(status.field("full_backup"))) or None


def write_while_quiet(operator: Operator, _is_unused: bool) -> str | None:
    operator.shell.record(f"echo note | aws s3 cp - s3://{BUCKET}/while-quiet")
    if not operator.model.write(operator.client(), "while-quiet", b"note").is_success:
        return None
    is_reported = operator.watch(lambda status: status.reports({"quiet-in-use"}) and not status.is_healthy)
    return None if is_reported else "a write reaches no backup, and the status has no problem for that"


def read_alerts(owner: Owner) -> dict:
    return json.loads(owner.machine.admin("alerts", "--json").stdout or "{}")


def read_lasting_problems(owner: Owner, status: Status) -> set[str] | None:
    if not status.field("alerts", "channels") or (status.reports({"quiet"}) and read_alerts(owner).get("is_quiet")):
        return None
    begun_ms = (time.time() + owner.machine.clock.offset_seconds - ANNOUNCE_SECONDS) * 1000
    lasting = {one["kind"] for one in status.findings if one["since_ms"] < begun_ms}
    return lasting & ANNOUNCED_FINDINGS or None


def find_unannounced(owner: Owner, kinds: set[str]) -> str | None:
    if missing := kinds - {alert["kind"] for alert in read_alerts(owner).get("open", [])}:
        return f"no alert is open for {', '.join(sorted(missing))}"
    # A disk that has failed is missing after a restart, and stays the same alert.
    received = json.dumps(owner.inbox.messages).replace("disk-missing", "disk-out-of-service")
    unsent = [kind for kind in kinds if kind.replace("disk-missing", "disk-out-of-service") not in received]
    if unsent and len(owner.inbox.messages) < UNCAPPED_MESSAGES:
        return f"no message has reported {', '.join(sorted(unsent))}"
    return None


def read_failing_jobs(_owner: Owner, status: Status) -> set[str] | None:
    return {finding["subject"] for finding in status.findings if finding["kind"] == "job-failing"} or None


def find_working_job(owner: Owner, names: set[str]) -> str | None:
    """The cure of the finding sends the operator to `activity`, which must show the job."""
    text = owner.machine.admin("activity").stdout
    unlisted = sorted(name for name in names if f"\n  {name} " not in text)
    return f"`cairn admin activity` shows no failure of {', '.join(unlisted)}" if unlisted else None


def read_sleep(_owner: Owner, status: Status) -> int | None:
    return status.field("server", "rest", "checked_ms")


def find_writes(owner: Owner, _checked_ms: int) -> str | None:
    def list_changes() -> set[tuple[Path, int]]:
        changes = set()
        for path in (path for disk in owner.disks for path in disk.rglob("*")):
            with contextlib.suppress(FileNotFoundError):
                changes.add((path, path.stat().st_mtime_ns))
        return changes

    before = list_changes()
    time.sleep(SLEEP_SECONDS)
    written = sorted({str(path) for path, _ in before ^ list_changes()})
    return f"the server has written to {', '.join(written)}" if written else None


UNUSED = Claim("unused", read_disuse, write_while_quiet, AREAS)
CLAIMS = [
    # First, because the other claims wake the disks.
    Claim("sleep", read_sleep, find_writes, []),
    UNUSED,
    Claim("health-path", read_health, call_health_path, AREAS),
    Claim("announced", read_lasting_problems, find_unannounced, []),
    Claim("failing-jobs", read_failing_jobs, find_working_job, []),
    Claim("acknowledged", read_availability, read_everything, AREAS),
    Claim("survives", read_survival, lose_disks, ["disks", "keys"]),
    Claim("restart", lambda _, status: status.is_healthy or None, restart_a_copy, ["disks", "keys"]),
    Claim("room", read_room, store_small_objects, ["disks"]),
    Claim("backup", read_backup, restore_elsewhere, ["backup", "keys"]),
    Claim("drill", read_older_point, drill, ["backup", "keys"]),
    Claim("covered", read_coverage, find_unnamed_gap, []),
    Claim("backup-on-disks", read_disk_backup, restore_metadata, ["disks", "keys"]),
]
