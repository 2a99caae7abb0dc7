"""Checks of the team that docs/use/team.tf describes."""

from collections.abc import Callable

import boto3
from botocore.exceptions import ClientError

UPLOADED = {"Bucket": "reports", "Key": "incoming/today.csv"}


def is_allowed(operation: Callable, **parameters) -> bool:
    try:
        operation(**parameters)
    except ClientError as error:
        if error.response["Error"]["Code"] != "AccessDenied":
            raise
        return False
    return True


def permissions(session: boto3.Session) -> set[str]:
    s3 = session.client("s3")
    attempts = {
        "list": is_allowed(s3.list_objects_v2, Bucket="reports"),
        "read": is_allowed(s3.get_object, **UPLOADED),
        "upload": is_allowed(s3.put_object, Bucket="reports", Key="incoming/other"),
        "write": is_allowed(s3.put_object, Bucket="reports", Key="other"),
        "delete": is_allowed(s3.delete_object, Bucket="reports", Key="other"),
        "manage": is_allowed(session.client("iam").list_users),
    }
    return {name for name, allowed in attempts.items() if allowed}


def check(session_of: Callable[[str], boto3.Session]) -> None:
    """Checks that each member has exactly the access that the manual describes."""
    expected = {
        "dana": {"list", "read", "upload", "write", "delete"},
        "auditor": {"list", "read"},
        "ingest": set(),
        "uploader": {"upload"},
    }
    found = {name: permissions(session_of(name)) for name in expected}
    assert found == expected, found
    assert boto3.client("s3").get_object(**UPLOADED)["Body"].read() == b"1,2,3\n"


def delete_bucket() -> None:
    bucket = boto3.resource("s3").Bucket("reports")
    bucket.objects.delete()
    bucket.delete()


def entity_counts() -> dict[str, int]:
    summary = boto3.client("iam").get_account_summary()["SummaryMap"]
    return {kind: summary[kind] for kind in ("Users", "Groups", "Roles", "Policies", "Providers")}
