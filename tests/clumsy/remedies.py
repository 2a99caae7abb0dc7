"""The operator's responses to damage: `cairn recover`, and the steps that its report asks for."""

import json
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import recovery
from play import NOTICE_SECONDS, POLL_INTERVAL_SECONDS
from report import Report
from status import Status
from violation import Violation

if TYPE_CHECKING:
    from owner import Owner

# Warnings that the set-up causes: all disks are in one file system, a single disk may have no backup, and a night's
# stop takes minutes to catch up.
HARMLESS = {"disks-shared", "no-backup", "clock-catching-up"}
# Findings that require a decision of the operator. Each is a false alarm unless a step has given a reason for it.
GRAVE = {"quiet", "other-copy", "place-missing", "histories-differ"}
# Time for which a finding may go away by itself before the operator acts, and between two remedies.
PATIENCE_SECONDS = 4
# Findings for which the operator brings the safe copy of the keys, unless `cairn recover` can save them from memory.
LACKING_KEY = {"master-key", "master-key-lost", "restart-blocked"}


def start(owner: Owner) -> None:
    """Starts the server. While it refuses, supplies what `cairn recover` needs, or lets that command do its work."""
    has_brought_keys = False
    while refusal := owner.machine.start_or_get_refusal():
        if not owner.mistakes and not owner.spoiled:
            raise Violation("start", f"no mistake is left, but the server refuses to start:\n{refusal}")
        report = recovery.attempt(owner, "--dry-run")
        if away := next((disk for disk in owner.away if report.needs_disk(disk)), None):
            owner.undo(owner.away[away])
            continue
        if report.proposals and not (report := recovery.attempt(owner, "--yes")).has_failed:
            owner.machine.start()
            recovery.cash_without_loss(owner, report.fields)
            return
        if report.needs("master-key") and not has_brought_keys:
            bring_keys(owner)
            has_brought_keys = True
        elif blamed := [disk for disk in sorted(owner.spoiled) if str(disk) in report.text and any(disk.glob("*"))]:
            owner.counts["remedy: take out a disk that an error names"] += 1
            owner.shell.run(f"mv {blamed[0]} {owner.new_place('scrap')}")
        else:
            raise Violation("undiagnosed", f"the server refuses to start, and there is no way:\n{refusal}\n{report}")


def restart_if_asked(owner: Owner) -> None:
    report = owner.consult()
    if report.needs("restart") or report.reports({"disk-out-of-service"}, "restart"):
        owner.machine.stop()
        owner.start()


def put_in_an_empty_disk(owner: Owner, disk: Path) -> None:
    owner.shell.run(f"if [ -e {disk} ]; then mv {disk} {owner.new_place('scrap')}; fi; mkdir {disk}")


def use_new_disk(owner: Owner, disk: Path) -> None:
    """All disks of the test share a file system, so the command asks for `--new-disk`."""
    report = recovery.run(owner, "--yes", "--new-disk", disk)
    owner.expect(lambda status: status.uses(disk), "recovered", f"{disk} is not in service after {report}")


def replace_spoiled_disks(owner: Owner) -> None:
    """A disk without a label, or with another history, is named only by a finding."""
    kinds = {"disk-missing", "disk-out-of-service", "histories-differ"}
    for disk in sorted(owner.spoiled):
        if owner.status().uses(disk):
            continue
        owner.expect_report(
            lambda report, disk=disk: (
                report.needs_disk(disk) or report.reports(kinds, disk) or owner.status().uses(disk)
            ),
            f"the disk of {disk}",
        )
        if not owner.status().uses(disk):
            put_in_an_empty_disk(owner, disk)
            use_new_disk(owner, disk)


def back_up(owner: Owner) -> None:
    owner.machine.admin("backup", "now", "--wait")


def forget_damaged_points(owner: Owner) -> None:
    if points := owner.status().field("full_backup", "read_back", "damaged_points"):
        owner.machine.admin("backup", "forget", *points, "--yes")


def forget_former_places(owner: Owner) -> None:
    report = json.loads(owner.machine.admin("backup", "--json").stdout or "{}")
    for place in report.get("former_places", []):
        owner.machine.admin("backup", "forget", "--place", place["location"], "--yes")


def delete_earlier_histories(owner: Owner) -> None:
    for finding in owner.status().findings:
        _, is_named, folder = finding["message"].partition("delete the folder ")
        if finding["kind"] == "backup-holding" and is_named:
            owner.shell.run(f"rm -rf {owner.backup}/{folder.rpartition('/')[2]}")


def accept_tier(owner: Owner) -> None:
    owner.must("accept-place", "tiers.cold", "--yes")


def take_census(owner: Owner) -> None:
    owner.machine.admin("census", "--wait")


def end_recovery(owner: Owner) -> None:
    if not (report := recovery.run(owner, "--real"))["is_real"]:
        raise Violation("recovered", f"the store has not become the real one: {report}")


def accept_place(owner: Owner) -> None:
    owner.must("accept-place", "backup")


