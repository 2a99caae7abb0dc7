"""Creates the folder of a release: fills a server with three disks, kills it, and packs its directories."""

import argparse
import json
import secrets
import subprocess
import tempfile
from pathlib import Path

from botocore.client import BaseClient
from store import describe_buckets, serve

ROOT = {"access_key": "fixtureroot", "secret_key": "fixture-root-secret"}


def body(size: int) -> bytes:
    """Returns bytes that compress well. The period is prime, so that a misplaced cell changes the content."""
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def write_upload(s3: BaseClient, key: str, *, complete: bool) -> None:
    upload = {"Bucket": "objects", "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=body(30_000))["ETag"]}]
    if complete:
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def fill(s3: BaseClient) -> None:
    """Stores data with the commands whose rules the next format changes."""
    s3.create_bucket(Bucket="objects")
    for size in (100, 40_000, 16_385):
        s3.put_object(Bucket="objects", Key="overwritten", Body=body(size), StorageClass="STANDARD_IA")
    write_upload(s3, "completed", complete=True)
    write_upload(s3, "open", complete=False)

    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    for size in (10, 20_000):
        s3.put_object(Bucket="locked", Key="held", Body=body(size), ObjectLockLegalHoldStatus="ON")
    s3.delete_object(Bucket="locked", Key="held")

    s3.create_bucket(Bucket="deleted")
    s3.create_multipart_upload(Bucket="deleted", Key="drained")
    s3.delete_bucket(Bucket="deleted")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="cairn binary of the release")
    parser.add_argument("release", type=Path, help="new folder, named after the commit of the release")
    arguments = parser.parse_args()
    arguments.release.mkdir()
    master_key, disks = secrets.token_hex(32), ["disk-1", "disk-2", "disk-3"]
    with tempfile.TemporaryDirectory(prefix="released-") as scratch:
        with serve(arguments.binary, [Path(scratch, disk) for disk in disks], ROOT, master_key) as server:
            fill(server.client(ROOT))
            manifest = {"root": ROOT, "users": [], "may": [], "buckets": describe_buckets(server, ROOT, [])}
            server.process.kill()
        archive = arguments.release / "data.tar.xz"
        subprocess.run(["tar", "--sparse", "-cJf", archive, "-C", scratch, *disks], check=True)
    (arguments.release / "manifest.json").write_text(json.dumps(manifest, indent=1, sort_keys=True) + "\n")
    (arguments.release / "master.key").write_text(master_key + "\n")


if __name__ == "__main__":
    main()
