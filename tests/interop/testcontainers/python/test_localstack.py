"""The LocalStack module of testcontainers for Python, with Cairn's image."""

import os

import pytest
from testcontainers.community.localstack import LocalStackContainer


@pytest.mark.parametrize("names_services", [False, True])
def test_object_is_written_and_read(names_services: bool) -> None:
    container = LocalStackContainer(image=os.environ["CAIRN_IMAGE_NAME"])
    if names_services:
        container.with_services("s3")
    with container:
        s3 = container.get_client("s3")
        s3.create_bucket(Bucket="notes", CreateBucketConfiguration={"LocationConstraint": container.region_name})
        assert s3.get_bucket_location(Bucket="notes")["LocationConstraint"] == container.region_name
        s3.put_object(Bucket="notes", Key="today.txt", Body=b"sunny")
        assert s3.get_object(Bucket="notes", Key="today.txt")["Body"].read() == b"sunny"
