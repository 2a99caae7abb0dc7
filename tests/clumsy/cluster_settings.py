"""The settings that a cluster keeps: changes by the command, and metadata nodes whose own settings differ.

Importing this module adds its actions to those of `cluster`.
"""

import json

from cluster import ClusterOperator, action
from cluster_backups import has_backup, is_at_ease, must_succeed, restart_each
from play import AREAS, Mistake
from violation import Violation, expect_refusal

RETENTION = "CAIRN_BACKUP_RETENTION"


def shown(operator: ClusterOperator, name: str) -> str:
    result = operator.admin("config", "show", name, "--json")
    must_succeed(result, "command")
    return json.loads(result.stdout)["settings"][0]["value"]


@action(2, when=lambda operator: not operator.mistakes)
def change_the_retention(operator: ClusterOperator) -> None:
    """Mistypes the command at first, and restarts the nodes afterwards, as if that were needed."""
    before = shown(operator, "backup.retention")
    for wrong, reason in (("backup.retension=1s", "did you mean"), ("backup.full_interval=1ms", "1s or more")):
        result = operator.admin("config", "set", "backup.retention=1s", wrong)
        expect_refusal(result, reason, "guess", f"`config set` accepts {wrong}")
    if shown(operator, "backup.retention") != before:
        raise Violation("command", "a refused `config set` has changed the retention")
    days = f"{operator.random.randint(4, 60)}d"
    must_succeed(operator.admin("config", "set", f"backup.retention={days}", "--yes"), "command")
    restart_each(operator, operator.random.sample(operator.running("meta"), 1))
    operator.recover()
    if (found := shown(operator, "backup.retention")) != days:
        raise Violation("command", f"the retention was set to {days}, but is {found}")


@action(1, when=lambda operator: not operator.mistakes)
def name_an_unmounted_place(operator: ClusterOperator) -> None:
    result = operator.admin("config", "set", f"backup.destination={operator.new_place('unmounted')}")
    reason = "pinned" if has_backup(operator) else "does not exist"
    expect_refusal(result, reason, "guess", "`config set` accepts a place that does not exist")


@action(3, AREAS, when=lambda operator: is_at_ease(operator) and len(operator.running("meta")) == 3)
def shorten_the_retention_on_one_node(operator: ClusterOperator) -> None:
    """That node then comes to lead, and makes backups."""
    name = operator.random.choice(operator.running("meta"))

    def remove_the_line() -> None:
        operator.variables.pop(name, None)
        restart_each(operator, [node for node in operator.running("meta") if node == name])

    points = set(operator.backup.glob("*/points/[0-9]*"))
    operator.variables[name] = {RETENTION: "1ms"}
    restart_each(operator, [name])
    operator.mistakes.append(Mistake(f"{name} has another retention", remove_the_line))
    operator.expect(lambda status: status.reports({"backup-misconfigured"}), "unnoticed", "the nodes' settings differ")
    operator.admin("metadata-group", "transfer-leader", "0", name)
    for _ in range(3):
        operator.admin("backup", "now", "--wait", "--timeout", "20s")
    if gone := [point.name for point in points if not point.exists()]:
        raise Violation("backup", f"the retention of {name} alone has deleted the points {gone}")
