"""Starts `cairn dev` or `cairn serve`."""

import secrets
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Self

from loopback import free_address
from paths import BINARY
from waiting import wait_until

STOP_TIMEOUT_SECONDS = 120


class DevServer:
    """`cairn dev`, which runs within a `with` block. It keeps its ports and data when it is started again.

    `home` is its working directory and gets its log. `disks` is the data directories, or the number to create in
    `home`. The server has random root keys and inherits no variable. `variables` adds or replaces variables, and a
    value of None removes one. `subcommand="serve"` starts `cairn serve` instead. `launcher` is a command that
    executes its arguments, such as `unshare`.
    """

    process: subprocess.Popen[bytes]

    def __init__(
        self,
        home: Path,
        *arguments: str | Path,
        disks: int | Sequence[Path] = 1,
        variables: Mapping[str, object] | None = None,
        binary: Path = BINARY,
        subcommand: str = "dev",
        launcher: Sequence[str | Path] = (),
    ) -> None:
        home = home.resolve()
        if isinstance(disks, int):
            disks = [home / f"disk-{number + 1}" for number in range(disks)]
        self.home, self.log_file, self.binary = home, home / "server.log", binary.resolve()
        self.subcommand, self.launcher = subcommand, launcher
        self.arguments = [*arguments, *disks]
        self.variables: dict[str, object] = {
            "CAIRN_S3_ADDRESS": free_address(),
            "CAIRN_CONSOLE_ADDRESS": free_address(),
            "CAIRN_ROOT_ACCESS_KEY": "operator",
            "CAIRN_ROOT_SECRET_KEY": secrets.token_hex(20),
            "AWS_EC2_METADATA_DISABLED": "true",
            **(variables or {}),
        }
        self.address, self.console = (str(self.variables[f"CAIRN_{name}_ADDRESS"]) for name in ("S3", "CONSOLE"))
        self.endpoint = f"http://{self.address}"
        self.access_key, self.secret_key = (self.variables[f"CAIRN_ROOT_{name}_KEY"] for name in ("ACCESS", "SECRET"))
        home.mkdir(parents=True, exist_ok=True)

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.kill()
        assert "panicked" not in self.log(), self.log()

    def environment(self) -> dict[str, str]:
        """Returns the server's variables, with which `cairn admin` also reaches it."""
        return {name: str(value) for name, value in self.variables.items() if value is not None}

    def start(self, timeout_seconds: float = 120) -> None:
        """Starts the server, and waits until it is ready. It is killed when the calling thread ends."""
        if not self.binary.exists():
            raise SystemExit(f"{self.binary} is missing: run `make build`, or set CAIRN_BIN")
        command = [
            *self.launcher,
            "setpriv",
            "--pdeathsig",
            "KILL",
            "--",
            self.binary,
            self.subcommand,
            *self.arguments,
        ]
        with self.log_file.open("ab") as log:
            earlier = len(self.log())
            self.process = subprocess.Popen(
                command, cwd=self.home, env=self.environment(), stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        try:
            wait_until(
                lambda: "Ready." in self.log()[earlier:].splitlines(),
                "the server is ready",
                timeout_seconds=timeout_seconds,
                process=self.process,
                details=self.log,
            )
        except BaseException:
            self.kill()
            raise

    def stop(self) -> int:
        """Sends SIGTERM and returns the exit code."""
        self.process.terminate()
        return self.process.wait(STOP_TIMEOUT_SECONDS)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def log(self) -> str:
        return self.log_file.read_text(errors="replace")
