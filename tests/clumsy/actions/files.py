"""Single files of the store that are deleted, truncated, or replaced by an older version."""

from pathlib import Path

from owner import Owner, action
from violation import Violation

from actions.disks import overlook

# Kinds of files in a data directory. The kind is drawn first, because some have many more files than others.
KINDS = (
    *["disk/segments/*"] * 4,
    "disk/index/*",
    "disk/index/*.log",
    "disk/label",
    "disk/meta-backup/*",
    "meta/db/*",
    "meta/db/*.log",
    "meta/[A-Z]*",
    "*.json",
    "**/*",
)


def draw_file(owner: Owner, directory: Path, patterns: tuple[str, ...]) -> Path | None:
    """Draws a pattern that matches files, and then one of those. Key files have their own actions."""
    for pattern in owner.random.sample(patterns, len(patterns)):
        files = (file for file in sorted(directory.glob(pattern)) if file.is_file() and file.name != "master.key")
        if files := [file for file in files if file.stat().st_size]:
            return files[int(owner.random.random() * len(files))]
    return None


def damage(owner: Owner, file: Path, old: Path) -> None:
    """Deletes or truncates a file, or overwrites it with its version `old`."""
    commands = [f"rm {file}", f"truncate -s 0 {file}", f"truncate -s {file.stat().st_size // 2} {file}"]
    if old.is_file() and old.read_bytes() != file.read_bytes():
        commands += [f"cp {old} {file}"] * 2
    owner.shell.run(commands[int(owner.random.random() * len(commands))])


@action(7, ["disks"], when=lambda owner: owner.can_spare_a_disk)
def damage_a_file(owner: Owner) -> None:
    """Happens during a stop. A running server could notice most such damage only by reading all files all the time."""
    disk = owner.harm_a_disk()
    owner.spoiled.add(disk)
    with owner.stopped():
        if file := draw_file(owner, disk, KINDS):
            damage(owner, file, owner.old_version(file))
        overlook(owner, "a file is damaged")


@action(1.5, ["disks"], when=lambda owner: owner.can_spare_a_disk)
def delete_a_segment_under_the_server(owner: Owner) -> None:
    disk = owner.harm_a_disk()
    owner.spoiled.add(disk)
    if file := draw_file(owner, disk, ("disk/segments/*",)):
        owner.shell.run(f"rm -f {file}")
    owner.check("disks")


@action(3, when=lambda owner: len(owner.disks) == 1 and not owner.mistakes)
def damage_a_file_of_the_only_disk(owner: Owner) -> None:
    """Happens on a copy, because it may destroy objects. The copy must refuse, report a problem, or have them all."""
    with owner.stopped():
        copy = owner.clone("copy")
    with owner.discarding(copy):
        file = draw_file(owner, copy.outside(owner.disks[0]), KINDS)
        damage(owner, file, owner.old_version(owner.root / file.relative_to(copy.root)))
        if not copy.try_start():
            return
        difference = owner.model.compare(copy.client)
        if difference and not owner.watch(lambda _: not copy.status().is_healthy):
            raise Violation("unnoticed", f"{copy.name} is healthy, but {difference.description}")


@action(1, ["disks"], when=lambda owner: not owner.mistakes)
def damage_the_state_directory(owner: Owner) -> None:
    with owner.stopped(0.5):
        if not (file := draw_file(owner, owner.root / "home/.local/state", ("**/*",))):
            raise Violation("unnoticed", "the state directory is still empty")
        damage(owner, file, owner.old_version(file))


@action(1)
def make_a_new_old_copy(owner: Owner) -> None:
    owner.keep_old_copy()
