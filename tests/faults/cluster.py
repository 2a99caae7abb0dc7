"""Cluster with disks of its own, whose processes the scenarios kill and restart."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from disks import Disk
from local_cluster import LocalCluster
from paths import BINARY
from s3 import BUCKET, GIB, Gateway
from waiting import wait_until

META_DISK_BYTES = 2 * GIB
HEALING_TIMEOUT_SECONDS = 900


@dataclass(frozen=True, kw_only=True)
class Shape:
    """Size and settings of a cluster."""

    meta_nodes: int = 3
    nodes: int = 6
    disks_per_node: int = 1
    disk_bytes: int = 8 * GIB
    disk_type: type[Disk] = Disk
    meta_disk_type: type[Disk] = Disk
    gateways: int = 2
    profile: str = "4+2"
    settings: dict[str, object] = field(default_factory=dict)


class Cluster(LocalCluster):
    """Cluster under `directory`. `close` must be called even if `create` fails."""

    def __init__(self, directory: Path, shape: Shape) -> None:
        super().__init__(directory)
        self.shape = shape
        self.disks: dict[str, list[Disk]] = {}
        # Contents of cluster.json, but with the ids of the processes that `start` has run without the script.
        self.state: dict[str, Any] = {"processes": []}
        # Processes that `names` leaves out, so that they get no further faults.
        self.spared: set[str] = set()
        # Additional variables with which `start` runs each process.
        self.variables: dict[str, dict[str, str]] = {}
        self.children: dict[str, subprocess.Popen[bytes]] = {}

    def write_files(self) -> None:
        """Creates the disks and the configuration, and starts nothing."""
        self.set_up("--no-start")

    def set_up(self, *options: str) -> None:
        for name in (f"meta-{number}" for number in range(1, self.shape.meta_nodes + 1)):
            self.disks[name] = [self.shape.meta_disk_type(self.directory / name, META_DISK_BYTES)]
        for _ in range(self.shape.nodes):
            self.add_disks()
        size = [f"--storage={self.shape.nodes}", f"--disks={self.shape.disks_per_node}"]
        size += [f"--meta={self.shape.meta_nodes}", f"--profile={self.shape.profile}"]
        size.append(f"--gateways={self.shape.gateways}")
        self.script("up", *size, *options, *(f"--set={key}={value}" for key, value in self.shape.settings.items()))

    def create(self) -> None:
        self.set_up()
        create = self.gateways()[0].request
        wait_until(lambda: create("PUT").status in (200, 409), "the bucket exists", timeout_seconds=60)
        # The first placement groups are made as soon as six nodes have registered.
        wait_until(lambda: self.placed_nodes() == set(self.names("storage")), "all nodes are in placement groups")

    def placed_nodes(self) -> set[str]:
        return {member["node"] for group in self.admin("placement-group", "list") for member in group["members"]}

    def close(self) -> None:
        self.kill_all()
        for disks in self.disks.values():
            for disk in disks:
                disk.unmount()

    def add_disks(self) -> str:
        """Creates the disks of one more storage node, and returns its name."""
        name = f"storage-{sum(name.startswith('storage') for name in self.disks) + 1}"
        paths = (self.directory / name / f"disk-{number + 1}" for number in range(self.shape.disks_per_node))
        self.disks[name] = [self.shape.disk_type(path, self.shape.disk_bytes) for path in paths]
        return name

    def add_node(self) -> str:
        name = self.add_disks()
        self.script("add", "storage", f"--disks={self.shape.disks_per_node}")
        return name

    def script(self, *arguments: str | Path) -> None:
        known = {process["name"]: process for process in self.processes()}
        super().script(*arguments)
        saved = super().description()
        self.state = saved | {"processes": [known.get(process["name"], process) for process in saved["processes"]]}

    def description(self) -> dict[str, Any]:
        return self.state

    def gateways(self, bucket: str = BUCKET) -> list[Gateway]:
        addresses = (self.process(name)["address"] for name in self.names("gateway"))
        return [Gateway(address, self.access_key, self.secret_key, bucket) for address in addresses]

    def names(self, role: str = "") -> list[str]:
        return sorted({process["name"] for process in self.processes(role)} - self.spared)

    # --- processes

    def is_running(self, name: str) -> bool:
        if name in self.children:
            return self.children[name].poll() is None
        try:
            fields = Path(f"/proc/{self.process(name)['pid']}/stat").read_text().rpartition(")")[2].split()
        except (FileNotFoundError, ProcessLookupError):
            return False
        # The first thread is a zombie while the others still hold files and sockets.
        return fields[0] != "Z" or int(fields[17]) > 1

    def send(self, names: Iterable[str], number: signal.Signals) -> None:
        for name in filter(self.is_running, names):
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.process(name)["pid"], number)

    def kill(self, names: Iterable[str], number: signal.Signals = signal.SIGKILL) -> None:
        names = list(names)
        self.send(names, number)
        wait_until(
            lambda: not any(map(self.is_running, names)), f"{names} ended", timeout_seconds=90, interval_seconds=0.005
        )

    def kill_all(self) -> None:
        self.kill(process["name"] for process in self.processes())

    def environment(self) -> dict[str, str]:
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("CAIRN_")}
        keys = {"CAIRN_ROOT_ACCESS_KEY": self.access_key, "CAIRN_ROOT_SECRET_KEY": self.secret_key}
        # As in the script that first starts the cluster, `lifecycle.day` may be short.
        return inherited | keys | {"CAIRN_TEST_SHORT_DAYS": "1"}

    def environment_of(self, name: str) -> dict[str, str]:
        return self.environment() | self.variables.get(name, {})

    def start(self, names: Iterable[str]) -> None:
        """Starts those that do not run. Unlike the script, it neither waits nor needs time of its own."""
        for name in names:
            if not self.is_running(name):
                process = self.process(name)
                with self.log(name).open("ab") as log:
                    command = [BINARY, process["role"], "--config", process["config"]]
                    environment = self.environment_of(name)
                    self.children[name] = subprocess.Popen(command, stdout=log, stderr=log, env=environment)
                process["pid"] = self.children[name].pid

    def wait_until_ready(self, names: Iterable[str]) -> None:
        def is_ready(name: str) -> bool:
            assert self.is_running(name), f"{name} has ended by itself:\n{self.log(name).read_text()[-1500:]}"
            return bool(self.console(name, "/-/ready"))

        for name in names:
            wait_until(lambda name=name: is_ready(name), f"{name} is ready", timeout_seconds=120)

    def keep_logs(self) -> None:
        with contextlib.suppress(OSError):
            logs = shutil.copytree(self.directory / "logs", f"{self.directory}-logs")
            print(f"  the logs of the cluster are in {logs}")

    def restore_command(self, *arguments: str) -> list[str | Path]:
        return [BINARY, "restore", "--config", self.process(self.names("meta")[0])["config"], *arguments]

    def restore(self, *arguments: str) -> str:
        """Runs `cairn restore` on the first metadata node, and returns its output."""
        command, environment = self.restore_command(*arguments), self.environment_of(self.names("meta")[0])
        result = subprocess.run(
            command, env=environment, capture_output=True, text=True, check=False, timeout=HEALING_TIMEOUT_SECONDS
        )
        assert result.returncode == 0, f"restore {arguments}: {result.stderr[-1500:]}{result.stdout[-1500:]}"
        return result.stdout

    # --- what operators see

    def console(self, name: str, path: str, timeout_seconds: float = 5) -> str:
        """Returns the body of a successful response, or an empty text. So a dead process adds 0 to a metric."""
        with contextlib.suppress(OSError):
            return super().console(name, path, timeout_seconds)
        return ""

    def cpu_seconds(self, role: str = "") -> float:
        stats = (Path(f"/proc/{self.process(name)['pid']}/stat").read_text() for name in self.names(role))
        ticks = (int(field) for stat in stats for field in stat.rpartition(")")[2].split()[11:13])
        return sum(ticks) / os.sysconf("SC_CLK_TCK")

    def leader(self, group: int) -> str:
        def leaders() -> list[str]:
            return [
                name for name in self.names("meta") if self.metric([name], "cairn_raft_is_leader", f'group="{group}"')
            ]

        return wait_until(leaders, f"group {group} has a leader", timeout_seconds=60)[0]

    def try_admin(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command, environment = self.admin_command(*arguments), self.environment()
        return subprocess.run(
            command, env=environment, capture_output=True, text=True, check=False, timeout=HEALING_TIMEOUT_SECONDS
        )

    def admin(self, *arguments: str, exit_codes: tuple[int, ...] = (0,)) -> Any:
        """Returns the JSON output of a command. Repeats it while the metadata has no leader."""

        def reply() -> subprocess.CompletedProcess[str] | None:
            result = self.try_admin("--json", *arguments)
            return None if result.returncode == 1 and "503" in result.stderr else result

        result = wait_until(reply, f"{arguments} no longer gets 503", timeout_seconds=60, interval_seconds=0.5)
        assert result.returncode in exit_codes, f"{arguments}: {result.stderr[-1500:]}{result.stdout[-1500:]}"
        return json.loads(result.stdout)

    def census(self) -> dict[str, Any]:
        return self.admin("census", exit_codes=(0, 2))

    def wait_until_whole(self) -> None:
        """Waits until a census finds every shard of every version."""

        def is_whole() -> bool:
            result = self.try_admin("--json", "census")
            return result.returncode == 0 and json.loads(result.stdout)["under_replicated_versions"] == 0

        wait_until(is_whole, "the census is whole", timeout_seconds=HEALING_TIMEOUT_SECONDS, interval_seconds=1)

    def wait_until_healthy(self) -> None:
        wait_until(
            lambda: self.try_admin("status").returncode == 0,
            "the status is healthy",
            timeout_seconds=180,
            interval_seconds=1,
            details=lambda: self.try_admin("status").stdout,
        )


@contextlib.contextmanager
def machines(shape: Shape, kind: type[Cluster] = Cluster) -> Iterator[Cluster]:
    """Yields a cluster that is not set up yet. Afterwards checks that no process has panicked, and removes it."""
    cluster = kind(Path(tempfile.mkdtemp(prefix="cairn-faults-")), shape)
    try:
        yield cluster
        cluster.assert_no_panic()
    except Exception:
        cluster.keep_logs()
        raise
    finally:
        cluster.close()
        shutil.rmtree(cluster.directory, ignore_errors=True)
