"""Random calls before, during and after an import from MinIO, compared with a model.

`make model ARGS=--import` has more kinds of call, but its model is too exact for a source other than Cairn.
"""

import random
from argparse import Namespace
from copy import deepcopy
from dataclasses import dataclass, field
from urllib.parse import quote

import sources
from client import Client, Fields, Response
from destination import Cairn

FOLDERS = ["", "a/", "a/b/", "a-b/", "é +/", *(f"f{number}/" for number in range(6))]
KEYS = [folder + name for folder in FOLDERS for name in ("k", "k-1", "k-2", "k.x", "k0", "z %")]
# MinIO rejects these, or leaves them out of listings.
NEW_KEYS = ["a//k", "a/../k", "/k", "k/below", "a", "a/", "n" * 300]


@dataclass
class Version:
    id: str
    # None for a delete marker.
    etag: str | None = None
    body: bytes = field(default=b"", repr=False)
    tags: Fields = field(default_factory=dict)


class Bucket:
    """Expected state of a bucket. The methods with a key make a call and check its response."""

    def __init__(self, name: str, server: Client, rng: random.Random) -> None:
        self.name, self.server, self.rng, self.is_versioned = name, server, rng, False
        self.keys: dict[str, list[Version]] = {key: [] for key in KEYS + NEW_KEYS}
        # Empty except during the import.
        self.at_source: dict[str, list[Version]] = {}
        server.ok("PUT", name)

    def set_versioning(self, status: str) -> None:
        self.server.set_versioning(self.name, status)
        self.is_versioned = True

    def send(self, method: str, key: str, body: bytes = b"", headers: Fields | None = None, **query) -> Response:
        return self.server.send(method, f"{self.name}/{key}", body, headers, **query)

    def remove(self, key: str, version_id: str) -> None:
        self.keys[key] = [version for version in self.keys[key] if version.id != version_id]

    def add(self, key: str, version: Version) -> None:
        if version.id == "null":
            self.remove(key, "null")
        if version.etag or self.is_versioned:
            self.keys[key].insert(0, version)

    def current(self, key: str) -> Version:
        return self.keys[key][0] if self.keys[key] else Version("null")

    def choose(self, key: str) -> tuple[Version, str | None]:
        """Returns a version, and the id for a request."""
        if self.keys[key] and self.rng.random() < 0.5:
            version = self.rng.choice(self.keys[key])
            return version, version.id
        return self.current(key), None

    def put(self, key: str, conditions: Fields | None = None, status: int = 200) -> None:
        body = self.rng.randbytes(self.rng.choice([9, 100, 1000, 40_000]))
        response = self.send("PUT", key, body, conditions).expect(status)
        if status == 200:
            self.add(key, Version(response.version, response.headers["etag"], body))

    def put_if_absent(self, key: str) -> None:
        self.put(key, {"if-none-match": "*"}, 412 if self.current(key).etag else 200)

    def put_if_match(self, key: str) -> None:
        etag, current = self.choose(key)[0].etag or f'"{"0" * 32}"', self.current(key).etag
        self.put(key, {"if-match": etag}, {etag: 200, None: 404}.get(current, 412))

    def put_parts(self, key: str) -> None:
        body = self.rng.randbytes(500)
        response = self.server.put_parts(f"{self.name}/{key}", {1: body})
        self.add(key, Version(response.version, response.field("ETag"), body))

    def copy(self, key: str) -> None:
        origin = self.rng.choice(KEYS)
        version, named = self.choose(origin)
        path = quote(f"{self.name}/{origin}") + (f"?versionId={named}" if named else "")
        response = self.send("PUT", key, headers={"x-amz-copy-source": path, "x-amz-metadata-directive": "REPLACE"})
        response.expect(200 if version.etag else 400 if named else 404)
        if version.etag:
            self.add(key, Version(response.version, response.field("ETag"), version.body, version.tags))

    def delete(self, key: str) -> None:
        self.add(key, Version(self.send("DELETE", key).expect(204).version))

    def delete_existing(self, key: str) -> None:
        if self.current(key).etag:
            self.delete(key)

    def delete_by_id(self, key: str) -> None:
        version, _ = self.choose(key)
        # A client repeats a deletion whose response was lost.
        for _ in range(2):
            self.send("DELETE", key, versionId=version.id).expect(204)
        self.remove(key, version.id)

    def delete_history(self, key: str) -> None:
        if rows := [f"<Object><Key>{key}</Key><VersionId>{one.id}</VersionId></Object>" for one in self.keys[key]]:
            response = self.server.document("POST", self.name, f"<Delete>{''.join(rows)}</Delete>", delete="")
            assert not response.field("Code"), response
            self.keys[key] = []

    def tag(self, key: str) -> None:
        version, named = self.choose(key)
        if version.etag:
            version.tags = {"number": str(self.rng.randrange(1000))}
            self.server.set_tags(f"{self.name}/{key}", named, version.tags)

    def read(self, key: str) -> None:
        self.check_version(key, *self.choose(key))

    def check_version(self, key: str, version: Version, named: str | None) -> None:
        if not version.etag:
            self.send(self.rng.choice(["GET", "HEAD"]), key, versionId=named).expect(405 if named else 404)
            return
        response = self.send("GET", key, versionId=named).expect(200)
        tags = self.server.tags(f"{self.name}/{key}", named)
        actual = Version(response.version, response.headers["etag"], response.body, tags)
        assert actual == version, f"{response.request}: {actual} instead of {version}"
        start = self.rng.randrange(len(version.body))
        part = self.send("GET", key, headers={"range": f"bytes={start}-{start + 49}"}, versionId=named)
        assert part.expect(206).body == version.body[start : start + 50], part
        self.send("HEAD", key, headers={"if-none-match": version.etag}, versionId=named).expect(304)

    def list_near(self, key: str) -> None:
        kind, delimiter = self.rng.choice(["v1", "v2", "versions"]), self.rng.choice(["", "/", "/", "-"])
        after = "" if delimiter else self.rng.choice(["", self.rng.choice(KEYS)])
        self.check_listing(kind, key[: self.rng.randrange(5)], delimiter, after, self.rng.choice([1, 2, 3, 7, 1000]))

    def check_listing(self, kind: str, prefix: str, delimiter: str, after: str, limit: int) -> None:
        rows, folders = [], set()
        for key in sorted(key for key in self.keys if key.startswith(prefix) and key > after):
            for place, version in enumerate(self.keys[key]):
                if kind != "versions" and (place or not version.etag):
                    break
                if delimiter and delimiter in key[len(prefix) :]:
                    folders.add(key[: key.index(delimiter, len(prefix)) + 1])
                else:
                    named = version.id if kind == "versions" else ""
                    rows.append((key, named, place == 0, version.etag, len(version.body)))
        marker = {"v1": "marker", "v2": "start_after", "versions": "key_marker"}[kind]
        query = {"prefix": prefix, "delimiter": delimiter or None, marker: after or None, "max_keys": limit}
        actual_rows, actual_folders = [], []
        for entries, prefixes in self.server.pages(self.name, kind, **query):
            assert len(entries) + len(prefixes) <= limit, f"{kind} {query}: the page is too long"
            actual_rows += [(one.key, one.id, one.is_latest, one.etag, one.size or 0) for one in entries]
            actual_folders += prefixes
        # MinIO also lists a folder whose keys all have delete markers. So does Cairn, until a client changes one.
        folders |= set(filter(self.is_unchanged_folder, actual_folders))
        expected, actual = rows + sorted(folders), actual_rows + actual_folders
        missing, extra = set(expected) - set(actual), set(actual) - set(expected)
        assert actual == expected, f"{self.name} {kind} {query}: missing {missing}, extra {extra}, listed {actual}"

    def is_unchanged_folder(self, folder: str) -> bool:
        inside = {key: versions for key, versions in self.at_source.items() if key.startswith(folder)}
        return any(inside.values()) and all(self.keys[key] == versions for key, versions in inside.items())

    def check_all(self) -> None:
        for kind in ("v1", "v2", "versions"):
            self.check_listing(kind, "", "", "", 11)
        for key, versions in self.keys.items():
            self.check_version(key, self.current(key), None)
            for version in versions:
                self.check_version(key, version, version.id)


