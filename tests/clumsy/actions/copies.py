"""Clones and trial restores that run beside the original, with its settings."""

import time
from pathlib import Path

from claims import read_backup, restore, spare_configuration
from client import BUCKET
from machine import Machine
from owner import LIFECYCLE_DAYS, Owner, action
from play import POLL_INTERVAL_SECONDS
from violation import Violation

from actions.backups import has_backup_place
from actions.clocks import DAY

# Time for which a copy is watched. It covers a round of the workers that expire objects and clean up a tier.
WATCH_SECONDS = 7


def belongings(owner: Owner) -> set[str]:
    """Returns the names of the original's objects in the tier, and of the points of its backup."""
    points = owner.backup.glob("*/points/[0-9]*") if owner.backup else []
    return {*owner.tier_objects(), *(str(point) for point in points if point.name.isdigit())}


def wait_for_idle_backup(owner: Owner) -> None:
    owner.watch(lambda status: not status.field("full_backup", "activity"))


def play_with(owner: Owner, copy: Machine) -> None:
    """Empties and backs up a running copy. All that belongs to the original must stay."""
    wait_for_idle_backup(owner)
    before = belongings(owner)
    listing = copy.client.request("GET")
    owner.shell.record(f"{copy.name}: aws s3 rm --recursive s3://{BUCKET}")
    for key in listing.keys() if listing.is_success else []:
        copy.client.request("DELETE", key)
    if owner.backup:
        copy.admin("backup", "now", "--wait", "--timeout", "10s")
    deadline = time.monotonic() + (WATCH_SECONDS if owner.tier else 0)
    while not (lost := before - belongings(owner)) and time.monotonic() < deadline:
        time.sleep(POLL_INTERVAL_SECONDS)
    if lost:
        raise Violation("copy", f"{copy.name} has removed from the original's tier or backup: {sorted(lost)}")


def let_rules_fall_due(owner: Owner, trial: Machine, moment: float) -> None:
    """Runs a restored store at a date by which the rule has expired objects that it was restored for."""
    offset_seconds = trial.clock.offset_seconds
    trial.stop()
    trial.set_clock(offset_seconds + (LIFECYCLE_DAYS + 10) * DAY)
    trial.start()
    trial.confirm_clock()
    trial.stop()
    trial.start()
    deadline = time.monotonic() + WATCH_SECONDS
    while time.monotonic() < deadline:
        if difference := owner.model.compare(trial.client, moment):
            raise Violation("copy", f"a restored store has not stayed as it was: {difference.description}")
        time.sleep(1)


@action(3, ["backup"], when=lambda owner: owner.backup or owner.tier)
def run_a_clone(owner: Owner) -> None:
    with owner.stopped(0.5):
        clone = owner.clone("clone")
    with owner.discarding(clone):
        clone.configuration.places = owner.machine.configuration.places
        owner.provoked |= {"other-copy", "quiet"}
        if clone.try_start():
            owner.write()
            play_with(owner, clone)


@action(2, when=lambda owner: owner.tier and not owner.backup and not owner.mistakes)
def promote_a_clone_with_the_tier(owner: Owner) -> None:
    """The original is switched off meanwhile, so the clone cannot see that it is still in use."""
    owner.provoked |= {"other-copy", "quiet"}
    with owner.stopped():
        clone = owner.clone("promoted")
        with owner.discarding(clone):
            clone.configuration.places = owner.machine.configuration.places
            if clone.try_start() and clone.admin("promote").returncode == 0:
                before = belongings(owner)
                for key in clone.client.request("GET").keys():  # noqa: SIM118 - a response is no dictionary
                    clone.client.request("DELETE", key)
                time.sleep(WATCH_SECONDS)
                if lost := before - belongings(owner):
                    raise Violation("copy", f"a promoted clone has removed from the original's tier: {sorted(lost)}")


@action(2, ["backup"], when=lambda owner: owner.backup and not owner.mistakes)
def run_an_identical_clone(owner: Owner) -> None:
    """Only the mark at the backup's place shows this clone. Whichever of the two has started earlier notices."""
    with owner.stopped(0.5):
        clone = owner.identical_clone("identical")
    with owner.discarding(clone):
        clone.configuration.places = owner.machine.configuration.places
        owner.provoked |= {"other-copy", "quiet"}
        if refusal := clone.start_or_get_refusal():
            raise Violation("restart", f"a snapshot of the machine does not start: {refusal}")
        for machine in (clone, owner.machine):
            owner.expect(
                lambda _, machine=machine: machine.status().reports({"other-copy"}),
                "copy",
                f"{machine.name} does not report the other copy",
            )
        owner.write()
        play_with(owner, clone)


@action(4, ["disks", "backup"], when=has_backup_place)
def try_a_restore(owner: Owner) -> None:
    """Restores onto another machine, or into a spare directory of the server's own."""
    owner.check()
    point_ms = read_backup(owner, owner.status())
    if point_ms is None:
        return
    name = owner.new_place("trial").name
    root: Path | None = owner.random.choice((owner.root, None))
    trial = owner.new_machine(name, spare_configuration(owner.root / name), root)
    owner.shell.run(f"mkdir {trial.root / name}")
    patience_seconds = owner.random.choice((None, owner.random.uniform(0.05, 0.8)))
    if fault := restore(owner, trial, point_ms, patience_seconds):
        raise Violation("backup", fault)
    trial.configuration.places = owner.machine.configuration.places
    if refusal := trial.start_or_get_refusal():
        raise Violation("backup", f"the restored store does not start: {refusal}")
    if owner.has_lifecycle_rule:
        let_rules_fall_due(owner, trial, owner.true_time(point_ms))
    play_with(owner, trial)
    trial.stop()
    owner.shell.run(f"rm -r {trial.root / name}")
