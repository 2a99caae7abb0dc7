"""Administrators whose policies have MinIO's `admin:` actions, and none of IAM."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from botocore.exceptions import ClientError
from servers import DevServer, Person, unique
from visitor import Visitor

POLICY_ARN = "arn:aws:iam::000000000000:policy/"


@pytest.fixture(scope="module")
def server() -> Iterator[DevServer]:
    with (
        TemporaryDirectory(prefix="cairn-console-") as directory,
        DevServer(Path(directory), env={"CAIRN_S3_MINIO_API": "on"}) as server,
    ):
        yield server


def allow(*actions: str) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": actions, "Resource": "*"}


def post(visitor: Visitor, target: str, **form: str) -> int:
    return visitor.send("POST", target, form).status


def add_person(visitor: Visitor, **form: str) -> Person:
    reply = visitor.send("POST", "add-person", {"name": (name := unique("dana")), **form})
    assert reply.status == 200, reply.text
    [secret] = re.findall(r"Secret key.*?<code>(\w+)</code>", reply.text)
    return Person(name, name, secret)


def test_administrator_manages_people_policies_keys_and_quotas(server: DevServer) -> None:
    server.client("s3").create_bucket(Bucket="office")
    admin = Visitor(server, server.iam_user([allow("admin:*", "s3:*")]))
    dana = add_person(admin, bucket="office", folder="hr", level="write")
    s3 = server.client("s3", dana)
    s3.put_object(Bucket="office", Key="hr/a")
    user = f"?kind=user&name={dana.name}"
    assert dana.name in admin.get("people").text
    assert "office/hr/" in admin.get(f"identity{user}").text
    assert post(admin, "add-person", name=dana.name) == 409
    assert post(admin, "add-person", name="half-made", bucket="missing") in (400, 404)
    assert "half-made" not in admin.get("people").text

    # MinIO's dialect needs no resource for an action of administration.
    statements = [
        {"Effect": "Allow", "Action": "admin:ListUsers"},
        allow("s3:ListBucket") | {"Resource": "arn:aws:s3:::*"},
    ]
    document = json.dumps({"Version": "2012-10-17", "Statement": statements})
    for status in (303, 409):
        assert post(admin, "policy?kind=policy", name="listing", document=document, save="on") == status
    assert post(admin, "create-group", name="staff") == 303
    assert post(admin, "attach-policy?kind=group&name=staff", item=f"{POLICY_ARN}listing") == 303
    assert post(admin, f"add-member{user}", item="staff") == 303
    s3.list_objects_v2(Bucket="office")
    assert "staff" in admin.get(f"policy?kind=policy&name={POLICY_ARN}listing").text
    assert "Policy listing of the group staff" in admin.get("access?bucket=office").text
    assert post(admin, "remove-member?kind=group&name=staff", item="") == 400
    assert dana.name in admin.get("identity?kind=group&name=staff").text

    own = Visitor(server, dana)
    assert post(own, "create-key", label="laptop") == 200
    assert "laptop" in own.get("my-keys").text
    assert dana.name in own.get("people").text
    assert post(own, "create-group", name="mine") == 403

    quota = "settings?bucket=office&section=quota"
    base = re.findall(r'name="base" value="(\w*)"', admin.get(quota).text)[0]
    for limits, status in (('{"objects": 1}', 403), ('{"bytes": 1000}', 303)):
        assert post(admin, quota, document=limits, step="save", base=base) == status
    with pytest.raises(ClientError, match="Quota"):
        s3.put_object(Bucket="office", Key="hr/b", Body=bytes(2_000))

    assert post(admin, f"revoke-access{user}") == 303
    with pytest.raises(ClientError):
        s3.list_objects_v2(Bucket="office")
    assert post(admin, f"restore-access{user}") == 303
    s3.list_objects_v2(Bucket="office")
    assert post(admin, f"delete-identity{user}") == 303
    assert not own.is_signed_in()


def test_limits_of_the_admin_api_hold(server: DevServer) -> None:
    server.client("s3").create_bucket(Bucket="vault")
    denial = allow("iam:AttachUserPolicy") | {"Effect": "Deny"}
    admin = Visitor(server, server.iam_user([allow("admin:*", "s3:GetBucketPolicy"), denial]))
    native = server.iam_user()
    for route in ("revoke-access", "delete-identity"):
        assert post(admin, f"{route}?kind=user&name={native.name}") == 403, route
    assert "Lock out" not in admin.get(f"identity?kind=user&name={native.name}").text
    assert post(admin, "give-access?bucket=vault", name=add_person(admin).name) == 403
    assert post(admin, "policy?kind=user&name=" + native.name, name="own", document="{}", save="on") == 403
    assert admin.get("cluster").status == 403
