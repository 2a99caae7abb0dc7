"""Objects of every stored form, which one machine writes and another reads."""

import hashlib
import io
import random

from boto3.s3.transfer import TransferConfig
from botocore.client import BaseClient
from store import CUSTOMER_KEY

BUCKET = "objects"
MIB = 1024 * 1024
# Odd, so that the kernels also process the bytes after the last whole vector.
SIZES = {"inline": 1001, "small": 70_001, "large": MIB + 70_001}
ENCRYPTIONS = {
    "plain": {},
    "sse-s3": {"ServerSideEncryption": "AES256"},
    "sse-kms": {"ServerSideEncryption": "aws:kms"},
    "sse-c": CUSTOMER_KEY,
}
CHECKSUMS = ("CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256", "SHA512", "MD5", "XXHASH64", "XXHASH3", "XXHASH128")
# Variables of a server that stores the plain objects without encryption.
VARIABLES = {"CAIRN_ENCRYPTION_ENABLED": "false"}

BODIES = {f"{form}/{name}": random.Random(form + name).randbytes(SIZES[form]) for form in SIZES for name in ENCRYPTIONS}
MULTIPART = random.Random(0).randbytes(5 * MIB + 70_001)


def write(s3: BaseClient) -> None:
    s3.create_bucket(Bucket=BUCKET)
    for key, body in BODIES.items():
        stored = s3.put_object(Bucket=BUCKET, Key=key, Body=body, **ENCRYPTIONS[key.split("/")[1]])
        if key.endswith("plain"):
            assert "ServerSideEncryption" not in stored, f"{key} is encrypted"
            assert stored["ETag"].strip('"') == hashlib.md5(body).hexdigest(), f"{key} has a wrong ETag"
    parts = TransferConfig(multipart_threshold=5 * MIB, multipart_chunksize=5 * MIB)
    s3.upload_fileobj(io.BytesIO(MULTIPART), BUCKET, "multipart", Config=parts)
    for algorithm in CHECKSUMS:
        copy_with_checksum(s3, algorithm, algorithm)


def verify(s3: BaseClient) -> None:
    """Reads all objects, and compares the stored checksums with those that this server computes."""
    for key, body in (BODIES | {"multipart": MULTIPART}).items():
        read = s3.get_object(Bucket=BUCKET, Key=key, **(CUSTOMER_KEY if key.endswith("sse-c") else {}))
        assert read["Body"].read() == body, f"{key} has other content"
    for algorithm in CHECKSUMS:
        stored = s3.head_object(Bucket=BUCKET, Key=algorithm, ChecksumMode="ENABLED")[f"Checksum{algorithm}"]
        assert copy_with_checksum(s3, "copy", algorithm) == stored, f"{algorithm} differs"


def copy_with_checksum(s3: BaseClient, key: str, algorithm: str) -> str:
    copy = s3.copy_object(Bucket=BUCKET, Key=key, CopySource=f"{BUCKET}/small/plain", ChecksumAlgorithm=algorithm)
    return copy["CopyObjectResult"][f"Checksum{algorithm}"]
