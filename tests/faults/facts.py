"""The facts that make up a store's state, and the requests with which a client reads all of them."""

import base64
import hashlib
from typing import NamedTuple
from urllib.parse import quote
from xml.etree import ElementTree

from cluster import Cluster
from history import in_parallel
from instants import Name
from s3 import Gateway, Response
from waiting import wait_until

SSE = "x-amz-server-side-encryption"
CUSTOMER_KEY = bytes(range(32))
KMS_KEY = "tenants"
# Headers of an upload, by the kind of encryption.
ENCRYPTIONS = {
    "AES256": {},
    "aws:kms": {SSE: "aws:kms", f"{SSE}-aws-kms-key-id": KMS_KEY},
    "customer": {
        f"{SSE}-customer-algorithm": "AES256",
        f"{SSE}-customer-key": base64.b64encode(CUSTOMER_KEY).decode(),
        f"{SSE}-customer-key-md5": base64.b64encode(hashlib.md5(CUSTOMER_KEY).digest()).decode(),
    },
}


class Bucket(NamedTuple):
    """Value of the fact ("bucket", name)."""

    is_versioned: bool
    has_locks: bool


class Version(NamedTuple):
    """Version of an object. A delete marker has only the first two fields."""

    id: str
    modified: str
    etag: str = ""
    # Length and hash of the bytes.
    digest: str = ""
    encryption: str = ""
    storage_class: str = ""
    # Value of `x-amz-meta-note`.
    note: str = ""
    tags: str = ""
    # Mode and last day.
    retention: str = ""
    has_legal_hold: bool = False


class Upload(NamedTuple):
    """Open multipart upload, with the size and ETag of each part."""

    id: str
    parts: tuple[tuple[int, str], ...] = ()


class Entry(NamedTuple):
    """Value of the fact ("object", bucket, key). The newest version is first."""

    versions: tuple[Version, ...] = ()
    uploads: tuple[Upload, ...] = ()


def digest(content: bytes) -> str:
    return f"{len(content)}:{hashlib.md5(content).hexdigest()}"


def secret_of(access_key: str) -> str:
    return f"secret-of-{access_key}"


def get(gateway: Gateway, key: str = "", query: str = "", headers: dict[str, str] | None = None) -> Response:
    """Repeats a GET for a while if the store is unavailable."""
    responses = []

    def is_answered() -> bool:
        responses.append(gateway.request("GET", key, query=query, headers=headers))
        return 0 < responses[-1].status < 500

    what = f"/{gateway.bucket}/{key}{query} can be read"
    wait_until(is_answered, what, timeout_seconds=20, interval_seconds=0.5, details=lambda: str(responses[-1]))
    return responses[-1]


def get_document(gateway: Gateway, key: str = "", query: str = "") -> ElementTree.Element:
    response = get(gateway, key, query)
    assert response.status == 200, f"GET /{gateway.bucket}/{key}{query}: {response}"
    document = ElementTree.fromstring(response.content)
    assert document.findtext("{*}IsTruncated") != "true", f"/{gateway.bucket}/{key}{query} has several pages"
    return document


def read_version(gateway: Gateway, key: str, version: Version) -> Version:
    """Adds the bytes and attributes to a version from a listing."""
    if not version.etag:
        return version
    query = f"?versionId={quote(version.id, safe='')}"
    response = get(gateway, key, query)
    if response.status == 400:
        response = get(gateway, key, query, ENCRYPTIONS["customer"])
    assert response.status == 200, f"GET /{gateway.bucket}/{key}{query}: {response}"
    header = response.headers.get
    tags = get_document(gateway, key, f"{query}&tagging").iter() if header("x-amz-tagging-count") else ()
    retention = header("x-amz-object-lock-mode", ""), header("x-amz-object-lock-retain-until-date", "")[:10]
    return version._replace(
        digest=digest(response.content),
        encryption="customer" if header(f"{SSE}-customer-algorithm") else header(SSE, ""),
        storage_class=header("x-amz-storage-class", "STANDARD"),
        note=header("x-amz-meta-note", ""),
        tags="=".join(element.text or "" for element in tags if element.tag.endswith(("Key", "Value"))),
        retention=" ".join(retention).strip(),
        has_legal_hold=header("x-amz-object-lock-legal-hold") == "ON",
    )


def read_bucket(gateway: Gateway) -> dict[Name, object]:
    is_versioned = get_document(gateway, query="?versioning").findtext("{*}Status") == "Enabled"
    bucket = Bucket(is_versioned, has_locks=get(gateway, query="?object-lock").status == 200)
    entries: dict[str, Entry] = {}
    for key, *listed in gateway.versions():
        entry = entries.get(key, Entry())
        entries[key] = entry._replace(versions=(*entry.versions, read_version(gateway, key, Version(*listed))))
    for row in get_document(gateway, query="?uploads").iterfind("{*}Upload"):
        key, upload_id = (row.findtext(f"{{*}}{name}", "") for name in ("Key", "UploadId"))
        rows = get_document(gateway, key, f"?uploadId={quote(upload_id, safe='')}").iterfind("{*}Part")
        parts = tuple((int(part.findtext("{*}Size", "")), part.findtext("{*}ETag", "")) for part in rows)
        entry = entries.get(key, Entry())
        entries[key] = entry._replace(uploads=(*entry.uploads, Upload(upload_id, parts)))
    objects = {("object", gateway.bucket, key): entry for key, entry in entries.items()}
    return {("bucket", gateway.bucket): bucket, **objects}


def read_users(store: Cluster) -> dict[Name, object]:
    """Returns the facts ("user", id), whose values are the access keys. Each key must work with its secret."""
    users = {user["id"]: sorted(key["access_key"] for key in user["keys"]) for user in store.admin("user", "list")}
    for user, keys in users.items():
        for key in keys:
            owner = get_document(Gateway(store.gateways()[0].address, key, secret_of(key), "")).findtext(".//{*}ID")
            assert owner == user, f"the key {key} of {user} signs for {owner}"
    return {("user", user): tuple(keys) for user, keys in users.items()}


def read_state(store: Cluster) -> dict[Name, object]:
    """Reads all buckets, every byte of every version, and all users."""
    gateway = store.gateways("")[-1]
    names = [name.text or "" for name in get_document(gateway).iterfind(".//{*}Bucket/{*}Name")]
    state = read_users(store)
    for facts in in_parallel(read_bucket, map(gateway.for_bucket, names)):
        state |= facts
    return state
