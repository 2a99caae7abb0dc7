"""Uploads and downloads by curl and h2load, with presigned URLs."""

import os
import re
import statistics
import subprocess
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import boto3
import urllib3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from servers import Server
from waiting import wait_until

BUCKET = "ceilings"
# Source address of curl, by which its packets differ from those between the nodes.
CLIENT_ADDRESS = "127.0.0.2"
TIMEOUT_SECONDS = 120


@dataclass(frozen=True)
class Timing:
    seconds: float
    # Median of the single transfers.
    seconds_each: float
    http_version: str


def random_file(directory: Path, size: int) -> Path:
    path = directory / f"{size}-bytes"
    if not path.exists():
        path.write_bytes(os.urandom(size))
    return path


class Bucket:
    """New bucket at one address of a server. Its objects are numbered copies of files."""

    def __init__(self, server: Server, scheme: str = "http", address: str = "") -> None:
        urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
        self.client = boto3.client(
            "s3",
            "us-east-1",
            endpoint_url=f"{scheme}://{address or server.addresses[0]}",
            aws_access_key_id=server.access_key,
            aws_secret_access_key=server.secret_key,
            verify=False,
            config=Config(signature_version="s3v4"),
        )
        wait_until(self.create, "the bucket exists", ignored=(BotoCoreError, ClientError))

    def create(self) -> object:
        return self.client.list_buckets()["Buckets"] or self.client.create_bucket(Bucket=BUCKET)

    def url(self, method: str, file: Path, number: int) -> str:
        key = {"Bucket": BUCKET, "Key": f"{file.name}/{number}"}
        return self.client.generate_presigned_url(f"{method.lower()}_object", key)

    def curl(self, method: str, file: Path, numbers: Iterable[int], *options: str) -> Timing:
        command = ["curl", "--disable", "--no-progress-meter", "--fail", "--fail-early", "--insecure", *options]
        command += ["--interface", CLIENT_ADDRESS, "--write-out", "%{time_total} %{http_version}\n"]
        for number in numbers:
            command += ["--upload-file", str(file)] if method == "PUT" else []
            command += ["--output", os.devnull, self.url(method, file, number)]
        start = time.monotonic()
        transfers = [line.split() for line in output_of(command).splitlines()]
        seconds = time.monotonic() - start
        return Timing(seconds, statistics.median(float(each) for each, _ in transfers), transfers[0][1])

    def http2_only(self, method: str, file: Path) -> Timing:
        """Offers no protocol but HTTP/2. Before version 8.10, curl always offers HTTP/1.1 too."""
        upload = ["--data", str(file), "--header", ":method: PUT"] if method == "PUT" else []
        command = ["h2load", "--npn-list=h2", *upload, self.url(method, file, 0)]
        start = time.monotonic()
        report = output_of(command)
        seconds = time.monotonic() - start
        if not re.search(r"(?s)Application protocol: h2\n.* 1 succeeded.* 1 2xx", report):
            raise SystemExit(f"the {method} with HTTP/2 has failed:\n{report}")
        return Timing(seconds, seconds, "2")


def output_of(command: list[str]) -> str:
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_SECONDS, check=False)
    if result.returncode != 0:
        raise SystemExit(f"{command[0]} has failed with {result.returncode}")
    return result.stdout
