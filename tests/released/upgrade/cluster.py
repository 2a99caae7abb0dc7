"""Cluster of processes on this machine. They are configured by variables alone, as in a container."""

import functools
import json
import secrets
import shutil
import subprocess
import tempfile
import urllib.error
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

import load
import waiting
from loopback import HTTP, free_address
from paths import BINARY, REPOSITORY

HAPROXY_CONFIG = REPOSITORY / "deploy/load-balancers/haproxy.cfg"
TIMEOUT_SECONDS = 300
# HAProxy takes a gateway out after two failed checks, one second apart.
DRAIN_DELAY_MS = 3000

wait_until = functools.partial(waiting.wait_until, timeout_seconds=TIMEOUT_SECONDS, interval_seconds=0.2)


def in_parallel(action: Callable[[Any], Any], items: Iterable[Any]) -> list[Any]:
    with ThreadPoolExecutor(16) as pool:
        return list(pool.map(action, items))


def get(url: str) -> str:
    """Returns the body of a response with any status, or an empty text if there is no response."""
    try:
        with HTTP.open(url, timeout=10) as response:
            return response.read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()
    except OSError:
        return ""


@dataclass
class Process:
    """Process of a role, whether it runs or not."""

    role: str
    name: str
    address: str
    console: str
    binary: Path
    child: subprocess.Popen[bytes] | None = None

    def health(self, probe: str = "ready") -> str:
        return get(f"http://{self.console}/-/{probe}").strip()


