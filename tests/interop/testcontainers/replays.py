"""Replays of the ways in which test libraries and CI systems start an S3 container.

Each replay sends the command and the variables of one caller, waits for readiness as that caller does, and then uses
the store with that caller's keys. The replays need only boto3, so `make test` runs this file as a script.
"""

import json
import re
import sys
import time
import traceback
import urllib.error
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

import boto3
import namespaces
from botocore.config import Config
from botocore.exceptions import ClientError
from container import STDERR, STDOUT, WAIT_TIMEOUT_SECONDS, Container, Image
from installation import Failure
from loopback import HTTP

# boto3 creates its client classes at run time, so there is no type to name.
S3Client = Any
Wait = Callable[[Container], None]
Check = Callable[[Container, S3Client], None]

# Larger than the limit for inline objects, so that the object is written to /data.
CONTENT = bytes(range(256)) * 200


def fetch(url: str) -> tuple[int, bytes]:
    """Sends an unsigned GET. Returns the status and the body; the status is 0 if there was no response."""
    try:
        with HTTP.open(url, timeout=WAIT_TIMEOUT_SECONDS) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()
    except OSError:
        return 0, b""


def expect(actual: object, expected: object, subject: str) -> None:
    if actual != expected:
        raise Failure(f"{subject}: expected {expected!r:.200}, got {actual!r:.200}")


# --- ways to wait -------------------------------------------------------------------------------------------


def http(path: str, port: int = 9000, statuses: tuple[int, ...] = (200,)) -> Wait:
    def wait(container: Container) -> None:
        container.wait_until(
            lambda: fetch(container.url(port) + path)[0] in statuses, f"GET {path} on port {port} succeeds"
        )

    return wait


def log_line(pattern: str, streams: tuple[int, ...] = (STDOUT, STDERR)) -> Wait:
    def wait(container: Container) -> None:
        container.wait_until(lambda: bool(re.search(pattern, container.log(streams))), f"the log has {pattern!r}")

    return wait


def command_inside(command: list[str]) -> Wait:
    def wait(container: Container) -> None:
        container.wait_until(lambda: container.execute(command).returncode == 0, f"{command} succeeds")

    return wait


def shell_inside(script: str) -> Wait:
    return command_inside(["/bin/sh", "-c", script])


def image_health_check(container: Container) -> None:
    command_inside(container.image.health_check)(container)


# --- checks after the start ---------------------------------------------------------------------------------


def error_code(call: Callable[[], object]) -> str | None:
    try:
        call()
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def use_store(s3: S3Client) -> None:
    """Creates a bucket, and then writes, reads, lists and deletes an object."""
    region = s3.meta.region_name
    location = {} if region == "us-east-1" else {"CreateBucketConfiguration": {"LocationConstraint": region}}
    s3.create_bucket(Bucket="test-bucket", **location)
    second_creation = error_code(lambda: s3.create_bucket(Bucket="test-bucket", **location))
    expect(second_creation, "BucketAlreadyOwnedByYou", "creating the bucket again")
    name = {"Bucket": "test-bucket", "Key": "folder/a file.bin"}
    s3.put_object(**name, Body=CONTENT)
    expect(s3.get_object(**name)["Body"].read(), CONTENT, "GetObject")
    url = s3.generate_presigned_url("get_object", name)
    expect(fetch(url), (200, CONTENT), "presigned URL")
    expect(fetch(url.partition("?")[0])[0], 403, "URL without its signature")
    expect([entry["Key"] for entry in s3.list_objects_v2(Bucket="test-bucket")["Contents"]], [name["Key"]], "listing")
    s3.delete_object(**name)
    expect(error_code(lambda: s3.get_object(**name)), "NoSuchKey", "GetObject after the deletion")


def has_buckets(*names: str) -> Check:
    def check(container: Container, s3: S3Client) -> None:
        expect([bucket["Name"] for bucket in s3.list_buckets()["Buckets"]], sorted(names), "buckets at the start")

    return check


def console_on(port: int) -> Check:
    def check(container: Container, s3: S3Client) -> None:
        expect(fetch(container.url(port))[0], 200, f"console on port {port}")

    return check


def anonymous_download(bucket: str, status: int) -> Check:
    def check(container: Container, s3: S3Client) -> None:
        s3.put_object(Bucket=bucket, Key="logo.png", Body=b"logo")
        expect(fetch(f"{s3.meta.endpoint_url}/{bucket}/logo.png")[0], status, f"anonymous download from {bucket}")

    return check


def localstack_reports_s3(container: Container, s3: S3Client) -> None:
    health = json.loads(fetch(f"{s3.meta.endpoint_url}/_localstack/health")[1])
    expect(health["services"]["s3"], "running", "state of S3 in /_localstack/health")


