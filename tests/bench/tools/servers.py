"""Servers under measurement. Each starts on fresh directories and listens on loopback only."""

import argparse
import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import urllib.error
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from dev_server import DevServer
from loopback import HTTP
from paths import CLUSTER_SCRIPT
from waiting import wait_until

KEY = "benchadmin"
ADDRESS = "127.0.0.1:19000"
CONSOLE_ADDRESS = "127.0.0.1:19001"
DIRECTORIES = 6


@dataclass(frozen=True)
class Server:
    """Running server, which may consist of several processes."""

    addresses: list[str]
    pids: list[int]
    access_key: str = KEY
    secret_key: str = KEY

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


@contextlib.contextmanager
def fresh(starter: Starter, parent: Path) -> Iterator[Server]:
    """Runs a server in a new directory below `parent`, and removes the directory afterwards."""
    directory = Path(tempfile.mkdtemp(prefix="cairn-bench-", dir=parent))
    try:
        with starter(directory) as server:
            yield server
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


def cairn_cluster(binary: Path) -> Starter:
    """Three metadata nodes, six storage nodes and two gateways, with TLS between them."""

    @contextlib.contextmanager
    def start(directory: Path) -> Iterator[Server]:
        script = [CLUSTER_SCRIPT, "--dir", directory]
        environment = os.environ | {"CAIRN_BIN": str(binary), "CLUSTER_KEEP_SESSION": "1"}
        try:
            subprocess.run([*script, "up"], env=environment, check=True, stdout=subprocess.DEVNULL)
            state = json.loads((directory / "cluster.json").read_bytes())
            processes = state["processes"]
            addresses = [process["address"] for process in processes if process["role"] == "gateway"]
            yield Server(addresses, [process["pid"] for process in processes], state["access_key"], state["secret_key"])
        finally:
            subprocess.run([*script, "down"], env=environment, check=False, stdout=subprocess.DEVNULL)

    return start


def minio(binary: Path) -> Starter:
    def start(directory: Path) -> contextlib.AbstractContextManager[Server]:
        command = [binary, "server", "--address", ADDRESS, "--console-address", CONSOLE_ADDRESS]
        command += ["--certs-dir", directory / "certs", *disks(directory, DIRECTORIES)]
        environment = {
            "MINIO_ROOT_USER": KEY,
            "MINIO_ROOT_PASSWORD": KEY,
            # Permits directories on the root file system.
            "MINIO_CI_CD": "1",
            "MINIO_STORAGE_CLASS_STANDARD": "EC:2",
            "MINIO_UPDATE": "off",
        }
        return process(command, environment, directory)

    return start


def seaweedfs(binary: Path) -> Starter:
    """One copy of each object, which is not synced."""

    @contextlib.contextmanager
    def start(directory: Path) -> Iterator[Server]:
        credentials = [{"accessKey": KEY, "secretKey": KEY}]
        identity = {"name": KEY, "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]}
        (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        host, port = ADDRESS.split(":")
        command = [binary, "server", f"-ip={host}", f"-ip.bind={host}", f"-dir={directory}", "-filer", "-s3"]
        # Each bucket takes seven volumes, and the default limit is eight.
        command += [f"-s3.port={port}", f"-s3.config={directory}/s3.json", "-volume.max=100"]
        with process([*command, "-master.telemetry=false"], {}, directory) as server:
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
def process(command: list[str | Path], environment: dict[str, str], directory: Path) -> Iterator[Server]:
    """Runs a server that listens on ADDRESS."""
    if responds():
        raise SystemExit(f"another server listens on {ADDRESS}: stop it first")
    log = directory / "log"
    with log.open("w") as output:
        running = subprocess.Popen(command, env=os.environ | environment, cwd=directory, stdout=output, stderr=output)
    try:
        wait_until(responds, f"{command[0]} responds", process=running, details=log.read_text)
        yield Server([ADDRESS], [running.pid])
    finally:
        running.kill()
        running.wait()


def fetch(url: str) -> bytes:
    with HTTP.open(url, timeout=1) as response:
        return response.read()


def responds() -> bool:
    try:
        fetch(f"http://{ADDRESS}/")
    except urllib.error.HTTPError as error:
        return error.code < 500
    except OSError:
        return False
    return True
