"""Concurrent S3 clients that verify every response, to run while a test disturbs the cluster.

with Load(client(endpoint, access_key, secret_key), "bucket", clients=64) as load:
    restart_a_node()
    load.wait_for_requests(200)
load.assert_nothing_failed()
load.assert_nothing_lost()
"""

import io
import random
import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any, Self

import boto3
from boto3.s3.transfer import TransferConfig
from botocore.config import Config
from waiting import wait_until

# Objects that are stored in the metadata, in one stripe, and in several stripes.
SIZES = (100, 4096, 40_000, 40_000, 300_000, 2_500_000)
KEYS_PER_CLIENT = 12
TIMEOUT_SECONDS = 300
MESSAGES_SHOWN = 10


def client(endpoint: str, access_key: str, secret_key: str, **options: Any) -> Any:
    """Returns an S3 client with boto3's default retries and timeouts. `options` go to `boto3.client`."""
    config = Config(max_pool_connections=128, s3={"addressing_style": "path"}, proxies={})
    keys = {"aws_access_key_id": access_key, "aws_secret_access_key": secret_key}
    return boto3.session.Session().client("s3", "us-east-1", endpoint_url=endpoint, config=config, **keys, **options)


@dataclass(frozen=True)
class Content:
    """Body of an object, which can be generated again from its seed."""

    seed: int
    size: int

    def generate(self) -> bytes:
        return random.Random(self.seed).randbytes(self.size)


@dataclass
class Key:
    """Object that only one client writes."""

    name: str
    # Contents that a read may return, with None for "no such key". A failed write leaves several.
    allowed: list[Content | None] = field(default_factory=lambda: [None])


class Load:
    """Threads that put, get and delete objects in an existing bucket, from `__enter__` until `__exit__`.

    `s3` is a client, or several that the threads use in turn. With `managed_downloads`, objects are read with
    `download_fileobj`, which repeats a download that breaks off. Otherwise such a download counts as failed.
    Each thread sleeps for `pause_seconds` between its requests.
    """

    def __init__(
        self,
        s3: Any | Sequence[Any],
        bucket: str,
        *,
        clients: int = 8,
        sizes: Sequence[int] = SIZES,
        managed_downloads: bool = False,
        pause_seconds: float = 0.0,
    ) -> None:
        self.s3 = list(s3) if isinstance(s3, Sequence) else [s3]
        self.bucket = bucket
        self.sizes = sizes
        self.managed_downloads = managed_downloads
        self.pause_seconds = pause_seconds
        prefix = f"load-{random.getrandbits(32):08x}"
        self.keys = [[Key(f"{prefix}/{one}/{key}") for key in range(KEYS_PER_CLIENT)] for one in range(clients)]
        self.requests = 0
        self.acknowledged_writes = 0
        self.slowest_seconds = 0.0
        # Requests that raised an error after the retries, and reads that returned other content than allowed.
        self.failed: list[str] = []
        self.wrong: list[str] = []
        self.lock = threading.Lock()
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(number,), daemon=True) for number in range(clients)]

    def __enter__(self) -> Self:
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def __str__(self) -> str:
        return (
            f"{len(self.threads)} clients, {self.requests} requests, {self.acknowledged_writes} acknowledged writes, "
            f"{len(self.failed)} failed, {len(self.wrong)} wrong, slowest {self.slowest_seconds:.1f} s"
        )

    def wait_for_requests(self, count: int) -> None:
        """Waits until `count` more requests have ended."""
        goal = self.requests + count
        wait_until(
            lambda: self.requests >= goal, "the load goes on", timeout_seconds=TIMEOUT_SECONDS, details=self.__str__
        )

    def assert_nothing_failed(self) -> None:
        assert not self.failed, "\n".join([str(self), *self.failed[:MESSAGES_SHOWN]])

    def assert_nothing_lost(self, s3: Any = None) -> None:
        """Reads all keys, after the load has ended. Fails if this or any earlier read returned wrong content."""
        assert self.acknowledged_writes > 0, f"nothing was written: {self}"
        keys = [key for keys in self.keys for key in keys]
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda key: self.verify(s3 or self.s3[0], key), keys))
        assert not self.wrong, "\n".join([str(self), *self.wrong[:MESSAGES_SHOWN]])

    def run(self, number: int) -> None:
        chance = random.Random(number)
        s3, keys = self.s3[number % len(self.s3)], self.keys[number]
        while not self.stopping.wait(self.pause_seconds):
            key = chance.choice(keys)
            action = "put" if key.allowed == [None] else chance.choices(("get", "put", "delete"), (6, 3, 1))[0]
            start = time.monotonic()
            try:
                if action == "get":
                    self.verify(s3, key)
                else:
                    content = Content(chance.getrandbits(64), chance.choice(self.sizes)) if action == "put" else None
                    self.write(s3, key, content)
            except Exception as error:  # noqa: BLE001 - every kind of failure counts, and must not end the thread
                self.failed.append(f"{time.strftime('%T')} {action} {key.name}: {error!r}")
            with self.lock:
                self.requests += 1
                self.slowest_seconds = max(self.slowest_seconds, time.monotonic() - start)

    def write(self, s3: Any, key: Key, content: Content | None) -> None:
        """Stores `content`, or deletes the key if it is None."""
        key.allowed.append(content)
        if content is None:
            s3.delete_object(Bucket=self.bucket, Key=key.name)
        else:
            s3.put_object(Bucket=self.bucket, Key=key.name, Body=content.generate())
        key.allowed = [content]
        with self.lock:
            self.acknowledged_writes += 1

    def verify(self, s3: Any, key: Key) -> None:
        body = self.read(s3, key.name)
        if body not in (content and content.generate() for content in key.allowed):
            found = "no object" if body is None else f"{len(body)} bytes"
            self.wrong.append(f"{time.strftime('%T')} {key.name}: read {found}, expected one of {key.allowed}")

    def read(self, s3: Any, name: str) -> bytes | None:
        try:
            if not self.managed_downloads:
                return s3.get_object(Bucket=self.bucket, Key=name)["Body"].read()
            file = io.BytesIO()
            s3.download_fileobj(self.bucket, name, file, Config=TransferConfig(use_threads=False))
            return file.getvalue()
        except s3.exceptions.ClientError as error:
            if error.response["Error"]["Code"] in ("NoSuchKey", "404"):
                return None
            raise
