"""Creates the folder of a release: fills a server with six disks, kills it, and packs its directories."""

import argparse
import json
import secrets
import subprocess
import tempfile
from pathlib import Path

from botocore.client import BaseClient
from store import Json, describe_buckets, serve

ROOT = {"access_key": "fixtureroot", "secret_key": "fixture-root-secret"}
BUCKET = "blobs"


def body(size: int) -> bytes:
    """Returns bytes that compress well. The period is prime, so that a misplaced cell changes the content."""
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def put_objects(s3: BaseClient, prefix: str) -> None:
    """Stores one object with one blob, one with two parts, and an open upload."""
    s3.put_object(Bucket=BUCKET, Key=f"{prefix}/plain", Body=body(100_000))
    for key, sizes in ((f"{prefix}/parts", [5 << 20, 30_000]), (f"{prefix}/open", [40_000])):
        target = {"Bucket": BUCKET, "Key": key}
        target["UploadId"] = s3.create_multipart_upload(**target)["UploadId"]
        parts = [
            {"PartNumber": number, "ETag": s3.upload_part(**target, PartNumber=number, Body=body(size))["ETag"]}
            for number, size in enumerate(sizes, 1)
        ]
        if len(parts) > 1:
            s3.complete_multipart_upload(**target, MultipartUpload={"Parts": parts})


def fill(binary: Path, directories: list[Path], master_key: str) -> Json:
    """Stores data with the commands whose rules the next format changes, and returns the manifest."""
    with serve(binary, directories, ROOT, master_key, "--profile", "2+1") as server:
        server.client(ROOT).create_bucket(Bucket=BUCKET)
        put_objects(server.client(ROOT), "earlier-pool")
    for prefix, absent in (("whole", 0), ("degraded", 1), ("fallback", 2)):
        present = directories[: len(directories) - absent]
        with serve(binary, present, ROOT, master_key, "--profile", "4+2") as server:
            put_objects(server.client(ROOT), prefix)
    with serve(binary, directories, ROOT, master_key) as server:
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