class Cluster:
    """Three metadata nodes, four storage nodes and two gateways, which `start` starts.

    Leaving the `with` block kills them. It keeps their directory only after a failure.
    """

    def __init__(self, binary: Path = BINARY, *, host: str = "127.0.0.1", disks: int = 1) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="cairn-upgrade-"))
        self.host, self.disks = host, disks
        self.keys = ("root-key", secrets.token_hex(16))
        self.master_key = secrets.token_hex(32)
        self.has_tls = False
        self.haproxy: subprocess.Popen[bytes] | None = None
        self.processes: list[Process] = []
        for role, count in (("meta", 3), ("storage", 4), ("gateway", 2)):
            for _ in range(count):
                self.add(role, binary)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        for child in [self.haproxy, *(process.child for process in self.processes)]:
            if child:
                child.kill()
                child.wait()
        if failure:
            print(f"\nlogs and data are in {self.directory}", flush=True)
        else:
            shutil.rmtree(self.directory)

    def add(self, role: str, binary: Path = BINARY) -> Process:
        name = f"{role}-{len(self.of_role(role)) + 1}"
        process = Process(role, name, free_address(self.host), free_address(self.host), binary)
        self.processes.append(process)
        return process

    def of_role(self, role: str) -> list[Process]:
        return [process for process in self.processes if process.role == role]

    def enable_tls(self) -> None:
        """Issues the certificates that processes use from their next start on."""
        self.has_tls = True
        self.run_ca("init")

    def run_ca(self, *arguments: str) -> None:
        command = [BINARY, "admin", "ca", *arguments, "--directory", self.directory / "ca"]
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)

    def environment(self, process: Process) -> dict[str, str]:
        home = self.directory / process.name
        settings = {
            "ROOT_ACCESS_KEY": self.keys[0],
            "ROOT_SECRET_KEY": self.keys[1],
            "MASTER_KEY": self.master_key,
            "NODE_NAME": process.name,
            "NODE_WORKER_THREADS": "2",
            "CLUSTER_MEMBERS": ",".join(f"{meta.name}={meta.address}" for meta in self.of_role("meta")),
            "CONSOLE_ADDRESS": process.console,
        }
        if process.role == "gateway":
            settings |= {"S3_ADDRESS": process.address, "S3_DRAIN_DELAY_MS": str(DRAIN_DELAY_MS)}
        elif process.role == "meta":
            settings |= {"NODE_ADDRESS": process.address, "META_DIRECTORY": str(home), "POOL_PROFILE": "2+2"}
        else:
            disks = ",".join(str(home / f"disk-{number}") for number in range(self.disks))
            settings |= {"NODE_ADDRESS": process.address, "STORAGE_DIRECTORIES": disks}
        if self.has_tls:
            for setting, file in (("CA", "ca.crt"), ("CERTIFICATE", "tls.crt"), ("KEY", "tls.key")):
                settings[f"TLS_{setting}_FILE"] = str(self.directory / "ca" / process.role / process.name / file)
        return {f"CAIRN_{name}": value for name, value in settings.items()}

    def start(self, *processes: Process) -> None:
        """Starts these processes, or all, and waits until they are ready."""
        for process in processes or self.processes:
            if self.has_tls:
                self.run_ca("issue", "--role", process.role, "--node", process.name)
            command, environment = [process.binary, process.role], self.environment(process)
            if process.binary != BINARY:
                # Some crates of the previous release are built without optimization, which makes their stack frames large.
                environment["RUST_MIN_STACK"] = str(32 * 1024 * 1024)
            with self.log(process.name).open("ab") as log:
                process.child = subprocess.Popen(command, env=environment, stdout=log, stderr=log)
        for process in processes or self.processes:
            wait_until(
                lambda process=process: process.health() == "ready",
                f"{process.name} is ready",
                process=process.child,
                details=self.log(process.name).read_text,
            )

    def wait_until_writable(self) -> None:
        for gateway in self.of_role("gateway"):
            if gateway.child:
                wait_until(
                    lambda gateway=gateway: gateway.health("writable") == "writable", "the cluster accepts writes"
                )

    def admin(self, process: Process, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs `cairn admin` of the present release with the variables of a process, as a container would."""
        command = [BINARY, "admin", *arguments]
        return subprocess.run(command, env=self.environment(process), capture_output=True, text=True, check=False)

    def status(self, process: Process) -> dict[str, Any]:
        result = self.admin(process, "status", "--json")
        assert result.returncode in (0, 2), result.stderr
        return json.loads(result.stdout)

    def prepare_stop(self, process: Process) -> None:
        result = self.admin(process, "node", "prepare-stop")
        assert result.returncode == 0, f"{process.name}: {result.stderr}"

    def stop(self, process: Process) -> None:
        """Stops a process gracefully."""
        self.prepare_stop(process)
        self.terminate(process)

    def terminate(self, process: Process) -> None:
        assert process.child
        process.child.terminate()
        assert process.child.wait(TIMEOUT_SECONDS) == 0, f"{process.name} failed during its stop"
        process.child = None

    def client(self, address: str) -> Any:
        return load.client(f"http://{address}", *self.keys)

    def start_haproxy(self) -> str:
        """Starts HAProxy with the configuration of the manual, but without HTTPS. Returns its address."""
        address = free_address(self.host)
        skipped = ("user ", "group ", "bind :443", "server ")
        lines = [line for line in HAPROXY_CONFIG.read_text().splitlines() if not line.strip().startswith(skipped)]
        for gateway in self.of_role("gateway"):
            lines.append(f"    server {gateway.name} {gateway.address} port {gateway.console.rpartition(':')[2]}")
        config = self.directory / "haproxy.cfg"
        config.write_text("\n".join(lines).replace("bind :80", f"bind {address}") + "\n")
        with self.log("haproxy").open("ab") as log:
            self.haproxy = subprocess.Popen(["haproxy", "-db", "-f", config], stdout=log, stderr=log)
        wait_until(lambda: "AccessDenied" in get(f"http://{address}/"), "HAProxy reaches a gateway")
        return address

    def wait_for_haproxy(self, gateway: Process) -> None:
        """Waits until HAProxy sends requests to a gateway again, as an operator must before stopping the other."""

        def is_used() -> bool:
            lines = self.log("haproxy").read_text().splitlines()
            changes = [line for line in lines if f"/{gateway.name} is " in line]
            return not changes or " is UP" in changes[-1]

        wait_until(is_used, f"HAProxy uses {gateway.name}")

    def log(self, name: str) -> Path:
        return self.directory / f"{name}.log"

    def assert_no_errors(self) -> None:
        lines = (line for process in self.processes for line in self.log(process.name).read_text().splitlines())
        errors = [line for line in lines if "ERROR" in line or "panicked" in line]
        assert not errors, "\n".join(errors[:10])
