"""S3 client that neither retries nor decodes, and needs a fraction of the CPU time of an SDK."""

import base64
import hashlib
import http.client
import re
import select
import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple, Self
from urllib.parse import quote, unquote_plus
from xml.etree import ElementTree

import anycrc
from signer import Signer

KIB, MIB = 1 << 10, 1 << 20
Fields = dict[str, str]
# Names in the catalogue of CRCs, and lengths in bytes.
CRCS = {"crc32": ("CRC32-ISO-HDLC", 4), "crc32c": ("CRC32-ISCSI", 4), "crc64nvme": ("CRC64-NVME", 8)}


def in_parallel(work: Callable, items: Iterable, threads: int = 6) -> list:
    with ThreadPoolExecutor(threads) as pool:
        return list(pool.map(work, items))


def checksum(algorithm: str, body: bytes) -> str:
    if algorithm in CRCS:
        model, length = CRCS[algorithm]
        digest = anycrc.Model(model).calc(body).to_bytes(length)
    else:
        digest = hashlib.new(algorithm, body).digest()
    return base64.b64encode(digest).decode()


@dataclass(frozen=True)
class Response:
    request: str
    status: int
    headers: Fields
    body: bytes

    def expect(self, *statuses: int) -> Self:
        assert self.status in statuses, f"{self.request}: {self.status} instead of {statuses}: {self.body[:500]}"
        return self

    def xml(self) -> ElementTree.Element:
        return ElementTree.fromstring(self.body.strip())

    def field(self, name: str) -> str:
        return self.xml().findtext(f".//{{*}}{name}", "")

    @property
    def version(self) -> str:
        return self.headers.get("x-amz-version-id", "null")


class Entry(NamedTuple):
    """Row of a listing. A delete marker has neither ETag nor size."""

    key: str
    id: str
    is_latest: bool
    time: datetime
    etag: str | None
    size: int | None


