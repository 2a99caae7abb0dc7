"""Load that changes every kind of fact, and records each change. Each tenant has buckets or users of its own."""

import base64
import hashlib
import itertools
import math
import random
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Self
from unittest.mock import ANY
from urllib.parse import quote
from xml.etree import ElementTree

from cluster import Cluster
from facts import ENCRYPTIONS, Bucket, Entry, Upload, Version, digest, secret_of
from instants import Change, Chronicle, Name, State
from s3 import KIB, MIB, VERSIONING, Response, body
from waiting import wait_until

BUCKET_OWNERS = 3
# The first buckets of each owner, which stay.
LASTING_BUCKETS = {"plain": Bucket(False, False), "versioned": Bucket(True, False), "locked": Bucket(True, True)}
# These limits keep the store at about 30 MiB, so that all rounds take the same time.
BUCKETS_MAX, KEYS_MAX, VERSIONS_MAX, USERS_MAX = 5, 16, 3, 8
# Weights of objects in the metadata, in narrow blobs, and on all disks of a placement group.
SIZES = {200: 8, 8 * KIB: 12, 40 * KIB: 14, 300 * KIB: 4, 1200 * KIB: 1}
PART_BYTES_MIN = 5 * MIB


class Tenant:
    """Client that sends one request at a time. It leaves a fact alone after a change with an unknown outcome."""

    pause_seconds = 0.03

    def __init__(self, name: str, store: Cluster, chronicle: Chronicle, seed: str) -> None:
        self.name, self.store, self.chronicle = name, store, chronicle
        self.chance = random.Random(f"{seed}/{name}")
        self.names = (f"{name}-{seed}-{number}" for number in itertools.count())
        own = (fact for fact in chronicle.changes if fact[1].startswith(f"{name}-"))
        # Facts that exist, without those in `unsure`.
        self.facts: dict[Name, Any] = {fact: chronicle.changes[fact][-1].value for fact in own}
        self.unsure: set[Name] = set()
        self.outcomes: Counter[str] = Counter()

    def step(self) -> None:
        raise NotImplementedError

    def record(self, fact: Name, value: object, start: float, outcome: str) -> None:
        self.outcomes[outcome] += 1
        if outcome == "refused":
            return
        self.chronicle.add(fact, Change(value, start, time.time() if outcome == "ok" else math.inf))
        self.facts[fact] = value
        if outcome == "unknown":
            self.unsure.add(fact)
        if outcome == "unknown" or value is None:
            del self.facts[fact]


class Administrator(Tenant):
    """Adds and removes users and their keys."""

    # Each step starts a process.
    pause_seconds = 0.4

    def step(self) -> None:
        key = next(self.names).upper().replace("-", "X")
        new_key = ["--access-key", key, "--secret-key-file", "-"]
        if len(self.facts) < USERS_MAX:
            user = next(self.names)
            self.run(("user", user), (key,), ["user", "create", "--standalone", user, *new_key], secret_of(key))
            return
        fact, keys = self.chance.choice(list(self.facts.items()))
        if self.chance.random() < 0.3:
            self.run(fact, None, ["user", "delete", fact[1]])
        elif len(keys) > 1:
            self.run(fact, keys[1:], ["access-key", "delete", keys[0]])
        else:
            self.run(fact, tuple(sorted((*keys, key))), ["access-key", "create", fact[1], *new_key], secret_of(key))

    def run(self, fact: Name, value: object, arguments: list[str], secret: str = "") -> None:
        start = time.time()
        command = self.store.admin_command(*arguments)
        environment = self.store.environment()
        result = subprocess.run(command, input=secret.encode(), env=environment, capture_output=True, check=False)
        self.record(fact, value, start, "unknown" if result.returncode else "ok")


