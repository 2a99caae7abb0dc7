"""The operator's responses to a refused start and to the findings of the status, as the manual gives them."""

import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import recovery
from play import POLL_INTERVAL_SECONDS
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


def start(owner: Owner) -> None:
    """Starts the server. While it refuses, follows its message or undoes the open mistakes, the newest first."""
    while refusal := owner.machine.start_or_get_refusal():
        if "keeps one history" in refusal and "histories-differ" in owner.provoked:
            keep_own_history(owner)
            return
        if not owner.mistakes:
            raise Violation("start", f"no mistake is left, but the server refuses to start:\n{refusal}")
        owner.undo(owner.mistakes[-1])


def restart(owner: Owner) -> None:
    owner.machine.stop()
    owner.start()


def replace_disk(owner: Owner, disk: Path) -> None:
    """Puts an empty disk in place of one that is missing or has failed. All disks of the test share a file system."""
    owner.shell.run(f"if [ -e {disk} ]; then mv {disk} {owner.new_place('scrap')}; fi; mkdir {disk}")
    report = recovery.run(owner, "--yes", "--new-disk", disk)
    owner.expect(lambda status: status.uses(disk), "recovered", f"{disk} is not in service after {report}")


def replace_spoiled_disks(owner: Owner) -> None:
    status = owner.status()
    for disk in sorted(owner.spoiled):
        if not status.uses(disk):
            replace_disk(owner, disk)


def back_up(owner: Owner) -> None:
    owner.machine.admin("backup", "now", "--wait")


def forget_damaged_points(owner: Owner) -> None:
    if points := owner.status().field("full_backup", "read_back", "damaged_points"):
        owner.machine.admin("backup", "forget", *points, "--yes")


def take_census(owner: Owner) -> None:
    owner.machine.admin("census", "--wait")


def promote(owner: Owner) -> None:
    if owner.random.random() < 0.2:
        owner.must("promote")
    else:
        end_recovery(owner)


def end_recovery(owner: Owner) -> None:
    if not (report := recovery.run(owner, "--real"))["is_real"]:
        raise Violation("recovered", f"the store has not become the real one: {report}")


def accept_place(owner: Owner) -> None:
    owner.must("accept-place", "backup")


def recover_stopped(owner: Owner) -> None:
    """The damage is within the parity, so the claim `acknowledged` allows no loss afterwards."""
    owner.machine.stop()
    recovery.run(owner, "--yes")
    owner.machine.start()


def keep_own_history(owner: Owner) -> None:
    owner.provoked.add("quiet")
    recover_stopped(owner)


def confirm_clock(owner: Owner) -> None:
    owner.machine.confirm_clock()


def put_keys_back(owner: Owner) -> None:
    owner.write_keys(owner.key_files())


def remove_former_keys(owner: Owner) -> None:
    owner.shell.run(f"rm -f {owner.root}/mnt/*/cairn/master.key.former-*")


# Remedies are tried in this order, causes before their effects, and each once. Other findings must end by themselves.
REMEDIES: dict[str, list[Callable[[Owner], None]]] = {
    "restart-blocked": [put_keys_back],
    "master-key": [put_keys_back],
    "master-key-copy": [remove_former_keys],
    "histories-differ": [keep_own_history],
    "disk-missing": [replace_spoiled_disks],
    "disk-out-of-service": [restart, replace_spoiled_disks],
    "metadata-damaged": [recover_stopped],
    "replica-stopped": [recover_stopped],
    "clock-stepped": [confirm_clock],
    "other-copy": [promote],
    "quiet": [promote],
    "quiet-in-use": [promote],
    "collector-off": [end_recovery],
    "place-missing": [accept_place],
    "census-outdated": [take_census],
    "backup-stale": [back_up, back_up],
    "backup-damaged": [forget_damaged_points, forget_damaged_points],
    "backup-failing": [back_up],
    "backup-missing": [back_up],
}


def has_findings(status: Status) -> bool:
    return any(finding["kind"] not in HARMLESS for finding in status.findings)


def is_whole(owner: Owner, status: Status) -> bool:
    has_disks = all(status.uses(disk) for disk in owner.disks)
    return not has_findings(status) and has_disks and (status.field("survives", "disks") or 0) >= owner.parity


def recover(owner: Owner, seconds: float) -> None:
    """Applies remedies until the status has no finding, and promises the parity of the disks."""
    deadline = time.monotonic() + seconds
    next_remedy = time.monotonic() + PATIENCE_SECONDS
    tried: Counter[str] = Counter()
    while not is_whole(owner, status := owner.status()):
        if time.monotonic() > deadline:
            raise Violation("recovery", f"no mistake is left, but the store does not become whole\nstatus: {status}")
        treatable = [one for one in status.findings if tried[one["kind"]] < len(REMEDIES.get(one["kind"], []))]
        treatable.sort(key=lambda finding: list(REMEDIES).index(finding["kind"]))
        if treatable and time.monotonic() > next_remedy:
            kind = treatable[0]["kind"]
            if kind in GRAVE - owner.provoked:
                raise Violation("false-alarm", f"nothing has given a reason for {kind}\nstatus: {status}")
            owner.shell.comment(f"{kind}: {treatable[0]['message']}")
            REMEDIES[kind][tried[kind]](owner)
            owner.counts[f"remedy: {kind}"] += 1
            tried[kind] += 1
            next_remedy = time.monotonic() + PATIENCE_SECONDS
        time.sleep(POLL_INTERVAL_SECONDS)
