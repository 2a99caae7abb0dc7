"""Roles and checks that the rounds of identity providers share."""

import json
import os
from collections.abc import Callable
from pathlib import Path

import boto3
from botocore.exceptions import ClientError
from bucket import ACCESS_KEY, ENDPOINT, REGION, SECRET_KEY
from minio.error import S3Error

iam = boto3.Session(ACCESS_KEY, SECRET_KEY, region_name=REGION).client("iam", endpoint_url=ENDPOINT)


def allow(**statement) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow"} | statement]})


def create_role(name: str, trust: str, permissions: str) -> str:
    role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]
    iam.put_role_policy(RoleName=name, PolicyName="objects", PolicyDocument=permissions)
    return role["Arn"]


def error_of(call: Callable, *arguments, **named) -> str | None:
    """Returns the error code of a call of boto3 or minio-py."""
    try:
        call(*arguments, **named)
    except ClientError as error:
        return error.response["Error"]["Code"]
    except S3Error as error:
        return error.code
    return None


def assert_not_logged(*secrets: str) -> None:
    log = Path(os.environ["SERVER_LOG"]).read_text()
    assert not [secret for secret in secrets if secret in log]
