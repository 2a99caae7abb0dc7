"""Disks that are away for a while, die, go back in time, or run elsewhere."""

import time
from pathlib import Path

import recovery
import remedies
from claims import ANNOUNCE_SECONDS
from machine import Configuration
from owner import Owner, action
from play import Mistake
from violation import Violation


def take_out(owner: Owner, disk: Path) -> Path:
    """Unmounts a disk, and returns the place of its files. Its directory vanishes, or is an empty mount point."""
    owner.harmed.add(disk)
    shelf = owner.new_place("shelf")
    owner.shell.run(f"mv {disk} {shelf}" + owner.random.choice(("", f"; mkdir {disk}")))
    if owner.machine.is_running:
        owner.expect(lambda status: not status.uses(disk), "unnoticed", f"{disk} is gone, but counts as in service")
    return shelf


def put_in(owner: Owner, files: Path, disk: Path) -> None:
    if names := [path.name for path in disk.glob("*")]:
        raise Violation("guess", f"the server has written {names} into the empty mount point {disk}")
    owner.shell.run(f"mv -T {files} {disk}")


def put_back_later(owner: Owner, files: Path, disk: Path) -> None:
    def put_back() -> None:
        del owner.away[disk]
        # For a server that refuses to start, the command has named the disk already.
        if owner.machine.is_running:
            owner.expect_report(lambda report: report.needs_disk(disk), f"the disk of {disk}")
        with owner.stopped(0.4):
            put_in(owner, files, disk)

    owner.away[disk] = Mistake("a disk is away", put_back, ["disks"])
    owner.mistakes.append(owner.away[disk])


def overlook(owner: Owner, name: str) -> None:
    """Leaves damage to disks alone while other steps go on. `cairn recover` deals with it once no mistake is left."""
    owner.mistakes.append(Mistake(name, lambda: None, ["disks"]))


def has_halves(owner: Owner) -> bool:
    return len(owner.disks) in (2, 4) and not owner.mistakes


@action(2, ["disks"])
def restart(owner: Owner) -> None:
    owner.halt()
    owner.start()


@action(5, ["disks"], when=lambda owner: owner.can_spare_a_disk)
def pull_a_disk(owner: Owner) -> None:
    disk = owner.harm_a_disk()
    with owner.stopped(0.4):
        put_back_later(owner, take_out(owner, disk), disk)


@action(10, when=lambda owner: owner.has_made("a disk is away"))
def overlook_a_problem(owner: Owner) -> None:
    """Lets a problem last until the claim `announced` covers it. Other steps are too short for that."""
    owner.shell.record(f"sleep {ANNOUNCE_SECONDS}")
    time.sleep(ANNOUNCE_SECONDS)


@action(2, ["disks"], when=lambda owner: owner.can_spare_a_disk and not owner.mistakes)
def replace_a_dead_disk(owner: Owner) -> None:
    disk = owner.harm_a_disk()
    with owner.stopped(0.3):
        take_out(owner, disk)
    owner.write()
    owner.expect_report(lambda report: report.needs_disk(disk), f"the disk of {disk}")
    remedies.put_in_an_empty_disk(owner, disk)
    if owner.random.random() < 0.5:
        owner.spoiled.add(disk)
        owner.machine.run_for(owner.random.uniform(0.05, 0.5), *recovery.words(owner, "--yes", "--new-disk", disk))
        owner.machine.kill()
        owner.start()
    else:
        remedies.use_new_disk(owner, disk)


def disks_with_old_copy(owner: Owner) -> list[Path]:
    return [disk for disk in owner.disks if disk not in owner.harmed and any(owner.old_version(disk).glob("*"))]


@action(2, ["disks"], when=lambda owner: owner.can_spare_a_disk and disks_with_old_copy(owner))
def put_back_an_old_copy_of_a_disk(owner: Owner) -> None:
    disk = owner.random.choice(disks_with_old_copy(owner))
    owner.spoiled.add(disk)
    old = owner.new_place("old")
    owner.shell.run(f"cp -a {owner.old_version(disk)} {old}")
    with owner.stopped(0.7):
        shelf = take_out(owner, disk)
        put_in(owner, old, disk)
        overlook(owner, "a disk is an old copy")
    owner.shell.run(f"rm -r {shelf}")


@action(4, ["disks"], when=has_halves)
def read_disks_elsewhere(owner: Owner) -> None:
    """Half of the disks start on a laptop, as in a drill, while the server goes on with the others."""
    disks = owner.random.sample(owner.disks, len(owner.disks) // 2)
    taken = time.time()
    owner.halt()
    shelves = [take_out(owner, disk) for disk in disks]
    owner.spoiled.update(disks)
    owner.provoked.add("histories-differ")
    directories = [owner.root / shelf.name for shelf in shelves]
    laptop = owner.new_machine(
        owner.new_place("laptop").name, Configuration(directories, owner.machine.configuration.key_file)
    )
    owner.shell.run(f"mv {' '.join(map(str, shelves))} {laptop.root}")
    if laptop.configuration.key_file:
        owner.write_keys([laptop.outside(laptop.configuration.key_file)])
    if refusal := laptop.start_or_get_refusal("--accept-outdated"):
        raise Violation("survives", f"half of the disks do not start on another machine: {refusal}")
    if difference := owner.model.compare(laptop.client, taken):
        raise Violation("survives", f"on another machine with half of the disks, {difference.description}")
    if owner.random.random() < 0.5:
        owner.shell.record(f"{laptop.name}: echo note | aws s3 cp - s3://data/written-elsewhere")
        laptop.client.request("PUT", "written-elsewhere", b"note")
    laptop.stop()
    owner.start()
    owner.write(4)
    with owner.stopped(0.6):
        for directory, disk in zip(directories, disks, strict=True):
            put_in(owner, laptop.outside(directory), disk)
        overlook(owner, "disks have run elsewhere")


@action(3, ["disks", "backup"], when=has_halves)
def go_on_with_the_outdated_half(owner: Owner) -> None:
    """The server runs on one half of its disks, and then finds only the other half."""
    disks = owner.random.sample(owner.disks, len(owner.disks))
    outdated, newer = disks[: len(disks) // 2], disks[len(disks) // 2 :]
    with owner.stopped():
        outdated_shelves = [take_out(owner, disk) for disk in outdated]
    owner.write(owner.random.choice((3, 12)))
    owner.halt()
    newer_shelves = [take_out(owner, disk) for disk in newer]
    for shelf, disk in zip(outdated_shelves, outdated, strict=True):
        put_in(owner, shelf, disk)
    refusal = owner.machine.start_or_get_refusal()
    if not refusal or "cairn recover" not in refusal:
        raise Violation("guess", "the server does not ask before it goes on with disks that lack changes")
    report = recovery.consult(owner)
    if not all(map(report.needs_disk, newer)):
        raise Violation("undiagnosed", f"the other disks would save the changes, but are not asked for\n{report}")
    recovery.bring_back(owner)
    owner.spoiled.update(newer)
    owner.write()

    def put_back() -> None:
        with owner.stopped(0.4):
            for shelf, disk in zip(newer_shelves, newer, strict=True):
                put_in(owner, shelf, disk)
            overlook(owner, "given-up disks are back")

    owner.mistakes.append(Mistake("a disk is away", put_back, ["disks"]))
