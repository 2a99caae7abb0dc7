"""Steps that the tests of folders and objects share."""

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import urlencode

from browsing import settle
from playwright.sync_api import Locator, Page


def allow(actions: list[str], resource: str, **more: Any) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": actions, "Resource": f"arn:aws:s3:::{resource}", **more}


def put_all(s3: Any, bucket: str, keys: Iterable[str]) -> None:
    """Stores objects that contain their keys."""
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda key: s3.put_object(Bucket=bucket, Key=key, Body=key.encode()), keys))


def stored_keys(s3: Any, bucket: str) -> list[str]:
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
    return [entry["Key"] for page in pages for entry in page.get("Contents", [])]


def set_versioning(s3: Any, bucket: str, status: str = "Enabled") -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


def open_object(page: Page, bucket: str, key: str) -> None:
    page.goto("object?" + urlencode({"bucket": bucket, "key": key}))


def go(page: Page, path: str) -> None:
    """Enters a path in the field at the top of the page."""
    page.get_by_role("banner").get_by_role("textbox").fill(path)
    page.keyboard.press("Enter")
    settle(page)


def listed_names(page: Page) -> Locator:
    return page.get_by_role("table", name="Objects").locator("bdi")


def download(page: Page) -> bytes:
    with page.expect_download() as started:
        page.get_by_role("link", name="Download", exact=True).click()
    return started.value.path().read_bytes()
