"""Starts with intact disks, but wrong paths."""

from pathlib import Path

import recovery
from owner import Owner, action
from remedies import has_findings, use_new_disk
from violation import Violation


def start_once_with(owner: Owner, directories: list[Path]) -> bool:
    """Stops the server, and returns whether it starts with other directories."""
    configuration = owner.machine.configuration
    usual, configuration.directories = configuration.directories, directories
    owner.halt()
    has_started = owner.machine.try_start()
    configuration.directories = usual
    return has_started


def start_as_usual(owner: Owner) -> None:
    owner.machine.stop()
    owner.start()


@action(3, ["disks"], when=lambda owner: len(owner.disks) > 1 and not owner.mistakes)
def swap_two_mounts(owner: Owner) -> None:
    first, second = owner.random.sample(owner.disks, 2)
    swap = f"mv {first} swapped; mv {second} {first}; mv swapped {second}"
    owner.halt()
    owner.shell.run(swap)
    if owner.machine.try_start():
        owner.expect(
            lambda status: all(map(status.uses, owner.disks)), "labels", "all disks are mounted, but not all are used"
        )
        owner.write()
        if owner.random.random() < 0.5:
            return
        owner.halt()
    owner.shell.run(swap)
    owner.start()


@action(2, ["disks"], when=lambda owner: len(owner.machine.configuration.directories) > 1 and not owner.mistakes)
def mistype_a_directory(owner: Owner) -> None:
    directories = list(owner.machine.configuration.directories)
    index = owner.random.randrange(len(directories))
    disk = directories[index]
    if str(disk) not in map(str, owner.machine.server.arguments):
        # The server finds a disk of `disk add` by itself, so nothing would distinguish the typo from a further disk.
        return
    directories[index] = typo = owner.random.choice((disk.with_name("ciarn"), owner.root / "mtn/cairn", disk.parent))
    if start_once_with(owner, directories):
        if (typo / "disk").exists():
            raise Violation("guess", f"the server has made a disk of {typo}, while {disk} is missing")
        owner.write()
    start_as_usual(owner)


@action(1, ["disks"], when=lambda owner: len(owner.machine.configuration.directories) > 1 and not owner.mistakes)
def give_a_dead_disk_a_new_path(owner: Owner) -> None:
    """A playbook edits the list of directories and restarts the server. The operator then runs `cairn recover`."""
    directories = owner.machine.configuration.directories
    dead = owner.random.choice(directories)
    if str(dead) not in map(str, owner.machine.server.arguments):
        return
    new = owner.new_disk()
    owner.halt()
    owner.shell.run(f"mv {dead} {owner.new_place('scrap')}; mkdir -p {new}")
    directories[directories.index(dead)] = owner.disks[owner.disks.index(dead)] = new
    owner.start()
    command = f"disk replace {dead} --path {new}"
    owner.expect(lambda status: command in str(status), "unnoticed", "the status does not name the new path")
    if any(new.iterdir()):
        raise Violation("guess", f"the server has written to {new}, while {dead} is missing")
    owner.write()
    owner.expect_report(lambda report: report.needs_disk(new), f"the disk of {new}")
    use_new_disk(owner, new)


@action(1, ["disks"], when=lambda owner: not owner.mistakes)
def mistype_all_directories(owner: Owner) -> None:
    typos = [disk.with_name("ciarn") for disk in owner.machine.configuration.directories]
    if start_once_with(owner, typos):
        owner.expect(has_findings, "guess", "the server has made a new, empty store without a word about the old one")
        owner.machine.stop()
    owner.shell.run(f"rm -rf {' '.join(map(str, typos))}")
    owner.start()


@action(1, ["disks"], when=lambda owner: not owner.mistakes)
def name_the_parents(owner: Owner) -> None:
    parents = [directory.parent for directory in owner.machine.configuration.directories]
    if start_once_with(owner, parents) and (difference := owner.model.compare(owner.client())):
        raise Violation("guess", f"the server has made a new store beside the old one: {difference.description}")
    start_as_usual(owner)


@action(1, ["disks"], when=lambda owner: len(owner.machine.configuration.directories) > 1 and not owner.mistakes)
def leave_out_a_directory(owner: Owner) -> None:
    directories = list(owner.machine.configuration.directories)
    owner.harmed.add(directories.pop(owner.random.randrange(len(directories))))
    if start_once_with(owner, directories):
        owner.write()
    start_as_usual(owner)


@action(1, ["disks"], when=lambda owner: not owner.mistakes)
def start_before_the_disks_are_mounted(owner: Owner) -> None:
    owner.halt()
    mounts = " ".join(map(str, owner.disks))
    owner.shell.run(f"mv {owner.root}/mnt unmounted; mkdir -p {mounts}")
    if owner.machine.try_start():
        raise Violation("guess", "the server has made a new store in the empty mount points of its disks")
    report = recovery.attempt(owner, "--yes")
    if report.proposals or not all(map(report.needs_disk, owner.machine.configuration.directories)):
        raise Violation("undiagnosed", f"the disks are only unmounted, but are not asked for\n{report}")
    owner.shell.run(f"rm -r {owner.root}/mnt; mv unmounted {owner.root}/mnt")
    owner.start()
