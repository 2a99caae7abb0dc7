"""Stores whose machines can fall ill: Cairn and MinIO, each on three machines or as one server with six disks."""

import contextlib
import json
import os
import shlex
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import network
from cluster import META_DISK_BYTES, Cluster, Shape, machines
from disks import Disk
from illnesses import Machine, Part
from loopback import HTTP
from paths import BINARY
from s3 import GIB, Gateway
from server import NAME, Server
from waiting import wait_until

MACHINES, DISKS = 3, 6
DISK_BYTES = 6 * GIB
# Time without an election after which the leaders of a new store count as settled.
SETTLED_SECONDS = 3


@dataclass(frozen=True, kw_only=True)
class Layout:
    """Machines and disks of a store."""

    is_one_server: bool = False
    # Only for one server, which otherwise keeps the metadata on its data disks.
    has_meta_disks: bool = False
    meta_disk_type: type[Disk] = Disk
    disk_type: type[Disk] = Disk


def terms(status: dict[str, Any]) -> dict[int, int]:
    return {group["group"]: group.get("term") or 0 for group in status.get("groups", [])}


def leaders(status: dict[str, Any]) -> dict[int, str]:
    return {group["group"]: group["leader"] for group in status.get("groups", []) if group.get("leader")}


def leader_of(status: dict[str, Any], leads: str) -> str:
    """Returns the leader of the "root" group, or else the other node that leads the most groups."""
    led = list(leaders(status).values())
    others = [name for name in status["groups"][0]["voters"] if name != led[0]]
    return led[0] if leads == "root" else max(others, key=led.count)


def disk_names(status: dict[str, Any], disk: Disk) -> list[str]:
    listed = (entry["disk"] for entry in status["disks"] if Path(entry["path"]).is_relative_to(disk.path))
    return [str(disk.path), *listed]


class Cairn(Cluster):
    """Store of Cairn with default settings, which clients and the operator reach through well machines only."""

    def machine(self, leads: str) -> Machine:
        """Chooses the machine that will fall ill, by `leader_of`."""
        raise NotImplementedError

    def admin_command(self, *arguments: str) -> list[str | Path]:
        return [BINARY, "admin", "--console-address", self.process(self.names("gateway")[0])["admin"], *arguments]

    def status(self) -> dict[str, Any]:
        """Returns the status with the added field `is_healthy`, which is the only one if the command fails."""
        result = self.try_admin("--json", "status")
        fields = json.loads(result.stdout) if result.stdout.startswith("{") else {}
        return fields | {"is_healthy": result.returncode == 0}

    def settle(self) -> None:
        """Waits until the store is healthy, and the leaders of a cluster have spread over its machines."""

        def is_settled() -> bool:
            before = self.status()
            is_spread = before.get("server") or len(set(leaders(before).values())) == MACHINES
            if not (before["is_healthy"] and is_spread):
                return False
            time.sleep(SETTLED_SECONDS)
            return terms(self.status()) == terms(before)

        wait_until(
            is_settled, "the store has settled", interval_seconds=1, details=lambda: self.try_admin("status").stdout
        )


class ThreeMachines(Cairn):
    """Cluster whose machine N is a network namespace with meta-N, storage-N and gateway-N."""

    def create(self) -> None:
        bridge = network.Network()
        self.hosts = {str(number): bridge.add_host(f"machine-{number}") for number in range(1, MACHINES + 1)}
        self.write_files()
        state = json.loads(self.file.read_text())
        for process in state["processes"]:
            for listener in ("address", "admin"):
                process[listener] = process[listener].replace("127.0.0.1", self.hosts[process["name"][-1]].address)
        self.file.write_text(json.dumps(state))
        self.state = {"processes": []}
        launcher = 'exec nsenter --net="/run/netns/machine-${0##*-}" "$@"'
        self.script_environment["CLUSTER_EXEC"] = shlex.join(["sh", "-c", launcher])
        self.script_environment["no_proxy"] = "*"
        self.script("up")

    def machine(self, leads: str) -> Machine:
        status = self.status()
        leader = leader_of(status, leads)
        host = self.hosts[leader[-1]]
        names = {role: f"{role}-{leader[-1]}" for role in ("meta", "storage", "gateway")}
        self.spared.add(names["gateway"])

        def part(name: str) -> Part:
            disks = self.disks.get(name, [])
            return Part([name], disks, [disk_names(status, disk) for disk in disks], self.process(name)["pid"])

        def turn_off() -> None:
            host.disconnect()
            self.kill(names.values())

        return Machine({role: part(name) for role, name in names.items()}, turn_off, host, leader)


