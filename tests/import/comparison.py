"""Compares two servers through S3, without any help from the import."""

import base64
import hashlib
from collections.abc import Iterable
from datetime import datetime
from email.header import decode_header, make_header
from email.utils import format_datetime

from client import Client, Entry, Response, checksum, in_parallel

HEADERS = ("cache-control", "content-", "etag", "expires", "last-modified", "x-amz-meta-", "x-amz-object-lock-")


def checksums(response: Response) -> dict[str, str]:
    """Returns the values by algorithm."""
    prefix = "x-amz-checksum-"
    found = {name.removeprefix(prefix): value for name, value in response.headers.items() if name.startswith(prefix)}
    return {algorithm: value for algorithm, value in found.items() if algorithm != "type"}


def wrong_checksums(server: Client, path: str, version: str, response: Response) -> list[str]:
    """Returns the checksums in a response that do not follow from its bytes and the lengths of its parts."""
    wrong, count = [], int(response.headers["etag"].strip('"').partition("-")[2] or 0)
    for algorithm, value in checksums(response).items():
        expected = checksum(algorithm, response.body)
        if "-" in value and count:
            digests, start = b"", 0
            for number in range(1, count + 1):
                length = int(server.ok("HEAD", path, versionId=version, partNumber=number).headers["content-length"])
                digests += base64.b64decode(checksum(algorithm, response.body[start : start + length]))
                start += length
            expected = f"{checksum(algorithm, digests)}-{count}"
        kind = "COMPOSITE" if "-" in expected else "FULL_OBJECT"
        if (value, response.headers.get("x-amz-checksum-type")) != (expected, kind):
            wrong.append(f"{algorithm} is not {expected}, {kind}: {response.headers}")
    return wrong


def describe(server: Client, bucket: str, entry: Entry, *, is_copy: bool = False) -> dict[str, object]:
    path = f"{bucket}/{entry.key}"
    headers = {"x-amz-checksum-mode": "ENABLED", "accept-encoding": "identity"}
    response = server.ok("GET", path, headers=headers, versionId=entry.id)
    facts = {"bytes": hashlib.sha1(response.body).hexdigest(), "id": response.version}
    for name, value in response.headers.items():
        if name.endswith("retain-until-date"):
            facts[name] = datetime.fromisoformat(value).isoformat(timespec="milliseconds")
        elif name == "x-amz-server-side-encryption":
            facts["is encrypted"] = True
        elif name == "x-amz-tagging-count":
            facts["tags"] = server.tags(path, entry.id)
        elif name.startswith(HEADERS):
            # MinIO returns metadata as UTF-8, and AWS as words of RFC 2047.
            facts[name] = str(make_header(decode_header(value))) if value.startswith("=?") else value
    facts["wrong checksums"] = wrong_checksums(server, path, entry.id, response) if is_copy else []
    for algorithm, value in checksums(response).items():
        # MinIO's copy of a multipart object keeps the checksum of parts that it does not have. Garage omits the count.
        if "-" in facts["etag"] or "-" not in value:
            facts[algorithm] = value.partition("-")[0]
    if not is_copy:
        # Garage has no default type.
        facts.setdefault("content-type", "binary/octet-stream")
        # After Ceph has put a version on top of a null version, only its listing still has the time of the upload.
        facts["last-modified"] = format_datetime(entry.time, usegmt=True)
    if "-" in facts["etag"] and entry.size:
        part = server.send("GET", path, versionId=entry.id, partNumber=1)
        # One upload starts with part 2, which only some servers also return as part 1.
        if part.status == 416:
            part = server.send("GET", path, versionId=entry.id, partNumber=2)
        # Ceph ignores the number.
        if count := part.headers.get("x-amz-mp-parts-count"):
            facts["first part"] = part.status, len(part.body), count
    return facts


def differences(source: Client, copy: Client, bucket: str, *, keeps_ids: bool = True) -> tuple[int, list[str]]:
    """Returns the number of versions at the source, and all differences."""
    theirs, ours, found = source.history(bucket), copy.history(bucket), []

    def compare_key(key: str) -> None:
        # SeaweedFS lists the null version last even if it is current, marks it as the latest even if it is not, and
        # often lists another ETag for it than GET returns.
        entries = theirs.get(key, [])
        latest = next((entry for entry in entries if entry.is_latest), None)
        facts = {entry.id: describe(source, bucket, entry) for entry in entries if entry.etag}
        expected = [
            entry._replace(is_latest=entry is latest, etag=entry.etag and facts[entry.id]["etag"])
            for entry in sorted(entries, key=lambda entry: entry is not latest)
        ]
        if not keeps_ids and len(expected) == len(ours.get(key, [])):
            ids = {entry.id: copied.id for entry, copied in zip(expected, ours[key], strict=True)}
            facts = {ids[old]: known | {"id": ids[old]} for old, known in facts.items()}
            expected = [entry._replace(id=ids[entry.id]) for entry in expected]
        if expected != ours.get(key):
            found.append(f"{bucket} {key!r}: the history {expected} became {ours.get(key)}")
            return
        for entry in (entry for entry in expected if entry.etag):
            before, after = facts[entry.id], describe(copy, bucket, entry, is_copy=True)
            # Cairn may add checksums and encryption.
            for name in before.keys() | {name for name in after if name.startswith((*HEADERS, "tags"))}:
                if before.get(name) != after.get(name):
                    found.append(f"{bucket} {key!r} {entry.id}: {name} {before.get(name)!r} became {after.get(name)!r}")

    in_parallel(compare_key, theirs.keys() | ours.keys())
    if list(ours) != sorted(ours):
        found.append(f"{bucket}: the keys are out of order")
    for setting, names in (("versioning", ["Status"]), ("object-lock", ["ObjectLockEnabled", "Mode", "Days"])):
        before, after = (list(map(side.send("GET", bucket, **{setting: ""}).field, names)) for side in (source, copy))
        if before != after:
            found.append(f"{bucket}: {setting} {before} became {after}")
    return sum(map(len, theirs.values())), found


def assert_same(source: Client, copy: Client, buckets: Iterable[str], *, keeps_ids: bool = True) -> int:
    """Returns the number of versions."""
    results = [differences(source, copy, bucket, keeps_ids=keeps_ids) for bucket in buckets]
    count, found = sum(count for count, _ in results), [line[:1500] for _, lines in results for line in lines]
    assert not found, "\n".join([f"{len(found)} differences in {count} versions", *found[:30]])
    print(f"  0 differences in {count} versions")
    return count
