"""Rotations of the master key, and damage to its files."""

import json
from pathlib import Path

from owner import Owner, action
from play import MASTER_KEYS_MAX, RECOVERY_SECONDS, ROTATION_SECONDS, Mistake
from remedies import mend_key_files
from status import Status
from violation import Violation

from actions.files import damage

DAMAGED = "a key file is damaged"
ROTATE = ("rotate", "master-key")


def is_old_key_unused(status: Status) -> bool:
    """A key that only older backups need counts too, because the safe copy keeps it."""
    states = ["unused" if key.get("needed_at") else key["state"] for key in status.field("master_keys") or []]
    return len(states) > 1 and sorted(set(states)) == ["current", "unused"]


@action(4, ["keys"], when=lambda owner: not owner.has_made(DAMAGED))
def rotate_the_master_key(owner: Owner) -> None:
    owner.earlier_master_keys.update(owner.master_keys)
    if owner.random.random() < 0.3 or len(owner.master_keys) > MASTER_KEYS_MAX:
        rotate_by_hand(owner)
    else:
        rotate_by_command(owner)


def rotate_by_command(owner: Owner) -> None:
    """May kill the command, also together with the server, and then repeats it."""
    if owner.random.random() < 0.6:
        owner.machine.run_for(owner.random.choice((0.05, 0.5, 4)) * owner.random.random(), "admin", *ROTATE)
        save_new_keys(owner)
        if owner.random.random() < 0.5:
            owner.machine.kill()
            owner.start()
    seconds = ROTATION_SECONDS if owner.mistakes else RECOVERY_SECONDS
    result = owner.machine.admin(*ROTATE, "--json", "--timeout", f"{seconds}s")
    if result.returncode == 0:
        [file] = json.loads(result.stdout)["files"]
        owner.master_keys = Path(file).read_text().split()
    elif owner.mistakes:
        save_new_keys(owner)
    else:
        raise Violation("recovery", f"the rotation does not end: {owner.status().field('master_keys')}")


def save_new_keys(owner: Owner) -> None:
    """Adds the key of an unfinished rotation to the safe copy."""
    firsts = [key for file in owner.key_files() for key in file.read_text(errors="replace").split()[:1]]
    known = {*owner.master_keys, *owner.earlier_master_keys}
    owner.master_keys[:0] = dict.fromkeys(key for key in firsts if len(key) == 64 and key not in known)


def rotate_by_hand(owner: Owner) -> None:
    """Changes the key files that are mounted, so a disk that is away keeps the old key."""
    owner.master_keys.insert(0, owner.random.randbytes(32).hex())
    files = owner.key_files()
    if len(files) > 1 and owner.random.random() < 0.3:
        owner.write_keys([owner.random.choice(files)])
        owner.check("keys")
    owner.write_keys(files)
    if owner.random.random() < 0.4:
        owner.machine.kill_during(owner.random.uniform(0.05, 1), "watch")
        owner.start()
    if owner.watch(is_old_key_unused, ROTATION_SECONDS if owner.mistakes else RECOVERY_SECONDS):
        del owner.master_keys[1:]
        owner.write_keys(owner.key_files())
    elif not owner.mistakes:
        raise Violation("recovery", f"the old key stays in use: {owner.status().field('master_keys')}")


@action(3, ["keys"], when=lambda owner: not owner.has_made(DAMAGED) and owner.has_all_disks)
def damage_a_key_file(owner: Owner) -> None:
    """May hit the only key file, because the operator has a safe copy."""
    file = owner.random.choice(owner.key_files())
    if file.parent in owner.disks:
        owner.harmed.add(file.parent)
    with owner.stopped(0.3):
        damage(owner, file, owner.old_version(file))
        owner.mistakes.append(Mistake(DAMAGED, lambda: mend_key_files(owner), ["keys"]))
