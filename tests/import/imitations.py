"""Scenarios in which a proxy imitates a source that cannot be run, following its documentation and public reports."""

import contextlib
import gzip
import hashlib
import os
import re
from collections.abc import Callable, Iterator

import boto3
import sources
from bad_sources import problem_keys
from client import MIB, Client, checksum
from comparison import assert_same
from destination import Cairn, run_import
from proxy import Exchange, Proxy, in_front_of

TEXT = b"<p>text</p>" * 500
PARTS = {1: os.urandom(5 * MIB), 2: b"end"}
SETTINGS = {"versioning", "object-lock", "ownershipControls", "publicAccessBlock", "tagging", "policy", "encryption"}
SETTINGS |= {"cors", "notification", "lifecycle", "replication", "logging", "website", "requestPayment", "acl"}


@contextlib.contextmanager
def imitate(server: str, respond: Callable[[Exchange], None]) -> Iterator[tuple[Client, Proxy, Cairn]]:
    """Yields a MinIO with the bucket `data`, a proxy that hides the name of MinIO unless it is `server`, and a Cairn."""

    def fault(exchange: Exchange) -> None:
        if exchange.path.startswith("minio/") and server != "MinIO":
            exchange.fail(404, "NoSuchBucket")
        respond(exchange)
        exchange.headers["server"] = server

    with sources.minio() as source, in_front_of(source) as proxy, Cairn() as cairn:
        source.ok("PUT", "data")
        proxy.fault = fault
        yield source, proxy, cairn


def copy(proxy: Proxy, cairn: Cairn, flags: str = "") -> dict:
    """Goes through the steps of the manual, and returns the bucket's entry in the report."""
    cairn.run(f"plan data {flags}", proxy.s3)
    cairn.run(f"start data {flags}", proxy.s3)
    cairn.run("status --wait")
    cairn.run("switch")
    cairn.finish("--bytes")
    return cairn.run("report")["buckets"][0]


def obstacles(proxy: Proxy, cairn: Cairn, flags: str = "") -> str:
    """Returns the obstacles in the plan, after checking that `start` refuses the bucket too."""
    (plan,) = cairn.run(f"plan data {flags}", proxy.s3, codes=(2,))["buckets"]
    assert cairn.run(f"start data {flags}", proxy.s3, codes=(2,))["refused"]
    return str(plan["obstacles"])


def fill_website(source: Client, *encodings: str) -> None:
    source.ok("PUT", "data/plain.html", TEXT, {"content-type": "text/html"})
    source.put_parts("data/parts", PARTS)
    for encoding in encodings:
        # Only the proxy unpacks, so gzip can stand in for every format.
        source.ok("PUT", f"data/{encoding}.html", gzip.compress(TEXT), {"content-encoding": encoding})


def repeat(exchange: Exchange, source: Client, translate: Callable[[str], str] = str) -> None:
    """Replaces the response with that for the request without its conditions, and with translated parameters."""
    headers = {name: value for name, value in exchange.request_headers.items() if name == "range"}
    query = {name: translate(values[0]) for name, values in exchange.query.items()}
    response = source.send(exchange.method, exchange.path, headers=headers, **query)
    exchange.status, exchange.headers, exchange.body = response.status, response.headers, response.body
    if exchange.headers.pop("transfer-encoding", None):
        exchange.set_body(exchange.body)


def accepts(exchange: Exchange, encoding: str) -> bool:
    return encoding in exchange.request_headers.get("accept-encoding", "")


def unpack(exchange: Exchange, *encodings: str) -> None:
    """Unpacks an object unless the request accepts its encoding. The response then has neither range nor length."""
    encoding = exchange.headers.get("content-encoding")
    if encoding in encodings and not accepts(exchange, encoding):
        exchange.status, exchange.body = 200, TEXT
        for name in ("content-encoding", "content-length", "content-range"):
            exchange.headers.pop(name, None)


def read_before_copy(source: Client, proxy: Proxy, cairn: Cairn, flags: str = "") -> None:
    """Checks that clients get the stored bytes of objects that Cairn fetches from the source for them."""
    cairn.run(f"start data {flags}", proxy.s3)
    cairn.run("pause")
    source.ok("PUT", "data/late.html", body := gzip.compress(TEXT), {"content-encoding": "gzip"})
    response = cairn.s3.ok("GET", "data/late.html")
    assert (response.body, response.headers.get("content-encoding")) == (body, "gzip"), response
    assert cairn.s3.ok("GET", "data/late.html", headers={"range": "bytes=3-9"}).body == body[3:10]
    cairn.run("resume")


