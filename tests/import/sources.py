"""Starts the servers that are imported from, in the working directory. As a program, installs them and the tools."""

import base64
import contextlib
import json
import os
import subprocess
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import servers
import tools
from client import Client
from loopback import HTTP
from waiting import wait_until

WEED = tools.install("weed", "seaweedfs=4.18")
RCLONE = tools.install("rclone", "rclone=1.73.3")
GARAGE = tools.install("garage", "garage=2.2.0")
MINIO = servers.PROGRAMS / "minio"
OLD_MINIO = tools.install("minio", "minio-server=2023.08.23.10.07.06")
CEPH = tools.debian_root("radosgw", "ceph-mon", "ceph-osd", "ceph-base", "ceph-common")
# The key is fixed, so that a later run can read a directory that was kept.
VARIABLES = servers.KEYS | {"MINIO_KMS_SECRET_KEY": f"key:{base64.b64encode(bytes(range(32))).decode()}"}


@contextlib.contextmanager
def running(name: str, command: list, variables: dict[str, str] | None = None) -> Iterator[Callable]:
    """Runs a program with the log NAME.log. Yields a function that waits until a condition shows it to be ready."""
    log = Path(f"{name}.log")
    with log.open("w") as output:
        process = subprocess.Popen(command, env=variables, stdout=output, stderr=output)
    try:
        yield lambda condition: wait_until(
            condition, f"{name} is ready", ignored=(OSError,), process=process, details=log.read_text
        )
    finally:
        process.kill()
        process.wait()


def call(command: list, variables: dict[str, str] | None = None) -> str:
    result = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=300, check=False)
    assert result.returncode == 0, f"{command}: {result.stderr}"
    return result.stdout


@contextlib.contextmanager
def minio(
    directory: Path = Path("minio"), binary: Path = MINIO, flags: str = "", scanner: str = "fastest"
) -> Iterator[Client]:
    """Runs MinIO, and ends it with SIGKILL. `finish` waits for its scanner, which by default runs once a minute."""
    with servers.serve(binary, f"{flags} server '{directory}'", VARIABLES | {"MINIO_SCANNER_SPEED": scanner}):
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
    with running("weed", [WEED, *line.split()]) as wait:
        wait(lambda: client.send("GET", "") and b'"fid"' in HTTP.open("http://127.0.0.1:9333/dir/assign").read())
        yield client


GARAGE_SETTINGS = f"""
metadata_dir = "garage/meta"
data_dir = "garage/data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:3901"
rpc_public_addr = "127.0.0.1:3901"
rpc_secret = "{"1" * 64}"

[s3_api]
s3_region = "garage"
api_bind_addr = "127.0.0.1:3900"
"""


@contextlib.contextmanager
def garage() -> Iterator[Client]:
    """Runs Garage with one node, in the region that its manual proposes."""
    client = Client("127.0.0.1:3900", f"GK{'2' * 24}", "3" * 64, "garage")
    Path("garage.toml").write_text(GARAGE_SETTINGS)
    program = [GARAGE, "--config=garage.toml"]
    with running("garage", [*program, "server"]) as wait:
        wait(lambda: client.send("GET", ""))
        node = call([*program, "node", "id", "--quiet"]).partition("@")[0]
        for line in (
            f"layout assign --zone=one --capacity=1G {node}",
            "layout apply --version=1",
            f"key import --yes {client.access_key} {client.secret_key}",
            f"key allow --create-bucket {client.access_key}",
        ):
            call([*program, *line.split()])
        yield client


CEPH_SETTINGS = """
[global]
fsid = {id}
mon host = v2:127.0.0.1:3300
public addr = 127.0.0.1
cluster addr = 127.0.0.1
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
run dir = {home}
crash dir = {home}
admin socket =
log file =
mon cluster log file = {home}/cluster.log
mon data = {home}/mon
mon data avail crit = 0
osd data = {home}/osd
osd objectstore = memstore
memstore device bytes = 4294967296
osd pool default size = 1
osd pool default pg num = 1
osd crush chooseleaf type = 0
osd class dir = {libraries}/rados-classes
plugin dir = {libraries}/ceph
erasure code dir = {libraries}/ceph/erasure-code
rgw data = {home}
rgw frontends = beast endpoint=127.0.0.1:7480
rgw thread pool size = 16
"""


@contextlib.contextmanager
def ceph() -> Iterator[Client]:
    """Runs Ceph's gateway, with one monitor and one OSD that stores in memory."""
    client = Client("127.0.0.1:7480", servers.USER, servers.PASSWORD)
    home, cluster = Path("ceph").resolve(), uuid.uuid4()
    (libraries,) = CEPH.glob("usr/lib/*-linux-gnu")
    (home / "osd").mkdir(parents=True)
    (home / "ceph.conf").write_text(CEPH_SETTINGS.format(id=cluster, home=home, libraries=libraries))
    variables = {
        "CEPH_CONF": str(home / "ceph.conf"),
        "PATH": f"{CEPH}/usr/bin:{os.environ['PATH']}",
        "LD_LIBRARY_PATH": f"{libraries}:{libraries}/ceph:{CEPH}/lib/{libraries.name}",
        "PYTHONPATH": f"{CEPH}/usr/lib/python3/dist-packages",
    }
    with contextlib.ExitStack() as daemons:

        def start(line: str) -> Callable:
            return daemons.enter_context(running(line.split()[0], [*line.split(), "-d"], variables))

        for line in (
            f"monmaptool --create --fsid {cluster} --addv a [v2:127.0.0.1:3300] ceph/monmap",
            "ceph-mon --id a --mkfs --monmap ceph/monmap",
        ):
            call(line.split(), variables)
        start("ceph-mon --id a")
        for line in ("ceph osd create", "ceph-osd --id 0 --mkfs"):
            call(line.split(), variables)
        start("ceph-osd --id 0")
        user = f"--uid=operator --display-name=Operator --access-key={client.access_key} --secret={client.secret_key}"
        call(f"radosgw-admin user create {user}".split(), variables)
        start("radosgw")(lambda: client.send("GET", "").status == 200)
        yield client
