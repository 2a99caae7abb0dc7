"""Runs a cluster of processes on this machine, with `deploy/local/cluster`."""

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Self

from loopback import HTTP
from paths import BINARY, REPOSITORY

SCRIPT = REPOSITORY / "deploy/local/cluster"
COMMAND_TIMEOUT_SECONDS = 300

# Entry of cluster.json with the `name`, `role`, `pid`, `address`, `admin`, `config`, `data` and `zone` of a process.
Process = dict[str, Any]


class CommandFailed(AssertionError):
    """Failure of the script or of `cairn admin`, with the command's output."""


class LocalCluster:
    """Cluster in `directory`, which runs within a `with` block. It keeps its ports and data when it is started again.

    `options` are those of the script's `up`, such as `--storage=4`. `environment` has all variables of the script,
    which passes Cairn's settings among them on to the processes.
    """

    def __init__(
        self, directory: Path, *options: str | Path, binary: Path = BINARY, environment: Mapping[str, str] = os.environ
    ) -> None:
        self.directory = directory
        self.options = options
        self.binary = binary
        self.script_environment = {**environment, "CAIRN_BIN": str(binary)}
        self.file = directory / "cluster.json"
        self.master_key = directory / "master.key"

    def __enter__(self) -> Self:
        self.up()
        return self

    def __exit__(self, *exception: object) -> None:
        self.down()

    def up(self) -> None:
        """Starts all processes, and waits until they accept writes. Kills them if that fails or is interrupted."""
        try:
            self.script("up", *self.options)
        except BaseException:
            if self.file.exists():
                self.kill_all()
            raise

    def down(self) -> None:
        """Stops all processes gracefully."""
        self.script("down")

    def kill_all(self) -> None:
        self.script("kill", *(process["name"] for process in self.processes()))

    # --- commands

    def script(self, *arguments: str | Path) -> None:
        """Runs a command of the script, such as `kill storage-1`, which must succeed."""
        self.call(self.script_command(*arguments))

    def script_command(self, *arguments: str | Path) -> list[str | Path]:
        return [sys.executable, SCRIPT, "--dir", self.directory, *arguments]

    def admin_command(self, *arguments: str) -> list[str | Path]:
        return [self.binary, "admin", "--cluster", self.file, *arguments]

    def call(self, command: list[str | Path]) -> None:
        """Runs a command with the script's variables, and shows only its warnings. Raises CommandFailed."""
        result = subprocess.run(
            command,
            env=self.script_environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_SECONDS,
            check=False,
        )
        if result.returncode != 0:
            output = f"{result.stdout}{result.stderr}".strip()
            raise CommandFailed(f"{shlex.join(map(str, command))} exited with {result.returncode}: {output}")
        sys.stderr.write(result.stderr)

    # --- cluster.json

    def description(self) -> dict[str, Any]:
        """Returns the contents of cluster.json, which each command of the script updates."""
        return json.loads(self.file.read_text())

    @property
    def access_key(self) -> str:
        return self.description()["access_key"]

    @property
    def secret_key(self) -> str:
        return self.description()["secret_key"]

    @property
    def endpoints(self) -> list[str]:
        """S3 URLs of the gateways."""
        return self.description()["endpoints"]

    def processes(self, role: str = "") -> list[Process]:
        """Returns all processes, or those of `meta`, `storage` or `gateway`, whether they run or not."""
        return [process for process in self.description()["processes"] if role in ("", process["role"])]

    def process(self, name: str) -> Process:
        return {process["name"]: process for process in self.processes()}[name]

    def running(self, role: str = "") -> list[str]:
        """Returns the names of the processes that ran after the last command of the script."""
        return [process["name"] for process in self.processes(role) if process["pid"]]

    # --- what operators see

    def log(self, name: str) -> Path:
        return self.directory / "logs" / f"{name}.log"

    def assert_no_panic(self) -> None:
        for process in self.processes():
            _, panic, rest = self.log(process["name"]).read_text(errors="replace").partition("panicked")
            assert not panic, f"{process['name']} has {panic}{rest[:3000]}"

    def console(self, name: str, path: str, timeout_seconds: float = 60) -> str:
        """Returns a page from the console address of a process. Raises OSError unless the request succeeds."""
        with HTTP.open(f"http://{self.process(name)['admin']}{path}", timeout=timeout_seconds) as page:
            return page.read().decode()

    def metric(self, names: Iterable[str], metric: str, label: str = "") -> float:
        """Returns the sum of the series that have `label`, such as `group="1"`, in these processes."""
        pattern = re.compile(rf"^{metric}(\{{.*\}})? (\S+)$", re.MULTILINE)
        series = (match for name in names for match in pattern.findall(self.console(name, "/metrics")))
        return sum(float(value) for labels, value in series if label in labels)
