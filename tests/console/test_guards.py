"""Checks that the router makes for every route."""

import re
import select
import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any
from urllib.parse import urlsplit

import pytest
from servers import DevServer, unique
from visitor import ROUTES, Reply, Route, Visitor

POSTS = [route for route in ROUTES if route.method == "POST"]
GUARDED = [route for route in ROUTES if route.audience != "Anybody"]


def walk(visitor: Visitor, query: str, form: dict[str, str] | None = None) -> Iterator[tuple[Route, Reply]]:
    """Requests every route that needs a session, and signs out last."""
    for route in sorted(GUARDED, key=lambda route: route.name == "sign-out"):
        yield route, visitor.send(route.method, f"{route.name}?{query}", form)


def test_every_change_needs_our_origin_and_the_token_of_its_session(server: DevServer, s3: Any) -> None:
    visitor, other = Visitor(server, server.root), Visitor(server, server.root)
    form = {"name": unique("forged")}
    for route in POSTS:
        for origin in ("", "null", server.s3_url, f"{visitor.origin}0", visitor.origin.replace("http", "https")):
            reply = visitor.send("POST", route.name, form, Origin=origin, Accept="application/json")
            assert (reply.status, "did not come from" in reply.text) == (403, True), (route, origin)
        for token in ("", visitor.csrf[:-1], other.csrf):
            reply = visitor.send("POST", route.name, form | {"csrf": token}, Accept="application/json")
            assert (reply.status, "another session" in reply.text) == (403, True), (route, token)
    assert visitor.send("POST", "create-bucket", form | {"padding": "x" * (2 << 20)}).status == 413
    assert visitor.get(f"create-bucket?name={form['name']}&csrf={visitor.csrf}").status == 404
    assert not s3.list_buckets(Prefix=form["name"])["Buckets"]
    assert visitor.send("POST", "create-bucket", form).status == 303
    assert s3.list_buckets(Prefix=form["name"])["Buckets"]


def test_every_route_needs_a_session(server: DevServer) -> None:
    visitor = Visitor(server)
    visitor.get("sign-in")
    for route, reply in walk(visitor, "bucket=any"):
        assert (reply.status, reply.headers["Location"].split("?")[0]) == (303, "sign-in"), route


@pytest.mark.parametrize("kind", ["user", "iam_user"])
def test_no_route_shows_or_changes_anything_for_a_stranger(server: DevServer, s3: Any, bucket: str, kind: str) -> None:
    private = unique("private")
    for key in ("known", private):
        s3.put_object(Bucket=bucket, Key=key, Body=private, Metadata={"note": private}, Tagging=f"note={private}")
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "note", "Value": private}]})
    s3.create_multipart_upload(Bucket=bucket, Key=private)
    s3.create_bucket(Bucket=private)
    server.iam_user(name=private)
    before = s3.list_object_versions(Bucket=bucket)["Versions"]

    stranger = Visitor(server, getattr(server, kind)())
    for route, reply in walk(stranger, f"bucket={bucket}&key=known&section=tags", {"name": bucket, "key": "known"}):
        assert private not in reply.text, route
        assert reply.status < 500, route
    assert s3.list_object_versions(Bucket=bucket)["Versions"] == before
    assert s3.get_object_tagging(Bucket=bucket, Key="known")["TagSet"] == s3.get_bucket_tagging(Bucket=bucket)["TagSet"]


def test_every_response_has_the_exact_policy_and_no_cors(server: DevServer, s3: Any, bucket: str) -> None:
    policy = (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' S3; media-src 'self' S3; "
        "connect-src 'self' S3; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    ).replace("S3", server.s3_url)
    s3.put_object(Bucket=bucket, Key="key")
    visitor = Visitor(server, server.root)
    targets = [f"{route.name}?bucket={bucket}&key=key" for route in ROUTES] + ["a/b", "?%FF", "assets/old/console.js"]
    replies = {target: visitor.get(target, Origin=server.s3_url) for target in targets}
    replies |= {method: visitor.send(method, "objects", Origin=server.s3_url) for method in ("OPTIONS", "POST", "HEAD")}
    for target, reply in replies.items():
        assert reply.status < 500, target
        assert reply.headers.get_all("Content-Security-Policy") == [policy], target
        names = ("Cache-Control", "Referrer-Policy", "X-Content-Type-Options", "Access-Control-Allow-Origin")
        assert [reply.headers[name] for name in names] == ["no-store", "same-origin", "nosniff", None], target


def test_files_are_compressed_and_cached_under_their_hash(server: DevServer) -> None:
    visitor = Visitor(server)
    url = re.findall(r"assets/\w+/console\.css", visitor.get("sign-in").text)[0]
    plain, compressed = visitor.get(url), visitor.get(url, **{"Accept-Encoding": "br, gzip"})
    assert (plain.headers["Content-Encoding"], compressed.headers["Content-Encoding"]) == (None, "gzip")
    assert "immutable" in plain.headers["Cache-Control"]
    assert visitor.get(url.replace("console.css", "../../Cargo.toml")).status == 404


def test_server_calls_no_address_that_a_request_names(server: DevServer, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="key", Body=b"PAR1", ContentType="application/vnd.apache.parquet")
    visitor = Visitor(server, server.root)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        headers = {"Host": address, "X-Forwarded-Host": address, "Forwarded": f'host="{address}"'}
        urls = "&".join(f"{name}=http://{address}/" for name in ("path", "back", "provider", "iss"))
        for name in (route.name for route in ROUTES if route.method == "GET"):
            assert visitor.get(f"{name}?bucket={bucket}&key=key&{urls}", **headers).status < 500, name
        assert not select.select([listener], [], [], 0)[0]


def test_sign_in_leads_back_only_to_our_own_pages(server: DevServer) -> None:
    foreign = ["//h", "/\\h", "/%5ch", "..%2F", ".///h", "http://h.invalid/", "objects/../..", "sign-out", "sign-on"]
    own = {"objects?bucket=b&prefix=//a\r\n": "objects?bucket=b&prefix=//a%0D%0A"}
    for back, location in (dict.fromkeys(foreign, "./") | own).items():
        assert Visitor(server).sign_in(server.root, back).headers["Location"] == location, back


def test_notice_is_shown_once_and_only_in_its_session(server: DevServer) -> None:
    visitor, other = Visitor(server, server.root), Visitor(server, server.root)
    visitor.send("POST", "create-bucket", {"name": (name := unique("noticed"))})
    other.cookies = visitor.cookies | other.cookies
    assert name not in other.get("no-such-page").text
    assert name not in visitor.get("no-such-page", **{"X-Cairn-Refresh": "1"}).text
    assert name in visitor.get("no-such-page").text
    assert name not in visitor.get("no-such-page").text


def test_stalled_sign_ins_of_one_client_keep_few_connections(start_server: Callable[..., DevServer]) -> None:
    server = start_server()
    visitor, address = Visitor(server), urlsplit(server.console_url)
    head = f"POST /sign-in HTTP/1.1\r\nHost: {address.netloc}\r\nOrigin: {visitor.origin}\r\nContent-Length: 9\r\n\r\n"
    with ExitStack() as stack:
        stalled = []
        for _ in range(10):
            connection = socket.create_connection((address.hostname, address.port), source_address=("127.0.0.2", 0))
            stalled.append(stack.enter_context(connection))
            connection.sendall(head.encode())
        for _ in range(4):
            [refused, *_], _, _ = select.select(stalled, [], [], 60)
            assert refused.recv(12) == b"HTTP/1.1 429"
            stalled.remove(refused)
        assert visitor.sign_in(server.root).status == 303