class BucketOwner(Tenant):
    """Creates and deletes buckets, and changes their objects."""

    def __init__(self, name: str, store: Cluster, chronicle: Chronicle, seed: str) -> None:
        super().__init__(name, store, chronicle, seed)
        self.gateways = store.gateways()
        self.lasting = {("bucket", f"{name}-{kind}"): bucket for kind, bucket in LASTING_BUCKETS.items()}
        # Bucket that is being emptied.
        self.doomed = ""

    def send(self, fact: Name, method: str, result: Callable[[Response], object], **request: Any) -> None:
        """Sends a request that changes `fact` to the `result` of its response, which after a failure is empty."""
        start = time.time()
        response = self.chance.choice(self.gateways).for_bucket(fact[1]).request(method, *fact[2:], **request)
        assert not 400 <= response.status < 500, f"{method} {fact} {request.get('query', '')}: {response}"
        if b"<Error>" in response.content and response.status == 200:
            response = Response(0)
        value = result(response if response.outcome == "ok" else Response(0))
        # An entry without versions and uploads is absent.
        self.record(fact, None if isinstance(value, Entry) and not any(value) else value, start, response.outcome)

    def keys_of(self, bucket: str) -> list[Name]:
        return [fact for fact in self.facts if fact[:2] == ("object", bucket)]

    def step(self) -> None:
        buckets = [fact for fact in self.facts if fact[0] == "bucket"]
        missing = [fact for fact in self.lasting if fact not in self.facts and fact not in self.unsure]
        if missing or not buckets or (len(buckets) < BUCKETS_MAX and self.chance.random() < 0.1):
            self.create_bucket(missing[0] if missing else ("bucket", next(self.names)))
        elif self.doomed and self.chance.random() < 0.5:
            self.empty_bucket()
        elif (bucket := self.chance.choice(buckets))[1] != self.doomed:
            self.use_bucket(bucket)

    def create_bucket(self, fact: Name) -> None:
        has_locks = fact in self.lasting and self.lasting[fact].has_locks
        headers = {"x-amz-bucket-object-lock-enabled": "true"} if has_locks else {}
        self.send(fact, "PUT", lambda _: Bucket(has_locks, has_locks), headers=headers)

    def use_bucket(self, fact: Name) -> None:
        bucket, keys = self.facts[fact], self.keys_of(fact[1])
        is_due = self.lasting[fact].is_versioned if fact in self.lasting else self.chance.random() < 0.03
        if is_due and not bucket.is_versioned:
            self.send(fact, "PUT", lambda _: Bucket(True, False), query="?versioning", content=VERSIONING.encode())
        elif fact not in self.lasting and not self.doomed and self.chance.random() < 0.05:
            self.doomed = fact[1]
        elif len(keys) < KEYS_MAX and (not keys or self.chance.random() < 0.5):
            self.change(("object", fact[1], f"{len(keys) % 3}/{next(self.names)}"), bucket)
        else:
            # The old keys rarely change, so that later points share their data with earlier ones.
            self.change(keys[int(len(keys) * self.chance.random() ** 0.4)], bucket)

    def empty_bucket(self) -> None:
        if any(fact[1] == self.doomed for fact in self.unsure):
            self.doomed = ""
        elif not (keys := self.keys_of(self.doomed)):
            self.send(("bucket", self.doomed), "DELETE", lambda _: None)
            self.doomed = ""
        elif (entry := self.facts[keys[0]]).uploads:
            self.abort_upload(keys[0], entry)
        else:
            self.delete_version(keys[0], entry, entry.versions[0])

    def change(self, fact: Name, bucket: Bucket) -> None:
        entry, drawn = self.facts.get(fact, Entry()), self.chance.random()
        version = self.chance.choice(entry.versions or (None,))
        if entry.uploads:
            self.continue_upload(fact, bucket, entry)
        elif version and is_deletable(version) and (len(entry.versions) >= VERSIONS_MAX or drawn < 0.1):
            self.delete_version(fact, entry, version)
        elif version and version.digest and (len(entry.versions) >= VERSIONS_MAX or drawn < 0.3):
            self.annotate(fact, bucket, entry, version)
        elif version and drawn < 0.42:
            self.send(fact, "DELETE", lambda response: with_marker(entry, bucket, response))
        elif 0.42 <= drawn < 0.5:
            self.send(fact, "POST", lambda response: with_upload(entry, response), query="?uploads")
        elif 0.5 <= drawn < 0.58:
            self.copy(fact, bucket, entry)
        else:
            self.put(fact, bucket, entry)

    def put(self, fact: Name, bucket: Bucket, entry: Entry) -> None:
        (size,) = self.chance.choices(list(SIZES), list(SIZES.values()))
        note = next(self.names)
        content = body(note, 0, size)
        encryption = self.chance.choice(("AES256", *ENCRYPTIONS))
        storage_class = self.chance.choice(("STANDARD", "STANDARD", "STANDARD", "STANDARD_IA"))
        tags = self.chance.choice(("", "", f"written={note}"))
        version = Version(ANY, ANY, ANY, digest(content), encryption, storage_class, note, tags)
        headers = ENCRYPTIONS[encryption] | {"x-amz-meta-note": note, "x-amz-storage-class": storage_class}
        headers |= {"x-amz-tagging": tags} if tags else {}
        if bucket.has_locks and self.chance.random() < 0.5:
            mode = "COMPLIANCE" if size < 300 * KIB and self.chance.random() < 0.15 else "GOVERNANCE"
            version = version._replace(retention=f"{mode} 2090-01-01")
            headers["x-amz-object-lock-mode"] = mode
            headers["x-amz-object-lock-retain-until-date"] = "2090-01-01T00:00:00Z"
            headers["content-md5"] = base64.b64encode(hashlib.md5(content).digest()).decode()

        def result(response: Response) -> Entry:
            return with_version(entry, bucket, version._replace(etag=response.headers.get("etag", ANY)), response)

        self.send(fact, "PUT", result, content=content, headers=headers)

    def copy(self, fact: Name, bucket: Bucket, entry: Entry) -> None:
        """Copies an object of any own bucket. The copy may share its blobs with the source."""
        objects = ((name, value) for name, value in self.facts.items() if name[0] == "object" and name != fact)
        newest = [(name, version) for name, value in objects for version in value.versions[:1]]
        if sources := [(name, version) for name, version in newest if version.encryption == "AES256"]:
            name, source = self.chance.choice(sources)
            version = Version(ANY, ANY, ANY, source.digest, "AES256", "STANDARD", source.note, source.tags)
            headers = {"x-amz-copy-source": "/".join(name[1:])}
            self.send(fact, "PUT", lambda response: with_version(entry, bucket, version, response), headers=headers)

    def annotate(self, fact: Name, bucket: Bucket, entry: Entry, version: Version) -> None:
        """Changes the tags, the legal hold or the retention of a version."""
        kind = self.chance.choice(("tagging", "legal-hold", "retention") if bucket.has_locks else ("tagging",))
        if kind == "tagging":
            value = next(self.names)
            changed = version._replace(tags=f"changed={value}")
            text = f"<Tagging><TagSet><Tag><Key>changed</Key><Value>{value}</Value></Tag></TagSet></Tagging>"
        elif kind == "legal-hold":
            changed = version._replace(has_legal_hold=not version.has_legal_hold)
            text = f"<LegalHold><Status>{'ON' if changed.has_legal_hold else 'OFF'}</Status></LegalHold>"
        else:
            mode, day = (version.retention or "GOVERNANCE 2090-01-01").split()
            day = f"{int(day[:4]) + 1}-01-01"
            changed = version._replace(retention=f"{mode} {day}")
            text = f"<Retention><Mode>{mode}</Mode><RetainUntilDate>{day}T00:00:00Z</RetainUntilDate></Retention>"
        result = entry._replace(versions=tuple(changed if one is version else one for one in entry.versions))
        query = f"?{kind}&versionId={quote(version.id, safe='')}"
        self.send(fact, "PUT", lambda _: result, query=query, content=text.encode())

    def delete_version(self, fact: Name, entry: Entry, version: Version) -> None:
        result = entry._replace(versions=tuple(one for one in entry.versions if one is not version))
        headers = {"x-amz-bypass-governance-retention": "true"} if version.retention else {}
        self.send(fact, "DELETE", lambda _: result, query=f"?versionId={quote(version.id, safe='')}", headers=headers)

    def continue_upload(self, fact: Name, bucket: Bucket, entry: Entry) -> None:
        """Takes the next step of an upload, which may have begun before the last restore."""
        upload = entry.uploads[0]
        query = f"?uploadId={quote(upload.id, safe='')}"
        if upload.parts and upload.parts[-1][0] < PART_BYTES_MIN:
            self.complete_upload(fact, bucket, entry)
        elif self.chance.random() < 0.1:
            self.abort_upload(fact, entry)
        else:
            number = len(upload.parts) + 1
            is_large = number == 1 and not bucket.has_locks and self.chance.random() < 0.08
            size = self.chance.randrange(KIB, 100 * KIB) + is_large * PART_BYTES_MIN

            def result(response: Response) -> Entry:
                parts = (*upload.parts, (size, response.headers.get("etag", ANY)))
                return entry._replace(uploads=(Upload(upload.id, parts), *entry.uploads[1:]))

            self.send(fact, "PUT", result, query=f"{query}&partNumber={number}", content=body(fact[2], number, size))

    def complete_upload(self, fact: Name, bucket: Bucket, entry: Entry) -> None:
        upload, *others = entry.uploads
        parts = list(enumerate(upload.parts, 1))
        content = b"".join(body(fact[2], number, size) for number, (size, _) in parts)
        version = Version(ANY, ANY, ANY, digest(content), "AES256", "STANDARD")
        rows = "".join(
            f"<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>" for number, (_, tag) in parts
        )
        self.send(
            fact,
            "POST",
            lambda response: with_version(Entry(entry.versions, tuple(others)), bucket, version, response),
            query=f"?uploadId={quote(upload.id, safe='')}",
            content=f"<CompleteMultipartUpload>{rows}</CompleteMultipartUpload>".encode(),
        )

    def abort_upload(self, fact: Name, entry: Entry) -> None:
        query = f"?uploadId={quote(entry.uploads[0].id, safe='')}"
        self.send(fact, "DELETE", lambda _: entry._replace(uploads=entry.uploads[1:]), query=query)