def recover_stopped(owner: Owner) -> None:
    owner.machine.stop()
    report = recovery.run(owner, "--yes")
    owner.machine.start()
    recovery.cash_without_loss(owner, report)


def confirm_clock(owner: Owner) -> None:
    owner.machine.confirm_clock()


def bring_keys(owner: Owner) -> None:
    """Puts the safe copy where the server looks for its keys."""
    key_file = owner.machine.configuration.key_file
    on_disks = owner.key_files() or [disk / "master.key" for disk in owner.disks if (disk / "meta").exists()]
    owner.write_keys([key_file] if key_file else on_disks)
    owner.counts["remedy: bring the keys"] += 1


def supply_keys(owner: Owner) -> None:
    """A running server that has its keys in memory must need no copy of them."""
    report = owner.consult()
    if any(proposal["way"] == "save-key" for proposal in report.proposals):
        recovery.run(owner, "--yes")
    elif report.reports(LACKING_KEY - {"restart-blocked"}):
        bring_keys(owner)


def mend_key_files(owner: Owner) -> None:
    """Follows `cairn recover` until the key files are usable. The server repairs those on its disks by itself."""

    def is_mended(status: Status) -> bool:
        if status.reports(LACKING_KEY):
            supply_keys(owner)
            return False
        return any(len(key) == 64 for file in owner.key_files() for key in file.read_text(errors="replace").split())

    owner.expect(is_mended, "undiagnosed", "a key file stays damaged", 2 * NOTICE_SECONDS)


def remove_former_keys(owner: Owner) -> None:
    owner.shell.run(f"rm -f {owner.root}/mnt/*/cairn/master.key.former-*")


# Remedies for the findings in a report, as it describes them. They are tried in this order, causes before their effects,
# and each once. Other findings must end by themselves.
REMEDIES: dict[str, list[Callable[[Owner], None]]] = {
    "restart-blocked": [supply_keys],
    "master-key": [supply_keys],
    "master-key-lost": [supply_keys],
    "master-key-copy": [remove_former_keys],
    "histories-differ": [recover_stopped],
    "disk-missing": [replace_spoiled_disks],
    "disk-out-of-service": [restart_if_asked, replace_spoiled_disks],
    "metadata-damaged": [recover_stopped],
    "replica-stopped": [recover_stopped],
    "clock-stepped": [confirm_clock],
    "other-copy": [end_recovery],
    "quiet": [end_recovery],
    "quiet-in-use": [end_recovery],
    "collector-off": [end_recovery],
    "place-missing": [accept_place],
    "census-outdated": [take_census],
    "backup-stale": [back_up, back_up],
    "backup-damaged": [forget_damaged_points, forget_damaged_points],
    "backup-failing": [back_up],
    "backup-missing": [back_up],
    "backup-holding": [forget_former_places, delete_earlier_histories],
    "tier-keeps-space": [accept_tier],
}


def has_findings(status: Status) -> bool:
    return any(finding["kind"] not in HARMLESS for finding in status.findings)


def is_whole(owner: Owner, status: Status) -> bool:
    has_disks = all(status.uses(disk) for disk in owner.disks)
    return not has_findings(status) and has_disks and (status.field("survives", "disks") or 0) >= owner.parity


def next_treatable(report: Report, tried: Counter[str]) -> dict | None:
    """Returns the first finding with a remedy that is left. The server is stopped only if the report asks for that."""
    for kind, remedies in REMEDIES.items():
        is_left = tried[kind] < len(remedies)
        if (
            is_left
            and report.reports({kind})
            and (remedies[tried[kind]] is not recover_stopped or report.needs("stop"))
        ):
            return next(finding for finding in report.findings if finding["kind"] == kind)
    return None


def recover(owner: Owner, seconds: float) -> None:
    """Follows `cairn recover` until it has nothing left to do, and the status promises the parity of the disks."""
    deadline = time.monotonic() + seconds
    next_remedy = time.monotonic() + PATIENCE_SECONDS
    tried: Counter[str] = Counter()
    while not (is_whole(owner, status := owner.status()) and owner.consult().is_done):
        if time.monotonic() > deadline:
            fault = "no mistake is left, but the store does not become whole"
            raise Violation("recovery", f"{fault}\nstatus: {status}\n{owner.consult()}")
        is_due = time.monotonic() > next_remedy and status.reports(REMEDIES)
        if is_due and (finding := next_treatable(owner.consult(), tried)):
            kind = finding["kind"]
            if kind in GRAVE - owner.provoked:
                raise Violation("false-alarm", f"nothing has given a reason for {kind}\nstatus: {status}")
            owner.shell.comment(f"`cairn recover --dry-run` reports {kind}: {finding['message']}")
            REMEDIES[kind][tried[kind]](owner)
            owner.counts[f"remedy: {kind}"] += 1
            tried[kind] += 1
            next_remedy = time.monotonic() + PATIENCE_SECONDS
        time.sleep(POLL_INTERVAL_SECONDS)
