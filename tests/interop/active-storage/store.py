"""Client for one bucket: uploads through S3, and reductions through the active-storage API."""

import base64
import json
import urllib.error
import urllib.request
from dataclasses import dataclass

import boto3
import cbor2
import numpy as np
from botocore.config import Config
from cases import Case
from loopback import HTTP
from oracle import Result

BUCKET = "arrays"
# Not a multiple of any element size, so that an element straddles the end of a part.
PART_LEN = (5 << 20) + 3
TIMEOUT_SECONDS = 120


@dataclass(frozen=True)
class Cost:
    """Cost headers of a response, in bytes."""

    read: int
    moved: int
    pushed_down: int


class Refused(Exception):
    """Response with an error."""

    def __init__(self, status: int, body: str) -> None:
        super().__init__(f"status {status}: {body}")
        self.status = status


class Store:
    """New bucket on a server."""

    def __init__(self, endpoint: str, access_key: str, secret_key: str) -> None:
        self.endpoint = endpoint
        self.authorization = "Basic " + base64.b64encode(f"{access_key}:{secret_key}".encode()).decode()
        keys = {"aws_access_key_id": access_key, "aws_secret_access_key": secret_key}
        self.s3 = boto3.client("s3", "us-east-1", endpoint_url=endpoint, config=Config(proxies={}), **keys)
        self.s3.create_bucket(Bucket=BUCKET)

    def put(self, key: str, body: bytes, **options: str) -> None:
        self.s3.put_object(Bucket=BUCKET, Key=key, Body=body, **options)

    def put_in_parts(self, key: str, body: bytes, **options: str) -> None:
        upload = {"Bucket": BUCKET, "Key": key}
        upload["UploadId"] = self.s3.create_multipart_upload(**upload, **options)["UploadId"]
        parts = []
        for number, start in enumerate(range(0, len(body), PART_LEN), 1):
            part = self.s3.upload_part(**upload, PartNumber=number, Body=body[start : start + PART_LEN])
            parts.append({"PartNumber": number, "ETag": part["ETag"]})
        self.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})

    def reduce(self, case: Case) -> tuple[Result, Cost]:
        """Sends a request. Raises `Refused` unless it succeeds."""
        fields = {"interface_type": "s3", "url": f"{self.endpoint}/{BUCKET}/{case.array.key}", **case.fields}
        headers = {"Content-Type": "application/json", "Authorization": self.authorization}
        request = urllib.request.Request(f"{self.endpoint}/v2/{case.operation}", json.dumps(fields).encode(), headers)
        try:
            with HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
                reply = cbor2.loads(response.read())
                cost = (int(response.headers[f"x-cairn-bytes-{name}"]) for name in ("read", "moved", "pushed-down"))
        except urllib.error.HTTPError as error:
            raise Refused(error.code, error.read().decode()) from None

        def numbers(name: str) -> np.ndarray:
            if fields.get(f"option_{name}_as_bytes"):
                return np.frombuffer(reply[f"{name}_as_bytes"], "<i8")
            return np.array(reply[name], np.int64)

        values = np.frombuffer(reply["bytes"], np.dtype(reply["dtype"]).newbyteorder(reply["byte_order"]))
        return Result(tuple(numbers("shape").tolist()), values, numbers("count")), Cost(*cost)
