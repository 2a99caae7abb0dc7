"""Backups of everything: made, interrupted, damaged, unmounted, and restored after the loss of the machine."""

import recovery
from bringing_back import bring_back_files
from claims import BACKUP_FINDINGS, UNUSED, read_backup
from machine import Configuration
from owner import Owner, action
from play import Mistake
from violation import Violation

from actions.files import damage, draw_file

UNMOUNTED = "the backup's place is unmounted"


def has_backup_place(owner: Owner) -> bool:
    return bool(owner.backup) and not owner.has_made(UNMOUNTED)


@action(3, when=lambda owner: owner.backup)
def back_up(owner: Owner) -> None:
    last_write_time = owner.model.last_write_time
    if owner.machine.admin("backup", owner.random.choice(("now", "now", "verify")), "--wait").returncode:
        if not owner.mistakes:
            owner.expect(lambda status: status.reports(BACKUP_FINDINGS), "unnoticed", "a backup has failed")
        return
    owner.expect(
        lambda status: owner.true_time(status.field("full_backup", "restorable_ms") or 0) >= last_write_time - 0.002,
        "command",
        "the backup has succeeded, but the status names none that has the last write",
    )


@action(2, ["backup"], when=has_backup_place)
def interrupt_a_backup(owner: Owner) -> None:
    owner.machine.kill_during(owner.random.uniform(0.02, 0.5), "backup", "now", "--wait")
    owner.start()


@action(3, ["backup"], when=has_backup_place)
def damage_the_backup(owner: Owner) -> None:
    """Only the next backup has to notice this, because Cairn does not read the place all the time."""
    if file := draw_file(owner, owner.backup, ("*/packs/*", "*/packs/*", "*/points/*", "*/volumes/*", "**/*")):
        damage(owner, file, owner.old_version(file))
        if file.name == "mark":
            owner.provoked.add("place-missing")
    owner.machine.admin("backup", "now", "--wait")


@action(1, ["backup"], when=has_backup_place)
def put_back_an_old_copy_of_the_backup(owner: Owner) -> None:
    # The copy may be older than the store's history, and so lack its mark.
    owner.provoked.add("place-missing")
    with owner.stopped(0.5):
        owner.shell.run(f"cp -a {owner.old_version(owner.backup)} old-backup")
        owner.shell.run(f"mv {owner.backup} {owner.new_place('scrap')}; mv old-backup {owner.backup}")


@action(3, ["backup"], when=has_backup_place)
def unmount_the_backup(owner: Owner) -> None:
    shelf = owner.new_place("shelf")

    def mount() -> None:
        # A quiet store does not use its place, and so cannot miss it.
        owner.expect_report(
            lambda report: report.reports(BACKUP_FINDINGS) or report.is_real is False, "the place of the backup"
        )
        if any(path.is_file() for path in owner.backup.rglob("*")):
            raise Violation("guess", "the server has written a backup into the empty mount point")
        owner.shell.run(f"rm -r {owner.backup}; mv {shelf} {owner.backup}")

    with owner.stopped(0.3):
        owner.shell.run(f"mv {owner.backup} {shelf}; mkdir {owner.backup}")
        owner.mistakes.append(Mistake(UNMOUNTED, mount, ["backup"]))


@action(1, ["backup"], when=lambda owner: owner.backup and not owner.mistakes)
def start_without_the_destination(owner: Owner) -> None:
    if owner.machine.admin("backup", "now", "--wait").returncode:
        return
    places = owner.machine.configuration.places
    pins = {name: place for name, place in places.items() if place == str(owner.backup)}
    owner.machine.stop()
    for name in pins:
        del places[name], owner.machine.server.variables[name]
    owner.start()
    owner.expect(lambda status: status.reports({"backup-misconfigured"}), "unnoticed", "the destination is lost")
    owner.machine.stop()
    places.update(pins)
    owner.start()


@action(1.5, when=lambda owner: owner.backup and not owner.mistakes)
def bring_back_a_part(owner: Owner) -> None:
    bring_back_files(owner, owner.machine.admin)


@action(1.5, ["disks", "keys", "backup"], when=lambda owner: owner.backup and not owner.mistakes)
def lose_the_machine(owner: Owner) -> None:
    """The backup is restored onto a new machine with another number of disks, which takes the server's place."""
    point_ms = read_backup(owner, owner.status())
    if point_ms is None:
        return
    owner.machine.kill()
    key_file = owner.root / "home/master.key"
    # The folder itself stays, because it is the mount point of the tier's machine too.
    scrap = owner.new_place("scrap")
    owner.shell.run(f"mkdir {scrap}; mv {owner.root}/* {scrap}; mkdir -p {key_file.parent}")
    owner.write_keys([key_file])
    owner.disks = [owner.new_disk() for _ in range(owner.random.randint(1, 4))]
    owner.machine.configuration = Configuration(list(owner.disks), key_file, owner.machine.configuration.places)
    choice = ["--point", point_ms] if recovery.has_several_histories(owner) else []
    proposal = recovery.bring_back(owner, "--from", owner.backup, *choice)
    if proposal["until_ms"] < point_ms:
        raise Violation("backup", f"the status has named the backup of {point_ms}, but the recovery is {proposal}")
    owner.check_claim(UNUSED)
