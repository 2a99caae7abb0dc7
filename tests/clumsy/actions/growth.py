"""Disks that are added and removed, also with a kill in between."""

from owner import PARITY, Owner, action


def perhaps_interrupt(owner: Owner, *arguments: object) -> bool:
    """Returns whether a first attempt at an admin command was made, and cut short."""
    if owner.random.random() < 0.5:
        return False
    owner.machine.kill_during(owner.random.uniform(0.01, 0.3), *arguments)
    owner.start()
    return True


@action(4, ["disks"], when=lambda owner: len(owner.disks) < max(PARITY) and not owner.mistakes)
def add_a_disk(owner: Owner) -> None:
    disk = owner.new_disk()
    owner.shell.run(f"mkdir -p {disk}")
    perhaps_interrupt(owner, "disk", "add", disk)
    owner.must("disk", "add", disk)
    owner.disks.append(disk)
    owner.expect(lambda status: status.uses(disk), "command", "disk add has succeeded, but the disk is not used")
    if owner.random.random() < 0.3:
        owner.machine.configuration.directories.append(disk)


@action(2, ["disks"], when=lambda owner: len(owner.disks) > 2 and not owner.mistakes)
def remove_a_disk(owner: Owner) -> None:
    disk = owner.random.choice(owner.disks)
    command = ("disk", "remove", disk, "--yes", "--wait", "--timeout", "90s")
    perhaps_interrupt(owner, *command)
    # The store is whole and nearly empty, so the server has no reason to refuse.
    owner.must(*command)
    owner.disks.remove(disk)
    owner.machine.configuration.directories = list(owner.disks)
    owner.recover()
    owner.shell.run(f"mv {disk} {owner.new_place('scrap')}")
