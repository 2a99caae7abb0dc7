"""Servers under measurement. Each starts on fresh directories and listens on the loopback interface only."""

import argparse
import base64
import contextlib
import hashlib
import http.client
import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

import network
from dev_server import DevServer
from local_cluster import CommandFailed, LocalCluster
from loopback import HTTP, free_address
from signer import Signer
from waiting import wait_until

KEY = "benchadmin"
SEAWEEDFS_ADDRESS = "127.0.0.1:9702"
# In a container, a distributed MinIO refuses 127.0.0.1. This address exists only in the benchmark's network namespace.
MINIO_CLUSTER_HOST = "192.0.2.1"
MINIO_ENVIRONMENT = {
    "MINIO_ROOT_USER": KEY,
    "MINIO_ROOT_PASSWORD": KEY,
    # Permits directories on the root file system.
    "MINIO_CI_CD": "1",
    "MINIO_STORAGE_CLASS_STANDARD": "EC:2",
    "MINIO_UPDATE": "off",
}
MINIO_STATIC_KEY = {"MINIO_KMS_SECRET_KEY": f"bench:{base64.b64encode(bytes(range(32))).decode()}"}
SSE_S3_BY_DEFAULT = (
    b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>"
    b"</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
)
DIRECTORIES = 6
REQUEST_TIMEOUT_SECONDS = 30
# Time in which the processes of a server find each other again after a pause.
RESUME_SECONDS = 1
CLUSTER_RESUME_SECONDS = 4


class RequestFailed(SystemExit):
    """Response with an error status, which ends the program unless it is expected."""


@dataclass(frozen=True)
class Server:
    """Running server, which may consist of several processes."""

    addresses: list[str]
    pids: list[int]
    access_key: str = KEY
    secret_key: str = KEY
    # Directory with all files of the server.
    directory: Path | None = None
    # Certificate of the addresses, if they use HTTPS.
    certificate: Path | None = None
    # Whether buckets get SSE-S3 as their default encryption.
    uses_sse_s3: bool = False
    # Function that replaces all processes by new ones, and returns their ids when they are ready.
    replace_processes: Callable[[], list[int]] | None = None
    # Function that returns when the processes have found each other, if a fixed time does not ensure that.
    settle: Callable[[], None] = lambda: None
    # Names of the buckets that `create_bucket` has created.
    buckets: set[str] = field(default_factory=set)

    def restart(self) -> None:
        """Starts the server again with the same data and addresses."""
        self.pids[:] = self.replace_processes()
        self.settle()

    def evict_files(self) -> None:
        """Removes the server's files from the page cache. The caller's process does the work."""
        for folder, _, names in self.directory.walk():
            for name in names:
                # The server may delete a file meanwhile.
                with contextlib.suppress(FileNotFoundError):
                    if (folder / name).is_file():
                        with (folder / name).open("rb") as file:
                            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def create_bucket(self, name: str) -> None:
        """Creates a bucket, unless an earlier call has done so."""
        if name in self.buckets:
            return
        self.request("PUT", f"/{name}")
        self.buckets.add(name)
        if self.uses_sse_s3:
            self.request("PUT", f"/{name}?encryption=", SSE_S3_BY_DEFAULT)
            self.check_encryption(name)

    def check_encryption(self, bucket: str) -> None:
        """Exits unless a new object is reported as SSE-S3, and its bytes are in none of MinIO's files for it."""
        marker = os.urandom(16)
        headers = self.request("PUT", f"/{bucket}/probe", marker * 65_536)
        files = [path for path in self.directory.glob(f"*/{bucket}/probe/**") if path.is_file()]
        is_hidden = bool(files) and not any(marker in file.read_bytes() for file in files)
        if headers["x-amz-server-side-encryption"] != "AES256" or not is_hidden:
            raise SystemExit(f"the server does not encrypt the objects of the bucket {bucket}")
        self.request("DELETE", f"/{bucket}/probe")

    def request(self, method: str, target: str, body: bytes = b"") -> http.client.HTTPMessage:
        """Sends a signed request, which must succeed. Returns the headers of the response."""
        digest = {"content-md5": base64.b64encode(hashlib.md5(body).digest()).decode()} if body else {}
        headers = Signer(self.access_key, self.secret_key).headers(method, self.addresses[0], target, digest, body)
        with contextlib.closing(connect(self.addresses[0], self.certificate)) as connection:
            connection.request(method, target, body, headers)
            response = connection.getresponse()
            if response.status >= 300:
                raise RequestFailed(f"{method} {target} got {response.status}: {response.read().decode()}")
            return response.headers

    def pause(self) -> None:
        """Stops all processes, so that their background work does not disturb another server."""
        self.send(signal.SIGSTOP)

    def resume(self) -> None:
        self.send(signal.SIGCONT)
        time.sleep(RESUME_SECONDS if len(self.pids) == 1 else CLUSTER_RESUME_SECONDS)
        self.settle()

    def send(self, number: signal.Signals) -> None:
        for pid in self.pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def cpu_seconds(self) -> float:
        """Returns the user and system time of all processes since their start."""
        ticks = 0
        for pid in self.pids:
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            ticks += int(fields[11]) + int(fields[12])
        return ticks / os.sysconf("SC_CLK_TCK")

    def device_bytes(self) -> int:
        """Returns the bytes that all processes have read from block devices since their start."""
        return sum(field_sum(Path(f"/proc/{pid}/io"), "read_bytes") for pid in self.pids)

    def threads(self) -> list[Path]:
        """Returns the directories in /proc of the threads of all processes."""
        return [thread for pid in self.pids for thread in Path(f"/proc/{pid}/task").iterdir()]

    def context_switches(self) -> Counter[Path]:
        """Returns the voluntary and involuntary context switches of each thread since its start."""
        switches: Counter[Path] = Counter()
        for thread in self.threads():
            # The thread may just have ended.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                switches[thread] = field_sum(thread / "status", "voluntary_ctxt_switches", "nonvoluntary_ctxt_switches")
        return switches

    def peak_memory_mib(self) -> float:
        """Returns the sum of the processes' peaks of resident memory since the last call."""
        lines = [line for pid in self.pids for line in Path(f"/proc/{pid}/status").read_text().splitlines()]
        for pid in self.pids:
            Path(f"/proc/{pid}/clear_refs").write_text("5")
        return sum(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) / 1024


