"""Scenarios in which the plan, the status and the report must foretell what the operator and the clients get."""

import contextlib
import json
import os
import re
import subprocess
from pathlib import Path

import sources
import urllib3
from client import MIB, Client
from destination import Cairn, run_import
from waiting import wait_until


def reserved_names(_options: object) -> None:
    """the plan and the start refuse the same names, for the same reason"""
    names = ["sthree-a", "a-s3alias", "xn--bcher-kva.example"]
    with sources.minio() as source, Cairn() as cairn:
        for name in [*names, "plain"]:
            source.ok("PUT", name)
        plans = cairn.run("plan", source, codes=(2,))["buckets"]
        assert cairn.s3.ok("GET", "").field("Name") == "", "the plan has created a bucket"
        obstacles = {plan["bucket"]: plan["obstacles"] for plan in plans if plan["obstacles"]}
        refused = {one["bucket"]: [one["reason"]] for one in cairn.run("start", source, codes=(2,))["refused"]}
        assert (set(obstacles), obstacles) == (set(names), refused), (obstacles, refused)


def uploads_with_acls(_options: object) -> None:
    """a user who may only upload sends ACLs, which grant nothing on either server"""
    statement = {"Effect": "Allow", "Action": ["s3:PutObject", "s3:GetObject"], "Resource": "arn:aws:s3:::media/*"}
    Path("policy.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))

    def upload(address: str) -> None:
        user = Client(address, "uploader", "uploader-secret")
        for headers in ({"x-amz-acl": "public-read"}, {"x-amz-acl": "public"}, {"x-amz-grant-read": "id=other"}):
            user.ok("PUT", "media/plain", b"body", headers | {"x-amz-storage-class": "REDUCED_REDUNDANCY"})
            user.ok("PUT", "media/copy", b"", headers | {"x-amz-copy-source": "media/plain"})
            user.put_parts("media/parts", {1: b"body"}, headers)
        for key in ("plain", "copy", "parts"):
            assert urllib3.request("GET", f"http://{address}/media/{key}").status == 403

    with sources.minio() as source, Cairn() as cairn:
        source.ok("PUT", "media")
        sources.mc("admin", "policy", "create", "old", "uploads", "policy.json", old=source)
        sources.mc("admin", "user", "add", "old", "uploader", "uploader-secret", old=source)
        sources.mc("admin", "policy", "attach", "old", "uploads", "--user=uploader", old=source)
        upload(source.address)
        cairn.run("identities", source)
        cairn.run("start", source)
        cairn.run("switch")
        upload(cairn.address)
        cairn.finish()
        upload(cairn.address)


def public_requests(_options: object) -> None:
    """requests without a signature get MinIO's answers, or the plan has named them"""
    statement = {"Effect": "Allow", "Principal": "*", "Action": ["s3:GetObject", "s3:PutObject"]}
    policy = {"Version": "2012-10-17", "Statement": [statement | {"Resource": "arn:aws:s3:::open/*"}]}
    requests = [
        ("GET", "missing"),
        ("GET", "key?response-content-disposition=attachment%3Bfilename%3D%E6%97%A5"),
        ("POST", "parts?uploads"),
        ("GET", "key?response-content-type=text/html"),
    ]

    def statuses(server: Client) -> list[int]:
        return [urllib3.request(method, f"{server.url}/open/{rest}").status for method, rest in requests]

    with sources.minio() as source, Cairn() as cairn:
        source.ok("PUT", "open")
        source.ok("PUT", "open/key", b"body")
        source.document("PUT", "open", json.dumps(policy), policy="")
        assert "response-content-type" in str(cairn.run("plan", source)["buckets"][0]["notes"])
        cairn.run("start", source)
        cairn.finish()
        assert (statuses(source), statuses(cairn.s3)) == ([404, 200, 200, 200], [404, 200, 200, 400])


def hidden_keys(_options: object) -> None:
    """MinIO's own count reveals a key below a deleted one, and the manual's remedy brings it over"""
    with sources.minio() as source, Cairn() as cairn:
        for bucket in ("files", "skipped"):
            source.ok("PUT", bucket)
            source.set_versioning(bucket)
            for key in ("report", "report/2026.pdf"):
                source.ok("PUT", f"{bucket}/{key}", b"body")
            source.ok("DELETE", f"{bucket}/report")
        wait_until(
            lambda: all(plan["problems"] for plan in cairn.run("plan", source, codes=(0, 2))["buckets"]),
            "the plan reports the count of MinIO's scanner",
            interval_seconds=1,
        )
        cairn.run("start", source)
        cairn.run("switch")
        for job in cairn.run("finish", codes=(2,))["buckets"]:
            (problem,) = job["report"]["problems"]
            assert (job["phase"], bool(re.search(r"counts \d+ versions", problem["reason"]))) == ("switched", True), job

        cairn.run("start skipped --skip object-count", source)
        assert "passed over" in str(cairn.run("finish skipped")["buckets"][0]["report"]["unchecked"])

        for entry in source.history("files")["report"]:
            source.ok("DELETE", "files/report", versionId=entry.id)
        cairn.run("compare files", codes=(0, 2))
        cairn.run("confirm-removal files", codes=(0, 2))
        cairn.run("finish files")
        cairn.s3.ok("GET", "files/report/2026.pdf")


def uncounted_bucket(_options: object) -> None:
    """`finish` waits for the first count of a new MinIO, instead of dropping a hidden key"""
    with sources.minio(scanner="default") as source, Cairn() as cairn:
        source.ok("PUT", "files")
        cairn.run("start", source)
        cairn.run("status --wait")
        cairn.run("pause")
        cairn.run("switch")
        # No pass has seen these keys, and the comparison has nothing to copy.
        for key in ("report", "report/2026.pdf"):
            source.ok("PUT", f"files/{key}", b"body")
        cairn.s3.ok("PUT", "files/report", b"adopted")
        cairn.run("resume")
        cairn.run("finish --timeout 1s", codes=(2,))
        wait_until(lambda: cairn.status()[0]["is_awaiting_count"], "the status shows the wait")
        (job,) = cairn.run("finish", codes=(2,))["buckets"]
        assert "counts 2 versions, but lists only 1" in job["report"]["problems"][0]["reason"], job
        cairn.s3.ok("GET", "files/report/2026.pdf")


def random_etags(_options: object) -> None:
    """the plan explains typing errors and MinIO's `--no-compat`, and the status follows a second start"""
    with sources.minio(flags="--no-compat") as source, Cairn() as cairn:
        source.ok("PUT", "data")
        source.ok("PUT", "data/key", b"body")
        plans = {plan["bucket"]: plan for plan in cairn.run("plan data date", source, codes=(2,))["buckets"]}
        assert "--skip etag" in plans["data"]["problems"][0]["reason"], plans
        assert plans["date"]["obstacles"] == ["the source has no bucket of this name (NoSuchBucket)"], plans
        cairn.run("plan --skip etag", source)
        encrypted = f"plan {source.url.replace('http:', 'https:')}"
        keys = {"IMPORT_ACCESS_KEY": source.access_key, "IMPORT_SECRET_KEY": source.secret_key}
        assert "does not use TLS" in str(run_import(cairn.environment() | keys, encrypted, codes=(1,)))
        cairn.run("start --bytes-per-second 5MiB", source)
        cairn.run("status --wait", codes=(2,))
        (job,) = cairn.run("start --skip etag", source)["buckets"]
        assert job["throttle"]["bytes_per_second"] == 5 * MIB, job
        assert cairn.run("status --wait")["buckets"][0]["is_ready_to_switch"]


def withdrawn_access(_options: object) -> None:
    """`mc anonymous set none` closes an imported bucket, or else fails"""
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::mixed/*"}
    denial = statement | {"Effect": "Deny", "Resource": "arn:aws:s3:::mixed/private/*"}
    grants = {"site": "download", "open": "public", "folders/in": "public", "folders/out": "download"}
    with sources.minio() as source, Cairn() as cairn:
        for bucket in ("site", "open", "folders", "mixed"):
            source.ok("PUT", bucket)
        for path in (*grants, "mixed"):
            source.ok("PUT", f"{path}/key", b"body")
        for path, grant in grants.items():
            sources.mc("anonymous", "set", grant, f"old/{path}", old=source)
        source.document(
            "PUT", "mixed", json.dumps({"Version": "2012-10-17", "Statement": [statement, denial]}), policy=""
        )
        cairn.run("start", source)
        cairn.finish()

        def statuses(path: str) -> list[int]:
            return [
                urllib3.request("GET", f"{cairn.s3.url}/{path}/key{query}").status for query in ("", "?versionId=null")
            ]

        sources.mc("anonymous", "set", "download", "new/site", new=cairn.s3)
        for path in grants:
            assert statuses(path)[0] == 200, path
            sources.mc("anonymous", "set", "none", f"new/{path}", new=cairn.s3)
            assert statuses(path) == [403, 403], path
        assert [cairn.s3.send("GET", bucket, policy="").status for bucket in ("site", "open")] == [404, 404]
        with contextlib.suppress(subprocess.CalledProcessError):
            sources.mc("anonymous", "set", "none", "new/mixed", new=cairn.s3)
            raise AssertionError("mc has reported a public bucket as private")


def slow_parts(_options: object) -> None:
    """the status counts the parts of an object that is still on its way"""
    with sources.minio() as source, Cairn() as cairn:
        source.ok("PUT", "data")
        source.put_parts("data/large", dict.fromkeys(range(1, 13), os.urandom(5 * MIB)))
        cairn.run("start --bytes-per-second 5MiB", source)

        def is_under_way() -> bool:
            (job,) = cairn.status()
            assert not job["last"], "the pass has ended without showing a part"
            return job["arrived"]["versions"] == 0 and job["arrived"]["bytes"] >= 5 * MIB and job["rate"]["bytes"] > 0

        wait_until(is_under_way, "the status shows parts")
        assert cairn.run("status --wait")["buckets"][0]["is_ready_to_switch"]


SCENARIOS = [
    reserved_names,
    uploads_with_acls,
    public_requests,
    hidden_keys,
    uncounted_bucket,
    random_etags,
    withdrawn_access,
    slow_parts,
]
