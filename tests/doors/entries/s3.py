"""Ways through the S3 address and the websites. Each function opens what a caller can keep, and returns the attempt."""

import base64
import json
from contextlib import suppress
from http.client import HTTPResponse, IncompleteRead
from urllib.parse import quote
from xml.sax.saxutils import escape

from client import Refused, Reply, Request, content_md5, receive
from visit import CONTENT, LARGE_KEY, NOTE, Attempt, Visit
from waiting import wait_until

TAGS = "<Tagging><TagSet><Tag><Key>class</Key><Value>secret</Value></Tag></TagSet></Tagging>"
# Too long to be stored with the metadata.
UPLOAD = bytes(64 * 1024)


def read(visit: Visit) -> Attempt:
    return visit.client.request("GET", visit.path(visit.source)).send


def head(visit: Visit) -> Attempt:
    def attempt() -> None:
        reply = visit.client.request("HEAD", visit.path(visit.source)).reply()
        # Without a body, the status alone reports the end of a session.
        reply._replace(status=403 if reply.status == 400 and visit.keys.token else reply.status).require()

    return attempt


def read_version(visit: Visit) -> Attempt:
    return visit.client.request("GET", visit.path(visit.source), {"versionId": visit.version}).send


def head_version(visit: Visit) -> Attempt:
    return visit.client.request("HEAD", visit.path(visit.source), {"versionId": visit.version}).send


def listing(visit: Visit) -> Attempt:
    return visit.client.request("GET", visit.name, {"list-type": "2", "prefix": visit.source_folder}).send


def list_versions(visit: Visit) -> Attempt:
    return visit.client.request("GET", visit.name, {"versions": "", "prefix": visit.source_folder}).send


def read_tags(visit: Visit) -> Attempt:
    return visit.client.request("GET", visit.path(visit.source), {"tagging": ""}).send


def listing_with(visit: Visit, kind: dict[str, str], shown: str) -> Attempt:
    request = visit.client.request("GET", visit.name, kind | {"prefix": visit.source_folder, "metadata": "true"})

    def attempt() -> None:
        if shown.encode() not in request.send().body:
            raise Refused("the listing leaves it out")

    return attempt


def listed_metadata(visit: Visit) -> Attempt:
    return listing_with(visit, {"list-type": "2"}, NOTE)


def listed_tags(visit: Visit) -> Attempt:
    return listing_with(visit, {"list-type": "2"}, "class=secret")


def listed_version_metadata(visit: Visit) -> Attempt:
    return listing_with(visit, {"versions": ""}, NOTE)


def write(visit: Visit) -> Attempt:
    return visit.client.request("PUT", visit.path(visit.new_target()), body=CONTENT).send


def copy(visit: Visit) -> Attempt:
    source = {"x-amz-copy-source": quote(visit.path(visit.source))}
    return visit.client.request("PUT", visit.path(visit.new_target()), None, source).send


def copy_version(visit: Visit) -> Attempt:
    source = {"x-amz-copy-source": f"{quote(visit.path(visit.source))}?versionId={visit.version}"}
    return visit.client.request("PUT", visit.path(visit.source), None, source).send


def delete(visit: Visit) -> Attempt:
    return visit.client.request("DELETE", visit.path(visit.source)).send


def tag(visit: Visit) -> Attempt:
    return lambda: visit.client.configure(visit.path(visit.source), "tagging", TAGS)


def read_setting(visit: Visit) -> Attempt:
    return visit.client.request("GET", visit.name, {"website": ""}).send


def delete_many(visit: Visit) -> Attempt:
    body = f"<Delete><Object><Key>{escape(visit.source)}</Key></Object></Delete>".encode()

    def attempt() -> None:
        reply = visit.client.request("POST", visit.name, {"delete": ""}, content_md5(body), body).send()
        if b"<Deleted>" not in reply.body:
            raise Refused(reply.element("Code"))

    return attempt


def rename(visit: Visit) -> Attempt:
    source = {"x-amz-rename-source": quote(visit.path(visit.source))}
    return visit.client.request("PUT", visit.path(visit.new_target()), {"renameObject": ""}, source).send


def start_multipart(visit: Visit) -> tuple[str, dict[str, str]]:
    """Returns the path and the query of a new upload."""
    path = visit.path(visit.new_target())
    return path, {"uploadId": visit.client.request("POST", path, {"uploads": ""}).send().element("UploadId")}


def complete_multipart(visit: Visit) -> Attempt:
    path, upload = start_multipart(visit)
    etag = visit.client.request("PUT", path, upload | {"partNumber": "1"}, body=CONTENT).send().headers["etag"]
    parts = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
    return visit.client.request("POST", path, upload, body=body).send


def copy_part(visit: Visit) -> Attempt:
    path, upload = start_multipart(visit)
    source = {"x-amz-copy-source": quote(visit.path(visit.source))}
    return visit.client.request("PUT", path, upload | {"partNumber": "1"}, source).send


def download_link(visit: Visit) -> Attempt:
    return visit.client.link("GET", visit.path(visit.source)).send


def upload_link(visit: Visit) -> Attempt:
    return visit.client.link("PUT", visit.path(visit.new_target()), CONTENT).send


def version_2_link(visit: Visit) -> Attempt:
    return visit.client.version_2_link(visit.path(visit.source)).send


def form(visit: Visit) -> Attempt:
    return visit.client.form(visit.name, visit.new_target(), CONTENT).send


