"""The operator of a small cluster, with its actions and claims.

A copy of a cluster would need its addresses, so these claims are cashed on the cluster itself.
"""

import contextlib
import itertools
import os
import random
import socket
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from client import BUCKET, Client
from local_cluster import LocalCluster
from machine import TIMERS
from paths import BINARY
from play import (
    AREAS,
    MASTER_KEYS_MAX,
    POLL_INTERVAL_SECONDS,
    RECOVERY_SECONDS,
    ROTATION_SECONDS,
    Claim,
    Mistake,
    Operator,
    Repertoire,
)
from remedies import has_findings
from report import Report, expect_report
from shell import Shell, quoted
from status import Status
from violation import Violation

ACTIONS = Repertoire()
action = ACTIONS.add
FIRST_PORT, PORTS_PER_RANGE, PORT_RANGES = 10_240, 60, 96
DESTINATION = "CAIRN_BACKUP_DESTINATION"
UNREACHABLE = {"meta-node-unreachable", "storage-node-unreachable"}


def reserve_ports() -> tuple[str, socket.socket]:
    """Returns a range of ports that no other sequence gets while the socket is open, even if a process is stopped."""
    reservation = socket.socket(socket.AF_UNIX)
    for first in range(FIRST_PORT, FIRST_PORT + PORT_RANGES * PORTS_PER_RANGE, PORTS_PER_RANGE):
        with contextlib.suppress(OSError):
            reservation.bind(f"\0cairn-clumsy-ports-{first}")
            return f"{first}-{first + PORTS_PER_RANGE - 1}", reservation
    raise Violation("harness", f"more than {PORT_RANGES} clusters run at once: lower --jobs")


