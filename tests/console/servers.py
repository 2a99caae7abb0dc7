"""Servers under test, and the people who use them."""

import json
import os
import secrets
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import boto3
import dev_server
from botocore.config import Config
from local_cluster import LocalCluster
from paths import BINARY

REGION = "us-east-1"
ROOT_ARN = "arn:aws:iam::000000000000:root"
TIMEOUT_SECONDS = 120


def unique(name: str) -> str:
    return f"{name}-{secrets.token_hex(4)}"


def environment(variables: Mapping[str, str]) -> dict[str, str]:
    """Returns the environment of a child process, without the caller's own settings for Cairn and AWS."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("CAIRN_", "AWS_"))}
    return {**inherited, "AWS_EC2_METADATA_DISABLED": "true", "no_proxy": "*", **variables}


def output(command: Sequence[str | Path], variables: Mapping[str, str], exit_codes: Sequence[int] = (0,)) -> str:
    env = environment(variables)
    result = subprocess.run(command, env=env, input="", capture_output=True, text=True, timeout=300, check=False)
    assert result.returncode in exit_codes, f"{command} exited with {result.returncode}: {result.stdout}{result.stderr}"
    return result.stdout


@dataclass(frozen=True)
class Person:
    name: str
    access_key: str
    secret_key: str
    arn: str = ROOT_ARN


class Server:
    """Running process that serves S3 and the console."""

    def __init__(self, s3_url: str, console_url: str, root: Person) -> None:
        self.s3_url = s3_url
        self.console_url = console_url
        self.root = root

    def client(self, service: str, person: Person | None = None) -> Any:
        person = person or self.root
        keys = {"aws_access_key_id": person.access_key, "aws_secret_access_key": person.secret_key}
        config = Config(proxies={}, max_pool_connections=32)
        return boto3.client(service, REGION, endpoint_url=self.s3_url, config=config, **keys)

    def admin_variables(self, person: Person) -> dict[str, str]:
        return {
            "CAIRN_CONSOLE_ADDRESS": urlsplit(self.console_url).netloc,
            "CAIRN_ROOT_ACCESS_KEY": person.access_key,
            "CAIRN_ROOT_SECRET_KEY": person.secret_key,
        }

    def admin(self, *arguments: str, exit_codes: Sequence[int] = (0,)) -> Any:
        return json.loads(output([BINARY, "admin", "--json", *arguments], self.admin_variables(self.root), exit_codes))

    def shell(self, line: str, person: Person | None = None, exit_codes: Sequence[int] = (0,)) -> str:
        """Runs a command line that a page shows, in an empty directory, and returns its output."""
        person = person or self.root
        with tempfile.TemporaryDirectory() as home:
            Path(home, "cairn").symlink_to(BINARY)
            variables = self.admin_variables(person) | {
                "PATH": f"{home}:{os.environ['PATH']}",
                "AWS_ACCESS_KEY_ID": person.access_key,
                "AWS_SECRET_ACCESS_KEY": person.secret_key,
                "AWS_CONFIG_FILE": os.devnull,
                "AWS_DEFAULT_REGION": REGION,
                "AWS_ENDPOINT_URL": self.s3_url,
            }
            return output(["env", "--chdir", home, "bash", "-c", line], variables, exit_codes)

    def user(self, name: str | None = None) -> Person:
        """Creates a standalone user."""
        name = name or unique("user")
        key = self.admin("user", "create", "--standalone", name)
        return Person(name, key["access_key"], key["secret_key"], f"arn:aws:iam:::user/{name}")

    def iam_user(self, statements: Sequence[Mapping[str, Any]] = (), name: str | None = None) -> Person:
        """Creates an IAM user of root's account, with the statements as an inline policy."""
        name = name or unique("user")
        iam = self.client("iam")
        arn = iam.create_user(UserName=name)["User"]["Arn"]
        if statements:
            policy = json.dumps({"Version": "2012-10-17", "Statement": statements})
            iam.put_user_policy(UserName=name, PolicyName="rights", PolicyDocument=policy)
        key = iam.create_access_key(UserName=name)["AccessKey"]
        return Person(name, key["AccessKeyId"], key["SecretAccessKey"], arn)


class DevServer(dev_server.DevServer, Server):
    """`cairn dev`, with the clients of `Server`."""

    def __init__(
        self,
        directory: Path,
        *arguments: str,
        env: Mapping[str, str] | None = None,
        directories: int = 1,
        subcommand: str = "dev",
    ) -> None:
        dev_server.DevServer.__init__(
            self, directory, *arguments, disks=directories, variables=env, subcommand=subcommand
        )
        Server.__init__(
            self, self.endpoint, f"http://{self.console}/", Person("root", self.access_key, self.secret_key)
        )


class Cluster(LocalCluster):
    """Cluster with the clients of `Server` for each gateway."""

    def __init__(self, directory: Path, *options: str, env: Mapping[str, str] | None = None) -> None:
        super().__init__(directory, *options, environment=environment(env or {}))

    def __exit__(self, *exception: object) -> None:
        self.kill_all()

    @property
    def gateways(self) -> list[Server]:
        root = Person("root", self.access_key, self.secret_key)
        gateways = self.processes("gateway")
        return [Server(f"http://{gateway['address']}", f"http://{gateway['admin']}/", root) for gateway in gateways]
