"""The page of an object: details, links, versions, tags, metadata and locks."""

import hashlib
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from browsing import Browsers, agree, check_page, confirm, notice, pick, press, refusal, shown_command, unfold
from contents import download, go, open_object, set_versioning, stored_keys
from loopback import HTTP
from playwright.sync_api import Page, expect
from servers import Server, unique
from waiting import wait_until

KEY = "docs/plan +%ü'.txt"


def put(s3: Any, bucket: str, text: str, **options: Any) -> str | None:
    """Writes a version of `KEY`, and returns its id."""
    return s3.put_object(Bucket=bucket, Key=KEY, Body=text, ContentType="text/plain", **options).get("VersionId")


def read(s3: Any, bucket: str) -> str:
    return s3.get_object(Bucket=bucket, Key=KEY)["Body"].read().decode()


def save_row(page: Page, number: int, name: str, value: str) -> None:
    page.get_by_role("textbox", name=f"Name {number}").fill(name)
    page.get_by_role("textbox", name=f"Value {number}").fill(value)
    press(page, "Save")


def test_pasted_path_shows_in_one_step_whether_an_object_arrived_whole(page: Page, s3: Any, bucket: str) -> None:
    body, key = bytes(range(256)) * 100, "2026/12/app.tar"
    go(page, f"s3://{bucket}/{key}")
    expect(page.get_by_text("No name begins with “app.tar”")).to_be_visible()
    stored = s3.put_object(Bucket=bucket, Key=key, Body=body, ChecksumAlgorithm="SHA256")
    modified = s3.head_object(Bucket=bucket, Key=key)["LastModified"]

    go(page, f" s3://{bucket}/{key} ")
    for fact in ("25,600 bytes", f"{modified:%F %T}", stored["ChecksumSHA256"], hashlib.sha256(body).hexdigest()):
        expect(page.get_by_role("region", name="Details").get_by_text(fact)).to_be_in_viewport()


def test_shared_link_works_without_a_session_for_the_chosen_time(page: Page, s3: Any, bucket: str) -> None:
    put(s3, bucket, "shared")
    open_object(page, bucket, KEY)
    unfold(page, "Share")
    page.get_by_label("Link ends after").select_option("600")
    press(page, "Create link")
    url = page.get_by_role("region", name="Link to share").get_by_role("code").first.inner_text()
    assert "X-Amz-Expires=600&" in url
    with HTTP.open(url) as response:
        assert response.read() == b"shared"


def test_versions_are_compared_restored_and_undeleted(page: Page, s3: Any, bucket: str) -> None:
    set_versioning(s3, bucket)
    first = put(s3, bucket, "first draft", StorageClass="STANDARD_IA")
    put(s3, bucket, "second draft")
    s3.put_object(Bucket=bucket, Key=f"{KEY}.bak")
    open_object(page, bucket, KEY)
    page.get_by_role("link", name="Compare").click()
    expect(page.get_by_role("region", name=f"Version {first}")).to_contain_text("first draft")
    expect(page.get_by_role("region", name="Current version")).to_contain_text("second draft")
    expect(page.get_by_role("row", name="Size")).to_contain_text("Differs")
    expect(page.get_by_role("row", name="Type")).not_to_contain_text("Differs")
    page.get_by_role("link", name="All versions").click()
    press(page, "Restore")
    assert read(s3, bucket) == "first draft"
    assert s3.head_object(Bucket=bucket, Key=KEY)["StorageClass"] == "STANDARD_IA"

    pick(page, "Delete")
    press(page, "Delete")
    assert KEY not in stored_keys(s3, bucket)
    s3.delete_object(Bucket=bucket, Key=KEY)
    page.get_by_label("Show deleted and versions").check()
    page.get_by_role("link", name="Deleted").click()
    press(page, "Undelete")
    assert read(s3, bucket) == "first draft"


@pytest.mark.full
def test_undelete_never_removes_an_object_that_was_written_since(page: Page, s3: Any, bucket: str) -> None:
    set_versioning(s3, bucket)
    put(s3, bucket, "versioned")
    set_versioning(s3, bucket, "Suspended")
    for expected in ("written since", "versioned"):
        s3.delete_object(Bucket=bucket, Key=KEY)
        open_object(page, bucket, KEY)
        if expected == "written since":
            put(s3, bucket, expected)
        press(page, "Undelete")
        assert read(s3, bucket) == expected


@pytest.mark.full
def test_old_version_is_found_downloaded_and_restored_by_the_shown_command(
    page: Page, server: Server, s3: Any, bucket: str
) -> None:
    set_versioning(s3, bucket)
    versions = [put(s3, bucket, str(number)) for number in range(26)]
    open_object(page, bucket, KEY)
    page.get_by_role("row", name=versions[1]).get_by_role("link").first.click()
    expect(page.get_by_text(f"This page shows the version {versions[1]}")).to_be_visible()
    assert download(page) == b"1"
    page.get_by_role("link", name="Older versions").click()
    expect(page.get_by_role("rowheader")).to_have_count(1)
    check_page(page)
    press(page, "Restore")
    put(s3, bucket, "later")
    server.shell(shown_command(page))
    assert read(s3, bucket) == "0"


