"""Loads with which people evaluate a store. No request is repeated, so every error counts."""

import contextlib
import http.client
import random
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from signer import Signer

CLIENTS = 20
# The defaults of `warp mixed`: https://docs.min.io/enterprise/minio-warp/reference/cli/mixed
MIXED_OBJECT_BYTES = 10 << 20
MIXED_SHARES = {"GET": 45, "HEAD": 30, "PUT": 15, "DELETE": 10}


@dataclass(frozen=True)
class Bucket:
    host: str
    name: str
    access_key: str
    secret_key: str


class Client:
    """Connection to a bucket. boto3 would take more CPU time for a small object than the store."""

    def __init__(self, bucket: Bucket) -> None:
        self.bucket = bucket
        self.signer = Signer(bucket.access_key, bucket.secret_key)
        self.connection = http.client.HTTPConnection(bucket.host, timeout=300)

    def request(self, method: str, key: str, body: bytes | None = None) -> bytes:
        path = f"/{self.bucket.name}/{key}"
        self.connection.request(method, path, body, self.signer.headers(method, self.bucket.host, path))
        response = self.connection.getresponse()
        content = response.read()
        assert response.status in (200, 204), f"{method} {path}: status {response.status}: {content!r}"
        return content


def in_parallel(bucket: Bucket, work: Callable[[Client, int], int]) -> int:
    """Calls `work` with each client and its number, and returns the sum of the results."""

    def connected(number: int) -> int:
        client = Client(bucket)
        with contextlib.closing(client.connection):
            return work(client, number)

    with ThreadPoolExecutor(CLIENTS) as pool:
        return sum(pool.map(connected, range(CLIENTS)))


def content(number: int, size: int) -> bytes:
    return random.Random(number).randbytes(size)


def write_small(bucket: Bucket, objects: int, size: int) -> None:
    """Writes the keys from 0 to `objects`, and reads one in a hundred again."""

    def write(client: Client, first: int) -> int:
        numbers = range(first, objects, CLIENTS)
        for number in numbers:
            client.request("PUT", str(number), content(number, size))
        for number in numbers[::100]:
            assert client.request("GET", str(number)) == content(number, size), f"{number} has other content"
        return len(numbers)

    in_parallel(bucket, write)


def mixed(bucket: Bucket, objects: int, seconds: int) -> int:
    """Runs the load of `warp mixed`: uploads the objects, then mixes requests. Returns the number of those."""
    filler = content(0, MIXED_OBJECT_BYTES - 8)

    def body(number: int) -> bytes:
        return number.to_bytes(8) + filler

    def upload(client: Client, first: int) -> int:
        numbers = range(first, objects, CLIENTS)
        for number in numbers:
            client.request("PUT", str(number), body(number))
        return len(numbers)

    def mix(client: Client, first: int) -> int:
        chance, stored, requests = random.Random(first), list(range(first, objects, CLIENTS)), 0
        while time.monotonic() < deadline:
            [method] = chance.choices(list(MIXED_SHARES), list(MIXED_SHARES.values())) if stored else ["PUT"]
            number = objects + first + requests * CLIENTS if method == "PUT" else chance.choice(stored)
            received = client.request(method, str(number), body(number) if method == "PUT" else None)
            if method == "GET":
                assert received == body(number), f"{number} has other content"
            elif method == "PUT":
                stored.append(number)
            elif method == "DELETE":
                stored.remove(number)
            requests += 1
        return requests

    in_parallel(bucket, upload)
    deadline = time.monotonic() + seconds
    return in_parallel(bucket, mix)
