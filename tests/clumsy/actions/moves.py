"""Moves of the whole store to other disks, by copying its directories."""

from pathlib import Path

from claims import UNUSED
from owner import Owner, action
from remedies import has_findings
from violation import Violation

from actions.mounts import start_as_usual, start_once_with


@action(2.5, ["disks", "backup"], when=lambda owner: not owner.mistakes)
def move_by_copying(owner: Owner) -> None:
    owner.halt()
    originals = owner.disks
    usual = owner.machine.configuration.directories
    owner.disks = [owner.new_disk() for _ in originals]
    for original, copy in zip(originals, owner.disks, strict=True):
        owner.shell.run(f"mkdir -p {copy.parent}; cp -a {original} {copy}")
    owner.machine.configuration.directories = list(owner.disks)
    owner.provoked.add("quiet")
    if len(originals) > 1 and owner.random.random() < 0.6:
        start_without_one_copy(owner)
    start_as_usual(owner)
    owner.check_claim(UNUSED)
    owner.recover()
    owner.write()
    if owner.random.random() < 0.6:
        start_the_originals(owner, usual)
    owner.shell.run(f"rm -r {' '.join(map(str, originals))}")


@action(2, ["disks", "backup"], when=lambda owner: not owner.mistakes)
def move_to_larger_disks(owner: Owner) -> None:
    """The copies get the paths of their originals, so the store has only moved."""
    mounts = owner.root / "mnt"
    shelf = owner.new_place("shelf")
    exchange = f"mv {mounts} exchanged; mv {shelf} {mounts}; mv exchanged {shelf}"
    owner.machine.stop()
    owner.shell.run(f"cp -a {mounts} {shelf}; {exchange}")
    start_as_the_real_one(owner)
    owner.write()
    if owner.random.random() < 0.6:
        owner.halt()
        owner.shell.run(exchange)
        if owner.machine.try_start():
            owner.expect(
                lambda status: status.reports({"quiet"}), "guess", "the old disks serve as if they were the store"
            )
        owner.halt()
        owner.shell.run(exchange)
        start_as_the_real_one(owner)
    owner.shell.run(f"rm -r {shelf}")


def start_as_the_real_one(owner: Owner) -> None:
    owner.start()
    if (status := owner.status()).reports({"quiet"}):
        raise Violation("false-alarm", f"a store that has only moved is quiet\nstatus: {status}")


def start_without_one_copy(owner: Owner) -> None:
    """Mistypes or forgets a copy at the first start. It has not run, so it must join the others afterwards."""
    directories = list(owner.disks)
    missed = directories.pop(owner.random.randrange(len(directories)))
    if start_once_with(owner, directories + owner.random.choice(([], [missed.with_name("ciarn")]))):
        owner.write()


def start_the_originals(owner: Owner, directories: list[Path]) -> None:
    """An old command starts the directories that were left behind. They lack the newest writes."""
    owner.provoked.add("other-copy")
    if start_once_with(owner, directories):
        owner.expect(has_findings, "guess", "the directories from before the move serve as if they were the store")
    start_as_usual(owner)
