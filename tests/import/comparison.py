"""Compares two servers through S3, without any help from the import."""

import hashlib
from collections.abc import Iterable
from datetime import datetime
from email.header import decode_header, make_header

from client import Client, Entry, in_parallel

HEADERS = ("cache-control", "content-", "etag", "expires", "last-modified", "x-amz-meta-", "x-amz-object-lock-")


def describe(server: Client, bucket: str, entry: Entry) -> dict[str, object]:
    path = f"{bucket}/{entry.key}"
    headers = {"x-amz-checksum-mode": "ENABLED", "accept-encoding": "identity"}
    response = server.ok("GET", path, headers=headers, versionId=entry.id)
    facts = {"bytes": hashlib.sha1(response.body).hexdigest(), "id": response.version}
    for name, value in response.headers.items():
        if name.endswith("retain-until-date"):
            facts[name] = datetime.fromisoformat(value)
        elif name == "x-amz-server-side-encryption":
            facts["is encrypted"] = True
        elif name == "x-amz-tagging-count":
            facts["tags"] = server.tags(path, entry.id)
        elif name.startswith((*HEADERS, "x-amz-checksum-")):
            # MinIO returns metadata as UTF-8, and AWS as words of RFC 2047.
            facts[name] = str(make_header(decode_header(value))) if value.startswith("=?") else value
    if "-" in facts["etag"] and entry.size:
        part = server.send("GET", path, versionId=entry.id, partNumber=1)
        # One upload starts with part 2, which only some servers also return as part 1.
        if part.status == 416:
            part = server.send("GET", path, versionId=entry.id, partNumber=2)
        facts["first part"] = part.status, len(part.body), part.headers.get("x-amz-mp-parts-count")
    return facts


def differences(source: Client, copy: Client, bucket: str) -> tuple[int, list[str]]:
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
        if expected != ours.get(key):
            found.append(f"{bucket} {key!r}: the history {expected} became {ours.get(key)}")
            return
        for entry in (entry for entry in expected if entry.etag):
            before, after = facts[entry.id], describe(copy, bucket, entry)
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


def assert_same(source: Client, copy: Client, buckets: Iterable[str]) -> int:
    """Returns the number of versions."""
    results = [differences(source, copy, bucket) for bucket in buckets]
    count, found = sum(count for count, _ in results), [line[:1500] for _, lines in results for line in lines]
    assert not found, "\n".join([f"{len(found)} differences in {count} versions", *found[:30]])
    print(f"  0 differences in {count} versions")
    return count