Starter = Callable[[Path], contextlib.AbstractContextManager[Server]]


def field_sum(path: Path, *names: str) -> int:
    """Adds up fields of a file in /proc that has a line `name: number` for each."""
    fields = dict(line.split(":", 1) for line in path.read_text().splitlines())
    return sum(int(fields[name].split()[0]) for name in names)


def program(name: str) -> Path:
    if path := shutil.which(name):
        return Path(path).resolve()
    raise argparse.ArgumentTypeError(f"no program {name} was found")


def positive(text: str) -> int:
    if not text.isdigit() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text} is not a positive number")
    return int(text)


@contextlib.contextmanager
def fresh(starter: Starter, parent: Path) -> Iterator[Server]:
    """Runs a server in a new directory below `parent`, and removes the directory afterwards."""
    directory = Path(tempfile.mkdtemp(prefix="cairn-bench-", dir=parent))
    try:
        with starter(directory) as server:
            try:
                yield server
            finally:
                # A paused server could not shut down.
                server.send(signal.SIGCONT)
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

            def replace_process() -> list[int]:
                server.stop()
                server.start()
                return [server.process.pid]

            yield Server([server.address], [server.process.pid], directory=directory, replace_processes=replace_process)

    return start


def cairn_cluster(
    binary: Path, *, tls: bool, https: bool = False, shape: str = "--profile 4+2", **settings: str
) -> Starter:
    """Three metadata nodes, six storage nodes and two gateways, unless `shape` has other options of `cluster up`.

    `tls` applies between the roles, and `https` to the clients.
    """
    options = [*shape.split(), *([] if tls else ["--no-tls"])]

    @contextlib.contextmanager
    def start(directory: Path) -> Iterator[Server]:
        environment = os.environ | settings | {"CLUSTER_KEEP_SESSION": "1"}
        certificate = None
        if https:
            certificate, key = self_signed(directory / "certs")
            environment |= {"CAIRN_S3_TLS_CERTIFICATE_FILE": str(certificate), "CAIRN_S3_TLS_KEY_FILE": str(key)}
        cluster = LocalCluster(directory, *options, binary=binary, environment=environment)

        def start_processes() -> list[int]:
            cluster.up()
            return [process["pid"] for process in cluster.processes()]

        def replace_processes() -> list[int]:
            cluster.down()
            return start_processes()

        pids = start_processes()
        try:
            addresses = [gateway["address"] for gateway in cluster.processes("gateway")]
            keys = cluster.access_key, cluster.secret_key
            yield Server(addresses, pids, *keys, directory, certificate, replace_processes=replace_processes)
        finally:
            try:
                cluster.down()
            except CommandFailed as failure:
                # A slow stop does not spoil the measurement, but must not disturb the next one.
                print(failure, file=sys.stderr)
                cluster.kill_all()

    return start


