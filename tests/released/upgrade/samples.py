"""Objects of many kinds, and everything that a gateway reports about them."""

import random
from datetime import UTC, datetime, timedelta
from typing import Any

MIB = 1024 * 1024
CHECKSUMS = ("CRC32", "SHA1", "SHA256")
# Fields of a GetObject response that must be the same from all gateways and releases.
FIELDS = (
    *("CacheControl", "ContentEncoding", "ContentType", "ETag", "LastModified", "Metadata", "VersionId"),
    *("ObjectLockLegalHoldStatus", "ObjectLockMode", "ObjectLockRetainUntilDate"),
    *(f"Checksum{name}" for name in CHECKSUMS),
)


class Samples:
    """Versioned bucket with Object Lock, which the constructor creates and fills through `s3`."""

    def __init__(self, s3: Any, bucket: str) -> None:
        self.bucket = bucket
        # Content by key and version id.
        self.bodies: dict[tuple[str, str], bytes] = {}
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
        s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "team", "Value": "storage"}]})
        rule = {"AllowedMethods": ["GET"], "AllowedOrigins": ["https://example.com"]}
        s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
        self.put_objects(s3)
        self.put_upload(s3)
        self.description = self.describe(s3)

    def put(self, s3: Any, key: str, size: int, **options: Any) -> bytes:
        body = random.randbytes(size)
        self.bodies[key, s3.put_object(Bucket=self.bucket, Key=key, Body=body, **options)["VersionId"]] = body
        return body

    def put_objects(self, s3: Any) -> None:
        for key, size in (("empty", 0), ("inline", 1000), ("ünï/cöde +&?", 20_000), ("stripes", 3 * MIB)):
            self.put(s3, key, size)
        for name in CHECKSUMS:
            self.put(s3, name, 30_000, ChecksumAlgorithm=name)
        headers = {"ContentType": "text/x-test", "CacheControl": "no-cache", "ContentEncoding": "gzip"}
        source = self.put(s3, "headers", 30_000, Metadata={"colour": "blue"}, Tagging="a=1&b=2", **headers)
        copy = s3.copy_object(Bucket=self.bucket, Key="copy", CopySource={"Bucket": self.bucket, "Key": "headers"})
        self.bodies["copy", copy["VersionId"]] = source
        # Before format 9 is active, a new gateway must copy the bytes instead of sharing them.
        body = self.put(s3, "original", MIB, ChecksumAlgorithm="CRC32")
        copy = s3.copy_object(Bucket=self.bucket, Key="shared", CopySource={"Bucket": self.bucket, "Key": "original"})
        self.bodies["shared", copy["VersionId"]] = body
        until = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
        lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": until, "ObjectLockLegalHoldStatus": "ON"}
        self.put(s3, "locked", 100, **lock)
        self.put(s3, "versions", 100, IfNoneMatch="*")
        self.put(s3, "versions", 30_000)
        s3.delete_object(Bucket=self.bucket, Key="versions")

    def put_upload(self, s3: Any) -> None:
        """Stores a multipart object, and leaves a second upload open."""
        upload, parts, body = self.upload(s3, "parts", (5 * MIB, 1000))
        completed = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        self.bodies["parts", completed["VersionId"]] = body
        # Before format 10 is active, a new gateway must copy the bytes of a part instead of sharing them.
        target = {"Bucket": self.bucket, "Key": "last part"}
        target["UploadId"] = s3.create_multipart_upload(**target)["UploadId"]
        source = {"CopySource": f"{self.bucket}/parts", "CopySourceRange": f"bytes={5 * MIB}-{len(body) - 1}"}
        etag = s3.upload_part_copy(**target, **source, PartNumber=2)["CopyPartResult"]["ETag"]
        completed = s3.complete_multipart_upload(**target, MultipartUpload={"Parts": [{"PartNumber": 2, "ETag": etag}]})
        self.bodies["last part", completed["VersionId"]] = body[5 * MIB :]
        # The same holds for a slice.
        target = {"Bucket": self.bucket, "Key": "slice"}
        target["UploadId"] = s3.create_multipart_upload(**target)["UploadId"]
        etag = s3.upload_part_copy(**target, CopySource=f"{self.bucket}/parts", PartNumber=1)["CopyPartResult"]["ETag"]
        completed = s3.complete_multipart_upload(**target, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
        self.bodies["slice", completed["VersionId"]] = body
        self.open_upload = self.upload(s3, "open", (30_000,))

    def upload(self, s3: Any, key: str, sizes: tuple[int, ...]) -> tuple[dict[str, str], list[Any], bytes]:
        upload = {"Bucket": self.bucket, "Key": key}
        upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
        bodies = [random.randbytes(size) for size in sizes]
        parts = [
            {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=body)["ETag"]}
            for number, body in enumerate(bodies, 1)
        ]
        return upload, parts, b"".join(bodies)

    def describe(self, s3: Any) -> dict[Any, Any]:
        """Reads and verifies all objects, and returns their metadata and that of the bucket."""
        description: dict[Any, Any] = {}
        for (key, version), body in self.bodies.items():
            target = {"Bucket": self.bucket, "Key": key, "VersionId": version}
            response = s3.get_object(**target, ChecksumMode="ENABLED")
            assert response["Body"].read() == body, f"{self.bucket}/{key} has other content"
            description[key, version] = {field: response.get(field) for field in FIELDS}
            description[key, version]["Tags"] = s3.get_object_tagging(**target)["TagSet"]
        listing = s3.list_object_versions(Bucket=self.bucket)
        for kind in ("Versions", "DeleteMarkers"):
            description[kind] = [(entry["Key"], entry["VersionId"], entry["IsLatest"]) for entry in listing[kind]]
        description["Parts"] = [(part["ETag"], part["Size"]) for part in s3.list_parts(**self.open_upload[0])["Parts"]]
        description["Tags"] = s3.get_bucket_tagging(Bucket=self.bucket)["TagSet"]
        description["CORS"] = s3.get_bucket_cors(Bucket=self.bucket)["CORSRules"]
        return description

    def verify(self, s3: Any) -> None:
        found = self.describe(s3)
        for subject, expected in self.description.items():
            assert found[subject] == expected, f"{self.bucket}, {subject}: wrote {expected}, read {found[subject]}"

    def complete_open_upload(self, s3: Any) -> None:
        upload, parts, body = self.open_upload
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        assert s3.get_object(Bucket=self.bucket, Key=upload["Key"])["Body"].read() == body
