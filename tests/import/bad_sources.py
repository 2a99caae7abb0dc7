"""Scenarios with a faulty source: each fault is reported by name, nothing is half imported, and the import goes on."""

import base64
import contextlib
import functools
import http.client
import json
import os
import random
import re
import time
from collections.abc import Callable
from pathlib import Path

import sources
from client import MIB, Client, checksum
from comparison import assert_same
from contents import LOCKS
from destination import Cairn
from proxy import Exchange, Proxy, in_front_of
from waiting import wait_until

SCENARIOS = []
KEYS = {"small", "large", "parts"}
PATHS = [f"data/{key}" for key in KEYS]


def scenario(test: Callable[[Client, Proxy, Cairn], None]) -> None:
    """Registers a test, which gets a MinIO with KEYS and `good` in the bucket `data`."""

    @functools.wraps(test)
    def run(_options: object) -> None:
        with sources.minio() as source, in_front_of(source) as proxy, Cairn() as cairn:
            source.ok("PUT", "data")
            for key, size in (("good", 10), ("small", 1000), ("large", 3 * MIB)):
                source.ok("PUT", f"data/{key}", os.urandom(size))
            source.put_parts("data/parts", {1: os.urandom(5 * MIB), 2: os.urandom(100)})
            test(source, proxy, cairn)

    SCENARIOS.append(run)


def problem_keys(report: dict) -> set[str]:
    return {problem["key"] for problem in report["problems"]}


def await_status(cairn: Cairn, condition: Callable[[dict], object]) -> None:
    wait_until(
        lambda: condition(cairn.status()[0]),
        "the import has the expected status",
        interval_seconds=0.5,
        details=lambda: str(cairn.status()),
    )