def minio(binary: Path, *, https: bool = False, encrypts: bool = False) -> Starter:
    """One process with six directories. If it `encrypts`, it does so with SSE-S3 and its built-in static key."""

    @contextlib.contextmanager
    def start(directory: Path) -> Iterator[Server]:
        certificate = self_signed(directory / "certs")[0] if https else None
        command = [binary, "server", "--address", (address := free_address()), "--console-address", free_address()]
        command += ["--certs-dir", directory / "certs", *disks(directory, DIRECTORIES)]
        environment = MINIO_ENVIRONMENT | (MINIO_STATIC_KEY if encrypts else {})
        with processes({address: command}, environment, directory, certificate) as server:
            yield replace(server, uses_sse_s3=encrypts)

    return start


def minio_cluster(binary: Path, *, tls: bool = False) -> Starter:
    """Six processes with one directory each. Nodes and clients share a port, so `tls` applies to both."""

    @contextlib.contextmanager
    def start(directory: Path) -> Iterator[Server]:
        if not os.environ.get(network.ISOLATED):
            raise SystemExit("a distributed MinIO needs a network namespace: run this as root")
        network.ip("address", "replace", f"{MINIO_CLUSTER_HOST}/32", "dev", "lo")
        certificate = self_signed(directory / "certs")[0] if tls else None
        scheme = "https" if tls else "http"
        addresses = [free_address(MINIO_CLUSTER_HOST) for _ in range(DIRECTORIES)]
        drives = zip(addresses, disks(directory, DIRECTORIES), strict=True)
        options = ["--certs-dir", directory / "certs", *(f"{scheme}://{host}{disk}" for host, disk in drives)]
        commands = {address: [binary, "server", "--address", address, *options] for address in addresses}
        with processes(commands, MINIO_ENVIRONMENT | {"MINIO_BROWSER": "off"}, directory, certificate) as server:
            wait_for_all_drives(server)
            yield replace(server, settle=partial(wait_for_all_drives, server))

    return start


def wait_for_all_drives(cluster: Server) -> None:
    """Waits until each process of MinIO writes to all drives. Before that, it would store objects with fewer shards."""

    def has_effect(method: str, target: str) -> bool:
        try:
            cluster.request(method, target)
        except RequestFailed as failure:
            # An earlier attempt may have taken effect despite its error.
            return any(code in str(failure) for code in ("BucketAlreadyOwnedByYou", "NoSuchBucket"))
        return True

    def insist(method: str, target: str) -> None:
        wait_until(partial(has_effect, method, target), f"MinIO accepts {method} {target}")

    def writes_to_all(address: str) -> bool:
        path = f"{bucket}/{os.urandom(8).hex()}"
        try:
            replace(cluster, addresses=[address]).request("PUT", f"/{path}", b"probe")
            return all((disk / path).exists() for disk in disks(cluster.directory, DIRECTORIES))
        finally:
            insist("DELETE", f"/{path}")

    bucket = f"probe-{os.urandom(8).hex()}"
    insist("PUT", f"/{bucket}")
    for address in cluster.addresses:
        wait_until(partial(writes_to_all, address), f"{address} writes to all drives", ignored=(RequestFailed,))
    insist("DELETE", f"/{bucket}")