# --- the callers --------------------------------------------------------------------------------------------


@dataclass(frozen=True, kw_only=True)
class Replay:
    """One caller's way to start the container and connect to it."""

    command: str = ""
    environment: dict[str, str] = field(default_factory=dict)
    # Published ports. The first one is the S3 endpoint.
    ports: tuple[int, ...] = (9000,)
    waits: list[Wait]
    keys: tuple[str, str]
    region: str = "us-east-1"
    # By default the client does not retry: once the wait is over, the first request must succeed.
    client: Config = field(default_factory=lambda: Config(retries={"total_max_attempts": 1}))
    checks: list[Check] = field(default_factory=list)

    def run(self, image: Image) -> None:
        with Container(image, self.command.split(), self.environment, list(self.ports)) as container:
            # The client is created first, so that no time passes between the wait and the first request.
            s3 = boto3.client(
                "s3",
                endpoint_url=container.url(self.ports[0]),
                aws_access_key_id=self.keys[0],
                aws_secret_access_key=self.keys[1],
                region_name=self.region,
                config=self.client.merge(Config(proxies={})),
            )
            for wait in self.waits:
                wait(container)
            try:
                for check in self.checks:
                    check(container, s3)
                use_store(s3)
            except Exception as error:
                raise Failure(f"{error}\noutput of Cairn:\n{container.log()}") from error
            container.stop()
            expect(container.launcher.returncode, 0, "exit code after SIGTERM")


def minio_root(user: str, password: str) -> dict[str, str]:
    return {"MINIO_ROOT_USER": user, "MINIO_ROOT_PASSWORD": password}


MINIO_KEYS = ("minioadmin", "minioadmin")
RUSTFS_KEYS = ("rustfsadmin", "rustfsadmin")
OWN_KEYS = ("project-user", "project-password")
RUSTFS_VARIABLES = {"RUSTFS_ACCESS_KEY": "rustfsadmin", "RUSTFS_SECRET_KEY": "rustfsadmin"}
MINIO_IS_LIVE = http("/minio/health/live")
CURL_MINIO_IS_LIVE = "curl -f http://localhost:9000/minio/health/live"