class OneServer(Server, Cairn):
    """`cairn serve` with six data disks, and `meta_nodes` disks for the metadata."""

    def create(self) -> None:
        paths = [self.directory / f"meta-{number + 1}" for number in range(self.shape.meta_nodes)]
        self.disks["meta"] = [self.shape.meta_disk_type(path, META_DISK_BYTES) for path in paths]
        for path in paths:
            (path / "cairn").mkdir()
        self.shape = replace(self.shape, settings={"serve.meta_directories": [f"{path}/cairn" for path in paths]})
        self.write_files()
        self.start([NAME])
        self.wait_until_ready([NAME])

    def machine(self, leads: str) -> Machine:
        status = self.status()
        leader = leader_of(status, leads)
        (path,) = (Path(entry["path"]) for entry in status["meta_disks"] if entry["node"] == leader)
        (disk,) = (disk for disks in self.disks.values() for disk in disks if path.is_relative_to(disk.path))
        part = Part([], [disk], [disk_names(status, disk)])
        return Machine({"meta" if self.disks["meta"] else "storage": part}, disk.destroy, leader_name=leader)


@contextlib.contextmanager
def cairn(layout: Layout) -> Iterator[Cairn]:
    shape = Shape(
        nodes=MACHINES,
        disks_per_node=DISKS // MACHINES,
        gateways=MACHINES,
        disk_bytes=DISK_BYTES,
        disk_type=layout.disk_type,
        meta_disk_type=layout.meta_disk_type,
        # The default, which the script would replace by a share of the processors.
        settings={"node.worker_threads": 0},
    )
    if layout.is_one_server:
        shape = replace(shape, nodes=1, disks_per_node=DISKS, meta_nodes=MACHINES if layout.has_meta_disks else 0)
    with network.isolated(), machines(shape, OneServer if layout.is_one_server else ThreeMachines) as store:
        assert isinstance(store, Cairn)
        store.create()
        store.settle()
        yield store


class Minio:
    """MinIO with the parity of 4+2. The last machine, or the last disk of one server, falls ill."""

    KEY, PORT = "operator", 9000

    def __init__(self, binary: Path, layout: Layout, directory: Path, cleanup: contextlib.ExitStack) -> None:
        bridge = network.Network()
        self.hosts = [bridge.add_host(f"machine-{number}") for number in range(1 if layout.is_one_server else MACHINES)]
        self.well_hosts = self.hosts
        self.disks = []
        for number in range(DISKS):
            self.disks.append(layout.disk_type(directory / f"disk-{number + 1}", DISK_BYTES))
            cleanup.callback(self.disks[-1].unmount)
        share = DISKS // len(self.hosts)
        drives = [
            f"{'' if layout.is_one_server else self.url(self.hosts[number // share])}{disk.path}/minio"
            for number, disk in enumerate(self.disks)
        ]
        environment = {"PATH": os.environ["PATH"], "HOME": str(directory), "MINIO_STORAGE_CLASS_STANDARD": "EC:2"}
        environment |= {"MINIO_ROOT_USER": self.KEY, "MINIO_ROOT_PASSWORD": self.KEY, "MINIO_CI_CD": "1"}
        environment |= {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        log = directory / "minio.log"
        for host in self.hosts:
            command = host.command(binary, "server", "--address", f"{host.address}:{self.PORT}", *drives)
            with log.open("ab") as output:
                self.last_process = subprocess.Popen(command, env=environment, stdout=output, stderr=output)
            cleanup.callback(self.last_process.wait)
            cleanup.callback(self.last_process.kill)
        wait_until(self.is_ready, "MinIO is ready", interval_seconds=0.5, ignored=(OSError,), details=log.read_text)

    def url(self, host: network.Host) -> str:
        return f"http://{host.address}:{self.PORT}"

    def is_ready(self) -> bool:
        """Returns whether every process could spare a machine, which it can only once it has found all drives."""
        query = "?maintenance=true" if len(self.hosts) > 1 else ""
        for host in self.hosts:
            HTTP.open(f"{self.url(host)}/minio/health/cluster{query}", timeout=5).close()
        return True

    def gateways(self, bucket: str) -> Sequence[Gateway]:
        return [Gateway(f"{host.address}:{self.PORT}", self.KEY, self.KEY, bucket) for host in self.well_hosts]

    def machine(self) -> Machine:
        self.well_hosts = self.hosts[:-1] or self.hosts
        disks = self.disks[-1:] if len(self.hosts) == 1 else self.disks[-DISKS // MACHINES :]
        part = Part([], disks, pid=self.last_process.pid)
        return Machine({"storage": part}, self.last_process.kill, self.hosts[-1])


@contextlib.contextmanager
def minio(binary: Path, layout: Layout) -> Iterator[Minio]:
    with network.isolated(), contextlib.ExitStack() as cleanup:
        directory = Path(tempfile.mkdtemp(prefix="cairn-faults-"))
        cleanup.callback(shutil.rmtree, directory, ignore_errors=True)
        yield Minio(binary, layout, directory, cleanup)
