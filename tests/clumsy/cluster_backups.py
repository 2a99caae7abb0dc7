"""The backup of a cluster: its set-up, its claims, and the restore after the loss of all machines.

Importing this module adds its actions and claims to those of `cluster`.
"""

import contextlib
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

from bringing_back import bring_back_files
from claims import BACKUP_FINDINGS, UNUSED, find_miscount, read_backup, read_coverage
from cluster import CLAIMS, DESTINATION, UNREACHABLE, ClusterOperator, action
from machine import Configuration, Machine
from paths import BINARY
from play import AREAS, Claim, Mistake
from report import expect_report
from shell import last_lines, quoted
from violation import Violation, expect_refusal

# Numbers of storage nodes and of their disks, with profiles that survive the loss of one node.
LAYOUTS = ((3, 1, "2+1"), (3, 1, "1+1"), (4, 1, "2+2"), (3, 2, "4+2"))
SOME_NODES = "only some metadata nodes have backup.destination"


def has_backup(operator: ClusterOperator) -> bool:
    return "backup.destination" in operator.cluster.description()["settings"]


def is_at_ease(operator: ClusterOperator) -> bool:
    return has_backup(operator) and not operator.mistakes


def must_succeed(result: subprocess.CompletedProcess[str], kind: str = "backup") -> None:
    if result.returncode:
        raise Violation(kind, f"exit {result.returncode}: {last_lines(result.stdout + result.stderr, 8)}")


def restart_each(operator: ClusterOperator, names: list[str]) -> None:
    for name in names:
        operator.halt(name)
        operator.start(name)


@action(8, when=lambda operator: not has_backup(operator) and not operator.mistakes)
def set_up_a_backup(operator: ClusterOperator) -> None:
    def give_to_all() -> None:
        operator.variables.clear()
        operator.correct_members()
        operator.script("up", "--no-start", "--set", f"backup.destination={operator.backup}")
        restart_each(operator, operator.running("meta"))

    nodes = operator.running("meta")
    some = operator.random.sample(nodes, operator.random.randint(1, len(nodes)))
    if len(some) == len(nodes):
        give_to_all()
        return
    operator.variables = {name: {DESTINATION: str(operator.backup)} for name in some}
    restart_each(operator, some)
    operator.admin("backup", "now", "--wait", "--timeout", "20s")
    operator.mistakes.append(Mistake(SOME_NODES, give_to_all))


@action(3, AREAS, when=is_at_ease)
def give_a_node_another_key(operator: ClusterOperator) -> None:
    """The node comes to lead. Only another node may make backups, which the cluster's key must restore."""
    nodes = operator.running("meta")
    node = operator.random.choice(nodes)
    key_file = operator.new_place("other-key")
    operator.shell.run(f"(umask 077; echo {operator.random.randbytes(32).hex()} > {key_file})")

    def use(path: Path) -> None:
        config = operator.cluster.process(node)["config"]
        operator.shell.run(f"""sed -i 's|^master_key_file = .*|master_key_file = "{path}"|' {config}""")
        if node in operator.running():
            restart_each(operator, [node])

    use(key_file)
    operator.leave_damaged(
        f"{node} has another master key",
        lambda report: report.reports({"master-key", "restart-blocked", *UNREACHABLE}, node),
        lambda: use(operator.cluster.master_key),
    )
    operator.expect(lambda status: status.reports({"master-key"}), "unnoticed", f"{node} has another master key")
    operator.admin("metadata-group", "transfer-leader", "0", node)
    backup = ("backup", "verify", "--wait", "--timeout", "30s")
    if len(nodes) == 1:
        if operator.admin(*backup).returncode == 0:
            raise Violation("backup", "a node with another master key has made a backup")
        return
    operator.expect(lambda _: operator.admin(*backup).returncode == 0, "backup", "no other node makes the backup", 60)
    if fault := restore_onto_a_server(operator, operator.status().field("full_backup", "restorable_ms")):
        raise Violation("backup", fault)


@action(3, when=has_backup)
def back_up(operator: ClusterOperator) -> None:
    last_write_time = operator.model.last_write_time
    result = operator.admin("backup", operator.random.choice(("now", "now", "verify")), "--wait", "--timeout", "30s")
    if not operator.mistakes:
        must_succeed(result, "command")
    if result.returncode == 0:
        operator.expect(
            lambda status: (status.field("full_backup", "restorable_ms") or 0) / 1000 >= last_write_time - 0.002,
            "command",
            "the backup has succeeded, but the status names none that has the last write",
        )


@action(1.5, AREAS, when=is_at_ease)
def interrupt_a_backup(operator: ClusterOperator) -> None:
    names = operator.running(operator.random.choice(("meta", "storage", "")))
    operator.admin("backup", "now")
    operator.halt(*names)
    operator.start(*names)


@action(2, when=is_at_ease)
def bring_back_a_part(operator: ClusterOperator) -> None:
    bring_back_files(operator, operator.admin)


