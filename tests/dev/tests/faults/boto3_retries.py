"""Checks how boto3 and its retries react to injected faults. Arguments: endpoint, access key, secret key."""

import io
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager

import boto3
import urllib3
from botocore.config import Config
from botocore.exceptions import ClientError, ResponseStreamingError

ENDPOINT, ACCESS_KEY, SECRET_KEY = sys.argv[1:]
CONTENT = bytes(range(256)) * 400
OBJECT = {"Bucket": "bucket", "Key": "key"}

http = urllib3.PoolManager(retries=False)
s3 = boto3.client(
    "s3",
    endpoint_url=ENDPOINT,
    region_name="us-east-1",
    aws_access_key_id=ACCESS_KEY,
    aws_secret_access_key=SECRET_KEY,
    config=Config(retries={"mode": "standard", "total_max_attempts": 3}),
)


@contextmanager
def fault(expected_hits: int, **rule: object) -> Iterator[None]:
    """Sets one rule for the duration of a block, and checks how many faults the rule has injected."""
    url = f"{ENDPOINT}/_cairn/faults"
    headers = urllib3.make_headers(basic_auth=f"{ACCESS_KEY}:{SECRET_KEY}")
    assert http.request("PUT", url, headers=headers, json={"faults": [rule]}).status == 200
    yield
    assert http.request("GET", url, headers=headers).json()["faults"][0]["hits"] == expected_hits, rule
    http.request("DELETE", url, headers=headers)


@contextmanager
def raises(kind: type[Exception], text: str) -> Iterator[None]:
    try:
        yield
    except kind as error:
        assert text in str(error), error
    else:
        sys.exit(f"expected {kind.__name__} with {text}")


def version_count(key: str) -> int:
    return len(s3.list_object_versions(Bucket="bucket", Prefix=key).get("Versions", []))


def check_retries() -> None:
    with fault(2, action="error", code="SlowDown", times=2):
        assert s3.put_object(**OBJECT, Body=CONTENT)["ResponseMetadata"]["RetryAttempts"] == 2
    with fault(3, action="error"), raises(ClientError, "ServiceUnavailable"):
        s3.put_object(**OBJECT, Body=CONTENT)
    assert version_count("key") == 1

    with fault(1, action="cut-body", after=1000, times=1):
        assert s3.put_object(**OBJECT, Body=CONTENT)["ResponseMetadata"]["RetryAttempts"] == 1
    assert version_count("key") == 2

    # Both attempts are committed, so the retry creates a second version or conflicts with the first attempt.
    with fault(1, action="lose-response", times=1):
        s3.put_object(Bucket="bucket", Key="twice", Body=CONTENT)
    assert version_count("twice") == 2
    with fault(1, action="lose-response", times=1), raises(ClientError, "PreconditionFailed"):
        s3.put_object(Bucket="bucket", Key="once", Body=CONTENT, IfNoneMatch="*")
    assert version_count("once") == 1


def check_downloads() -> None:
    # get_object leaves a broken download to its caller, whereas download_fileobj starts it again.
    with fault(1, action="cut-body", after=1000), raises(ResponseStreamingError, "1000 bytes read"):
        s3.get_object(**OBJECT)["Body"].read()
    with fault(1, action="cut-body", after=1000, times=1):
        file = io.BytesIO()
        s3.download_fileobj(**OBJECT, Fileobj=file)
    assert file.getvalue() == CONTENT


def check_form_upload() -> None:
    form = s3.generate_presigned_post("bucket", "form")
    fields = {**form["fields"], "file": ("file", CONTENT)}
    with fault(1, action="cut-body", after=1000, operation="PostObject", key="form", times=1):
        with raises(urllib3.exceptions.ProtocolError, "Connection aborted"):
            http.request("POST", form["url"], fields=fields)
        assert version_count("form") == 0
        assert http.request("POST", form["url"], fields=fields).status == 204


# Skips the pauses between retries, which would only slow down the test.
time.sleep = lambda _seconds: None
s3.create_bucket(Bucket="bucket")
s3.put_bucket_versioning(Bucket="bucket", VersioningConfiguration={"Status": "Enabled"})
check_retries()
check_downloads()
check_form_upload()
