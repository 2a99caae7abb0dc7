"""Servers under measurement. Each starts on fresh directories and listens on the loopback interface only."""

import argparse
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import network
from dev_server import DevServer
from local_cluster import CommandFailed, LocalCluster
from loopback import HTTP
from waiting import wait_until

KEY = "benchadmin"
MINIO_ADDRESS = "127.0.0.1:9700"
MINIO_CONSOLE_ADDRESS = "127.0.0.1:9701"
SEAWEEDFS_ADDRESS = "127.0.0.1:9702"
# In a container, a distributed MinIO refuses 127.0.0.1. This address exists only in the benchmark's network namespace.
MINIO_CLUSTER_HOST = "192.0.2.1"
MINIO_CLUSTER_FIRST_PORT = 9711
MINIO_ENVIRONMENT = {
    "MINIO_ROOT_USER": KEY,
    "MINIO_ROOT_PASSWORD": KEY,
    # Permits directories on the root file system.
    "MINIO_CI_CD": "1",
    "MINIO_STORAGE_CLASS_STANDARD": "EC:2",
    "MINIO_UPDATE": "off",
}
DIRECTORIES = 6
# Time in which the processes of a server find each other again after a pause.
RESUME_SECONDS = 1
CLUSTER_RESUME_SECONDS = 4


@dataclass(frozen=True)
class Server:
    """Running server, which may consist of several processes."""

    addresses: list[str]
    pids: list[int]
    access_key: str = KEY
    secret_key: str = KEY

    def pause(self) -> None:
        """Stops all processes, so that their background work does not disturb another server."""
        self.send(signal.SIGSTOP)

    def resume(self) -> None:
        self.send(signal.SIGCONT)
        time.sleep(RESUME_SECONDS if len(self.pids) == 1 else CLUSTER_RESUME_SECONDS)

    def send(self, number: signal.Signals) -> None:
        for pid in self.pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def cpu_seconds(self) -> float:
        """Returns the user and system time of all processes since their start."""
        ticks = 0
        for pid in self.pids:
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            ticks += int(fields[11]) + int(fields[12])
        return ticks / os.sysconf("SC_CLK_TCK")

    def peak_memory_mib(self) -> float:
        """Returns the sum of the processes' peaks of resident memory since the last call."""
        lines = [line for pid in self.pids for line in Path(f"/proc/{pid}/status").read_text().splitlines()]
        for pid in self.pids:
            Path(f"/proc/{pid}/clear_refs").write_text("5")
        return sum(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) / 1024


Starter = Callable[[Path], contextlib.AbstractContextManager[Server]]


def program(name: str) -> Path:
    if path := shutil.which(name):
        return Path(path).resolve()
    raise argparse.ArgumentTypeError(f"no program {name} was found")


def positive(text: str) -> int:
    if not text.isdigit() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text} is not a positive number")
    return int(text)


@contextlib.contextmanager
def fresh(starter: Starter, parent: Path) -> Iterator[Server]:
    """Runs a server in a new directory below `parent`, and removes the directory afterwards."""
    directory = Path(tempfile.mkdtemp(prefix="cairn-bench-", dir=parent))
    try:
        with starter(directory) as server:
            try:
                yield server
            finally:
                # A paused server could not shut down.
                server.send(signal.SIGCONT)
    finally:
        shutil.rmtree(directory)
        # Otherwise the next server would compete with the write-back of this one.
        os.sync()


def cairn_serve(binary: Path, directories: int = DIRECTORIES, **settings: str) -> Starter:
    """`cairn serve` with the caller's variables, so that a setting can be measured."""

    @contextlib.contextmanager
    def start(directory: Path) -> Iterator[Server]:
        variables = os.environ | settings | {"CAIRN_ROOT_ACCESS_KEY": KEY, "CAIRN_ROOT_SECRET_KEY": KEY}
        # The server's state directory must not be the caller's own.
        variables |= {"HOME": str(directory), "XDG_STATE_HOME": str(directory / "state")}
        with DevServer(directory, disks=directories, variables=variables, binary=binary, subcommand="serve") as server:
            yield Server([server.address], [server.process.pid])

    return start


