"""S3 client without retries, and object bodies that describe themselves."""

import base64
import copy
import hashlib
import http.client
import random
import select
import socket
import threading
import urllib.parse
import zlib
from collections.abc import Iterator
from dataclasses import dataclass, field
from xml.etree import ElementTree

from signer import Signer

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
BUCKET = "faults"
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
TIMEOUT_SECONDS = 60
BODY_BYTES_MAX = 16 * MIB
# Bodies are slices of these bytes, which is much faster than generating each of them.
NOISE = memoryview(random.Random(0).randbytes(2 * BODY_BYTES_MAX))


def body(key: str, number: int, size: int) -> bytes:
    """Returns the body of write `number` to `key`: a line that names it, and bytes that depend on that line."""
    line = f"{key} {number} {size}\n".encode()
    start = zlib.crc32(line) % BODY_BYTES_MAX
    return line + NOISE[start : start + size - len(line)]


def number_of(key: str, content: bytes) -> int | None:
    """Returns the number of the write that `content` is from, or None unless every byte is right."""
    words = content[:200].partition(b"\n")[0].split()
    if len(words) != 3 or not words[1].isdigit():
        return None
    return int(words[1]) if content == body(key, int(words[1]), len(content)) else None


def is_readable(connection: socket.socket) -> bool:
    # Unlike `select`, this works with more than 1,024 descriptors.
    poll = select.poll()
    poll.register(connection, select.POLLIN)
    return bool(poll.poll(0))


@dataclass(frozen=True)
class Response:
    """Result of one request. The status is 0 if no complete response arrived."""

    status: int
    content: bytes = b""
    reason: str = ""
    is_refused: bool = False
    # The names are in lower case.
    headers: dict[str, str] = field(default_factory=dict, repr=False)

    @property
    def outcome(self) -> str:
        if 200 <= self.status < 300:
            return "ok"
        return "refused" if self.is_refused else "unknown"


class Gateway:
    """Client of one gateway, with a connection for each thread."""

    def __init__(
        self,
        address: str,
        access_key: str,
        secret_key: str,
        bucket: str = BUCKET,
        timeout_seconds: int = TIMEOUT_SECONDS,
    ) -> None:
        self.address, self.bucket, self.timeout_seconds = address, bucket, timeout_seconds
        self.signer = Signer(access_key, secret_key)
        self.connections = threading.local()

    def for_bucket(self, bucket: str) -> "Gateway":
        """Returns a client of another bucket, which shares the connections."""
        other = copy.copy(self)
        other.bucket = bucket
        return other

    def request(
        self, method: str, key: str = "", content: bytes = b"", query: str = "", headers: dict[str, str] | None = None
    ) -> Response:
        path = f"/{self.bucket}/{key}{query}"
        headers = dict(headers or {})
        if query and content:
            headers["content-md5"] = base64.b64encode(hashlib.md5(content).digest()).decode()
        if not hasattr(self.connections, "own"):
            self.connections.own = http.client.HTTPConnection(self.address, timeout=self.timeout_seconds)
        connection = self.connections.own
        # Like an SDK, this client does not reuse a connection that the server has closed while it was idle.
        if connection.sock and is_readable(connection.sock):
            connection.close()
        try:
            connection.request(method, path, content, self.signer.headers(method, self.address, path, headers))
            response = connection.getresponse()
            is_refused = 400 <= response.status < 500 or response.getheader("x-cairn-effect") == "none"
            fields = {name.lower(): value for name, value in response.getheaders()}
            return Response(response.status, response.read(), fields.get("x-cairn-reason", ""), is_refused, fields)
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            return Response(0, reason=type(error).__name__, is_refused=isinstance(error, ConnectionRefusedError))

    def configure(self, subresource: str, document: str) -> None:
        response = self.request("PUT", content=document.encode(), query=f"?{subresource}")
        assert response.status == 200, f"cannot set the {subresource}: {response}"

    def enable_versioning(self) -> None:
        self.configure("versioning", VERSIONING)

    def versions(self) -> Iterator[tuple[str, ...]]:
        """Yields key, id, time and ETag of every version and delete marker; those of a key newest first."""
        markers = ""
        while True:
            response = self.request("GET", query=f"?versions{markers}")
            assert response.status == 200, f"the listing failed: {response}"
            page = ElementTree.fromstring(response.content)
            for entry in page:
                if entry.tag.endswith(("}Version", "}DeleteMarker")):
                    fields = {child.tag.partition("}")[2]: child.text or "" for child in entry}
                    yield tuple(fields.get(name, "") for name in ("Key", "VersionId", "LastModified", "ETag"))
            if page.findtext("{*}IsTruncated") != "true":
                return
            key = urllib.parse.quote(page.findtext("{*}NextKeyMarker", ""), safe="")
            markers = f"&key-marker={key}&version-id-marker={page.findtext('{*}NextVersionIdMarker')}"

    def listing(self) -> Iterator[tuple[str, int]]:
        """Yields the key and size of every object."""
        after = ""
        while True:
            response = self.request("GET", query=f"?list-type=2&start-after={urllib.parse.quote(after, safe='')}")
            assert response.status == 200, f"the listing failed: {response}"
            page = ElementTree.fromstring(response.content)
            for entry in page.iterfind("{*}Contents"):
                after = entry.findtext("{*}Key", "")
                yield after, int(entry.findtext("{*}Size", ""))
            if page.findtext("{*}IsTruncated") != "true":
                return
