"""Runs a cluster of any release at the loopback addresses that its data names."""

import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Self

from loopback import HTTP, free_address
from store import Json, Store, reserved
from waiting import wait_until

STOP_TIMEOUT_SECONDS = 120


class FixedCluster(Store):
    """Metadata nodes, storage nodes and one gateway, which run within a `with` block.

    `nodes` is that field of a manifest. In its variables, `{home}` stands for the directory with the unpacked data.
    """

    # A busy machine causes elections.
    attempts = 8

    def __init__(self, binary: Path, home: Path, nodes: Json, root: Json) -> None:
        self.binary, self.home, self.nodes = binary.resolve(), home, nodes
        self.address, self.console, self.website = free_address(), free_address(), free_address()
        self.endpoint = f"http://{self.address}"
        self.keys = {"CAIRN_ROOT_ACCESS_KEY": root["access_key"], "CAIRN_ROOT_SECRET_KEY": root["secret_key"]}
        self.variables: dict[str, object] = {}
        self.children: dict[str, subprocess.Popen[bytes]] = {}
        self.cleanup = ExitStack()

    def __enter__(self) -> Self:
        with ExitStack() as cleanup:
            cleanup.enter_context(reserved(self.nodes["host"]))
            cleanup.callback(lambda: self.kill(*self.children))
            for name in self.nodes["processes"]:
                self.start(name)
            self.wait_until_writable()
            self.cleanup = cleanup.pop_all()
        return self

    def __exit__(self, *exception: object) -> None:
        self.cleanup.close()
        assert "panicked" not in self.log(), self.log()

    def environment(self) -> dict[str, str]:
        return self.keys | {"CAIRN_CONSOLE_ADDRESS": self.console}

    def environment_of(self, name: str) -> dict[str, str]:
        """Returns the variables of the process with this name, which begins with its role."""
        role = name.partition("-")[0]
        variables = self.keys | self.nodes["variables"] | self.nodes["processes"][name] | self.variables
        if role == "gateway":
            variables |= self.environment() | {"CAIRN_S3_ADDRESS": self.address}
            if self.nodes.get("has_websites"):
                variables["CAIRN_WEBSITE_ADDRESS"] = self.website
        else:
            variables["CAIRN_CONSOLE_ADDRESS"] = free_address()
        return {key: str(value).replace("{home}", str(self.home)) for key, value in variables.items()}

    def start(self, name: str) -> None:
        role, environment = name.partition("-")[0], self.environment_of(name)
        # The first releases require a configuration file.
        config = self.home / "empty.toml"
        config.touch()
        command = ["setpriv", "--pdeathsig", "KILL", "--", self.binary, role, "--config", config]
        with (self.home / f"{name}.log").open("ab") as log:
            self.children[name] = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def wait_until_writable(self) -> None:
        def is_writable() -> bool:
            ended = [name for name, child in self.children.items() if child.poll() is not None]
            assert not ended, f"{ended} have ended:\n{self.log(ended[0])}"
            with HTTP.open(f"http://{self.console}/-/writable", timeout=10):
                return True

        wait_until(
            is_writable, "the cluster accepts writes", interval_seconds=0.2, ignored=(OSError,), details=self.log
        )

    def kill(self, *names: str) -> None:
        for name in names:
            child = self.children.pop(name)
            child.kill()
            child.wait()

    def stop(self) -> int:
        """Stops the processes gracefully, the last one first, and returns the worst exit code."""
        codes = []
        while self.children:
            _, child = self.children.popitem()
            child.terminate()
            codes.append(child.wait(STOP_TIMEOUT_SECONDS))
        return max(codes, key=abs)

    def log(self, name: str = "*") -> str:
        return "".join(path.read_text(errors="replace") for path in sorted(self.home.glob(f"{name}.log")))
