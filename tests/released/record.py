"""Creates the folder of a release: fills a server with six disks, kills it, and packs its directories."""

import argparse
import json
import secrets
import subprocess
import tempfile
from pathlib import Path

from botocore.client import BaseClient
from store import EXPIRING_BUCKET, Json, describe_buckets, serve

ROOT = {"access_key": "fixtureroot", "secret_key": "fixture-root-secret"}


def body(size: int) -> bytes:
    """Returns bytes that compress well. The period is prime, so that a misplaced cell changes the content."""
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def put_objects(s3: BaseClient, bucket: str, storage_class: str) -> None:
    """Stores tagged objects that are empty, inline, in one blob and in two parts, and an open upload."""
    options = {"StorageClass": storage_class, "Tagging": "age=old"}
    for name, size in (("empty", 0), ("inline", 1_000), ("blob", 200_000)):
        s3.put_object(Bucket=bucket, Key=f"{storage_class}/{name}", Body=body(size), **options)
    for name, sizes in (("parts", [5 << 20, 3_000]), ("open", [40_000])):
        target = {"Bucket": bucket, "Key": f"{storage_class}/{name}"}
        target["UploadId"] = s3.create_multipart_upload(**target, **options)["UploadId"]
        parts = [
            {"PartNumber": number, "ETag": s3.upload_part(**target, PartNumber=number, Body=body(size))["ETag"]}
            for number, size in enumerate(sizes, 1)
        ]
        if len(parts) > 1:
            s3.complete_multipart_upload(**target, MultipartUpload={"Parts": parts})


def put_versions(s3: BaseClient, bucket: str) -> None:
    """Stores a key with a null version, two more versions and a delete marker, and a key with only a marker."""
    s3.put_object(Bucket=bucket, Key="history", Body=body(100))
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for size in (200, 30_000):
        s3.put_object(Bucket=bucket, Key="history", Body=body(size))
    for key in ("history", "only-marker"):
        s3.delete_object(Bucket=bucket, Key=key)


def fill(binary: Path, directories: list[Path], master_key: str) -> Json:
    """Stores data with the commands whose rules the next format changes, and returns the manifest."""
    with serve(binary, directories, ROOT, master_key) as server:
        s3 = server.client(ROOT)
        s3.create_bucket(Bucket="classes")
        for storage_class in ("STANDARD", "GLACIER"):
            put_objects(s3, "classes", storage_class)
        s3.create_bucket(Bucket=EXPIRING_BUCKET)
        put_versions(s3, EXPIRING_BUCKET)
        put_objects(s3, EXPIRING_BUCKET, "STANDARD_IA")
        s3.put_object(Bucket=EXPIRING_BUCKET, Key="untagged", Body=body(30_000))
        buckets = describe_buckets(server, ROOT, [])
        server.process.kill()
    return {"root": ROOT, "users": [], "may": [], "buckets": buckets}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="cairn binary of the release")
    parser.add_argument("release", type=Path, help="new folder, named after the commit of the release")
    arguments = parser.parse_args()
    arguments.release.mkdir()
    master_key, disks = secrets.token_hex(32), [f"disk-{number}" for number in range(1, 7)]
    with tempfile.TemporaryDirectory(prefix="released-") as scratch:
        manifest = fill(arguments.binary, [Path(scratch, disk) for disk in disks], master_key)
        archive = arguments.release / "data.tar.xz"
        subprocess.run(["tar", "--sparse", "-cJf", archive, "-C", scratch, *disks], check=True)
    (arguments.release / "manifest.json").write_text(json.dumps(manifest, indent=1, sort_keys=True) + "\n")
    (arguments.release / "master.key").write_text(master_key + "\n")


if __name__ == "__main__":
    main()
