"""Settings of a workload, and access to its bucket with boto3 for clients that cannot create or inspect one."""

import os

import boto3

BUCKET = os.environ["BUCKET"]
ENDPOINT = os.environ["ENDPOINT"]
REGION = os.environ["REGION"]
ACCESS_KEY = os.environ["ACCESS_KEY"]
SECRET_KEY = os.environ["SECRET_KEY"]

s3 = boto3.client(
    "s3", endpoint_url=ENDPOINT, region_name=REGION, aws_access_key_id=ACCESS_KEY, aws_secret_access_key=SECRET_KEY
)


def list_keys(prefix: str) -> list[str]:
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=prefix)
    return [entry["Key"] for page in pages for entry in page.get("Contents", [])]


def count_parts(key: str) -> int:
    return s3.head_object(Bucket=BUCKET, Key=key, PartNumber=1).get("PartsCount", 1)
