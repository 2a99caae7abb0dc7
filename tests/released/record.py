"""Creates the folder of a release: fills a server with three disks, kills it, and packs its directories."""

import argparse
import json
import secrets
import subprocess
import tempfile
from pathlib import Path

from botocore.client import BaseClient
from store import RULES_BUCKET, Json, Server, answer, describe_buckets, serve

ROOT = {"access_key": "fixtureroot", "secret_key": "fixture-root-secret"}
USERS = [
    {"id": name, "access_key": f"FIXTURE{name.upper()}", "secret_key": f"fixture-{name}-secret"} | fields
    for name, fields in {
        "owner": {},
        "bob": {"display_name": "Robert"},
        "carol": {"tenant": "research"},
        "dave": {"tenant": "123456789012"},
        "210987654321": {},
    }.items()
]
# Ways in which a bucket policy selects callers. Each decides about one object.
SELECTORS = {
    "user": {"Principal": {"AWS": "arn:aws:iam:::user/bob"}},
    "canonical": {"Principal": {"CanonicalUser": "210987654321"}},
    "tenant": {"Principal": {"AWS": "arn:aws:iam::research:root"}},
    "tenant-user": {"Principal": {"AWS": "arn:aws:iam::research:user/carol"}},
    "numeric-tenant": {"Principal": {"AWS": "arn:aws:iam::123456789012:root"}},
} | {
    key: {"Principal": "*", "Condition": {"StringEquals": {f"aws:{key}": value}}}
    for key, value in {
        "PrincipalArn": "arn:aws:iam:::user/bob",
        "PrincipalAccount": "carol",
        "PrincipalType": "Account",
        "userid": "dave",
        "username": "Robert",
    }.items()
}


def body(size: int) -> bytes:
    """Returns bytes that compress well. The period is prime, so that a misplaced cell changes the content."""
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def put_objects(s3: BaseClient, bucket: str, encryption: str) -> None:
    """Stores encrypted objects that are empty, inline, in a blob and in a part, and an open upload."""
    options = {"ServerSideEncryption": encryption}
    for name, size in (("empty", 0), ("inline", 1_000), ("blob", 70_000)):
        s3.put_object(Bucket=bucket, Key=f"{encryption}/{name}", Body=body(size), **options)
    for name in ("part", "open"):
        target = {"Bucket": bucket, "Key": f"{encryption}/{name}"}
        target["UploadId"] = s3.create_multipart_upload(**target, **options)["UploadId"]
        part = {"PartNumber": 1, "ETag": s3.upload_part(**target, PartNumber=1, Body=body(17_000))["ETag"]}
        if name != "open":
            s3.complete_multipart_upload(**target, MultipartUpload={"Parts": [part]})


def put_rules(s3: BaseClient) -> None:
    """Stores lifecycle rules, and two objects that are scheduled for a distant date."""
    tagged = {"ID": "tagged", "Filter": {"Tag": {"Key": "age", "Value": "old"}}, "Expiration": {"Days": 1}}
    distant = {"ID": "distant", "Filter": {}, "Expiration": {"Date": "2200-01-01T00:00:00Z"}}
    rules = [rule | {"Status": "Enabled"} for rule in (tagged, distant)]
    s3.create_bucket(Bucket=RULES_BUCKET)
    s3.put_bucket_lifecycle_configuration(Bucket=RULES_BUCKET, LifecycleConfiguration={"Rules": rules})
    for key in ("to-tag", "untagged"):
        s3.put_object(Bucket=RULES_BUCKET, Key=key, Body=body(100))


def put_policy(s3: BaseClient, bucket: str) -> None:
    """Stores an object for each of `SELECTORS`, and a policy that lets the selected callers read it."""
    for key in SELECTORS:
        s3.put_object(Bucket=bucket, Key=key, Body=body(10))
    statements = [
        {"Effect": "Allow", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/{key}"} | selector
        for key, selector in SELECTORS.items()
    ]
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))


def decisions(server: Server, bucket: str) -> list[list[object]]:
    """Returns the results of each user's reads, and of a write above the quota."""
    calls = [("get_object", {"Bucket": bucket, "Key": key}) for key in SELECTORS]
    calls += [("put_object", {"Bucket": bucket, "Key": "more"}), ("list_objects_v2", {"Bucket": RULES_BUCKET})]
    return [
        [user["id"], call, arguments, answer(getattr(server.client(user), call), **arguments).get("error", "ok")]
        for user in USERS
        for call, arguments in calls
    ]


def fill(binary: Path, directories: list[Path], master_key: str) -> Json:
    """Stores data with the commands whose rules the next format changes, and returns the manifest."""
    shared = {"name": "shared", "owner": "owner", "quota": {"objects": len(SELECTORS)}}
    provisioning = directories[0].with_name("provisioning.json")
    provisioning.write_text(json.dumps({"user": USERS, "bucket": [shared]}))
    with serve(binary, directories, ROOT, master_key, "--provision", str(provisioning)) as server:
        s3 = server.client(ROOT)
        s3.create_bucket(Bucket="sealed")
        for encryption in ("AES256", "aws:kms"):
            put_objects(s3, "sealed", encryption)
        put_rules(s3)
        put_policy(server.client(USERS[0]), "shared")
        may, buckets = decisions(server, "shared"), describe_buckets(server, ROOT, USERS)
        server.process.kill()
    return {"root": ROOT, "users": USERS, "may": may, "buckets": buckets}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="cairn binary of the release")
    parser.add_argument("release", type=Path, help="new folder, named after the commit of the release")
    arguments = parser.parse_args()
    arguments.release.mkdir()
    master_key, disks = secrets.token_hex(32), [f"disk-{number}" for number in range(1, 4)]
    with tempfile.TemporaryDirectory(prefix="released-") as scratch:
        manifest = fill(arguments.binary, [Path(scratch, disk) for disk in disks], master_key)
        archive = arguments.release / "data.tar.xz"
        subprocess.run(["tar", "--sparse", "-cJf", archive, "-C", scratch, *disks], check=True)
    (arguments.release / "manifest.json").write_text(json.dumps(manifest, indent=1, sort_keys=True) + "\n")
    (arguments.release / "master.key").write_text(master_key + "\n")


if __name__ == "__main__":
    main()
