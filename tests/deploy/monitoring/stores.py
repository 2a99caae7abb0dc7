"""A single server and a small cluster that use every feature which the dashboard and the rules look at."""

import contextlib
import os
import random
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import load
from botocore.exceptions import ClientError
from dev_server import DevServer
from local_cluster import LocalCluster
from paths import BINARY

SOURCE, COPY = "source", "copy"


@dataclass(frozen=True)
class Store:
    """Running store."""

    name: str
    # Addresses of the consoles, by the name of the process.
    consoles: Mapping[str, str]
    s3: Any
    admin_command: Sequence[str | Path]
    environment: Mapping[str, str]
    # Directory of the disk that dies, and its name for `disk replace`.
    disk: Path
    disk_name: str

    def admin(self, *arguments: str) -> None:
        command = [*self.admin_command, *arguments]
        result = subprocess.run(command, env=self.environment, capture_output=True, text=True, check=False, timeout=300)
        assert result.returncode == 0, f"{self.name}: {arguments}: {result.stdout}{result.stderr}"

    def create_buckets(self) -> None:
        for bucket in (SOURCE, COPY):
            self.admin("bucket", "create", bucket, "--versioning")
        rule = {"ID": "all", "Status": "Enabled", "Priority": 1, "Filter": {}}
        rule |= {"DeleteMarkerReplication": {"Status": "Enabled"}, "Destination": {"Bucket": f"arn:aws:s3:::{COPY}"}}
        rules = {"Role": "arn:aws:iam::000000000000:role/unused", "Rules": [rule]}
        self.s3.put_bucket_replication(Bucket=SOURCE, ReplicationConfiguration=rules)
        self.s3.put_bucket_metrics_configuration(Bucket=SOURCE, Id="all", MetricsConfiguration={"Id": "all"})

    def send_requests(self) -> None:
        """Sends one request of each common kind, and one that fails."""
        target = {"Bucket": SOURCE, "Key": random.randbytes(8).hex()}
        self.s3.put_object(**target, Body=random.randbytes(100_000))
        self.s3.get_object(**target)["Body"].read()
        self.s3.head_object(**target)
        self.s3.head_bucket(Bucket=SOURCE)
        self.s3.list_objects(Bucket=SOURCE)
        self.s3.list_objects_v2(Bucket=SOURCE)
        self.s3.abort_multipart_upload(**target, UploadId=self.s3.create_multipart_upload(**target)["UploadId"])
        self.s3.delete_object(Bucket=SOURCE, Key="absent")
        with contextlib.suppress(ClientError):
            self.s3.get_object(Bucket=SOURCE, Key="absent")

    def pull_disk(self) -> None:
        self.disk.rename(self.disk.with_name("dead"))

    def replace_disk(self) -> None:
        self.disk.mkdir(exist_ok=True)
        self.admin("disk", "replace", self.disk_name)


@contextlib.contextmanager
def single_server(home: Path) -> Iterator[Store]:
    """Runs a server with four disks. It also has HTTPS and an audit log, for their metrics."""
    (home / "backup").mkdir(parents=True)
    certificate, key = home / "s3.crt", home / "s3.key"
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test", "-days", "90"]
    request += ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", str(key), "-out", str(certificate)]
    subprocess.run(request, check=True, capture_output=True)
    variables = {
        "CAIRN_BACKUP_DESTINATION": home / "backup",
        "CAIRN_AUDIT_FILE": home / "audit.log",
        "CAIRN_S3_TLS_CERTIFICATE_FILE": certificate,
        "CAIRN_S3_TLS_KEY_FILE": key,
        "CAIRN_S3_USAGE_METRICS": "true",
        "HOME": home,
    }
    with DevServer(home, disks=4, variables=variables, subcommand="serve") as server:
        keys = str(server.access_key), str(server.secret_key)
        s3 = load.client(f"https://{server.address}", *keys, verify=str(certificate))
        disk = server.home / "disk-4"
        yield Store("server", {"server": server.console}, s3, [BINARY, "admin"], server.environment(), disk, str(disk))


@contextlib.contextmanager
def cluster(home: Path) -> Iterator[Store]:
    """Runs three metadata nodes, four storage nodes and a gateway. It also has a provisioning file."""
    directory, backup, provisioning = (home / name for name in ("cluster", "backup", "provisioning.toml"))
    backup.mkdir(parents=True)
    provisioning.write_text('[[buckets]]\nname = "provisioned"\n')
    environment = {"PATH": os.environ["PATH"], "HOME": str(home)}
    options = ["--storage", "4", "--gateways", "1", "--profile", "2+2", "--set", "meta.data_groups=1"]
    options += ["--set", f"backup.destination={backup}", "--set", f"cluster.provision_file={provisioning}"]
    options += ["--set", "s3.usage_metrics=true"]
    with LocalCluster(directory, *options, environment=environment) as running:
        consoles = {process["name"]: process["admin"] for process in running.processes()}
        s3 = load.client(running.endpoints[0], running.access_key, running.secret_key)
        disk = directory / "storage-4/disk-1"
        yield Store("cluster", consoles, s3, running.admin_command(), environment, disk, f"storage-4:{disk}")