def aws_archives(_options: object) -> None:
    """AWS: archived objects are problems in the plan, until they are restored"""
    classes = {"glacier": "GLACIER", "deep": "DEEP_ARCHIVE", "tiering": "INTELLIGENT_TIERING", "instant": "GLACIER_IR"}
    archived = {"glacier", "deep", "tiering"}

    def respond(exchange: Exchange) -> None:
        key = exchange.path.removeprefix("data/")
        if exchange.path == "data":
            for name, kind in classes.items():
                row = f"(<Key>{name}</Key>.*?<StorageClass>)STANDARD".encode()
                exchange.set_body(re.sub(row, rb"\1" + kind.encode(), exchange.body))
        elif key in archived and exchange.reads(exchange.path):
            exchange.fail(403, "InvalidObjectState")
        elif key in classes and exchange.has_object():
            exchange.headers["x-amz-storage-class"] = classes[key]
            if key == "tiering" and key in archived:
                exchange.headers["x-amz-archive-status"] = "ARCHIVE_ACCESS"
            elif key in ("glacier", "deep") and key not in archived:
                exchange.headers["x-amz-restore"] = (
                    'ongoing-request="false", expiry-date="Thu, 01 Jan 2099 00:00:00 GMT"'
                )

    with imitate("AmazonS3", respond) as (source, proxy, cairn):
        for key in classes:
            source.ok("PUT", f"data/{key}", key.encode())
        (plan,) = cairn.run("plan", proxy.s3, codes=(2,))["buckets"]
        cairn.run("start", proxy.s3)
        for report in (plan, cairn.run("status --wait", codes=(2,))["buckets"][0]["last"]):
            assert problem_keys(report) == archived, report
            assert all("restore" in problem["reason"] for problem in report["problems"]), report
        assert cairn.s3.send("GET", "data/glacier").expect(403).field("Code") == "InvalidObjectState"
        archived.clear()
        cairn.finish("--bytes")
        assert_same(source, cairn.s3, ["data"])


def aws_regions(_options: object) -> None:
    """AWS: a bucket in another region is an obstacle that names the region"""

    def respond(exchange: Exchange) -> None:
        if exchange.path.startswith("abroad"):
            exchange.fail(301, "PermanentRedirect")
            exchange.headers["x-amz-bucket-region"] = "eu-west-1"

    with imitate("AmazonS3", respond) as (source, proxy, cairn):
        source.ok("PUT", "abroad")
        plans = {plan["bucket"]: plan["obstacles"] for plan in cairn.run("plan", proxy.s3, codes=(2,))["buckets"]}
        (refused,) = cairn.run("start", proxy.s3, codes=(2,))["refused"]
        assert (plans["data"], refused["bucket"]) == ([], "abroad"), (plans, refused)
        for text in (*plans["abroad"], str(refused)):
            assert "--region eu-west-1" in text and "s3:ListBucket" not in text, text


def aws_sessions(_options: object) -> None:
    """AWS: temporary keys work, their end names the remedy, and new ones continue the import"""
    expired = set()

    def respond(exchange: Exchange) -> None:
        if exchange.request_headers.get("x-amz-security-token") in expired:
            exchange.fail(400, "ExpiredToken")

    def start() -> str:
        keys = {"aws_access_key_id": source.access_key, "aws_secret_access_key": source.secret_key}
        sts = boto3.client("sts", endpoint_url=source.url, region_name=source.region, **keys)
        session = sts.assume_role(RoleArn="arn:aws:iam::0:role/unused", RoleSessionName="import")["Credentials"]
        client = Client(proxy.s3.address, session["AccessKeyId"], session["SecretAccessKey"])
        run_import(cairn.environment() | {"IMPORT_SESSION_TOKEN": session["SessionToken"]}, "start data", client)
        return session["SessionToken"]

    with imitate("AmazonS3", respond) as (source, proxy, cairn):
        source.ok("PUT", "data/first", TEXT)
        token = start()
        cairn.run("status --wait")
        expired.add(token)
        (refused,) = cairn.run("compare", codes=(2,))["refused"]
        assert "have expired" in refused["reason"], refused
        source.ok("PUT", "data/second", TEXT)
        start()
        cairn.finish("--bytes")
        assert_same(source, cairn.s3, ["data"])
        assert token not in cairn.log()