REPLAYS = {
    # The `s3` provider of django-testcontainers-plus does not wait. It relies on the retries of boto3. The replay allows
    # more attempts than boto3's default, because it sends the first one sooner than the provider does.
    "django-rustfs": Replay(
        command="/data",
        environment=RUSTFS_VARIABLES | {"RUSTFS_CONSOLE_ENABLE": "true"},
        ports=(9000, 9001),
        waits=[],
        keys=RUSTFS_KEYS,
        client=Config(retries={"total_max_attempts": 8}),
    ),
    # The `minio` provider of the same project starts the container through testcontainers for Python.
    "django-minio": Replay(
        command="server /data --address :9000",
        environment={"MINIO_ACCESS_KEY": "minioadmin", "MINIO_SECRET_KEY": "minioadmin"},
        waits=[MINIO_IS_LIVE],
        keys=MINIO_KEYS,
        client=Config(signature_version="s3v4", s3={"addressing_style": "path"}, retries={"total_max_attempts": 1}),
    ),
    "java-old-minio": Replay(
        command="server --console-address :9001 /data",
        environment=minio_root("miniouser", "miniopassword"),
        ports=(9000, 9001),
        waits=[log_line(r"Status:         1 Online, 0 Offline.")],
        keys=("miniouser", "miniopassword"),
        checks=[console_on(9001)],
    ),
    # Testcontainers for .NET looks for the open port from inside the container. 2328 is 9000 in hexadecimal.
    "dotnet-minio": Replay(
        command="server /data",
        environment=minio_root(*OWN_KEYS),
        waits=[shell_inside("grep -i ':0*2328' /proc/net/tcp*")],
        keys=OWN_KEYS,
    ),
    "rust-minio": Replay(
        command="server /data",
        environment={"MINIO_CONSOLE_ADDRESS": ":9001"},
        waits=[log_line("API:", (STDERR,))],
        keys=MINIO_KEYS,
    ),
    "rust-rustfs": Replay(
        command="/data",
        environment={"RUSTFS_ADDRESS": ":9000", "RUSTFS_CONSOLE_ENABLE": "true"},
        waits=[log_line("RustFS Http API:", (STDOUT,))],
        keys=RUSTFS_KEYS,
    ),
    # Two forms of hand-written RustFS containers that occur in public projects.
    "rustfs-log-and-http": Replay(
        environment=RUSTFS_VARIABLES,
        waits=[log_line("API:"), http("/", statuses=(200, 403))],
        keys=RUSTFS_KEYS,
    ),
    "rustfs-localhost": Replay(
        environment=RUSTFS_VARIABLES,
        waits=[log_line("localhost", (STDOUT,))],
        keys=RUSTFS_KEYS,
    ),
    # The LocalStack module of testcontainers for Python.
    "localstack-log": Replay(
        environment={
            "AWS_DEFAULT_REGION": "us-west-1",
            "AWS_ACCESS_KEY_ID": "testcontainers-localstack",
            "AWS_SECRET_ACCESS_KEY": "testcontainers-localstack",
        },
        ports=(4566,),
        waits=[log_line(r"Ready\.\n")],
        keys=("testcontainers-localstack", "testcontainers-localstack"),
        region="us-west-1",
    ),
    "localstack-health": Replay(
        environment={"SERVICES": "s3", "EAGER_SERVICE_LOADING": "1", "LOCALSTACK_AUTH_TOKEN": "not-a-real-token"},
        ports=(4566,),
        waits=[http("/_localstack/health", 4566)],
        keys=("test", "test"),
        checks=[localstack_reports_s3],
    ),
    "seaweedfs": Replay(
        environment={"AWS_ACCESS_KEY_ID": "admin", "AWS_SECRET_ACCESS_KEY": "secret", "S3_BUCKET": "raw,processed"},
        ports=(8333,),
        waits=[http("/healthz", 8333), http("/status", 8333), http("/readyz", 8333)],
        keys=("admin", "secret"),
        checks=[has_buckets("raw", "processed")],
    ),
    "bitnami": Replay(
        environment=minio_root(*OWN_KEYS)
        | {"MINIO_DEFAULT_BUCKETS": "private,assets:download", "MINIO_CONSOLE_PORT_NUMBER": "9090"},
        ports=(9000, 9090),
        waits=[MINIO_IS_LIVE],
        keys=OWN_KEYS,
        checks=[
            has_buckets("private", "assets"),
            anonymous_download("assets", 200),
            anonymous_download("private", 403),
            console_on(9090),
        ],
    ),
    # A service of GitHub Actions gets no command. Without --health-cmd, the job waits for the image's health check.
    "github-actions": Replay(
        environment=minio_root(*OWN_KEYS),
        waits=[shell_inside(CURL_MINIO_IS_LIVE)],
        keys=OWN_KEYS,
    ),
    "github-actions-default-health": Replay(
        environment=minio_root(*OWN_KEYS),
        waits=[image_health_check],
        keys=OWN_KEYS,
    ),
    "compose-minio": Replay(
        command="server /data --console-address :9001",
        environment=minio_root(*OWN_KEYS),
        ports=(9000, 9001),
        waits=[command_inside(CURL_MINIO_IS_LIVE.split())],
        keys=OWN_KEYS,
        checks=[console_on(9001)],
    ),
    "compose-rustfs": Replay(
        environment=RUSTFS_VARIABLES
        | {
            "RUSTFS_VOLUMES": "/data/rustfs{0...3}",
            "RUSTFS_ADDRESS": "0.0.0.0:9000",
            "RUSTFS_CONSOLE_ADDRESS": "0.0.0.0:9001",
            "RUSTFS_CONSOLE_ENABLE": "true",
            "RUSTFS_CORS_ALLOWED_ORIGINS": "*",
        },
        ports=(9000, 9001),
        waits=[
            shell_inside("curl -f http://localhost:9000/health && curl -f http://localhost:9001/rustfs/console/health")
        ],
        keys=RUSTFS_KEYS,
        checks=[console_on(9001)],
    ),
}


def run_tests(tests: dict[str, Callable[[Image], None]], image: Image) -> int:
    """Runs tests one after the other and prints a line for each. Returns the exit code of the whole run."""
    failed = 0
    for name, test in tests.items():
        started, error = time.monotonic(), ""
        try:
            test(image)
        except Failure as failure:
            error = str(failure)
        except Exception:  # noqa: BLE001 - a test that raises anything has failed, and the others still run
            error = traceback.format_exc()
        print(f"{name:<30} {'FAILED' if error else 'ok':<7} {time.monotonic() - started:6.1f} s", flush=True)
        if error:
            print(error, flush=True)
            failed += 1
    print(f"{failed} of {len(tests)} callers failed" if failed else f"all {len(tests)} callers passed")
    return 1 if failed else 0


def main() -> int:
    image = Image.load(use_real_image=False)
    try:
        namespaces.leave_network()
    except OSError as error:
        print(f"skipped: this machine cannot create a network namespace with a loopback interface: {error}")
        return 0
    return run_tests({name: replay.run for name, replay in REPLAYS.items()}, image)


if __name__ == "__main__":
    sys.exit(main())