def recover(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    proxy.fault = None
    cairn.finish()
    assert_same(source, cairn.s3, [job["bucket"] for job in cairn.run("report")["buckets"]])


def reject_keys(source: Client, proxy: Proxy, cairn: Cairn, fault: Callable[[Exchange], None]) -> None:
    """Checks that a fault keeps KEYS out for as long as it lasts."""
    proxy.fault = fault
    cairn.run("start", proxy.s3)
    await_status(cairn, lambda job: job["last"])
    (job,) = cairn.run("status --wait", codes=(2,))["buckets"]
    assert (problem_keys(job["last"]), job["copied"]["versions"]) == (KEYS, 1), job
    cairn.run("switch", codes=(2,))
    cairn.run("switch --force")
    cairn.s3.send("PUT", "data/small").expect(503)
    assert cairn.run("finish", codes=(2,))["buckets"][0]["phase"] == "switched"
    recover(source, proxy, cairn)


def flip_bit(exchange: Exchange) -> None:
    if exchange.reads(*PATHS):
        exchange.body = exchange.body[:-1] + bytes([exchange.body[-1] ^ 1])


@scenario
def flipped_bytes(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """bytes do not match their ETag"""
    reject_keys(source, proxy, cairn, flip_bit)


@scenario
def flipped_encrypted(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """the same with SSE-S3, and with SSE-KMS, where only a checksum shows it"""
    name, body = "x-amz-server-side-encryption", os.urandom(MIB)
    source.ok("PUT", "data/small", b"small", {name: "AES256"})
    source.ok("PUT", "data/large", body, {name: "aws:kms", "x-amz-checksum-crc32": checksum("crc32", body)})
    source.put_parts("data/parts", {1: 5 * body, 2: body}, {name: "aws:kms"}, "sha256")
    reject_keys(source, proxy, cairn, flip_bit)


@scenario
def wrong_listed_sizes(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """listings have wrong sizes"""

    def fault(exchange: Exchange) -> None:
        if "versions" in exchange.query:
            exchange.set_body(re.sub(rb"<Size>\d{4,}", b"<Size>2000", exchange.body))

    reject_keys(source, proxy, cairn, fault)


@scenario
def wrong_lengths(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """responses have a byte too many or too few"""

    def fault(exchange: Exchange) -> None:
        if exchange.reads(*PATHS):
            exchange.set_body(exchange.body + b"x" if exchange.path == "data/large" else exchange.body[:-1])

    reject_keys(source, proxy, cairn, fault)


@scenario
def cut_responses(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """the responses for one object always break off"""

    def fault(exchange: Exchange) -> None:
        if exchange.reads("data/large"):
            exchange.body = exchange.body[: len(exchange.body) // 2]

    proxy.fault = fault
    cairn.run("start", proxy.s3)
    await_status(cairn, lambda job: "large" in str(job))
    with contextlib.suppress(http.client.IncompleteRead, ConnectionError):
        cairn.s3.send("GET", "data/large").expect(503)
    recover(source, proxy, cairn)


@scenario
def throttling(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """one request in five gets 429, 500, 503 or no response"""
    rng = random.Random(0)

    def fault(exchange: Exchange) -> None:
        if rng.random() < 0.2:
            exchange.fail(*rng.choice([(429, "TooManyRequests"), (500, "InternalError"), (503, "SlowDown"), (0, "")]))

    cairn.run("start", proxy.s3)
    proxy.fault = fault
    for number in range(200):
        source.ok("PUT", f"data/{number}", b"body", {"x-amz-tagging": "a=b"})
    await_status(cairn, lambda job: job["last"] and job["last"]["listed"]["versions"] == 204)
    cairn.run("status --wait")
    proxy.fault = lambda exchange: exchange.fail(503, "ServiceUnavailable")
    await_status(cairn, lambda job: "ServiceUnavailable" in str(job["error"]))
    recover(source, proxy, cairn)


@scenario
def changes(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """objects change after their listing, between their requests, and after their copy"""
    source.ok("PUT", "locked", headers={"x-amz-bucket-object-lock-enabled": "true"})
    ids = [source.ok("PUT", "locked/key", os.urandom(9)).version for _ in range(3)]
    cairn.run("start", proxy.s3)
    cairn.run("status --wait")
    pending = {
        "replaced": lambda: source.ok("PUT", "data/replaced", b"new"),
        "deleted": lambda: source.ok("DELETE", "data/deleted"),
        "data/mixed": lambda: source.put_parts("data/mixed", {1: os.urandom(5 * MIB), 2: b"new"}),
    }

    def fault(exchange: Exchange) -> None:
        for name in list(pending):
            if (exchange.path == name or f"<Key>{name}<".encode() in exchange.body) and (
                act := pending.pop(name, None)
            ):
                act()

    proxy.fault = fault
    for key in ("replaced", "deleted"):
        source.ok("PUT", f"data/{key}", b"old")
    source.put_parts("data/mixed", {1: os.urandom(5 * MIB), 2: b"old"})
    wait_until(lambda: not pending, "a pass has met all new objects")
    source.ok("DELETE", "data/large")
    source.ok("PUT", "data/good", source.ok("GET", "data/good").body, {"x-amz-meta-only": "this is new"})
    source.set_versioning("data")
    source.ok("DELETE", "data/small")
    source.ok("DELETE", "locked/key", versionId=ids[1])
    source.set_tags("locked/key", ids[0], {"added": "later"})
    source.document("PUT", "locked/key", "<LegalHold><Status>ON</Status></LegalHold>", legal_hold="")
    assert cairn.run("compare locked", codes=(2,))["buckets"][0]["report"]["updated"] == 2
    recover(source, proxy, cairn)


@scenario
def permissions(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """the key lacks a permission, also one without which MinIO silently leaves out locks"""
    source.ok("PUT", "locked", headers={"x-amz-bucket-object-lock-enabled": "true"})
    headers = LOCKS[1] | LOCKS[3] | {"x-amz-tagging": "a=b", "content-md5": checksum("md5", b"")}
    source.ok("PUT", "locked/key", b"", headers)
    proxy.s3 = Client(proxy.s3.address, "reader", "reader-secret")

    def deny(action: str, *paths: str) -> None:
        statements = [
            {"Effect": "Allow", "Action": ["s3:Get*", "s3:List*"], "Resource": "arn:aws:s3:::*"},
            {"Effect": "Deny", "Action": f"s3:{action}", "Resource": [f"arn:aws:s3:::{path}" for path in paths]},
        ]
        Path("policy.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": statements}))
        sources.mc("admin", "policy", "create", "old", "reader", "policy.json", old=source)

    assert "InvalidAccessKeyId" in str(cairn.run("start", proxy.s3, codes=(1, 2)))
    deny("PutObject", "*")
    sources.mc("admin", "user", "add", "old", "reader", "reader-secret", old=source)
    sources.mc("admin", "policy", "attach", "old", "reader", "--user=reader", old=source)
    for action in ("ListBucket*", "GetObject", "GetObjectTagging", "GetObjectRetention", "GetObjectLegalHold"):
        deny(action, "*")
        (plan,) = cairn.run("plan locked", proxy.s3, codes=(2,))["buckets"]
        assert action.rstrip("*") in str(plan["obstacles"]), (action, plan)
        assert cairn.run("start locked", proxy.s3, codes=(2,))["refused"][0]["bucket"] == "locked"
        cairn.s3.send("HEAD", "locked").expect(404)
    deny("GetObject", "data/small")
    cairn.run("start", proxy.s3)
    assert problem_keys(cairn.run("status data --wait", codes=(2,))["buckets"][0]["last"]) == {"small"}
    deny("PutObject", "*")
    recover(source, proxy, cairn)


@scenario
def bad_names(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """names that Cairn does not allow, and a bucket that has objects in Cairn"""
    long_key = "small" * 300

    def fault(exchange: Exchange) -> None:
        if not exchange.path or "versions" in exchange.query:
            body = exchange.body.replace(b"<Name>renamed<", b"<Name>Bad_Name<")
            exchange.set_body(body.replace(b"<Key>small<", f"<Key>{long_key}<".encode()))

    proxy.fault = fault
    for server, path in ((source, "renamed"), (source, "taken"), (cairn.s3, "taken"), (cairn.s3, "taken/mine")):
        server.ok("PUT", path)
    plans = {plan["bucket"]: plan for plan in cairn.run("plan", proxy.s3, codes=(2,))["buckets"]}
    assert {name for name, plan in plans.items() if plan["obstacles"]} == {"Bad_Name", "taken"}, plans
    assert {one["bucket"] for one in cairn.run("start", proxy.s3, codes=(2,))["refused"]} == {"Bad_Name", "taken"}
    for report in (plans["data"], cairn.run("status --wait", codes=(2,))["buckets"][0]["last"]):
        assert problem_keys(report) == {long_key}, report
    recover(source, proxy, cairn)
    cairn.s3.ok("GET", "taken/mine")


@scenario
def source_down(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """clients get 503, never 404, and no copy is removed"""
    cairn.run("start", proxy.s3)
    cairn.run("status --wait")
    cairn.run("switch")
    cairn.s3.ok("PUT", "data/mine", b"mine")
    # The last two come from a source without its disk, and from a load balancer without a route.
    for failure in ((0, ""), (502, ""), (403, "InvalidAccessKeyId"), (404, "NoSuchBucket"), (404, "")):
        print(f"  the source returns {failure}")
        proxy.fault = lambda exchange, failure=failure: exchange.fail(*failure)
        for method, key in (("GET", "small"), ("HEAD", "unknown"), ("PUT", "small"), ("DELETE", "large")):
            cairn.s3.send(method, f"data/{key}").expect(503)
        for query in ({}, {"list_type": 2}, {"versions": ""}):
            cairn.s3.send("GET", "data", **query).expect(503)
        assert cairn.s3.ok("GET", "data/mine").body == b"mine"
    await_status(cairn, lambda job: job["error"])
    cairn.s3.ok("DELETE", "data/mine")
    proxy.fault = None
    cairn.run("compare")
    assert cairn.status()[0]["copied"]["versions"] == 4, cairn.status()
    recover(source, proxy, cairn)


@scenario
def source_lost(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """an import can be abandoned only without its source, and keeps its copies"""
    cairn.run("start", proxy.s3)
    cairn.run("status --wait")
    cairn.run("abandon data", codes=(2,))
    proxy.fault = lambda exchange: exchange.fail(0, "")
    cairn.run("abandon data")
    assert_same(source, cairn.s3, ["data"])
    cairn.s3.ok("PUT", "data/small")


@scenario
def source_emptied(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """a source that suddenly lists nothing does not take the copies with it"""

    def fault(exchange: Exchange) -> None:
        if "versions" in exchange.query:
            exchange.set_body(re.sub(rb"<Version>.*</Version>", b"", exchange.body))

    for number in range(100):
        source.ok("PUT", f"data/{number}", b"body")
    cairn.run("start", proxy.s3)
    cairn.run("status --wait")
    proxy.fault = fault
    await_status(cairn, lambda job: job["held"])
    cairn.run("switch", codes=(2,))
    cairn.run("cancel data", codes=(2,))
    cairn.run("refuse-removal data")
    assert cairn.finish()[0]["missing"] == 104
    assert_same(source, cairn.s3, ["data"])


@scenario
def late_writes(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """a client still writes to the source after the switch"""
    cairn.run("start", proxy.s3)
    cairn.run("switch")
    for key in ("small", "both", "parts"):
        cairn.s3.ok("PUT", f"data/{key}", b"here")
    cairn.s3.ok("DELETE", "data/large")
    for key in ("small", "both", "large", "good", "new"):
        source.ok("PUT", f"data/{key}", b"late")
    (job,) = cairn.run("finish", codes=(2,))["buckets"]
    for report in (job["report"], *cairn.finish("--accept-problems")):
        assert problem_keys(report) == {"small", "both", "large"}, report
    bodies = {key: cairn.s3.ok("GET", f"data/{key}").body for key in cairn.s3.history("data")}
    assert bodies == {"small": b"here", "both": b"here", "parts": b"here", "good": b"late", "new": b"late"}, bodies


@scenario
def late_bucket(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """a bucket is created at the source after the start"""
    cairn.run("start", proxy.s3)
    source.ok("PUT", "late")
    source.ok("PUT", "late/key", b"late")
    cairn.run("switch")
    assert [one["bucket"] for one in cairn.run("finish", codes=(2,))["refused"]] == ["late"]
    cairn.run("start", proxy.s3)
    recover(source, proxy, cairn)


@scenario
def hidden_buckets(_source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """the source refuses the list of its buckets at the end"""
    cairn.run("start", proxy.s3)
    cairn.run("switch")
    proxy.fault = lambda exchange: None if exchange.path else exchange.fail(403, "AccessDenied")
    (warning,) = cairn.run("finish")["warnings"]
    assert "no further buckets" in warning, warning


@scenario
def cancel_and_limit(source: Client, proxy: Proxy, cairn: Cairn) -> None:
    """a cancelled import leaves nothing, and the next one keeps to its limit"""
    cairn.run("start", proxy.s3)
    cairn.run("status --wait")
    cairn.run("cancel data")
    wait_until(lambda: cairn.s3.send("HEAD", "data").status == 404, "the bucket is gone")
    started = time.monotonic()
    cairn.run("start --bytes-per-second 1MiB", proxy.s3)
    cairn.run("status --wait")
    assert time.monotonic() - started > 6, "8 MiB have arrived too early"
    recover(source, proxy, cairn)


def sse_c(_options: object) -> None:
    """a version needs the key of a client"""
    name = "x-amz-server-side-encryption-customer"
    headers = {f"{name}-algorithm": "AES256", f"{name}-key": base64.b64encode(bytes(32)).decode()}
    headers[f"{name}-key-md5"] = checksum("md5", bytes(32))
    # Unlike MinIO, `cairn dev` accepts SSE-C without TLS.
    with Cairn("source") as source, in_front_of(source.s3) as proxy, Cairn() as cairn:
        source.s3.ok("PUT", "data")
        source.s3.set_versioning("data")
        source.s3.ok("PUT", "data/good", b"good")
        version = source.s3.ok("PUT", "data/sealed", b"sealed", headers).version
        (plan,) = cairn.run("plan", proxy.s3, codes=(2,))["buckets"]
        cairn.run("start", proxy.s3)
        cairn.run("switch --force")
        cairn.s3.send("PUT", "data/sealed").expect(503)
        cairn.run("finish", codes=(2,))
        for report in (plan, *cairn.finish("--accept-problems")):
            named = [(one["key"], one["version"], "SSE-C" in one["reason"]) for one in report["problems"]]
            assert named == [("sealed", version, True)], report
        assert list(cairn.s3.history("data")) == ["good"]


def changing_parts(_options: object) -> None:
    """a source without checksums stops revealing the parts of an object whose copy is half done"""
    # Without the source's parts, the copy has parts of 64 and 5 MiB: part 2 keeps its length at another offset.
    parts = {1: os.urandom(5 * MIB), 2: os.urandom(5 * MIB), 3: os.urandom(59 * MIB)}
    reveals_parts = True

    def fault(exchange: Exchange) -> None:
        if exchange.path != "data/parts":
            return
        exchange.headers = {name: value for name, value in exchange.headers.items() if "checksum" not in name}
        exchange.headers["x-amz-server-side-encryption"] = "aws:kms"
        if reveals_parts and exchange.request_headers.get("range", "").startswith(f"bytes={10 * MIB}-"):
            exchange.fail(503, "ServiceUnavailable")
        elif not reveals_parts and exchange.query.keys() & {"attributes", "partNumber"}:
            exchange.fail(501, "NotImplemented")

    with Cairn("source") as source, in_front_of(source.s3) as proxy, Cairn() as cairn:
        source.s3.ok("PUT", "data")
        source.s3.put_parts("data/parts", parts)
        proxy.fault = fault
        cairn.run("start", proxy.s3)
        await_status(cairn, lambda job: "ServiceUnavailable" in str(job))
        reveals_parts = False
        cairn.finish()
        assert cairn.s3.ok("GET", "data/parts").body == b"".join(parts.values()), "the copy has other bytes"


SCENARIOS += [sse_c, changing_parts]
