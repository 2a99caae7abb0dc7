"""The list of buckets, pins, and the creation and deletion of a bucket."""

import json
from typing import Any

import pytest
from browsing import Browsers, check_page, notice, pick, press, refusal, shown_command, unfold
from playwright.sync_api import Page, expect
from servers import Server, unique


def bucket_names(s3: Any) -> list[str]:
    return [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]


def create(page: Page, name: str) -> None:
    page.get_by_label("Bucket name").fill(name)
    press(page, "Create bucket")


def test_bucket_is_created_counted_emptied_and_deleted(page: Page, s3: Any, bucket: str) -> None:
    name = unique("new")
    unfold(page, "New bucket")
    page.get_by_label("Keep versions").check()
    for typed, message in (("Not_valid", "must contain only"), (bucket, "exists already")):
        create(page, typed)
        expect(refusal(page)).to_contain_text(message)
        expect(page.get_by_label("Bucket name")).to_have_value(typed)
    assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)
    create(page, name)
    expect(notice(page)).to_contain_text(name)

    for body in (b"12345", b"123"):
        s3.put_object(Bucket=name, Key="a/b", Body=body)
    page.goto(f"./?search={name}")
    expect(page.get_by_role("row", name=name).get_by_role("cell")).to_contain_text(["Versioned", "1", "3 B", "8 B"])

    page.goto(f"delete-bucket?bucket={name}")
    press(page, "Empty bucket")
    for typed, remaining in (("yes", 2), (name, 0)):
        page.get_by_label("name to confirm").fill(typed)
        press(page, "Delete permanently")
        assert len(s3.list_object_versions(Bucket=name).get("Versions", [])) == remaining
    press(page, "Delete bucket")
    expect(notice(page)).to_contain_text("Deleted the bucket")
    assert name not in bucket_names(s3)


@pytest.mark.full
def test_shown_command_creates_the_same_bucket(page: Page, server: Server, s3: Any) -> None:
    name = unique("locked")
    unfold(page, "New bucket")
    page.get_by_label("Object Lock").check()
    create(page, name)
    lock = s3.get_object_lock_configuration(Bucket=name)["ObjectLockConfiguration"]
    s3.delete_bucket(Bucket=name)
    server.shell(shown_command(page))
    assert s3.get_object_lock_configuration(Bucket=name)["ObjectLockConfiguration"] == lock


@pytest.mark.full
def test_owner_and_operator_page_through_many_buckets(browsers: Browsers, start_server: Any) -> None:
    server = start_server()
    owner = server.user()
    s3 = server.client("s3", owner)
    names = [f"team-{number:02}" for number in range(55)]
    for name in names:
        s3.create_bucket(Bucket=name)
    server.client("s3").create_bucket(Bucket="zone-of-root")
    for person, others in ((owner, []), (server.root, ["zone-of-root"])):
        page = browsers.open(server, person)
        links = page.get_by_role("cell").get_by_role("link")
        expect(links).to_have_text(names[:50])
        page.get_by_role("link", name="Next page").click()
        expect(links).to_have_text(names[50:] + others)
        page.get_by_role("searchbox").fill("team-1")
        page.keyboard.press("Enter")
        expect(links).to_have_text(names[10:20])


@pytest.mark.full
def test_bucket_is_marked_public_unless_public_access_is_blocked(page: Page, s3: Any, bucket: str) -> None:
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    s3.delete_public_access_block(Bucket=bucket)
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [statement]}))
    for is_blocked in (False, True):
        s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"RestrictPublicBuckets": is_blocked})
        page.goto(f"./?search={bucket}")
        expect(page.get_by_role("row", name=bucket).get_by_text("Public")).to_have_count(0 if is_blocked else 1)


@pytest.mark.full
def test_pinned_folder_is_on_the_start_page_until_it_is_unpinned(page: Page, bucket: str) -> None:
    page.goto(f"objects?bucket={bucket}&prefix=a%7Cb%3B%20c/")
    pick(page, "Pin")
    expect(page.get_by_text("Unpin")).to_be_attached()
    page.goto("./")
    pins = page.get_by_role("list", name="Pinned")
    expect(pins.get_by_role("link")).to_have_text([f"{bucket}/a|b; c/"])
    check_page(page)
    pins.get_by_role("button", name="Unpin").click()
    expect(pins).to_have_count(0)