class ClusterOperator(Operator):
    def __init__(self, seed: int, shell: Shell) -> None:
        super().__init__(seed, shell, ACTIONS, CLAIMS)
        ports, self.port_reservation = reserve_ports()
        environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(shell.directory),
            "CLUSTER_PORTS": ports,
            "CLUSTER_KEEP_SESSION": "1",
            **TIMERS,
        }
        # Commands go through `script` and `admin` below, so that the transcript has them.
        self.cluster = LocalCluster(shell.directory / "cluster", environment=environment)
        # Processes that the operator has stopped, and those that it has removed for good.
        self.down: set[str] = set()
        self.removed: set[str] = set()
        # Settings that only some processes have, by the name of the process.
        self.variables: dict[str, dict[str, str]] = {}
        self.backup = shell.directory / "share/backup"
        self.numbers = itertools.count(1)

    def set_up(self) -> None:
        self.shell.heading("set up")
        size = ["--meta", self.random.choice((1, 3)), "--storage", 3, "--gateways", self.random.choice((1, 2))]
        # Dice of their own, so that the layout changes no other draw of a seed.
        layout = random.Random(f"{self.seed} layout")
        size += ["--disks", layout.choice((1, 2, 2, 3)), "--zones", layout.choice((0, 2, 3))]
        self.shell.run(f"mkdir -p {self.backup}")
        backup = ["--set", f"backup.destination={self.backup}"] if self.random.random() < 0.6 else []
        self.script("up", *size, "--no-tls", "--set", "meta.data_groups=1", *backup)
        self.shell.record(f"aws s3 mb s3://{BUCKET}")
        assert self.client().request("PUT").is_success
        self.write(6)
        if backup:
            # The cluster's first backup can be older than the bucket.
            self.admin("backup", "now", "--wait")
        self.recover()

    def close(self) -> None:
        if self.cluster.file.exists():
            with self.shell.kept_on_failure():
                self.script("kill", *(process["name"] for process in self.cluster.processes()))

    def new_place(self, name: str) -> Path:
        return self.shell.directory / f"{name}{next(self.numbers)}"

    def script(self, *arguments: object, **variables: str) -> None:
        """Runs `deploy/local/cluster`, which must succeed."""
        command = self.cluster.script_command(*map(str, arguments))
        assignments = [f"{name}={value}" for name, value in variables.items()]
        shown = quoted([*assignments, "deploy/local/cluster", "--dir", self.cluster.directory, *arguments])
        result = self.shell.call(command, self.cluster.script_environment | variables, shown)
        if result.returncode:
            raise Violation("start", result.stderr.strip())

    def admin(self, *arguments: str, is_shown: bool = True) -> subprocess.CompletedProcess[str]:
        command = self.cluster.admin_command(*arguments)
        shown = f"cairn {quoted(command[1:])}" if is_shown else ""
        return self.shell.call(command, self.cluster.script_environment, shown)

    def running(self, role: str = "") -> list[str]:
        names = [process["name"] for process in self.cluster.processes(role)]
        return [name for name in names if name not in self.down | self.removed]

    def client(self) -> Client:
        gateway = self.cluster.process((self.running("gateway") or ["gateway-1"])[0])
        return Client(gateway["address"], 0, self.cluster.access_key, self.cluster.secret_key)

    def status(self) -> Status:
        return Status(lambda: self.admin("status", "--json", is_shown=False))

    def run_recover(self, *options: str, is_shown: bool = True) -> Report:
        """Runs `cairn recover`, as `cairn-cluster recover` does on a machine once the cluster has a leader."""
        words = ["recover", "--cluster", str(self.cluster.file), "--json", *options]
        shown = f"cairn {quoted(words)}" if is_shown else ""
        return Report(self.shell.call([BINARY, *words], self.cluster.script_environment, shown))

    def consult(self) -> Report:
        return self.run_recover("--dry-run", is_shown=False)

    def recover(self) -> None:
        fault = "no mistake is left, but the cluster does not become whole"
        self.expect(self.is_whole_or_treat, "recovery", fault, RECOVERY_SECONDS)

    def is_whole_or_treat(self, status: Status) -> bool:
        """Returns whether `cairn recover` has nothing left to do. Restarts the processes it names, with right files."""
        kinds = ("restart-blocked", "config-not-loaded")
        if status.reports(kinds):
            subjects = {finding["subject"] for finding in self.consult().findings if finding["kind"] in kinds}
            if names := [name for name in self.running() if name in subjects]:
                self.correct_members()
                self.halt(*names)
                self.start(*names)
        return not has_findings(status) and self.consult().is_done

    def has_outdated_members(self) -> bool:
        return set(self.cluster.description()["first"]) <= self.removed

    def correct_members(self) -> None:
        """Writes the present metadata nodes into all configuration files."""
        if self.removed:
            self.script("remove", "--yes", *sorted(self.removed))
            self.removed.clear()

    def halt(self, *names: str) -> None:
        self.script(self.random.choice(("stop", "kill")), *names)
        self.down.update(names)

    def start(self, *names: str) -> None:
        for name in self.variables.keys() & names:
            self.script("start", name, **self.variables[name])
        self.script("start", *names)
        self.down.difference_update(names)

    def leave_down(self, *names: str) -> None:
        self.halt(*names)

        def is_named(report: Report) -> bool:
            if self.cluster.process(names[0])["role"] == "gateway":
                return report.reports({"no-gateway"})
            return all(report.reports(UNREACHABLE, name) for name in names)

        self.leave_damaged(f"{' and '.join(names)} down", is_named, lambda: self.start(*names))

    def leave_damaged(self, name: str, is_named: Callable[[Report], object], undo: Callable[[], None]) -> None:
        """Opens a mistake that the operator undoes only after `cairn recover` has named it."""

        def follow_the_report() -> None:
            expect_report(self.shell, self.consult, is_named, f"the damage '{name}'")
            undo()

        self.mistakes.append(Mistake(name, follow_the_report))

    def is_ready(self, name: str) -> bool:
        command = [BINARY, "healthcheck", "--console-address", self.cluster.process(name)["admin"]]
        return self.shell.call(command, self.cluster.script_environment).returncode == 0

    def becomes_ready(self, name: str) -> bool:
        deadline = time.monotonic() + RECOVERY_SECONDS / 3
        while not self.is_ready(name):
            if time.monotonic() > deadline:
                return False
            time.sleep(POLL_INTERVAL_SECONDS)
        return True


@action(3, AREAS, when=lambda operator: operator.running("gateway"))
def lose_all_gateways(operator: ClusterOperator) -> None:
    operator.leave_down(*operator.running("gateway"))


@action(2, AREAS, when=lambda operator: not operator.mistakes)
def lose_a_storage_node(operator: ClusterOperator) -> None:
    operator.leave_down(operator.random.choice(operator.running("storage")))


