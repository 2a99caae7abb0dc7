"""Losses after which the server does not start. The operator runs only `cairn recover`."""

import recovery
from claims import read_backup
from owner import Owner, action
from violation import Violation


@action(2, ["disks", "backup"], when=lambda owner: not owner.mistakes)
def lose_most_of_the_metadata(owner: Owner) -> None:
    """The objects stay on the disks, and so does the backup of the metadata."""
    owner.halt()
    holders = [disk for disk in owner.disks if (disk / "meta/db").exists()]
    for disk in owner.random.sample(holders, owner.random.randint(len(holders) // 2 + 1, len(holders))):
        owner.shell.run(owner.random.choice((f"rm -r {disk}/meta", f"rm {disk}/meta/db/MANIFEST-*")))
    if owner.machine.try_start():
        raise Violation("guess", "the server has started without most copies of its metadata")
    if (way := recovery.bring_back(owner)["way"]) not in ("restore-metadata", "restore-copy"):
        raise Violation("recovered", f"the disks have all objects, but the way is {way}")


@action(1.5, ["disks", "backup"], when=lambda owner: owner.backup and len(owner.disks) > 2 and not owner.mistakes)
def lose_all_disks_but_one(owner: Owner) -> None:
    """New disks take their places. The remaining one must keep its files."""
    point_ms = read_backup(owner, owner.status())
    if point_ms is None:
        return
    owner.halt()
    survivor = next(disk for disk in owner.disks if (disk / "meta/db").exists())
    label = (survivor / "disk/label").read_bytes()
    options: list[object] = ["--point", point_ms] if recovery.has_several_histories(owner) else []
    for disk in (disk for disk in owner.disks if disk != survivor):
        owner.shell.run(f"mv {disk} {owner.new_place('scrap')}; mkdir {disk}")
        options += ["--new-disk", disk]
    proposal = recovery.bring_back(owner, *options)
    if (proposal["until_ms"] or 0) < point_ms:
        raise Violation("recovered", f"the backup of {point_ms} would lose less than {proposal}")
    if label not in [file.read_bytes() for file in survivor.glob("replaced/*/disk/label")]:
        raise Violation("recovered", f"the former files of {survivor} are gone")
    owner.shell.run(f"rm -r {survivor}/replaced")
    owner.keep_old_copy()
