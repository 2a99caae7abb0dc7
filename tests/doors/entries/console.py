"""Ways through the console, as its pages and scripts take them."""

import base64
import json
import time
import zlib
from urllib.parse import quote

from client import Browser, Refused, Request, hidden_field, url_request
from entries import s3
from visit import CONTENT, LARGE_KEY, NOTE, Attempt, Visit


def of_source(visit: Visit) -> dict[str, str]:
    return {"bucket": visit.name, "key": visit.source}


def of_folder(visit: Visit) -> dict[str, str]:
    return {"bucket": visit.name, "prefix": visit.source_folder}


def selected_source(visit: Visit) -> str:
    return f"object:{quote(visit.source)}"


def require_effect(has_effect: bool) -> None:
    """Detects the refusal of a form that reports refusals on a page with status 200."""
    if not has_effect:
        raise Refused("the form has had no effect")


def sign_in(visit: Visit) -> Attempt:
    return lambda: Browser(visit.store.console, visit.keys)


def cookie(visit: Visit) -> Attempt:
    return visit.browser.get("go", {"path": visit.name}).send


def folder(visit: Visit) -> Attempt:
    request = visit.browser.get("object-rows", of_folder(visit))
    return request.send


def object_page(visit: Visit) -> Attempt:
    request = visit.browser.get("object", of_source(visit))

    def attempt() -> None:
        if NOTE.encode() not in request.send().body:
            raise Refused("the page lacks the metadata")

    return attempt


def download(visit: Visit) -> Attempt:
    return url_request("GET", visit.browser.get("download", of_source(visit)).send().headers["location"]).send


def preview(visit: Visit) -> Attempt:
    request = visit.browser.get("preview", of_source(visit))
    return lambda: url_request("GET", request.send().headers["location"]).send()


def parquet_request(visit: Visit) -> Request:
    return visit.browser.get("parquet-head", of_source(visit))


def parquet(visit: Visit) -> Attempt:
    request = parquet_request(visit)

    def attempt() -> None:
        reply = request.reply()
        # The object is no Parquet file, which the console finds out by reading it.
        if reply.status != 400:
            reply.require()

    return attempt


def archive(visit: Visit) -> Attempt:
    request = visit.browser.post("download-selection", of_folder(visit), item=selected_source(visit))

    def attempt() -> None:
        try:
            s3.finish_download(s3.begin_response(visit, request))
        except ConnectionError as error:
            raise Refused("the download was cut off") from error

    return attempt


def large_archive_request(visit: Visit) -> Request:
    return visit.browser.get("download-folder", {"bucket": visit.name, "prefix": LARGE_KEY})


def slow_archive(visit: Visit) -> Attempt:
    # A second object, which the server opens only after the pause.
    visit.write(f"{LARGE_KEY}-next")
    return s3.pause_download(visit, large_archive_request(visit))


def upload(visit: Visit) -> Attempt:
    checksum = base64.b64encode(zlib.crc32(CONTENT).to_bytes(4)).decode()
    query = {"bucket": visit.name, "key": visit.new_target()}
    signed = json.loads(visit.browser.post("sign-upload", query, checksum=checksum, replace="on").send().body)
    return url_request("PUT", signed["url"], signed["headers"], CONTENT).send


def transfer(visit: Visit, mode: str, target: str) -> None:
    """Submits a copy or move. Only one without failures ends with a redirect."""
    fields = {"item": selected_source(visit), "to": target, "existing": "replace", "publish": "on"}
    reply = visit.browser.post("start-copy", of_folder(visit) | {"mode": mode}, **fields).send()
    require_effect(reply.status == 303)


def copy(visit: Visit) -> Attempt:
    def attempt() -> None:
        target = visit.path(visit.new_target())
        transfer(visit, "copy", target)
        require_effect(visit.has(f"{target}/file"))

    return attempt


def move(visit: Visit) -> Attempt:
    def attempt() -> None:
        transfer(visit, "move", visit.path(visit.new_target()))
        require_effect(not visit.has(visit.path(visit.source)))

    return attempt


def delete(visit: Visit) -> Attempt:
    return visit.browser.post("delete-objects", of_folder(visit), item=selected_source(visit)).send


def restore_version(visit: Visit) -> Attempt:
    return visit.browser.post("restore-version", of_source(visit), source=visit.version).send


def rewind(visit: Visit) -> Attempt:
    """Goes back to the first second of the bucket, and so hides an object that was written later."""
    folder = visit.new_source()
    moment = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(visit.created_at))
    query = {"bucket": visit.name, "prefix": f"{folder}/", "time": moment}

    def attempt() -> None:
        visit.browser.get("rewind", query | of_folder(visit)).send()
        time.sleep(max(0, visit.created_at + 1.01 - time.time()))
        visit.write(f"{folder}/file")
        page = visit.browser.post("rewind-step", query).send()
        while b'name="run"' in page.body:
            page = visit.browser.post("rewind-step", query, run=hidden_field(page, "run")).send()
        require_effect(not visit.has(visit.path(f"{folder}/file")))

    return attempt


def settings(visit: Visit) -> Attempt:
    request = visit.browser.get("settings", {"bucket": visit.name})

    def attempt() -> None:
        if b"index" not in request.send().body:
            raise Refused("the page lacks the website's setting")

    return attempt


def people(visit: Visit) -> Attempt:
    return visit.browser.get("people", {"kind": "role"}).send


def cluster(visit: Visit) -> Attempt:
    return visit.browser.get("headline").send
