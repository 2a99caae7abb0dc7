"""Creates the folder of a release: fills a cluster, backs it up, kills it, and packs its directories."""

import argparse
import hashlib
import json
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "harness"))

from botocore.client import BaseClient
from store import Cluster, Json, describe_buckets

ROOT = {"access_key": "fixtureroot", "secret_key": "fixture-root-secret"}
LAYOUT = ["--meta=1", "--storage=3", "--gateways=1", "--profile=2+1", "--no-tls"]
ARCHIVED = ["meta-1", "storage-1", "storage-2", "storage-3", "master.key", "backup"]
BUCKET = "shared"

# The source has a part of the smallest size, and a short last one.
PART_END = 5 * 2**20
SOURCE_END = PART_END + 100_000
OTHER_END = PART_END + 40_000
# Ranges of the source by part number, for each upload that copies it.
SAME_PARTS = {1: slice(0, PART_END), 2: slice(PART_END, SOURCE_END)}
OTHER_PARTS = {1: slice(0, OTHER_END), 2: slice(OTHER_END, SOURCE_END)}
COMPLETED_COPIES = {
    "same-parts": SAME_PARTS,
    "other-parts": OTHER_PARTS,
    "skipped-number": {1: OTHER_PARTS[1], 3: OTHER_PARTS[2]},
}
OPEN_COPIES = {
    "open-same-parts": SAME_PARTS,
    "open-other-parts": OTHER_PARTS,
    "open-beginning": {1: OTHER_PARTS[1]},
    "open-mixed": {1: SAME_PARTS[1], 2: OTHER_PARTS[2]},
}


def body(size: int) -> bytes:
    """Returns bytes that compress well. The period is prime, so that a misplaced cell changes the content."""
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def begin(s3: BaseClient, key: str) -> Json:
    return {"Bucket": BUCKET, "Key": key, "UploadId": s3.create_multipart_upload(Bucket=BUCKET, Key=key)["UploadId"]}


def complete(s3: BaseClient, upload: Json) -> Json:
    parts = [{"PartNumber": part["PartNumber"], "ETag": part["ETag"]} for part in s3.list_parts(**upload)["Parts"]]
    return s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def copy_parts(s3: BaseClient, key: str, parts: dict[int, slice]) -> Json:
    upload = begin(s3, key)
    for number, part in parts.items():
        source = {"CopySource": f"{BUCKET}/source", "CopySourceRange": f"bytes={part.start}-{part.stop - 1}"}
        s3.upload_part_copy(**upload, **source, PartNumber=number)
    return upload


def put_shared_parts(s3: BaseClient) -> dict[str, str]:
    """Stores objects and open uploads that share a deleted source. Returns the MD5 of each upload's parts."""
    content = body(SOURCE_END)
    s3.create_bucket(Bucket=BUCKET)
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    source = begin(s3, "source")
    for number, part in SAME_PARTS.items():
        s3.upload_part(**source, PartNumber=number, Body=content[part])
    source_version = complete(s3, source)["VersionId"]
    for key, parts in COMPLETED_COPIES.items():
        complete(s3, copy_parts(s3, key, parts))
    md5_by_upload = {}
    for key, parts in OPEN_COPIES.items():
        copied = b"".join(content[part] for part in parts.values())
        md5_by_upload[copy_parts(s3, key, parts)["UploadId"]] = hashlib.md5(copied).hexdigest()
    s3.delete_object(Bucket=BUCKET, Key="source", VersionId=source_version)
    return md5_by_upload


def fill(cluster: Cluster) -> Json:
    """Stores data with the commands whose rules the next format changes, and returns the manifest."""
    manifest: Json = {"root": ROOT, "users": [], "may": [], "backup": "backup"}
    manifest["cluster"] = {"layout": LAYOUT, "master_key_file": "master.key"}
    s3 = cluster.client(ROOT)
    manifest["completed"] = put_shared_parts(s3)
    for size in (100, 70_000):
        s3.put_object(Bucket=BUCKET, Key="small", Body=body(size))
    manifest["buckets"] = describe_buckets(cluster, manifest)
    return manifest


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="cairn binary of the release")
    parser.add_argument("release", type=Path, help="new folder, named after the commit of the release")
    arguments = parser.parse_args()
    arguments.release.mkdir()
    with tempfile.TemporaryDirectory(prefix="released-") as scratch:
        backup = Path(scratch, "backup")
        backup.mkdir()
        with Cluster(arguments.binary, Path(scratch), [*LAYOUT, f"--set=backup.destination={backup}"], ROOT) as cluster:
            manifest = fill(cluster)
            cluster.run("admin", "backup", "now", "--wait").check_returncode()
        archive = arguments.release / "data.tar.xz"
        subprocess.run(["tar", "--sparse", "-cJf", archive, "-C", scratch, *ARCHIVED], check=True)
    (arguments.release / "manifest.json").write_text(json.dumps(manifest, indent=1, sort_keys=True) + "\n")


if __name__ == "__main__":
    main()
