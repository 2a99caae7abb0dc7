"""Moves of the whole store to other disks, by copying its directories."""

from pathlib import Path

from owner import Owner, action
from remedies import has_findings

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
    owner.recover()
    owner.write()
    if owner.random.random() < 0.6:
        start_the_originals(owner, usual)
    owner.shell.run(f"rm -r {' '.join(map(str, originals))}")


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
