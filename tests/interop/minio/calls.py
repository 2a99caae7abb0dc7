"""Calls of MinIO's SDK for Python, requests of web pages, and the events that they cause."""

import functools
import http.server
import json
import queue
import re
import threading
from collections.abc import Callable
from io import BytesIO
from pathlib import Path

from minio import Minio, S3Error
from minio.commonconfig import CopySource, SnowballObject, Tags
from minio.credentials import AssumeRoleProvider
from minio.deleteobjects import DeleteObject
from minio.error import MinioException
from minio.notificationconfig import NotificationConfig, QueueConfig, SuffixFilterRule
from servers import ADDRESS, HOOK_PORT, HTTP, KEYS, PASSWORD, URL, USER, Answers, client, serve

BUCKET = "bucket"


def attempt(call: Callable[[], object]) -> object:
    """Returns the result of a call, or the code of its error."""
    try:
        return call()
    except S3Error as error:
        return error.code
    except (MinioException, ValueError) as error:
        return str(error)


def put(s3: Minio, key: str, **options: object) -> str:
    return s3.put_object(BUCKET, key, BytesIO(b"data"), 4, **options).etag


def read_in_session(**options: object) -> bytes:
    provider = AssumeRoleProvider(sts_endpoint=URL, access_key=USER, secret_key=PASSWORD, http_client=HTTP, **options)
    return Minio(ADDRESS, credentials=provider, secure=False).get_object(BUCKET, "key").data


