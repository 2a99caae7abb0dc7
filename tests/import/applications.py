"""Fills a source as applications do: through boto3 and rclone with their default settings."""

import gzip
import io
import json
import random
from pathlib import Path

import boto3
import sources
from botocore.config import Config
from client import MIB, Client, checksum, in_parallel
from loopback import HTTP

BUCKET = "applications"
# Arguments of the calls `put_bucket_NAME`.
SETTINGS = {
    "cors": {
        "CORSConfiguration": {
            "CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["https://example.com"], "MaxAgeSeconds": 60}]
        }
    },
    "lifecycle_configuration": {
        "LifecycleConfiguration": {
            "Rules": [{"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 30}}]
        }
    },
    "tagging": {"Tagging": {"TagSet": [{"Key": "team", "Value": "web"}]}},
    "website": {"WebsiteConfiguration": {"IndexDocument": {"Suffix": "index.html"}}},
    "policy": {
        "Policy": json.dumps(
            {
                "Version": "2012-10-17",
                "Statement": [
                    {
                        "Effect": "Allow",
                        "Principal": {"AWS": ["*"]},
                        "Action": ["s3:GetObject"],
                        "Resource": [f"arn:aws:s3:::{BUCKET}/site/*"],
                    }
                ],
            }
        )
    },
}


def sdk(server: Client, **settings):
    return boto3.client(
        "s3",
        endpoint_url=server.url,
        region_name=server.region,
        aws_access_key_id=server.access_key,
        aws_secret_access_key=server.secret_key,
        config=Config(**settings),
    )


def add_md5(request, **_) -> None:
    request.headers["Content-MD5"] = checksum("md5", request.body)


def rclone(server: Client, line: str) -> None:
    settings = {"type": "s3", "provider": "Other", "endpoint": server.url, "region": server.region}
    settings |= {"access_key_id": server.access_key, "secret_access_key": server.secret_key}
    variables = {f"RCLONE_CONFIG_OLD_{name.upper()}": value for name, value in settings.items()}
    sources.call([sources.RCLONE, "--config=/dev/null", *line.split()], variables)


def fill(source: Client, small_objects: int, settings: list[str], odd_keys: list[str]) -> None:
    """Creates BUCKET, with these of SETTINGS."""
    current, earlier = sdk(source), sdk(source, request_checksum_calculation="when_required")
    rng = random.Random(0)
    current.create_bucket(Bucket=BUCKET)
    # Before 2025, boto3 sent no checksums.
    for folder, s3 in (("current", current), ("earlier", earlier)):
        for name, size in (("empty", 0), ("small", 1000), ("parts", 9 * MIB)):
            key = f"{folder}/{name}"
            s3.upload_fileobj(io.BytesIO(rng.randbytes(size)), BUCKET, key, {"Metadata": {"origin": "boto3"}})
            s3.copy_object(Bucket=BUCKET, Key=f"{key}-copy", CopySource=f"{BUCKET}/{key}")
        s3.copy({"Bucket": BUCKET, "Key": key}, BUCKET, f"{key}-copied-in-parts")
    for algorithm in ("SHA1", "SHA256"):
        body = io.BytesIO(rng.randbytes(9 * MIB))
        current.upload_fileobj(body, BUCKET, f"checksums/{algorithm}", {"ChecksumAlgorithm": algorithm})
    source.put_parts(f"{BUCKET}/one-part", {1: b"only"})
    source.put_parts(f"{BUCKET}/one-part-with-checksum", {1: b"only"}, algorithm="crc32")
    headers = {"ContentEncoding": "gzip", "ContentType": "text/html", "CacheControl": "max-age=60"}
    current.put_object(Bucket=BUCKET, Key="site/index.html", Body=gzip.compress(b"<p>text" * 500), **headers)
    for key in odd_keys:
        current.put_object(Bucket=BUCKET, Key=key, Body=b"" if key.endswith("/") else key.encode())
    # Pages of listings end at keys that change if they are decoded once too often or too seldom.
    in_parallel(lambda number: source.ok("PUT", f"{BUCKET}/many/a+b %41 é{number}", b"body"), range(small_objects))
    current.create_multipart_upload(Bucket=BUCKET, Key="unfinished")
    Path("file").write_bytes(rng.randbytes(11 * MIB))
    rclone(source, f"copyto file old:{BUCKET}/rclone/whole")
    rclone(source, f"copyto file old:{BUCKET}/rclone/parts --s3-upload-cutoff=5M")
    rclone(source, f"moveto old:{BUCKET}/checksums/SHA1 old:{BUCKET}/rclone/moved")
    # Older servers reject some settings without this header, which boto3 no longer sends.
    earlier.meta.events.register("before-sign.s3", add_md5)
    for name in settings:
        getattr(earlier, f"put_bucket_{name}")(Bucket=BUCKET, **SETTINGS[name])


def check(copy: Client, settings: list[str]) -> None:
    """Checks that the settings have arrived, and that boto3 accepts each download."""
    s3 = sdk(copy)
    for name in settings:
        if name == "policy":
            assert HTTP.open(f"{copy.url}/{BUCKET}/site/index.html").status == 200
            continue
        stored = getattr(s3, f"get_bucket_{name}")(Bucket=BUCKET)
        (document,) = SETTINGS[name].values()
        assert {field: stored.get(field) for field in document} == document, stored
    for key in copy.history(BUCKET):
        if not key.startswith("many/"):
            s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()
