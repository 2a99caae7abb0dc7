"""Folders and selections as ZIP files."""

import io
import os
from collections.abc import Callable
from contextlib import ExitStack
from http.client import IncompleteRead
from pathlib import Path
from typing import Any
from zipfile import ZipFile, is_zipfile

import pytest
from browsing import Browsers, pick
from contents import allow, put_all
from playwright.sync_api import expect
from servers import DevServer, Server
from visitor import Visitor
from waiting import wait_until

# More than the buffers of a connection hold, so that the server waits within this object.
BLOCKING_LEN = 24 << 20
# Keys and their names in an archive.
NAMES = {
    "in/side/../../up": "in/side/__/__/up",
    "/etc/passwd": "_/etc/passwd",
    "..\\..\\up": ".._.._up",
    "C:/x:stream": "C_/x_stream",
    "nul .txt": "_nul .txt",
    "com¹/a": "_com¹/a",
    "PROGRA~1": "PROGRA_1",
    "end. ": "end__",
    "line\n\u202e": "line__",
    "A.txt": "A.txt",
    "a (2).txt": "a (2).txt",
    "a.txt": "a (3).txt",
    "both": "both",
    "both/1": "both (2)/1",
    "both/2": "both (2)/2",
    "e\u0301": "e\u0301",
    "é": "é (2)",
    "filled/": "filled/_",
    "ü" * 200 + "1.jpg": "ü" * 125 + ".jpg",
    "ü" * 200 + "2.jpg": "ü" * 123 + " (2).jpg",
}


def members(file: Path) -> dict[str, bytes]:
    with ZipFile(file) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def test_reader_downloads_a_folder_and_a_selection(browsers: Browsers, server: Server, s3: Any, bucket: str) -> None:
    files = {"a.gz": os.urandom(1_500_000), "empty": b"", "new/": b"", "sub/größe.txt": b"text"}
    for name, body in (files | {"": b""}).items():
        s3.put_object(Bucket=bucket, Key=f"trip/{name}", Body=body, ContentEncoding="gzip")
    put_all(s3, bucket, ["trip", "trip0"])
    page = browsers.open(server, server.iam_user([allow(["s3:ListBucket", "s3:GetObject"], f"{bucket}*")]))
    page.goto(f"objects?bucket={bucket}&prefix=trip/")
    with page.expect_download() as started:
        pick(page, "Download folder")
    assert (started.value.suggested_filename, members(started.value.path())) == ("trip.zip", files)
    with ZipFile(started.value.path()) as archive:
        modified = s3.head_object(Bucket=bucket, Key="trip/empty")["LastModified"]
        assert archive.getinfo("empty").date_time[:5] == modified.timetuple()[:5]

    for name in ("sub/", "a.gz"):
        page.get_by_label(f"Select {name}").check()
    expect(page.locator(".selection").get_by_role("button")).to_have_text(["Download as ZIP", "Copy", "Clear"])
    with page.expect_download() as started:
        page.get_by_role("button", name="Download as ZIP").click()
    assert members(started.value.path()) == {name: files[name] for name in ("a.gz", "sub/größe.txt")}


def test_names_neither_escape_nor_collide(server: Server, s3: Any, bucket: str, tmp_path: Path) -> None:
    put_all(s3, bucket, NAMES)
    file = tmp_path / "all.zip"
    with Visitor(server, server.root).open("GET", f"download-folder?bucket={bucket}") as response:
        file.write_bytes(response.read())
    assert members(file) == {name: key.encode() for key, name in NAMES.items()}


def test_unreadable_object_is_named_before_the_download(server: Server, s3: Any, bucket: str) -> None:
    put_all(s3, bucket, ["open", "secret"])
    rights = [allow(["s3:*"], f"{bucket}*"), allow(["s3:GetObject"], f"{bucket}/secret", Effect="Deny")]
    visitor = Visitor(server, server.iam_user(rights))
    reply = visitor.get(f"download-folder?bucket={bucket}")
    assert (reply.status, "because of “secret”" in reply.text) == (403, True)
    assert visitor.get(f"download-folder?bucket={bucket}&prefix=none/").status == 404


def test_object_without_the_right_to_its_kms_key_is_named_too(server: Server, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="sealed", Body=b"text", ServerSideEncryption="aws:kms")
    rights = [allow(["s3:*"], f"{bucket}*"), {"Effect": "Deny", "Action": "kms:Decrypt", "Resource": "*"}]
    reply = Visitor(server, server.iam_user(rights)).get(f"download-folder?bucket={bucket}")
    assert (reply.status, "because of “sealed”" in reply.text) == (403, True)


@pytest.mark.full
@pytest.mark.parametrize("change", ["delete_object", "put_object"])
def test_failure_midway_is_no_complete_archive(server: Server, s3: Any, bucket: str, change: str) -> None:
    s3.put_object(Bucket=bucket, Key="first", Body=bytes(BLOCKING_LEN))
    put_all(s3, bucket, ["last"])
    with Visitor(server, server.root).open("GET", f"download-folder?bucket={bucket}") as response:
        getattr(s3, change)(Bucket=bucket, Key="last")
        with pytest.raises(IncompleteRead) as failure:
            response.read()
    assert not is_zipfile(io.BytesIO(failure.value.partial))


@pytest.mark.full
def test_downloads_are_limited_and_free_their_slots(start_server: Callable[..., DevServer]) -> None:
    server = start_server()
    s3, visitor, target = server.client("s3"), Visitor(server, server.root), "download-folder?bucket=large"
    s3.create_bucket(Bucket="large")
    s3.put_object(Bucket="large", Key="object", Body=bytes(BLOCKING_LEN))
    with ExitStack() as stack:
        assert [stack.enter_context(visitor.open("GET", target)).status for _ in range(11)] == [200] * 10 + [429]
    wait_until(lambda: visitor.send("HEAD", target).status == 200, "a slot is free")
