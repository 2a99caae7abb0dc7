"""Workload for obstore, the binding of Rust's object_store: SHA-256 by parts, conditional copies and writes."""

import base64
import hashlib
import random
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

from bucket import ACCESS_KEY, BUCKET, ENDPOINT, REGION, SECRET_KEY, list_keys, s3
from obstore.exceptions import AlreadyExistsError, PreconditionError
from obstore.store import S3Store

PART_BYTES = 5 * 1024 * 1024
WRITERS = 8
INCREMENTS = 40

store = S3Store(
    BUCKET,
    endpoint=ENDPOINT,
    region=REGION,
    access_key_id=ACCESS_KEY,
    secret_access_key=SECRET_KEY,
    checksum_algorithm="SHA256",
    copy_if_not_exists="multipart",
    client_options={"allow_http": True},
)


@contextmanager
def rejected(error: type[Exception]) -> Iterator[None]:
    try:
        yield
    except error:
        return
    raise AssertionError(f"no {error.__name__}")


def read(key: str) -> bytes:
    return bytes(store.get(key).bytes())


def sha256(body: bytes) -> str:
    return base64.b64encode(hashlib.sha256(body).digest()).decode()


def stored_sha256(key: str) -> str:
    return s3.head_object(Bucket=BUCKET, Key=key, ChecksumMode="ENABLED")["ChecksumSHA256"]


def increment(key: str) -> None:
    """Adds one to a counter by compare and swap. An attempt fails only if another increment has succeeded."""
    for _ in range(INCREMENTS):
        current = store.get(key)
        condition = {"e_tag": current.meta["e_tag"]}
        with suppress(PreconditionError):
            store.put(key, b"%d" % (int(bytes(current.bytes())) + 1), mode=condition)
            return
    raise AssertionError("more conflicts than increments")


s3.create_bucket(Bucket=BUCKET)
small, large = random.Random(5).randbytes(1000), random.Random(6).randbytes(2 * PART_BYTES + 7)
store.put("small", small)
assert read("small") == small
assert stored_sha256("small") == sha256(small)
store.put("large", large, chunk_size=PART_BYTES)
assert read("large") == large
digests = [hashlib.sha256(large[start : start + PART_BYTES]).digest() for start in range(0, len(large), PART_BYTES)]
assert stored_sha256("large") == f"{sha256(b''.join(digests))}-3"

store.copy("large", "copy", overwrite=False)
assert read("copy") == large
with rejected(AlreadyExistsError):
    store.copy("small", "copy", overwrite=False)
assert read("copy") == large

first = store.put("counter", b"0", mode="create")
with rejected(AlreadyExistsError):
    store.put("counter", b"1000", mode="create")
with ThreadPoolExecutor(WRITERS) as pool:
    list(pool.map(increment, ["counter"] * INCREMENTS))
with rejected(PreconditionError):
    store.put("counter", b"1000", mode={"e_tag": first["e_tag"]})
assert int(read("counter")) == INCREMENTS

keys = [entry["path"] for entry in store.list().collect()]
assert keys == ["copy", "counter", "large", "small"], keys
store.delete(keys)
assert list_keys("") == []
