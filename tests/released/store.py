"""Runs a server or a cluster on stored data, and describes its contents in the form of a manifest."""

import base64
import fcntl
import hashlib
import http.client
import json
import subprocess
import tempfile
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import boto3
from botocore.client import BaseClient
from botocore.config import Config
from botocore.exceptions import ClientError
from dev_server import DevServer
from local_cluster import LocalCluster
from loopback import free_address

Json = dict[str, Any]

TIMEOUT_SECONDS = 60
BUCKET_SETTINGS = [
    "get_bucket_accelerate_configuration",
    "get_bucket_acl",
    "get_bucket_cors",
    "get_bucket_encryption",
    "get_bucket_lifecycle_configuration",
    "get_bucket_location",
    "get_bucket_logging",
    "get_bucket_ownership_controls",
    "get_bucket_policy",
    "get_bucket_replication",
    "get_bucket_request_payment",
    "get_bucket_tagging",
    "get_bucket_versioning",
    "get_bucket_website",
    "get_object_lock_configuration",
    "get_public_access_block",
]
# Bucket with so many objects that the manifest has only their listing and content.
LARGE_BUCKET = "many"
# Bucket that gets lifecycle rules. Its current objects have the tag age=old, except for the key "untagged".
EXPIRING_BUCKET = "expiring"
# Bucket with a recorded rule that expires objects with the tag age=old. Its keys are "to-tag" and "untagged".
RULES_BUCKET = "with-rules"
# Versioned bucket that gets replicated. Its only key has versions of all kinds, and an open upload.
HISTORY_BUCKET = "with-history"
# Key of the objects that are encrypted with SSE-C, and the arguments that read them.
CUSTOMER_OBJECT = "customer"
CUSTOMER_KEY = {
    "SSECustomerAlgorithm": "AES256",
    "SSECustomerKey": base64.b64encode(b"k" * 32).decode(),
    "SSECustomerKeyMD5": base64.b64encode(hashlib.md5(b"k" * 32).digest()).decode(),
}


