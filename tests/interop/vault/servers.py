"""A Vault server with TLS, and a cluster with two gateways that uses it."""

import contextlib
import json
import os
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import boto3
import tools
from botocore.client import BaseClient
from botocore.config import Config
from local_cluster import LocalCluster
from loopback import free_address
from pages import code_blocks
from paths import BINARY, REPOSITORY
from waiting import wait_until

MANUAL = REPOSITORY / "docs/use/encryption.md"


@dataclass
class Vault:
    process: subprocess.Popen[bytes]
    directory: Path
    environment: dict[str, str]
    unseal_key: str

    def shell(self, script: str) -> None:
        """Runs commands with the root token, in the directory of the token file."""
        command = ["sh", "-ec", script]
        subprocess.run(command, cwd=self.directory, env=self.environment, stdout=subprocess.DEVNULL, check=True)


@contextlib.contextmanager
def vault(directory: Path) -> Iterator[Vault]:
    """Starts a server, and sets it up with the commands of the manual."""
    program = tools.find("vault", "vault")
    address = free_address()
    environment = {
        "HOME": str(directory),
        "PATH": f"{program.parent}:{os.environ['PATH']}",
        "VAULT_ADDR": f"https://{address}",
        "VAULT_CACERT": str(directory / "vault-ca.pem"),
    }
    options = ["-dev-tls", f"-dev-tls-cert-dir={directory}", f"-dev-listen-address={address}"]
    command = ["setpriv", "--pdeathsig", "KILL", "--", program, "server", *options]
    log = directory / "vault.log"
    with log.open("w") as file, subprocess.Popen(command, env=environment, stdout=file, stderr=file) as process:
        try:
            started = wait_until(
                lambda: re.search(r"Unseal Key: (\S+)", log.read_text()), "Vault runs", timeout_seconds=60
            )
            server = Vault(process, directory, environment, started[1])
            [setup] = [block.text for block in code_blocks(MANUAL) if "vault secrets enable" in block.text]
            # The operator's own login ends after the setup.
            login = "export VAULT_TOKEN=$(vault token create -field=token)"
            server.shell(f"{login}\n{setup}vault token revoke -self")
            yield server
        finally:
            process.kill()


class Cluster(LocalCluster):
    """Cluster with two gateways, whose keys are in `provider`."""

    def __init__(self, directory: Path, provider: Vault) -> None:
        settings = {
            "address": provider.environment["VAULT_ADDR"],
            "ca_file": provider.environment["VAULT_CACERT"],
            "token_file": provider.directory / "vault.token",
        }
        options = [f"--set=vault.{name}={value}" for name, value in settings.items()]
        super().__init__(directory, "--meta=1", "--storage=1", "--gateways=2", *options)

    def clients(self) -> list[BaseClient]:
        """Returns a client for each gateway. The clients do not retry."""
        session = boto3.Session(self.access_key, self.secret_key, region_name="us-east-1")
        config = Config(retries={"total_max_attempts": 1})
        return [session.client("s3", endpoint_url=url, config=config) for url in self.endpoints]

    def finding_kinds(self) -> list[str]:
        """Returns the kinds of the problems and warnings that the first gateway reports."""
        keys = {"CAIRN_ROOT_ACCESS_KEY": self.access_key, "CAIRN_ROOT_SECRET_KEY": self.secret_key}
        command = [BINARY, "admin", "--console-address", self.processes("gateway")[0]["admin"], "status", "--json"]
        output = subprocess.run(command, env=keys, stdout=subprocess.PIPE, check=False).stdout
        return [finding["kind"] for finding in json.loads(output)["findings"]]