def cairn_cluster(binary: Path, *, tls: bool, shape: str = "--profile 4+2", **settings: str) -> Starter:
    """Three metadata nodes, six storage nodes and two gateways, unless `shape` has other options of `cluster up`."""
    options = [*shape.split(), *([] if tls else ["--no-tls"])]

    @contextlib.contextmanager
    def start(directory: Path) -> Iterator[Server]:
        environment = os.environ | settings | {"CLUSTER_KEEP_SESSION": "1"}
        cluster = LocalCluster(directory, *options, binary=binary, environment=environment)
        cluster.up()
        try:
            addresses = [gateway["address"] for gateway in cluster.processes("gateway")]
            pids = [process["pid"] for process in cluster.processes()]
            yield Server(addresses, pids, cluster.access_key, cluster.secret_key)
        finally:
            try:
                cluster.down()
            except CommandFailed as failure:
                # A slow stop does not spoil the measurement, but must not disturb the next one.
                print(failure, file=sys.stderr)
                cluster.kill_all()

    return start


def minio(binary: Path) -> Starter:
    def start(directory: Path) -> contextlib.AbstractContextManager[Server]:
        command = [binary, "server", "--address", MINIO_ADDRESS, "--console-address", MINIO_CONSOLE_ADDRESS]
        command += ["--certs-dir", directory / "certs", *disks(directory, DIRECTORIES)]
        return processes({MINIO_ADDRESS: command}, MINIO_ENVIRONMENT, directory)

    return start


def minio_cluster(binary: Path) -> Starter:
    """Six processes with one directory each, without TLS."""

    def start(directory: Path) -> contextlib.AbstractContextManager[Server]:
        if not os.environ.get(network.ISOLATED):
            raise SystemExit("a distributed MinIO needs a network namespace: run this as root")
        network.ip("address", "replace", f"{MINIO_CLUSTER_HOST}/32", "dev", "lo")
        addresses = [f"{MINIO_CLUSTER_HOST}:{MINIO_CLUSTER_FIRST_PORT + number}" for number in range(DIRECTORIES)]
        drives = [f"http://{host}{disk}" for host, disk in zip(addresses, disks(directory, DIRECTORIES), strict=True)]
        options = ["--certs-dir", directory / "certs", *drives]
        commands = {address: [binary, "server", "--address", address, *options] for address in addresses}
        return processes(commands, MINIO_ENVIRONMENT | {"MINIO_BROWSER": "off"}, directory)

    return start


def seaweedfs(binary: Path) -> Starter:
    """One copy of each object, which is not synced."""

    @contextlib.contextmanager
    def start(directory: Path) -> Iterator[Server]:
        credentials = [{"accessKey": KEY, "secretKey": KEY}]
        identity = {"name": KEY, "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]}
        (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        host, port = SEAWEEDFS_ADDRESS.split(":")
        command = [binary, "server", f"-ip={host}", f"-ip.bind={host}", f"-dir={directory}", "-filer", "-s3"]
        # Each bucket takes seven volumes, and the default limit is eight.
        command += [f"-s3.port={port}", f"-s3.config={directory}/s3.json", "-volume.max=100"]
        with processes({SEAWEEDFS_ADDRESS: [*command, "-master.telemetry=false"]}, {}, directory) as server:
            # S3 responds long before the master has a volume for writes.
            assign = f"http://{host}:9333/dir/assign"
            wait_until(
                lambda: b'"fid"' in fetch(assign), "SeaweedFS has a volume", timeout_seconds=60, ignored=(OSError,)
            )
            yield server

    return start


def disks(directory: Path, count: int) -> list[Path]:
    return [directory / f"disk{number}" for number in range(1, count + 1)]


@contextlib.contextmanager
def processes(commands: dict[str, list[str | Path]], environment: dict[str, str], directory: Path) -> Iterator[Server]:
    """Runs a server's processes. `commands` has the command line of each, by the address on which it listens."""
    if taken := [address for address in commands if responds(address)]:
        raise SystemExit(f"another server listens on {taken[0]}: stop it first")
    log = directory / "log"
    variables = os.environ | environment
    running: dict[str, subprocess.Popen[bytes]] = {}
    try:
        with log.open("a") as output:
            for address, command in commands.items():
                running[address] = subprocess.Popen(command, env=variables, cwd=directory, stdout=output, stderr=output)
        for address, process in running.items():
            wait_until(partial(responds, address), f"{address} responds", process=process, details=log.read_text)
        if len(running) > 1:
            # The processes of MinIO respond before they have found all drives.
            time.sleep(CLUSTER_RESUME_SECONDS)
        yield Server(list(running), [process.pid for process in running.values()])
    finally:
        for process in running.values():
            process.kill()
            process.wait()


def fetch(url: str) -> bytes:
    with HTTP.open(url, timeout=1) as response:
        return response.read()


def responds(address: str) -> bool:
    try:
        fetch(f"http://{address}/")
    except urllib.error.HTTPError as error:
        return error.code < 500
    except OSError:
        return False
    return True
