"""`cairn serve` with the interface of a cluster, whose only process has all roles."""

import json
from pathlib import Path

from cluster import Cluster
from loopback import free_address
from paths import BINARY

NAME = "server"


class Server(Cluster):
    """Server on the `disks_per_node` of its shape."""

    def write_files(self) -> None:
        paths = [self.directory / f"disk-{number + 1}" for number in range(self.shape.disks_per_node)]
        self.disks[NAME] = [self.shape.disk_type(path, self.shape.disk_bytes) for path in paths]
        config = self.directory / "server.toml"
        process = {
            "name": NAME,
            "role": "serve",
            "config": config,
            "pid": None,
            "address": free_address(),
            "admin": free_address(),
        }
        self.state = {"access_key": "operator", "secret_key": "secret-of-the-operator", "processes": [process]}
        settings = {
            "serve.directories": [f"{path}/cairn" for path in paths],
            "serve.state_directory": self.directory / "state",
            "cluster.master_key_file": self.master_key,
            "s3.address": process["address"],
            "console.address": process["admin"],
            "serve.profile": self.shape.profile,
            **self.shape.settings,
        }
        config.write_text("".join(f"{key} = {json.dumps(value, default=str)}\n" for key, value in settings.items()))
        for path in (self.log(NAME).parent, *settings["serve.directories"]):
            Path(path).mkdir()

    def names(self, _role: str = "") -> list[str]:
        return [NAME]

    def leader(self, _group: int) -> str:
        self.wait_until_ready([NAME])
        return NAME

    def admin_command(self, *arguments: str) -> list[str | Path]:
        return [BINARY, "admin", "--console-address", self.process(NAME)["admin"], *arguments]