@action(6, AREAS, when=is_at_ease)
def lose_everything(operator: ClusterOperator) -> None:
    """Restores the backup, mostly onto new machines, and sometimes after a detour through a single server.

    `cairn-cluster recover` needs SSH and systemd. So the operator runs what it runs on the machines: `cairn restore` on
    one metadata node, and `cairn recover` after the start.
    """
    if operator.random.random() < 0.7:
        must_succeed(operator.admin("backup", "now", "--wait"), "command")
        operator.write()
    point_ms = read_backup(operator, operator.status())
    if point_ms is None:
        return
    if operator.random.random() < 0.3:
        must_refuse(operator, point_ms, "the old cluster still runs", "runs as a metadata node")
    restore = operator.random.choice(
        (restore_by_setting, restore_after_a_start, restore_in_any_order, restore_slowly, restore_under_old_processes)
    )
    operator.counts[f"way: {restore.__name__.replace('_', ' ')}"] += 1
    if restore is not restore_under_old_processes:
        operator.close()
        expect_report(
            operator.shell,
            operator.consult,
            lambda report: "cairn-cluster recover" in report.text,
            "the cluster's tool",
        )
        if operator.random.random() < 0.3:
            point_ms = work_on_a_server(operator, point_ms)
        get_new_machines(operator)
    restore(operator, point_ms)
    operator.script("up")
    if (report := operator.run_recover("--yes")).is_real is not False or report.fields["unreadable_versions"]:
        raise Violation("recovered", f"the restored cluster is not whole and undecided\n{report}")
    if difference := operator.model.give_up(point_ms / 1000, operator.client()):
        raise Violation("backup", f"in the restored cluster, {difference.description}")
    operator.expect(lambda status: status.reports({"quiet"}), "unnoticed", "the restored cluster is not quiet")
    operator.check_claim(UNUSED)
    if not (report := operator.run_recover("--real")).is_done or not report.is_real:
        raise Violation("recovered", f"the cluster has not become the real one\n{report}")


def get_new_machines(operator: ClusterOperator) -> None:
    """Writes the files of a cluster with another layout, and with the operator's copy of the master key."""
    scrap = operator.new_place("cluster-lost")
    operator.shell.run(f"mv {operator.cluster.directory} {scrap}; mkdir {operator.cluster.directory}")
    operator.shell.run(f"cp -p {scrap}/master.key {operator.cluster.directory}")
    operator.removed.clear()
    nodes, disks, profile = operator.random.choice(LAYOUTS)
    size = ["--meta", operator.random.choice((1, 3)), "--storage", nodes, "--gateways", 1, "--profile", profile]
    size += ["--disks", disks]
    operator.script("up", *size, "--no-tls", "--no-start", "--set", f"backup.destination={operator.backup}")


def run_restore(operator: ClusterOperator, node: str, *arguments: object) -> subprocess.CompletedProcess[str]:
    words = ["restore", "--config", operator.cluster.process(node)["config"], *map(str, arguments)]
    return operator.shell.call([BINARY, *words], operator.cluster.script_environment, f"cairn {quoted(words)}")


def must_refuse(operator: ClusterOperator, point_ms: int, obstacle: str, reason: str) -> None:
    """Tries a restore despite `obstacle`. The message of the refusal must contain `reason`."""
    result = run_restore(operator, operator.running("meta")[0], "--point", point_ms)
    expect_refusal(result, reason, "guess", f"`cairn restore` does not refuse, although {obstacle}")


def restore_metadata(operator: ClusterOperator, node: str, point_ms: int) -> None:
    """Names the point only if the command demands it. Without one, it must not take that of another cluster."""
    arguments: list[object] = []
    result = run_restore(operator, node)
    if result.returncode and "--point" in result.stderr:
        arguments = ["--point", point_ms]
        result = run_restore(operator, node, *arguments)
    must_succeed(result)
    if operator.random.random() < 0.3:
        must_succeed(run_restore(operator, node, *arguments))


def wipe(operator: ClusterOperator, role: str) -> None:
    """Kills the processes of a role, and empties their directories."""
    names = operator.running(role)
    operator.script("kill", *names)
    directories = [directory for name in names for directory in operator.cluster.process(name)["data"]]
    operator.shell.run(f"find {quoted(directories)} -mindepth 1 -delete")


def restore_by_setting(operator: ClusterOperator, point_ms: int) -> None:
    """The setting stays, so later restarts must ignore it."""
    operator.script("up", "--no-start", "--set", f'backup.restore_point="{point_ms}"')


def restore_after_a_start(operator: ClusterOperator, point_ms: int) -> None:
    """Starts the new machines first, which found an empty cluster, and back it up to the same place."""
    operator.script("up")
    operator.admin("backup", "now", "--wait", "--timeout", "20s")
    must_refuse(operator, point_ms, "a new cluster runs on these machines", "runs as a metadata node")
    operator.script("down")
    must_refuse(operator, point_ms, "the directory holds a new cluster", "holds the metadata of a cluster")
    wipe(operator, "")
    restore_metadata(operator, "meta-1", point_ms)