def seaweedfs(binary: Path) -> Starter:
    """One copy of each object, which is not synced."""

    @contextlib.contextmanager
    def start(directory: Path) -> Iterator[Server]:
        credentials = [{"accessKey": KEY, "secretKey": KEY}]
        identity = {"name": KEY, "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]}
        (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        host, port = SEAWEEDFS_ADDRESS.split(":")
        command = [binary, "server", f"-ip={host}", f"-ip.bind={host}", f"-dir={directory}", "-filer", "-s3"]
        # Each bucket takes seven volumes, and the default limit is eight.
        command += [f"-s3.port={port}", f"-s3.config={directory}/s3.json", "-volume.max=100"]
        with processes({SEAWEEDFS_ADDRESS: [*command, "-master.telemetry=false"]}, {}, directory) as server:
            # S3 responds long before the master has a volume for writes.
            assign = f"http://{host}:9333/dir/assign"
            wait_until(
                lambda: b'"fid"' in fetch(assign), "SeaweedFS has a volume", timeout_seconds=60, ignored=(OSError,)
            )
            yield server

    return start


def disks(directory: Path, count: int) -> list[Path]:
    return [directory / f"disk{number}" for number in range(1, count + 1)]


def self_signed(directory: Path) -> tuple[Path, Path]:
    """Creates a certificate for the addresses of all servers, and its key, under the names that MinIO expects."""
    directory.mkdir(exist_ok=True)
    certificate, key = directory / "public.crt", directory / "private.key"
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    command += ["-subj", "/CN=localhost", "-addext", f"subjectAltName=IP:127.0.0.1,IP:{MINIO_CLUSTER_HOST}"]
    # rustls refuses the certificate of a CA as that of a server.
    command += ["-addext", "basicConstraints=critical,CA:FALSE", "-out", certificate, "-keyout", key]
    subprocess.run(command, check=True, capture_output=True)
    return certificate, key


@contextlib.contextmanager
def processes(
    commands: dict[str, list[str | Path]], environment: dict[str, str], directory: Path, certificate: Path | None = None
) -> Iterator[Server]:
    """Runs a server's processes. `commands` has the command line of each, by the address on which it listens."""
    if taken := [address for address in commands if responds(address, certificate)]:
        raise SystemExit(f"another server listens on {taken[0]}: stop it first")
    log = directory / "log"
    variables = os.environ | environment
    running: dict[str, subprocess.Popen[bytes]] = {}

    def kill() -> None:
        for process in running.values():
            process.kill()
            process.wait()

    def replace_processes() -> list[int]:
        kill()
        with log.open("a") as output:
            for address, command in commands.items():
                running[address] = subprocess.Popen(command, env=variables, cwd=directory, stdout=output, stderr=output)
        for address, process in running.items():
            is_ready = partial(responds, address, certificate)
            wait_until(is_ready, f"{address} responds", process=process, details=log.read_text)
        return [process.pid for process in running.values()]

    try:
        pids = replace_processes()
        yield Server(list(running), pids, KEY, KEY, directory, certificate, replace_processes=replace_processes)
    finally:
        kill()


def fetch(url: str) -> bytes:
    with HTTP.open(url, timeout=1) as response:
        return response.read()


def connect(address: str, certificate: Path | None) -> http.client.HTTPConnection:
    if not certificate:
        return http.client.HTTPConnection(address, timeout=REQUEST_TIMEOUT_SECONDS)
    context = ssl.create_default_context(cafile=certificate)
    return http.client.HTTPSConnection(address, timeout=REQUEST_TIMEOUT_SECONDS, context=context)


def responds(address: str, certificate: Path | None) -> bool:
    try:
        with contextlib.closing(connect(address, certificate)) as connection:
            connection.request("GET", "/")
            return connection.getresponse().status < 500
    except OSError:
        return False