class Client:
    """Client of one server, with a connection for each thread."""

    def __init__(self, address: str, access_key: str, secret_key: str, region: str = "us-east-1") -> None:
        self.address, self.access_key, self.secret_key = address, access_key, secret_key
        self.url, self.region = f"http://{address}", region
        self.connections = threading.local()

    def send(self, method: str, path: str, body: bytes = b"", headers: Fields | None = None, **query) -> Response:
        """Sends a request for BUCKET or BUCKET/KEY. In `query`, `_` stands for `-`, and None is left out."""
        pairs = sorted((name.replace("_", "-"), str(value)) for name, value in query.items() if value is not None)
        query_text = "&".join(f"{name}={quote(value, safe='')}" for name, value in pairs)
        target = f"/{quote(path)}?{query_text}".rstrip("?")
        signer = Signer(self.access_key, self.secret_key, region=self.region)
        headers = signer.headers(method, self.address, target, headers)
        if not hasattr(self.connections, "own"):
            self.connections.own = http.client.HTTPConnection(self.address, timeout=180)
        connection = self.connections.own
        if connection.sock and select.select([connection.sock], [], [], 0)[0]:
            connection.close()
        try:
            connection.request(method, target, body or None, {name: text.encode() for name, text in headers.items()})
            response = connection.getresponse()
            fields = {name.lower(): text.encode("latin-1").decode() for name, text in response.getheaders()}
            return Response(f"{method} {self.url}{target}", response.status, fields, response.read())
        except OSError, http.client.HTTPException:
            connection.close()
            raise

    def ok(self, method: str, path: str, body: bytes = b"", headers: Fields | None = None, **query) -> Response:
        return self.send(method, path, body, headers, **query).expect(200, 204, 206)

    def document(self, method: str, path: str, text: str, **query) -> Response:
        return self.ok(method, path, text.encode(), {"content-md5": checksum("md5", text.encode())}, **query)

    def set_versioning(self, bucket: str, status: str = "Enabled") -> None:
        text = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
        self.document("PUT", bucket, text, versioning="")

    def set_tags(self, path: str, version: str | None, tags: Fields) -> None:
        rows = "".join(f"<Tag><Key>{name}</Key><Value>{value}</Value></Tag>" for name, value in tags.items())
        self.document("PUT", path, f"<Tagging><TagSet>{rows}</TagSet></Tagging>", tagging="", versionId=version)

    def tags(self, path: str, version: str | None) -> Fields:
        rows = self.ok("GET", path, tagging="", versionId=version).xml().iterfind(".//{*}Tag")
        return {row.findtext("{*}Key"): row.findtext("{*}Value") for row in rows}

    def put_parts(
        self, path: str, parts: dict[int, bytes], headers: Fields | None = None, algorithm: str = ""
    ) -> Response:
        headers = (headers or {}) | ({"x-amz-checksum-algorithm": algorithm.upper()} if algorithm else {})
        # Ceph's response is not XML if the key has a control character.
        upload, rows = (
            re.search("<UploadId>(.*)</UploadId>", self.ok("POST", path, b"", headers, uploads="").body.decode())[1],
            "",
        )
        for number, part in parts.items():
            sums = {f"x-amz-checksum-{algorithm}": checksum(algorithm, part)} if algorithm else {}
            etag = self.ok("PUT", path, part, sums, uploadId=upload, partNumber=number).headers["etag"]
            name = f"Checksum{algorithm.upper()}"
            element = "".join(f"<{name}>{value}</{name}>" for value in sums.values())
            rows += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag>{element}</Part>"
        text = f"<CompleteMultipartUpload>{rows}</CompleteMultipartUpload>"
        return self.ok("POST", path, text.encode(), uploadId=upload)

    def pages(self, bucket: str, kind: str, **query) -> Iterator[tuple[list[Entry], list[str]]]:
        """Yields entries and common prefixes of each page. `kind` is `v1`, `v2` or `versions`."""
        query |= {"v1": {}, "v2": {"list_type": 2}, "versions": {"versions": ""}}[kind]
        while True:
            page = self.ok("GET", bucket, encoding_type="url", **query).xml()
            decode = unquote_plus if page.findtext("{*}EncodingType") == "url" else str
            entries = [entry_of(row, decode) for row in page if row.find("{*}Key") is not None]
            yield entries, [decode(row.text) for row in page.iterfind("{*}CommonPrefixes/{*}Prefix")]
            if page.findtext("{*}IsTruncated") != "true":
                return
            before = dict(query)
            if kind == "v1":
                query["marker"] = decode(page.findtext("{*}NextMarker", "")) or entries[-1].key
            elif kind == "v2":
                query["continuation_token"] = page.findtext("{*}NextContinuationToken")
            else:
                query["key_marker"] = decode(page.findtext("{*}NextKeyMarker"))
                query["version_id_marker"] = page.findtext("{*}NextVersionIdMarker") or None
            assert query != before, f"the listing of {bucket} does not advance: {query}"

    def history(self, bucket: str, **query) -> dict[str, list[Entry]]:
        """Returns the versions of each key in the order of the listing."""
        keys = {}
        has_versions = self.send("GET", bucket, versions="", max_keys=1).status != 501
        for entries, _ in self.pages(bucket, "versions" if has_versions else "v2", **query):
            for entry in entries:
                keys.setdefault(entry.key, []).append(entry._replace(id=entry.id or "null"))
        return keys


def entry_of(row: ElementTree.Element, decode: Callable[[str], str]) -> Entry:
    fields = {field.tag.rpartition("}")[2]: field.text for field in row}
    content = (None, None) if row.tag.endswith("DeleteMarker") else (fields["ETag"], int(fields["Size"]))
    modified = datetime.fromisoformat(fields["LastModified"])
    is_latest = fields.get("IsLatest") != "false"
    return Entry(decode(fields["Key"]), fields.get("VersionId", ""), is_latest, modified, *content)
