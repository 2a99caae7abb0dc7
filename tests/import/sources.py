"""Starts the servers that are imported from, in the working directory. As a program, installs them and the tools."""

import base64
import contextlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import servers
import tools
from client import Client
from loopback import HTTP
from waiting import wait_until

WEED = tools.install("weed", "seaweedfs=4.18")
RCLONE = tools.install("rclone", "rclone=1.73.3")
# The key is fixed, so that a later run can read a directory that was kept.
VARIABLES = servers.KEYS | {"MINIO_KMS_SECRET_KEY": f"key:{base64.b64encode(bytes(range(32))).decode()}"}


@contextlib.contextmanager
def minio(directory: Path = Path("minio")) -> Iterator[Client]:
    """Runs MinIO, and ends it with SIGKILL."""
    with servers.serve(servers.PROGRAMS / "minio", f"server '{directory}'", VARIABLES):
        yield Client(servers.ADDRESS, servers.USER, servers.PASSWORD)


def mc(*arguments: str, **aliases: Client) -> None:
    hosts = {f"MC_HOST_{name}": f"http://{s3.access_key}:{s3.secret_key}@{s3.address}" for name, s3 in aliases.items()}
    command = [servers.PROGRAMS / "mc", "--quiet", *arguments]
    subprocess.run(command, env=hosts | {"HOME": Path.cwd()}, stdout=subprocess.DEVNULL, check=True)


@contextlib.contextmanager
def seaweedfs() -> Iterator[Client]:
    client = Client("127.0.0.1:8333", servers.USER, servers.PASSWORD)
    credentials = [{"accessKey": client.access_key, "secretKey": client.secret_key}]
    identity = {"name": "operator", "credentials": credentials, "actions": ["Admin"]}
    Path("s3.json").write_text(json.dumps({"identities": [identity]}))
    line = "server -ip=127.0.0.1 -ip.bind=127.0.0.1 -dir=. -filer -s3 -s3.config=s3.json -volume.max=100"
    line += " -master.telemetry=false -filer.localSocket=filer.sock -s3.localSocket=s3.sock"
    log = Path("weed.log")
    with log.open("w") as output:
        process = subprocess.Popen([WEED, *line.split()], stdout=output, stderr=output)
    try:
        wait_until(
            lambda: client.send("GET", "") and b'"fid"' in HTTP.open("http://127.0.0.1:9333/dir/assign").read(),
            "SeaweedFS has a volume",
            ignored=(OSError,),
            process=process,
            details=log.read_text,
        )
        yield client
    finally:
        process.kill()
        process.wait()
