"""Runs `cairn recover`, and cashes what it has claimed."""

import math
from pathlib import Path
from typing import TYPE_CHECKING

from report import Report
from violation import Violation

if TYPE_CHECKING:
    from owner import Owner

# A copy of the metadata names its newest change, while another of its groups may lag by a moment.
LAG_SECONDS = 0.2


def words(owner: Owner, *options: object) -> list[object]:
    """Returns the server's own command line, with `recover` in place of `serve`."""
    owner.machine.server.variables |= owner.machine.configuration.places
    return ["recover", *owner.machine.configuration.arguments(), "--json", *options]


def consult(owner: Owner) -> Report:
    """Returns the report of a dry run, which may have failed."""
    return Report(owner.machine.cairn(*words(owner, "--dry-run"), is_shown=False))


def attempt(owner: Owner, *options: object) -> Report:
    report = Report(owner.machine.cairn(*words(owner, *options)))
    for proposal in report.proposals:
        owner.counts[f"way: {proposal['way']}"] += 1
    return report


def run(owner: Owner, *options: object) -> dict:
    """Returns the report of a recovery that has no reason to fail. It may leave work open, such as an unmounted disk."""
    if (report := attempt(owner, *options)).has_failed:
        raise Violation("recovered", f"an error instead of a recovery\n{report}")
    return report.fields


def cash_without_loss(owner: Owner, report: dict) -> None:
    """Compares the started server after damage within the parity, which excuses no loss, whatever was proposed."""
    if any(proposal["losses"] for proposal in report["proposals"]):
        owner.provoked.add("quiet")
    difference = owner.model.compare(owner.client())
    is_all_readable = report["unreadable_versions"] == 0 and not owner.mistakes
    if difference and (is_all_readable or not difference.is_unavailable):
        raise Violation("recovered", f"after {report['proposals']}, {difference.description}")


def has_several_histories(owner: Owner) -> bool:
    """Returns whether the backup's place may leave the choice of a point to the operator."""
    return len(list(owner.backup.glob("*/points"))) > 1


def files(owner: Owner) -> set[tuple[Path, int]]:
    return {(path, path.stat().st_size) for disk in owner.disks for path in disk.rglob("*") if path.is_file()}


def bring_back(owner: Owner, *options: object) -> dict:
    """Recovers the stopped server, and starts it. Returns the proposal, which the store must live up to."""
    before = files(owner)
    proposal = run(owner, *options, "--dry-run")["proposals"][0]
    if changed := before ^ files(owner):
        raise Violation("recovered", f"the dry run has changed {sorted(changed)}")
    if owner.random.random() < 0.5:
        owner.machine.run_for(owner.random.uniform(0.05, 3), *words(owner, *options, "--yes"))
        owner.machine.wait_for_strays()
    report = run(owner, *options, "--yes")
    if gone := [path for path in report["kept"] if not Path(path).exists()]:
        raise Violation("recovered", f"the former files are not in {gone}")
    owner.machine.start()
    until_ms = proposal["until_ms"]
    if until_ms is not None:
        owner.provoked.add("quiet")
    moment = math.inf if until_ms is None else owner.true_time(until_ms) - LAG_SECONDS
    if difference := owner.model.compare(owner.client(), moment):
        raise Violation("recovered", f"more is lost than {proposal['losses']}: {difference.description}")
    if until_ms is not None:
        owner.give_up(moment)
    return proposal