@action(2, AREAS, when=lambda operator: len(operator.running("meta")) == 3)
def lose_a_metadata_node(operator: ClusterOperator) -> None:
    operator.leave_down(operator.random.choice(operator.running("meta")))


@action(2, AREAS)
def restart_processes(operator: ClusterOperator) -> None:
    running = operator.running()
    names = operator.random.sample(running, operator.random.choice((1, 2, len(running))))
    operator.halt(*names)
    operator.start(*names)


@action(2, AREAS, when=lambda operator: len(operator.cluster.master_key.read_text().split()) <= MASTER_KEYS_MAX)
def rotate_the_master_key(operator: ClusterOperator) -> None:
    """May give up at the first wait, and restart a process, before the command is repeated."""
    before = set(operator.cluster.master_key.read_text().split())
    if operator.random.random() < 0.6:
        operator.admin("rotate", "master-key", "--timeout", "0s")
        name = operator.random.choice(operator.running())
        operator.halt(name)
        operator.start(name)
    seconds = ROTATION_SECONDS if operator.mistakes else RECOVERY_SECONDS
    result = operator.admin("rotate", "master-key", "--timeout", f"{seconds}s")
    if result.returncode and not operator.mistakes:
        raise Violation("recovery", f"the rotation does not end: {operator.status().field('master_keys')}")
    stopped = [name for name in operator.down - operator.removed if name.startswith("meta")]
    if stopped and before - set(operator.cluster.master_key.read_text().split()):
        raise Violation("command", f"a master key was removed while {stopped[0]} is down")


@action(4, AREAS, when=lambda operator: not operator.mistakes)
def replace_metadata_nodes(operator: ClusterOperator) -> None:
    """Does not think of `cluster.members` of the other processes."""
    nodes = operator.running("meta")
    for old in nodes[: operator.random.choice((1, len(nodes)))]:
        if operator.has_outdated_members():
            # The new node could not find the cluster.
            operator.correct_members()
        operator.script("add", "meta", "--zone", operator.cluster.process(old)["zone"])
        operator.recover()
        if operator.admin("node", "remove", old, "--yes").returncode:
            raise Violation("command", f"node remove fails\nstatus: {operator.status()}")
        operator.script("kill", old)
        operator.removed.add(old)
    if operator.has_outdated_members():
        # A restart that fails has no second attempt, so the time to notice must pass before it.
        operator.watch(lambda status: status.reports({"restart-blocked"}))


@action(1, when=lambda operator: not operator.mistakes)
def edit_without_a_restart(operator: ClusterOperator) -> None:
    operator.correct_members()
    operator.script("up", "--no-start", "--set", f"log.slow_request={1 + next(operator.numbers)}s")

    def names_all(status: Status) -> bool:
        named = {finding["subject"] for finding in status.findings if finding["kind"] == "config-not-loaded"}
        return named == set(operator.running())

    operator.expect(names_all, "unnoticed", "the files of all processes were edited")


def read_everything(operator: ClusterOperator, _is_healthy: bool) -> str | None:
    if not operator.running("gateway"):
        return "no gateway is running"
    difference = operator.model.compare(operator.client())
    return difference and difference.description


def restart_a_process(operator: ClusterOperator, _is_healthy: bool) -> str | None:
    name = operator.random.choice(operator.running("gateway") + operator.running("storage"))
    operator.halt(name)
    operator.start(name)
    if not operator.becomes_ready(name):
        # The status would report the dead process now, so there is no second attempt.
        raise Violation("restart", f"the cluster was healthy, but {name} does not come back after a restart")
    return None


def read_survival(operator: ClusterOperator, status: Status) -> int | None:
    return (status.field("survives", "nodes") or None) if operator.running("gateway") else None


def lose_nodes(operator: ClusterOperator, count: int) -> str | None:
    names = operator.random.sample(operator.running("storage") + operator.running("meta"), count)
    operator.halt(*names)
    difference = operator.model.compare(operator.client())
    operator.start(*names)
    if not operator.mistakes:
        operator.recover()
    return difference and f"without {names}, {difference.description}"


def read_health(_operator: ClusterOperator, status: Status) -> bool | None:
    return status.is_healthy or None


CLAIMS = [
    Claim("acknowledged", read_health, read_everything, AREAS),
    Claim("survives", read_survival, lose_nodes, AREAS),
    Claim("restart", read_health, restart_a_process, AREAS),
]
