"""Creates the folder of a release: fills a server with three disks, kills it, and packs its directories."""

import argparse
import json
import secrets
import subprocess
import tempfile
from pathlib import Path

from store import Json, describe_buckets, serve

ROOT = {"access_key": "fixtureroot", "secret_key": "fixture-root-secret"}


def body(size: int) -> bytes:
    """Returns bytes that compress well. The period is prime, so that a misplaced cell changes the content."""
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def user(name: str, secret: str) -> Json:
    return {"id": name, "access_key": f"FIXTURE{name.upper()}", "secret_key": f"fixture-{secret}-secret"}


def provisioning(users: list[Json]) -> Json:
    buckets = [
        {"name": "two-objects", "owner": "owner", "quota": {"objects": 2}},
        {"name": "few-bytes", "owner": "owner", "quota": {"bytes": 40_000}},
    ]
    return {"user": users, "bucket": buckets}


def fill(binary: Path, directories: list[Path], master_key: str) -> Json:
    """Stores data with the commands whose rules the next format changes, and returns the manifest."""
    owner, changed, removed = user("owner", "first"), user("changed", "second"), user("removed", "first")
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        Path(file.name).write_text(json.dumps(provisioning([owner, user("changed", "first"), removed])))
        with serve(binary, directories, ROOT, master_key, "--provision", file.name) as server:
            s3 = server.client(owner)
            for key in ("one", "two"):
                s3.put_object(Bucket="two-objects", Key=key, Body=body(100))
            s3.put_object(Bucket="few-bytes", Key="all", Body=body(40_000))
        Path(file.name).write_text(json.dumps(provisioning([owner, changed, {"id": "removed", "absent": True}])))
        with serve(binary, directories, ROOT, master_key, "--provision", file.name) as server:
            buckets = describe_buckets(server, ROOT, [owner, changed])
            server.process.kill()
    may = [
        ["owner", "put_object", {"Bucket": "two-objects", "Key": "three", "Body": "3"}, "QuotaExceeded"],
        ["owner", "put_object", {"Bucket": "few-bytes", "Key": "more", "Body": "1"}, "QuotaExceeded"],
        ["changed", "list_buckets", {}, "ok"],
        ["removed", "list_buckets", {}, "InvalidAccessKeyId"],
    ]
    return {"root": ROOT, "users": [owner, changed, removed | {"suspended": True}], "may": may, "buckets": buckets}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="cairn binary of the release")
    parser.add_argument("release", type=Path, help="new folder, named after the commit of the release")
    arguments = parser.parse_args()
    arguments.release.mkdir()
    master_key, disks = secrets.token_hex(32), ["disk-1", "disk-2", "disk-3"]
    with tempfile.TemporaryDirectory(prefix="released-") as scratch:
        manifest = fill(arguments.binary, [Path(scratch, disk) for disk in disks], master_key)
        archive = arguments.release / "data.tar.xz"
        subprocess.run(["tar", "--sparse", "-cJf", archive, "-C", scratch, *disks], check=True)
    (arguments.release / "manifest.json").write_text(json.dumps(manifest, indent=1, sort_keys=True) + "\n")
    (arguments.release / "master.key").write_text(master_key + "\n")


if __name__ == "__main__":
    main()