def test_tags_do_not_overwrite_a_concurrent_change_unnoticed(page: Page, s3: Any, bucket: str) -> None:
    put(s3, bucket, "text")
    open_object(page, bucket, KEY)
    other = [{"Key": "by", "Value": "other"}, {"Key": "team", "Value": "red"}]
    s3.put_object_tagging(Bucket=bucket, Key=KEY, Tagging={"TagSet": other})
    unfold(page, "Edit tags")
    save_row(page, 1, "team", "blue")
    agree(page, "“team” to “red” in the meantime")
    assert s3.get_object_tagging(Bucket=bucket, Key=KEY)["TagSet"] == [other[0], {"Key": "team", "Value": "blue"}]


@pytest.mark.full
def test_metadata_stays_text_and_an_edit_keeps_the_rest(page: Page, server: Server, s3: Any, bucket: str) -> None:
    markup = '"><img src=x onerror=alert(1)>'
    put(s3, bucket, "text", Metadata={"note": markup}, Tagging="a=b", ServerSideEncryption="aws:kms")
    open_object(page, bucket, KEY)
    card = page.get_by_role("region", name="Metadata")
    expect(card.get_by_role("definition")).to_have_text(["text/plain", markup])
    unfold(page, "Edit metadata")
    for name, message in (("a b", "cannot be stored"), ("Note", "appears twice"), ("", "needs a name")):
        save_row(page, 3, name, "x")
        expect(refusal(page)).to_contain_text(message)
    check_page(page)
    save_row(page, 3, "x-amz-acl", "public-read")
    stored = s3.get_object(Bucket=bucket, Key=KEY)
    assert stored["Metadata"] == {"note": markup, "x-amz-acl": "public-read"}
    assert (stored["ContentType"], stored["TagCount"], stored["ServerSideEncryption"]) == ("text/plain", 1, "aws:kms")
    put(s3, bucket, "text")
    server.shell(shown_command(page))
    assert s3.head_object(Bucket=bucket, Key=KEY)["Metadata"] == stored["Metadata"]
    unfold(page, "Edit metadata")
    save_row(page, 3, "city", "Zürich")
    expect(card.get_by_role("definition")).to_have_text(["text/plain", "Zürich", markup])


@pytest.mark.full
def test_retention_and_legal_hold_protect_the_shown_version(page: Page, server: Server, s3: Any) -> None:
    bucket = unique("locked")
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    shown = put(s3, bucket, "shown")
    open_object(page, bucket, KEY)
    press(page, "Place legal hold")
    assert s3.head_object(Bucket=bucket, Key=KEY)["ObjectLockLegalHoldStatus"] == "ON"
    press(page, "Release legal hold")
    confirm(page)
    put(s3, bucket, "written later")
    unfold(page, "Change retention")
    for day, outcome in (("2020-01-01", "not in the past"), ("2099-01-01", "is now retained")):
        check_page(page)
        page.get_by_label("Retain until").fill(day)
        press(page, "Save retention")
        confirm(page)
        expect(page.get_by_text(outcome)).to_be_visible()
    retention = s3.get_object_retention(Bucket=bucket, Key=KEY, VersionId=shown)["Retention"]
    assert retention == {"Mode": "GOVERNANCE", "RetainUntilDate": datetime(2099, 1, 1, 23, 59, 59, tzinfo=UTC)}
    server.shell(shown_command(page))
    assert "ObjectLockMode" not in s3.head_object(Bucket=bucket, Key=KEY)

    for bypass, remaining in ((False, 2), (True, 1)):
        open_object(page, bucket, KEY)
        page.get_by_role("row", name=shown).get_by_role("button", name="Delete").click()
        page.get_by_role("checkbox", name="Bypass governance").set_checked(bypass)
        press(page, "Delete permanently")
        assert len(s3.list_object_versions(Bucket=bucket)["Versions"]) == remaining


@pytest.mark.full
def test_object_in_a_cold_tier_is_retrieved(
    browsers: Browsers, server: Server, bucket: str, start_server: Any, tmp_path: Path
) -> None:
    (tmp_path / "secret").write_text(server.root.secret_key)
    (tmp_path / "cairn.toml").write_text(f"""
        [tiers.cold]
        url = "s3://{bucket}/tier"
        endpoint = "{server.s3_url}"
        access_key = "{server.root.access_key}"
        secret_key_file = "{tmp_path}/secret"
    """)
    hot = start_server("--config", str(tmp_path / "cairn.toml"))
    hot.admin("storage-class", "set", "GLACIER", "--tier", "cold")
    s3 = hot.client("s3")
    s3.create_bucket(Bucket=bucket)
    put(s3, bucket, "cold" * 50_000, StorageClass="GLACIER")
    page = browsers.open(hot, hot.root)

    def is_archived() -> bool:
        open_object(page, bucket, KEY)
        return page.get_by_text("must be retrieved").is_visible()

    wait_until(is_archived, "the object is in the tier", timeout_seconds=120)
    expect(page.get_by_role("link", name="Download")).to_have_count(0)
    press(page, "Retrieve for 7 days")
    expect(notice(page)).to_contain_text("Requested")
    assert download(page) == b"cold" * 50_000