def website(visit: Visit) -> Attempt:
    request = Request(visit.store.website, "GET", quote(f"/{visit.source}"), {"host": visit.name})

    def attempt() -> None:
        reply = request.reply()
        # Among public objects, a website reports a withheld one as missing.
        if reply.headers.get("x-amz-error-code") == "NoSuchKey":
            raise Refused("the page is not found")
        reply.require()

    return attempt


def reduction_request(visit: Visit) -> Request:
    url = f"{visit.store.endpoint}/{quote(visit.path(visit.source))}"
    body = json.dumps({"interface_type": "s3", "url": url, "dtype": "int64"}).encode()
    return visit.client.request("POST", "v2/sum", None, {"content-type": "application/json"}, body)


def reduction(visit: Visit) -> Attempt:
    return reduction_request(visit).send


def reduction_with_password(visit: Visit) -> Attempt:
    password = base64.b64encode(f"{visit.keys.access}:{visit.keys.secret}".encode()).decode()
    headers = {"content-type": "application/json", "authorization": f"Basic {password}"}
    return reduction_request(visit)._replace(headers=headers | visit.client.token("x-amz-security-token")).send


def begin_response(visit: Visit, request: Request) -> HTTPResponse:
    """Returns a successful response with its body unread. Waits for a slot, of which other cases may have all."""

    def response_with_slot() -> HTTPResponse | None:
        response = visit.hold(request).getresponse()
        return None if response.status == 429 else response

    response = wait_until(response_with_slot, "a slot is free", timeout_seconds=60, interval_seconds=0.2)
    if response.status != 200:
        Reply(response.status, response.headers, response.read()).require()
    return response


def finish_download(response: HTTPResponse) -> None:
    with suppress(ConnectionError):
        while response.read(1 << 20):
            pass
    if response.length:
        raise Refused("the download was cut off")


def pause_download(visit: Visit, request: Request) -> Attempt:
    response = begin_response(visit, request)
    assert len(response.read(1024)) == 1024
    return lambda: finish_download(response)


def large_request(visit: Visit) -> Request:
    return visit.client.request("GET", visit.path(LARGE_KEY))


def slow_download(visit: Visit) -> Attempt:
    return pause_download(visit, large_request(visit))


def slow_website_download(visit: Visit) -> Attempt:
    return pause_download(visit, Request(visit.store.website, "GET", f"/{LARGE_KEY}", {"host": visit.name}))


def pause_upload(visit: Visit, request: Request, key: str) -> Attempt:
    connection = visit.hold(request, -1024)

    def attempt() -> None:
        try:
            connection.send(request.body[-1024:])
            receive(connection).require()
        except (ConnectionError, Refused) as error:
            if not visit.has(visit.path(key)):
                raise Refused(error) from error

    return attempt


def upload_request(visit: Visit, key: str = "upload") -> Request:
    return visit.client.request("PUT", visit.path(key), body=UPLOAD)


def slow_upload(visit: Visit) -> Attempt:
    key = visit.new_target()
    return pause_upload(visit, upload_request(visit, key), key)


def slow_form(visit: Visit) -> Attempt:
    key = visit.new_target()
    return pause_upload(visit, visit.client.form(visit.name, key, UPLOAD), key)


def large_document_request(visit: Visit) -> Request:
    body = b" " * (1 << 20)
    return visit.client.request("POST", visit.name, {"delete": ""}, content_md5(body), body)


def slow_deletion(visit: Visit) -> Attempt:
    key = visit.new_source()
    visit.write(key)
    body = f"<Delete><Object><Key>{escape(key)}</Key></Object></Delete>".encode()
    connection = visit.hold(visit.client.request("POST", visit.name, {"delete": ""}, content_md5(body), body), -1)

    def attempt() -> None:
        with suppress(ConnectionError):
            connection.send(body[-1:])
            receive(connection)
        if visit.has(visit.path(key)):
            raise Refused("the object is still there")

    return attempt


def poll_request(visit: Visit, prefix: str = "nothing", after: str = "now") -> Request:
    return visit.client.request("GET", visit.name, {"changes": "", "after": after, "prefix": prefix, "wait": "20"})


def long_poll(visit: Visit) -> Attempt:
    key = visit.new_source()
    newest = visit.client.request("GET", visit.name, {"changes": "", "after": "now", "prefix": key}).send()
    request = poll_request(visit, key, json.loads(newest.body)["next"])
    connection = visit.hold(request)

    def attempt() -> None:
        visit.write(key)
        with suppress(ConnectionError):
            if json.loads(receive(connection).require().body)["changes"]:
                return
        assert json.loads(request.send().body)["changes"]

    return attempt


def watch_request(visit: Visit) -> Request:
    query = {"events": "s3:ObjectCreated:*", "prefix": f"{visit.source_folder}new", "ping": "20"}
    request = visit.client.request("GET", visit.name, query)
    return request._replace(headers={**request.headers, "user-agent": "MinIO (test)"})


def watch(visit: Visit) -> Attempt:
    stream = begin_response(visit, watch_request(visit))

    def names_new_key(stream: HTTPResponse) -> bool:
        key = visit.new_source()
        visit.write(key)
        with suppress(ConnectionError, IncompleteRead):
            return any(key.removeprefix(visit.source_folder).encode() in line for line in stream)
        return False

    def attempt() -> None:
        nonlocal stream
        # A stream may end at any time, and `mc` then connects again.
        while not names_new_key(stream):
            stream = begin_response(visit, watch_request(visit))

    return attempt
