"""The disks and zones of a cluster: pulled, hung and added disks, the hint at a better profile, and the claims on both.

Importing this module adds its actions and claims to those of `cluster`.
"""

import re
from collections.abc import Callable

from cluster import CLAIMS, UNREACHABLE, ClusterOperator, action
from play import AREAS, RECOVERY_SECONDS, Claim
from shell import last_lines
from status import Status
from violation import Violation

# Time in which the status must name a disk that hangs.
HANG_NOTICE_SECONDS = 30


def must(operator: ClusterOperator, *arguments: str) -> None:
    if (result := operator.admin(*arguments)).returncode:
        raise Violation("command", f"exit {result.returncode}: {last_lines(result.stdout + result.stderr)}")


def disks_in_service(operator: ClusterOperator) -> list[tuple[str, str]]:
    """Returns the node and the path of each disk."""
    disks = operator.status().field("disks") or []
    return sorted((disk["node"], disk["path"]) for disk in disks if disk["state"] == "in service")


def pull(operator: ClusterOperator, disks: list[tuple[str, str]]) -> Callable[[], None]:
    """Restarts nodes without these disks, and returns the function that puts them back.

    A node stays down if it loses all its disks.
    """
    nodes = sorted({node for node, _ in disks})
    paths = [path for _, path in disks]
    with_others = {node for node, path in disks_in_service(operator) if path not in paths}
    operator.halt(*nodes)
    operator.shell.run("; ".join(f"mv {path} {path}.pulled" for path in paths))
    if left := [node for node in nodes if node in with_others]:
        operator.start(*left)

    def put_back() -> None:
        operator.halt(*nodes)
        operator.shell.run("; ".join(f"mv -T {path}.pulled {path}" for path in paths))
        operator.start(*nodes)

    return put_back


def may_get_second_disks(operator: ClusterOperator) -> bool:
    is_free = not operator.mistakes and not operator.cluster.description()["profile"]
    return is_free and len(disks_in_service(operator)) == len(operator.running("storage"))


@action(2, AREAS, when=lambda operator: not operator.mistakes)
def pull_a_disk(operator: ClusterOperator) -> None:
    disk = operator.random.choice(disks_in_service(operator))
    node, path = disk
    kinds = {"disk-missing", "disk-out-of-service"}
    operator.leave_damaged(
        f"{path} pulled",
        lambda report: report.reports(kinds, path) or report.reports(UNREACHABLE, node),
        pull(operator, [disk]),
    )


def survived_disks(status: Status) -> int:
    return status.field("survives", "storage_disks") or status.field("survives", "disks") or 0


@action(1, AREAS, when=lambda operator: not operator.mistakes)
def let_a_disk_hang(operator: ClusterOperator) -> None:
    """Without root, only a pipe in place of the label can hang a disk. The node reads its label every few seconds."""
    node, path = operator.random.choice(disks_in_service(operator))
    most = max(survived_disks(operator.status()) - 1, 0)

    def is_counted_out(status: Status) -> bool:
        messages = (finding["message"] for finding in status.findings if not finding["warning"])
        is_named = any("hangs" in message and node in message and path in message for message in messages)
        return is_named and not status.is_healthy and survived_disks(status) <= most

    operator.shell.run(f"ln {path}/label {path}.label; mkfifo {path}.pipe; mv {path}.pipe {path}/label")
    operator.expect(is_counted_out, "unnoticed", f"{path} hangs", HANG_NOTICE_SECONDS)
    operator.write()
    if difference := operator.model.compare(operator.client()):
        raise Violation("acknowledged", f"while {path} hangs, {difference.description}")
    # The waiting read gets the label's contents, and the disk must return without a restart.
    operator.shell.run(f"exec 3<>{path}/label; mv {path}.label {path}/label; cat {path}/label >&3")
    operator.recover()


@action(3, AREAS, when=may_get_second_disks)
def add_disks_and_follow_the_hint(operator: ClusterOperator) -> None:
    def read_command(status: Status) -> list[str]:
        return re.findall(r"`cairn admin (convert --all --profile [^`]+)`", " ".join(status.field("hints") or []))

    for node in operator.running("storage"):
        path = operator.cluster.directory / node / "added"
        operator.shell.run(f"mkdir {path}")
        must(operator, "disk", "add", node, str(path))
    operator.expect(read_command, "unnoticed", "each node has two disks, but no hint names a better profile")
    must(operator, *read_command(operator.status())[0].split(), "--wait", "--timeout", f"{RECOVERY_SECONDS}s")
    operator.expect(
        lambda status: status.field("survives", "storage_disks") == 2,
        "command",
        "the hint was followed, but the cluster does not survive two storage disks",
        RECOVERY_SECONDS,
    )


def compare_and_undo(operator: ClusterOperator, lost: object, undo: Callable[[], None]) -> str | None:
    difference = operator.model.compare(operator.client())
    undo()
    if not operator.mistakes:
        operator.recover()
    return difference and f"without {lost}, {difference.description}"


def read_storage_disks(operator: ClusterOperator, status: Status) -> int | None:
    return status.field("survives", "storage_disks") if operator.running("gateway") else None


def lose_storage_disks(operator: ClusterOperator, count: int) -> str | None:
    disks = operator.random.sample(disks_in_service(operator), count)
    return compare_and_undo(operator, disks, pull(operator, disks))


def read_zones(operator: ClusterOperator, status: Status) -> tuple[str, ...] | None:
    """Returns the roles that survive the loss of a zone."""
    fields = {"meta": "metadata_zones", "storage": "zones"}
    roles = tuple(role for role, field in fields.items() if status.field("survives", field))
    return (roles or None) if operator.running("gateway") else None


def lose_a_zone(operator: ClusterOperator, roles: tuple[str, ...]) -> str | None:
    zones = {name: operator.cluster.process(name)["zone"] for role in roles for name in operator.running(role)}
    # A zone is drawn as often as it has nodes.
    zone = operator.random.choice(list(zones.values()))
    names = [name for name in zones if zones[name] == zone]
    operator.halt(*names)
    return compare_and_undo(operator, names, lambda: operator.start(*names))


CLAIMS += [
    # Only a new promise is cashed, because each attempt restarts nodes.
    Claim("survives-disks", read_storage_disks, lose_storage_disks, []),
    Claim("survives-zone", read_zones, lose_a_zone, []),
]