def python(binary: Path) -> Answers:
    s3 = client()

    def with_acl(method: str, name: str, bucket: str, key: str | None = None, **query: str) -> int:
        return s3._url_open(method, "us-east-1", bucket, key, headers={"x-amz-acl": name}, query_params=query).status

    def is_accepted_empty(header: str) -> bool:
        upload = functools.partial(s3._url_open, "PUT", "us-east-1", "locked", "key", b"data", {header: ""})
        return attempt(lambda: upload().status) == 200

    def put_under_policy(effect: str, principal: object) -> str:
        statement = {"Effect": effect, "Principal": principal, "Action": "s3:PutObject"}
        statement["Resource"] = f"arn:aws:s3:::{BUCKET}/*"
        s3.set_bucket_policy(BUCKET, json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
        return put(s3, "key")

    cases = {
        "make_bucket": lambda: s3.make_bucket(BUCKET),
        "put_object": lambda: put(s3, "key", metadata={"room": "7"}),
        "unknown length": lambda: s3.put_object(BUCKET, "big", BytesIO(bytes(6 << 20)), -1, part_size=5 << 20).etag,
        "range": lambda: s3.get_object(BUCKET, "key", 1, 2).data,
        "range beyond the end": lambda: s3.get_object(BUCKET, "key", 9).data,
        "missing object": lambda: s3.stat_object(BUCKET, "missing"),
        "copy onto itself": lambda: s3.copy_object(BUCKET, "key", CopySource(BUCKET, "key")),
        "wrong secret": lambda: client(password="wrong").list_buckets(),
        "list_objects": lambda: [(one.object_name, one.size, one.etag) for one in s3.list_objects(BUCKET)],
        "include_user_meta": lambda: [one.metadata for one in s3.list_objects(BUCKET, "key", include_user_meta=True)],
        "remove_objects": lambda: list(s3.remove_objects(BUCKET, [DeleteObject("big"), DeleteObject("missing")])),
        "leading slash": lambda: put(s3, "/slash") and s3.stat_object(BUCKET, "slash").size,
        "bucket with Object Lock": lambda: s3.make_bucket("locked", object_lock=True),
        "empty checksum": lambda: is_accepted_empty("x-amz-checksum-crc32"),
        "empty legal hold": lambda: is_accepted_empty("x-amz-object-lock-legal-hold"),
        "empty lock mode": lambda: is_accepted_empty("x-amz-object-lock-mode"),
        "public bucket": lambda: with_acl("PUT", "public-read", "public"),
        "public upload": lambda: with_acl("POST", "public-read", BUCKET, "key", uploads=""),
        "private bucket ACL": lambda: with_acl("PUT", "private", BUCKET, acl=""),
        "private object ACL": lambda: with_acl("PUT", "private", BUCKET, "key", acl=""),
        "public object ACL": lambda: with_acl("PUT", "public-read", BUCKET, "key", acl=""),
        "anonymous listing": lambda: HTTP.request("GET", f"{URL}/public").status,
        "snowball": lambda: bool(s3.upload_snowball_objects(BUCKET, [SnowballObject("inner", filename=__file__)])),
        "session": read_in_session,
        "session of a week": lambda: read_in_session(duration_seconds=7 * 86_400),
        "Allow for everyone": lambda: put_under_policy("Allow", {"AWS": ["*"]}),
        "Deny for everyone": lambda: put_under_policy("Deny", "*"),
    }
    for arn in ("arn:x:ignored:by:minio:", "arn:minio:iam:::role/dummy", "arn:aws:iam::123456789012:role/dummy"):
        cases[arn] = functools.partial(read_in_session, role_arn=arn, role_session_name="session")
    with serve(binary):
        for name, call in cases.items():
            yield name, attempt(call)


def page_access(origin: str, method: str, url: str) -> str:
    """Returns how far a browser lets a page get with a request."""
    asked = {"Access-Control-Request-Method": method, "Access-Control-Request-Headers": "content-type"}
    before = HTTP.request("OPTIONS", url, headers={"Origin": origin} | asked)
    response = HTTP.request(method, url, headers={"Origin": origin})
    allowed = {one.headers.get("Access-Control-Allow-Origin") for one in (before, response)}
    if before.status >= 300 or not allowed <= {origin, "*"}:
        return "blocked"
    has_etag = "etag" in response.headers.get("Access-Control-Expose-Headers", "").lower()
    return f"{response.status}, ETag: {has_etag}, cookies: {'Access-Control-Allow-Credentials' in response.headers}"


def browser(binary: Path) -> Answers:
    setups = {
        "own keys": KEYS,
        "default keys": dict.fromkeys(KEYS, "minioadmin"),
        "listed origins": KEYS | {"MINIO_API_CORS_ALLOW_ORIGIN": "https://other.test,https://*.example.test"},
    }
    for name, variables in setups.items():
        with serve(binary, f"server '{name}'", variables):
            s3 = client(*(variables[key] for key in KEYS))
            s3.make_bucket(BUCKET)
            for origin in ("http://localhost:3000", "https://app.example.test"):
                yield f"{name}, {origin}", page_access(origin, "PUT", s3.presigned_put_object(BUCKET, "key"))
            for path in ("/", f"/{BUCKET}/key"):
                yield f"{name}, {path}", page_access("http://localhost:3000", "GET", URL + path)


def events(binary: Path) -> Answers:
    received = queue.Queue()

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            received.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    def stable(value: object, name: str = "") -> object:
        if isinstance(value, dict):
            return {key: stable(member, key) for key, member in value.items()}
        return type(value).__name__ if re.search("Id$|Time|[rR]egion|sequencer|userAgent", name) else value

    s3, key, tags = client(), "a b/c.jpg", Tags()
    tags["a"] = "b"
    steps = {
        "put": lambda: put(s3, key, content_type="image/jpeg", metadata={"my-room": "7", "Cache-Control": "no-cache"}),
        "get": lambda: s3.get_object(BUCKET, key).data,
        "tag": lambda: s3.set_object_tags(BUCKET, key, tags),
        "delete": lambda: s3.remove_object(BUCKET, key),
    }
    with http.server.ThreadingHTTPServer(("127.0.0.1", HOOK_PORT), Receiver) as receiver, serve(binary):
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        s3.make_bucket(BUCKET)
        rule = QueueConfig(
            queue="arn:minio:sqs::PRIMARY:webhook",
            events=["s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:ObjectAccessed:Get"],
            suffix_filter_rule=SuffixFilterRule("*.jpg"),
        )
        s3.set_bucket_notification(BUCKET, NotificationConfig(queue_config_list=[rule]))
        put(s3, "unselected")
        for name, step in steps.items():
            step()
            message = received.get(timeout=60)
            [record] = message.pop("Records")
            elements = record.pop("responseElements")
            yield f"{name}: object", stable(record["s3"].pop("object"))
            yield name, stable(message | record)
        yield "responseElements", sorted(elements)
        receiver.shutdown()