def r2(_options: object) -> None:
    """R2: no versions, objects are unpacked or packed on the way, and a token for objects cannot read settings"""

    def respond(exchange: Exchange) -> None:
        if exchange.query.keys() & {"versioning", "lifecycle"}:
            exchange.fail(403, "AccessDenied")
        elif exchange.query.keys() & {"versions", "attributes", *SETTINGS} - {"cors", "encryption"}:
            exchange.fail(501, "NotImplemented")
        elif exchange.path == "data/plain.html" and exchange.status == 200 and accepts(exchange, "gzip"):
            exchange.body = gzip.compress(TEXT)
            exchange.headers |= {"content-encoding": "gzip", "etag": f"W/{exchange.headers['etag']}"}
            del exchange.headers["content-length"]
        else:
            unpack(exchange, "gzip", "br")

    with imitate("cloudflare", respond) as (source, proxy, cairn):
        fill_website(source, "gzip", "br")
        assert "--skip versioning" in obstacles(proxy, cairn)
        assert "--skip lifecycle" in obstacles(proxy, cairn, "--skip versioning")
        flags = "--skip versioning --skip lifecycle"
        read_before_copy(source, proxy, cairn, flags)
        job = copy(proxy, cairn, flags)
        assert set(job["skipped"]) == {"versioning", "lifecycle"}, job
        assert sum("passed over" in note for note in job["notes"]) == 2, job
        assert cairn.proofs("data") == {"etag": 4, "part_etags": 1}
        assert_same(source, cairn.s3, ["data"])


def google(_options: object) -> None:
    """Google: generations in listings, unpacked objects, and 400 for Object Lock and tags"""
    names = {"ListVersionsResult": "ListBucketResult", "NextKeyMarker": "NextMarker", "KeyMarker": "Marker"}
    names |= {"NextVersionIdMarker": "NextGenerationMarker", "VersionIdMarker": "GenerationMarker"}
    generation, versioning = "1700000000000000", ""

    def respond(exchange: Exchange) -> None:
        # Short pages, so that a listing has several.
        if exchange.path == "data" and int(exchange.query.get("max-keys", [0])[0]) > 7:
            exchange.query["max-keys"] = ["7"]
            repeat(exchange, source)
        if "versions" in exchange.query:
            text = exchange.body.decode().replace(
                "<VersionId>null</VersionId>", f"<Generation>{generation}</Generation>"
            )
            exchange.set_body(re.sub(r"\w+(?=>| xmlns)", lambda name: names.get(name[0], name[0]), text).encode())
        elif "versioning" in exchange.query:
            exchange.set_body(f"<VersioningConfiguration>{versioning}</VersioningConfiguration>".encode())
        elif "object-lock" in exchange.query or ("tagging" in exchange.query and exchange.path != "data"):
            exchange.fail(400, "InvalidArgument")
        elif exchange.has_object():
            exchange.headers["x-goog-generation"] = generation
            unpack(exchange, "gzip")

    with imitate("UploadServer", respond) as (source, proxy, cairn):
        fill_website(source, "gzip")
        for number in range(20):
            source.ok("PUT", f"data/many/{number}")
        assert "--skip object-lock" in obstacles(proxy, cairn)
        (plan,) = cairn.run("plan --skip object-lock", proxy.s3, codes=(2,))["buckets"]
        assert "--skip object-tags" in plan["problems"][0]["reason"], plan
        flags = "--skip object-lock --skip object-tags"
        versioning = "<Status>Enabled</Status>"
        assert "--skip versioning" in obstacles(proxy, cairn, flags)
        flags += " --skip versioning"
        read_before_copy(source, proxy, cairn, flags)
        assert set(copy(proxy, cairn, flags)["skipped"]) == {"object-lock", "object-tags", "versioning"}
        assert_same(source, cairn.s3, ["data"])


def b2(_options: object) -> None:
    """B2: long version ids, times in whole seconds, and few settings"""
    prefix = f"4_z{'6' * 24}_f{'4' * 16}_"
    missing = SETTINGS - {"versioning", "object-lock", "encryption", "cors", "acl"}

    def respond(exchange: Exchange) -> None:
        if exchange.query.keys() & (missing if exchange.path == "data" else {"attributes"}):
            exchange.fail(501, "NotImplemented")
        elif prefix in str(exchange.query):
            repeat(exchange, source, lambda value: value.removeprefix(prefix))
        if "versions" in exchange.query:
            body = re.sub(rb"(<(Next)?VersionId(Marker)?>)(?!<)", rb"\g<1>" + prefix.encode(), exchange.body)
            exchange.set_body(re.sub(rb"\.\d+Z<", b".000Z<", body))
        if version := exchange.headers.get("x-amz-version-id"):
            exchange.headers["x-amz-version-id"] = prefix + version

    with imitate("", respond) as (source, proxy, cairn):
        source.set_versioning("data")
        fill_website(source, "gzip")
        for number in range(20):
            source.ok("DELETE" if number % 7 == 6 else "PUT", "data/busy", b"" if number % 7 == 6 else b"%d" % number)
        copy(proxy, cairn)
        assert cairn.proofs("data") == {"etag": 20, "part_etags": 1}
        assert_same(proxy.s3, cairn.s3, ["data"], keeps_ids=False)