AT_SOURCE = [*[Bucket.put] * 4, Bucket.put_parts, Bucket.delete_existing, Bucket.delete_by_id]
READS = [Bucket.read, Bucket.list_near]
CALLS = [*AT_SOURCE, *READS * 10, Bucket.put_if_absent, Bucket.put_if_match, Bucket.copy, Bucket.tag]
CALLS += [Bucket.delete, Bucket.delete_history]


def switch_once(options: Namespace, *, is_paused: bool) -> None:
    rng = random.Random(f"{options.seed} {is_paused}")
    with sources.minio() as source, Cairn() as cairn:
        buckets = [Bucket(name, source, rng) for name in ("plain", "versioned", "suspended")]

        def call(server: Client, calls: list, steps: int) -> None:
            for bucket in buckets:
                bucket.server = server
            for _ in range(steps):
                rng.choice(calls)(rng.choice(buckets), rng.choice(KEYS if server is source else KEYS + NEW_KEYS))

        # Keys that never change, so that the deletions below are not much of a bucket.
        for bucket in buckets:
            for key in (f"zz/{number}" for number in range(60)):
                bucket.keys[key] = []
                bucket.put(key)
        call(source, AT_SOURCE, 150)
        for bucket in buckets[1:]:
            bucket.set_versioning("Enabled")
        call(source, [*AT_SOURCE, Bucket.tag], 400)
        buckets[2].set_versioning("Suspended")
        if is_paused:
            cairn.run("start", source)
            cairn.run("status --wait")
            cairn.run("pause")
        else:
            cairn.run("start --requests-per-second 20", source)
        # Afterwards, some copies are current, some outdated and some missing.
        call(source, AT_SOURCE, 250)
        before = [source.history(bucket.name) for bucket in buckets]
        for bucket in buckets:
            bucket.at_source = deepcopy(bucket.keys)
        call(cairn.s3, READS, options.steps // 5)
        for bucket in buckets:
            for key in NEW_KEYS:
                bucket.read(key)
        cairn.run("switch")
        call(cairn.s3, CALLS, options.steps)
        for bucket in buckets:
            bucket.check_all()
        cairn.run("start --requests-per-second 1000000", source)
        cairn.run("resume")
        cairn.finish()
        for bucket in buckets:
            bucket.at_source = {}
            bucket.check_all()
        call(cairn.s3, CALLS, options.steps)
        assert before == [source.history(bucket.name) for bucket in buckets], "the source has changed"


def switch_paused(options: Namespace) -> None:
    """random calls match a model, with a copy that is paused and partly outdated"""
    switch_once(options, is_paused=True)


def switch_running(options: Namespace) -> None:
    """the same while the copy runs"""
    switch_once(options, is_paused=False)


SCENARIOS = [switch_paused, switch_running]