class Store(ABC):
    """A server or a cluster, which runs within a `with` block."""

    binary: Path
    endpoint: str
    attempts = 1

    @abstractmethod
    def environment(self) -> dict[str, str]:
        """Returns the variables with which `cairn admin` reaches the store."""

    def client(self, user: Json, service: str = "s3") -> BaseClient:
        return boto3.client(
            service,
            endpoint_url=self.endpoint,
            aws_access_key_id=user["access_key"],
            aws_secret_access_key=user["secret_key"],
            aws_session_token=user.get("token"),
            region_name="us-east-1",
            config=Config(s3={"addressing_style": "path"}, retries={"total_max_attempts": self.attempts}),
        )

    def run(self, *arguments: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
        """Runs `cairn` with the store's variables. The exit code is not checked: a report with findings has 2."""
        options = {"env": self.environment() | variables, "timeout": TIMEOUT_SECONDS}
        return subprocess.run([self.binary, *arguments], capture_output=True, text=True, check=False, **options)

    def report(self, command: str) -> Any:
        """Returns the JSON output of a command of `cairn admin`, or None if it has no output."""
        return json.loads(self.run("admin", *command.split(), "--json").stdout or "null")


class Server(DevServer, Store):
    """`cairn dev` on the given data directories. Without `master_key`, it uses the key that they contain."""

    def __init__(self, binary: Path, home: Path, disks: list[Path], root: Json, master_key: str | None) -> None:
        keys = {"ROOT_ACCESS_KEY": root["access_key"], "ROOT_SECRET_KEY": root["secret_key"], "MASTER_KEY": master_key}
        super().__init__(home, disks=disks, variables={f"CAIRN_{name}": keys[name] for name in keys}, binary=binary)


class ProductionServer(Server):
    """`cairn serve` with a listener for websites. Its state directory is the default one, below `home`."""

    def __init__(self, binary: Path, home: Path, disks: list[Path], root: Json, key_file: Path) -> None:
        super().__init__(binary, home, disks, root, master_key=None)
        self.subcommand = "serve"
        self.website = free_address()
        self.arguments += ["--master-key-file", key_file, "--website-address", self.website]
        self.variables["HOME"] = self.home
        self.store_arguments = ["--master-key-file", key_file, *disks]

    def restore(self, place: Json, *options: str) -> subprocess.CompletedProcess[str]:
        """Restores a backup into the empty directories. `place` has the settings of the section `backup`."""
        variables = {f"CAIRN_BACKUP_{name.upper()}": str(value) for name, value in place.items()}
        if secret := variables.pop("CAIRN_BACKUP_SECRET_KEY", None):
            (self.home / "secret.key").write_text(secret)
            variables["CAIRN_BACKUP_SECRET_KEY_FILE"] = str(self.home / "secret.key")
        return self.run("restore", "--from", place["destination"], *options, *self.store_arguments, **variables)


class Cluster(LocalCluster, Store):
    """Cluster in `home` with the keys of `root`. `layout` has the options of `deploy/local/cluster up`.

    Directories of nodes and a master key that are in `home` already are used. All addresses are new.
    """

    def __init__(self, binary: Path, home: Path, layout: list[str], root: Json) -> None:
        super().__init__(home, binary=binary.resolve())
        self.script("up", *layout, "--no-start")
        self.file.write_text(json.dumps(self.description() | root))
        self.endpoint = self.endpoints[0]

    def __exit__(self, *exception: object) -> None:
        self.kill_all()
        self.assert_no_panic()

    def environment(self) -> dict[str, str]:
        return {
            "CAIRN_CONSOLE_ADDRESS": self.processes("gateway")[0]["admin"],
            "CAIRN_ROOT_ACCESS_KEY": self.access_key,
            "CAIRN_ROOT_SECRET_KEY": self.secret_key,
        }


@contextmanager
def reserved(host: str) -> Iterator[None]:
    """Makes the checks that need the same loopback address take turns."""
    lock_file = Path(tempfile.gettempdir(), f"cairn-released-{host}.lock")
    if not lock_file.exists():
        lock_file.touch()
    with lock_file.open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@contextmanager
def remote_server(binary: Path, scratch: Path, manifest: Json) -> Iterator[Server]:
    """Runs the other S3 server that the recorded settings name."""
    remote = manifest["remote"]
    server = Server(binary, scratch / "remote-home", [scratch / remote["directory"]], manifest["root"], None)
    server.variables["CAIRN_S3_ADDRESS"] = server.address = f"{remote['host']}:{remote['port']}"
    server.endpoint = f"http://{server.address}"
    with reserved(remote["host"]), server:
        yield server


def answer(call: Callable[..., Json], *ignored: str, **arguments: Any) -> Json:
    """Returns the response of a call without the `ignored` fields, or its error code."""
    try:
        response = call(**arguments)
    except ClientError as error:
        return {"error": error.response["Error"]["Code"]}
    return {name: value for name, value in response.items() if name not in ("ResponseMetadata", *ignored)}


def describe_object(s3: BaseClient, bucket: str, listed: Json) -> Json:
    version = {"Bucket": bucket, "Key": listed["Key"], "VersionId": listed["VersionId"]}
    customer_key = CUSTOMER_KEY if listed["Key"] == CUSTOMER_OBJECT else {}
    # Fields that repeat the listing. They are described only if they differ from it.
    repeated = {name: listed[name] for name in ("LastModified", "ETag", "VersionId")}
    repeated |= {"ContentLength": listed["Size"], "AcceptRanges": "bytes"}
    head = answer(s3.get_object, **version, **customer_key, ChecksumMode="ENABLED")
    if "error" in head:
        return head
    content = {"size": listed["Size"], "etag": listed["ETag"], "md5": hashlib.md5(head.pop("Body").read()).hexdigest()}
    if bucket == LARGE_BUCKET:
        return content
    found = {name: head.pop(name, None) for name in repeated}
    tagging = s3.get_object_tagging(**version)
    head |= {name: value for name, value in found.items() if value != repeated[name]}
    if tagging.get("VersionId") != listed["VersionId"]:
        head["version of the tags"] = tagging.get("VersionId")
    attributes = ["ObjectParts", "Checksum"]
    return content | {
        "head": head,
        "tags": {tag["Key"]: tag["Value"] for tag in tagging["TagSet"]},
        "acl": answer(s3.get_object_acl, **version),
        "retention": answer(s3.get_object_retention, **version),
        "hold": answer(s3.get_object_legal_hold, **version),
        "parts": answer(s3.get_object_attributes, *repeated, **version, **customer_key, ObjectAttributes=attributes),
    }


def describe_versions(s3: BaseClient, bucket: str) -> Iterator[Json]:
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket):
        for listed in page.get("DeleteMarkers", []) + page.get("Versions", []):
            yield {
                "key": listed["Key"],
                "version": listed["VersionId"],
                "latest": listed["IsLatest"],
                "modified": listed["LastModified"],
            } | (describe_object(s3, bucket, listed) if "ETag" in listed else {"marker": True})