def restore_in_any_order(operator: ClusterOperator, point_ms: int) -> None:
    """Begins with a wrong key, while other processes of the new cluster are waiting already."""
    key_file = operator.cluster.master_key
    operator.shell.run(f"cp -p {key_file} safe.key; echo {operator.random.randbytes(32).hex()} > {key_file}")
    must_refuse(operator, point_ms, "the master key is wrong", "needs master key")
    operator.shell.run(f"cp -p safe.key {key_file}")
    node = operator.random.choice(operator.running("meta"))
    for role in ("gateway", "storage", "meta"):
        if early := [name for name in operator.running(role) if name != node and operator.random.random() < 0.7]:
            operator.start(*early)
    restore_metadata(operator, node, point_ms)


def restore_slowly(operator: ClusterOperator, point_ms: int) -> None:
    """Forgets the storage nodes at first, and kills processes while the objects are on their way."""
    restore_metadata(operator, "meta-1", point_ms)
    operator.start(*operator.running("gateway"))
    operator.start(*operator.running("meta"))
    operator.expect(lambda status: status.reports({"restoring"}), "unnoticed", "the restore cannot go on")
    if operator.admin("restore").returncode != 2:
        raise Violation("command", "the restore is reported as finished, but no storage node has run")
    if not (response := operator.client().request("GET")).is_unavailable:
        raise Violation("acknowledged", f"during the restore, a listing returns {response}")
    operator.start(*operator.running("storage"))
    operator.script("kill", *operator.running(operator.random.choice(("meta", "storage", ""))))


def restore_under_old_processes(operator: ClusterOperator, point_ms: int) -> None:
    """Uses the same machines, and overlooks that the gateways and the storage nodes with their old disks still run."""
    operator.correct_members()
    wipe(operator, "meta")
    restore_metadata(operator, operator.running("meta")[0], point_ms)
    operator.start(*operator.running("meta"))
    operator.expect(lambda status: status.reports({"restoring"}), "unnoticed", "the restore has only old disks")
    if (response := operator.client().request("PUT", "too-early", bytes(40_000))).is_success:
        raise Violation("acknowledged", f"during the restore, an old gateway answers a write with {response}")
    wipe(operator, "storage")


@contextlib.contextmanager
def restored_server(
    operator: ClusterOperator, point_ms: int, *command: str
) -> Iterator[tuple[Machine, Callable[[], str | None]]]:
    """Yields a new single server, and a function that restores it with `command`, starts it, and returns the fault."""
    root = operator.new_place("server")
    configuration = Configuration([root / "disk"], root / "master.key", {DESTINATION: str(operator.backup)})
    server = Machine(operator.shell, root.name, root, root, configuration)
    operator.shell.run(f"cp -p {operator.cluster.master_key} {root}")

    def restore() -> str | None:
        result = server.cairn(*command, "--from", operator.backup, "--point", point_ms, *configuration.arguments())
        if result.returncode:
            return f"the restore onto one server fails: {last_lines(result.stderr)}"
        if refusal := server.start_or_get_refusal():
            return f"the restored server does not start: {refusal}"
        difference = operator.model.compare(server.client, point_ms / 1000)
        return difference and f"on the restored server, {difference.description}"

    try:
        yield server, restore
    finally:
        server.kill()
        operator.shell.run(f"rm -r {root}")


def work_on_a_server(operator: ClusterOperator, point_ms: int) -> int:
    """Replaces the lost cluster by one server for a while. Returns the point of that server's last backup."""
    with restored_server(operator, point_ms, "recover", "--yes") as (server, restore):
        if fault := restore():
            raise Violation("backup", fault)
        assert not operator.model.give_up(point_ms / 1000, server.client)
        must_succeed(server.cairn("recover", "--real", *server.configuration.arguments()), "recovered")
        operator.shell.comment(f"{server.name} gets the object from-the-server")
        operator.model.write(server.client, "from-the-server", operator.random.randbytes(70_000))
        must_succeed(server.admin("backup", "now", "--wait"), "command")
        return server.status().field("full_backup", "restorable_ms")


def restore_onto_a_server(operator: ClusterOperator, point_ms: int) -> str | None:
    with restored_server(operator, point_ms, "restore") as (server, restore):
        return restore() or find_miscount(operator.status(), point_ms, server.client)


def find_missing_backup(operator: ClusterOperator, _is_covered: bool) -> str | None:
    status = operator.status()
    leader = next((group["leader"] for group in status.field("groups") or [] if group["group"] == 0), None)
    if not has_backup(operator) and leader not in operator.variables:
        return f"the leader {leader} has no backup.destination"
    if not status.reports(BACKUP_FINDINGS) and not any(operator.backup.glob("*/points/[0-9]*")):
        return "the destination has no point"
    return None


CLAIMS += [
    # No step of a cluster's operator harms the place, so a point is restored only once.
    Claim("backup", read_backup, restore_onto_a_server, []),
    Claim("covered", read_coverage, find_missing_backup, AREAS),
]