def checksums_of_2022(_options: object) -> None:
    """MinIO from September 2022 to April 2023: composite checksums have neither count nor type"""

    def respond(exchange: Exchange) -> None:
        exchange.headers.pop("x-amz-checksum-type", None)
        for name in exchange.headers:
            if name.startswith("x-amz-checksum-"):
                exchange.headers[name] = exchange.headers[name].partition("-")[0]

    with imitate("MinIO", respond) as (source, proxy, cairn):
        for algorithm in ("crc32", "crc32c", "sha1", "sha256"):
            source.put_parts(f"data/{algorithm}", PARTS, algorithm=algorithm)
        copy(proxy, cairn)
        assert cairn.proofs("data") == {"checksum": 4}
        assert_same(source, cairn.s3, ["data"])


def foreign_digests(_options: object) -> None:
    """ETags of Garage 0.x need no option; those of MinIO of 2019, and wrong checksums, need `--skip`"""
    digests = [hashlib.md5(part) for part in PARTS.values()]
    usual = hashlib.md5(b"".join(digest.digest() for digest in digests)).hexdigest()
    etags = {"garage": hashlib.md5("".join(digest.hexdigest() for digest in digests).encode()).hexdigest()}
    etags["minio"] = os.urandom(16).hex()
    wrong_checksums = {"x-amz-checksum-crc32": checksum("crc32", b"other")}

    def respond(exchange: Exchange) -> None:
        key = exchange.path.removeprefix("data/")
        if exchange.path == "data":
            for name, etag in etags.items():
                exchange.set_body(
                    re.sub(f"(<Key>{name}<.*?){usual}", rf"\g<1>{etag}", exchange.body.decode(), count=1).encode()
                )
        elif key in etags:
            if exchange.status == 412:
                repeat(exchange, source)
            exchange.body = exchange.body.replace(usual.encode(), etags[key].encode())
            if "etag" in exchange.headers:
                exchange.headers["etag"] = f'"{etags[key]}-2"'
        elif key == "checksum" and exchange.has_object():
            exchange.headers |= wrong_checksums

    with imitate("MinIO", respond) as (source, proxy, cairn):
        source.ok("PUT", "data/checksum", TEXT)
        for key in etags:
            source.put_parts(f"data/{key}", PARTS)
        cairn.run("start", proxy.s3)
        problems = cairn.run("status --wait", codes=(2,))["buckets"][0]["last"]["problems"]
        remedies = {problem["key"]: re.search(r"--skip \w+", problem["reason"])[0] for problem in problems}
        assert remedies == {"minio": "--skip etag", "checksum": "--skip checksum"}, problems
        cairn.run("start --skip etag", proxy.s3)
        assert problem_keys(cairn.run("compare", codes=(2,))["buckets"][0]["report"]) == {"checksum"}
        cairn.run("start --skip checksum", proxy.s3)
        cairn.finish("--bytes")
        assert set(cairn.run("report")["buckets"][0]["skipped"]) == {"etag", "checksum"}
        assert cairn.proofs("data") == {"part_etags": 1, "second_read_after_mismatch": 2}
        wrong_checksums.clear()
        assert_same(proxy.s3, cairn.s3, ["data"])


def null_markers(_options: object) -> None:
    """MinIO before April 2024, which is real here, repeats the versions of a key after a page that ends with `null`"""
    with sources.minio(binary=sources.OLD_MINIO) as source, in_front_of(source) as proxy, Cairn() as cairn:
        source.ok("PUT", "data")
        source.set_versioning("data")
        cairn.run("start", proxy.s3)
        cairn.run("pause")
        cairn.run("switch --force")
        # The first page of a key's history has 16 versions.
        for status, count in (("Enabled", 3), ("Suspended", 1), ("Enabled", 15)):
            source.set_versioning("data", status)
            for _ in range(count):
                source.ok("PUT", "data/key", os.urandom(9))
        markers = []
        proxy.fault = lambda exchange: markers.extend(exchange.query.get("version-id-marker", []))
        written = cairn.s3.ok("PUT", "data/key", b"adopted").version
        cairn.s3.ok("DELETE", "data/key", versionId=written)
        assert "null" in markers, markers
        cairn.run("resume")
        cairn.finish()
        assert_same(source, cairn.s3, ["data"])


SCENARIOS = [aws_archives, aws_regions, aws_sessions, r2, google, b2, checksums_of_2022, foreign_digests, null_markers]
