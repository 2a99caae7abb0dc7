"""Creates the folder of a release: fills a server with three disks, kills it, and packs its directories."""

import argparse
import json
import secrets
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "harness"))

from botocore.client import BaseClient
from store import HISTORY_BUCKET, Json, Server, answer, callers, describe_buckets, describe_identities

ROOT = {"access_key": "fixtureroot", "secret_key": "fixture-root-secret"}
ACCOUNT = {"id": "111122223333", "access_key": "FIXTUREACCOUNT", "secret_key": "fixture-account-secret"}
ACCOUNT_BUCKET = "reports"
# Keys in the account's bucket. Each is named after the policy that decides about it.
KEYS = ["inline", "group", "managed", "old-version", "outside-boundary", "role"]


def body(size: int) -> bytes:
    """Returns bytes that compress well. The period is prime, so that a misplaced cell changes the content."""
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def put_history(s3: BaseClient) -> None:
    """Stores a key with a null version, an inline one, a delete marker, a blob, parts and an open upload."""
    target = {"Bucket": HISTORY_BUCKET, "Key": "key"}
    s3.create_bucket(Bucket=HISTORY_BUCKET)
    s3.put_object(**target, Body=body(10))
    s3.put_bucket_versioning(Bucket=HISTORY_BUCKET, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object(**target, Body=body(1_000), Tagging="kind=inline")
    s3.delete_object(**target)
    s3.put_object(**target, Body=body(70_000), Metadata={"kind": "blob"})
    for is_open in (False, True):
        upload = target | {"UploadId": s3.create_multipart_upload(**target)["UploadId"]}
        etag = s3.upload_part(**upload, PartNumber=1, Body=body(17_000 + is_open))["ETag"]
        if not is_open:
            s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})


def policy(**statement: object) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow"} | statement]})


def reading(*keys: str) -> str:
    return policy(Action="s3:GetObject", Resource=[f"arn:aws:s3:::{ACCOUNT_BUCKET}/{key}" for key in keys])


def put_identities(iam: BaseClient) -> list[Json]:
    """Stores users, a group, policies and a role. Returns the callers that they define."""
    keys = {}
    for name in ("alice", "bounded", "inactive"):
        iam.create_user(UserName=name, Path="/staff/", Tags=[{"Key": "team", "Value": "web"}])
        iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=reading("inline", "outside-boundary"))
        key = iam.create_access_key(UserName=name)["AccessKey"]
        keys[name] = {"id": name, "access_key": key["AccessKeyId"], "secret_key": key["SecretAccessKey"]}
    iam.update_access_key(UserName="inactive", AccessKeyId=keys["inactive"]["access_key"], Status="Inactive")
    iam.create_group(GroupName="readers")
    iam.put_group_policy(GroupName="readers", PolicyName="shared", PolicyDocument=reading("group"))
    iam.add_user_to_group(GroupName="readers", UserName="alice")
    managed = iam.create_policy(PolicyName="managed", PolicyDocument=reading("old-version"))["Policy"]["Arn"]
    iam.create_policy_version(PolicyArn=managed, PolicyDocument=reading("managed"), SetAsDefault=True)
    iam.attach_user_policy(UserName="alice", PolicyArn=managed)
    boundary = iam.create_policy(PolicyName="boundary", PolicyDocument=reading("inline"))["Policy"]["Arn"]
    iam.put_user_permissions_boundary(UserName="bounded", PermissionsBoundary=boundary)
    trust = policy(Action="sts:AssumeRole", Principal={"AWS": iam.get_user(UserName="alice")["User"]["Arn"]})
    role = iam.create_role(RoleName="auditor", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.put_role_policy(RoleName="auditor", PolicyName="audit", PolicyDocument=reading("role"))
    return [*keys.values(), keys["alice"] | {"id": "auditor", "role": role}]


def decisions(server: Server, manifest: Json) -> list[list[object]]:
    """Returns the results of each caller's reads, and of a write above the account's quota."""
    calls = [("get_object", {"Bucket": ACCOUNT_BUCKET, "Key": key}) for key in KEYS]
    calls += [("put_object", {"Bucket": ACCOUNT_BUCKET, "Key": "more"})]
    return [
        [name, call, arguments, answer(getattr(s3, call), **arguments).get("error", "ok")]
        for name, s3 in callers(server, manifest).items()
        for call, arguments in calls
    ]


def fill(binary: Path, directories: list[Path], master_key: str) -> Json:
    """Stores data with the commands whose rules the next format changes, and returns the manifest."""
    provisioning = directories[0].with_name("provisioning.json")
    provisioning.write_text(json.dumps({"accounts": [ACCOUNT | {"quota": {"objects": len(KEYS)}}]}))
    manifest: Json = {"root": ROOT, "users": [], "accounts": [ACCOUNT]}
    server = Server(binary, provisioning.parent, directories, ROOT, master_key)
    server.arguments += ["--provision", provisioning]
    with server:
        put_history(server.client(ROOT))
        s3 = server.client(ACCOUNT)
        s3.create_bucket(Bucket=ACCOUNT_BUCKET)
        for key in KEYS:
            s3.put_object(Bucket=ACCOUNT_BUCKET, Key=key, Body=body(10))
        manifest["iam_callers"] = put_identities(server.client(ACCOUNT, "iam"))
        manifest["may"] = decisions(server, manifest)
        manifest["identities"] = describe_identities(server, manifest)
        manifest["buckets"] = describe_buckets(server, manifest)
    return manifest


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