def describe_uploads(s3: BaseClient, bucket: str) -> Iterator[Json]:
    for upload in s3.list_multipart_uploads(Bucket=bucket).get("Uploads", []):
        parts = s3.list_parts(Bucket=bucket, Key=upload["Key"], UploadId=upload["UploadId"])["Parts"]
        yield {"key": upload["Key"], "upload": upload["UploadId"], "parts": parts}


def describe_buckets(server: Store, manifest: Json) -> Json:
    """Returns the buckets of all users, as the field `buckets` of a manifest has them.

    Of a bucket that the manifest already has, only the recorded settings are read.
    """
    recorded = {name: bucket["settings"] for name, bucket in manifest.get("buckets", {}).items()}
    s3 = server.client(manifest["root"])
    users = [manifest["root"], *manifest["users"], *manifest.get("accounts", [])]
    owners = [server.client(user) for user in users if not user.get("suspended")]
    dates = {bucket["Name"]: bucket["CreationDate"] for owner in owners for bucket in owner.list_buckets()["Buckets"]}
    buckets = {
        name: {
            "created": created,
            "settings": {call: answer(getattr(s3, call), Bucket=name) for call in recorded.get(name, BUCKET_SETTINGS)},
            "versions": list(describe_versions(s3, name)),
            "uploads": list(describe_uploads(s3, name)),
        }
        for name, created in dates.items()
    }
    return as_json(buckets)


def describe_identities(server: Store, manifest: Json) -> Json:
    """Returns the IAM users, groups, roles and policies of each account, as the field `identities` has them."""
    clients = {account["id"]: server.client(account, "iam") for account in manifest.get("accounts", [])}
    return as_json(
        {
            account: {
                "users": [iam.get_user(UserName=user["UserName"])["User"] for user in iam.list_users()["Users"]],
                "groups": iam.list_groups()["Groups"],
                "roles": iam.list_roles()["Roles"],
                "policies": iam.list_policies(Scope="Local")["Policies"],
            }
            for account, iam in clients.items()
        }
    )


def describe_access_keys(server: Store, manifest: Json) -> Json:
    """Returns the access keys of the IAM users that the field `access_keys` names, with their names and expiries."""

    def describe(user: str) -> Json:
        listed = server.client(manifest["root"], "iam").list_access_keys(UserName=user)["AccessKeyMetadata"]
        reported = server.report(f"access-key list {user}") or []
        terms = {key["access_key"]: {name: key.get(name) for name in ("name", "expires_ms")} for key in reported}
        return {key["AccessKeyId"]: {"status": key["Status"]} | terms.get(key["AccessKeyId"], {}) for key in listed}

    return {user: describe(user) for user in manifest.get("access_keys", {})}


def describe_reports(server: Store, commands: Iterable[str]) -> Json:
    return {command: server.report(command) for command in commands}


def describe_page(server: ProductionServer, url: str) -> Json:
    """Requests `HOST/PATH` from the listener for websites. A redirect is described, not followed."""
    host, _, path = url.partition("/")
    with closing(http.client.HTTPConnection(server.website, timeout=TIMEOUT_SECONDS)) as connection:
        connection.request("GET", f"/{path}", headers={"Host": host})
        response = connection.getresponse()
        if location := response.getheader("Location"):
            return {"status": response.status, "location": location}
        return {"status": response.status, "body": response.read().decode()}


def callers(server: Store, manifest: Json) -> dict[str, BaseClient]:
    """Returns an S3 client for each caller that the field `may` can name. A caller with a `role` assumes it."""

    def credentials(user: Json) -> Json:
        if "role" not in user:
            return user
        keys = server.client(user, "sts").assume_role(RoleArn=user["role"], RoleSessionName="check")["Credentials"]
        return {"access_key": keys["AccessKeyId"], "secret_key": keys["SecretAccessKey"], "token": keys["SessionToken"]}

    users = {user["id"]: user for field in ("users", "accounts", "iam_callers") for user in manifest.get(field, [])}
    return {name: server.client(credentials(user)) for name, user in ({"root": manifest["root"]} | users).items()}


def as_json(value: Json) -> Json:
    return json.loads(json.dumps(value, default=lambda time: time.isoformat()))