def is_deletable(version: Version) -> bool:
    return not version.has_legal_hold and not version.retention.startswith("COMPLIANCE")


def with_upload(entry: Entry, response: Response) -> Entry:
    upload_id = ElementTree.fromstring(response.content).findtext("{*}UploadId", "") if response.status else ANY
    return entry._replace(uploads=(Upload(upload_id),))


def with_version(entry: Entry, bucket: Bucket, version: Version, response: Response) -> Entry:
    if not bucket.is_versioned:
        return entry._replace(versions=(version._replace(id="null"),))
    version_id = response.headers["x-amz-version-id"] if response.status else ANY
    return entry._replace(versions=(version._replace(id=version_id), *entry.versions))


def with_marker(entry: Entry, bucket: Bucket, response: Response) -> Entry:
    """Returns an entry after a DELETE without a version."""
    return with_version(entry, bucket, Version(ANY, ANY), response) if bucket.is_versioned else Entry()


class Tenants:
    """All tenants of a store that has `state`. They work from `__enter__` until `__exit__`.

    `seed` is part of all new names, so it must differ from that of earlier loads on the same data.
    """

    def __init__(self, store: Cluster, state: State, seed: str) -> None:
        self.chronicle = Chronicle(state)
        self.tenants: list[Tenant] = [Administrator("user", store, self.chronicle, seed)]
        self.tenants += [BucketOwner(f"t{number}", store, self.chronicle, seed) for number in range(BUCKET_OWNERS)]
        self.stopping = threading.Event()
        self.pool = ThreadPoolExecutor(len(self.tenants))

    def __enter__(self) -> Self:
        self.threads = [self.pool.submit(self.run, tenant) for tenant in self.tenants]
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        self.pool.shutdown()
        for thread in self.threads:
            thread.result()

    def run(self, tenant: Tenant) -> None:
        while not self.stopping.wait(tenant.pause_seconds):
            tenant.step()

    def count(self, outcome: str) -> int:
        return sum(tenant.outcomes[outcome] for tenant in self.tenants)

    def wait_for_changes(self, count: int) -> None:
        def is_reached() -> bool:
            for thread in self.threads:
                if thread.done():
                    thread.result()
            return self.count("ok") >= goal

        goal = self.count("ok") + count
        wait_until(is_reached, "changes succeed again")
