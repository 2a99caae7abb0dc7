"""The page of the backup, and restoring a bucket, folder or file from it."""

import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from browsing import Browsers, check_page, confirm, fact, follow, notice, pick, press, refusal, rows, shown_command
from contents import download, listed_names, put_all, stored_keys
from playwright.sync_api import Locator, Page, expect
from servers import Cluster, DevServer, Server
from visitor import Visitor
from waiting import wait_until

BODY = os.urandom(100_000)
ODD_NAME = "<b>ä +%2F?\r\n&.txt"
COMPLETE = "The restore is complete."


@pytest.fixture
def place(tmp_path: Path) -> Path:
    (tmp_path / "place").mkdir()
    return tmp_path / "place"


@pytest.fixture
def store(start_server: Callable[..., DevServer], place: Path) -> DevServer:
    """Server with a backup of everything, and the empty bucket `docs`."""
    server = start_server(env={"CAIRN_BACKUP_DESTINATION": str(place)})
    server.client("s3").create_bucket(Bucket="docs")
    return server


def back_up(server: Server) -> None:
    server.admin("backup", "now", "--wait")


def content(s3: Any, bucket: str, key: str) -> bytes:
    return s3.get_object(Bucket=bucket, Key=key)["Body"].read()


def status(page: Page) -> Locator:
    return page.get_by_role("main").locator("form").get_by_role("status")


def same_command(page: Page) -> str:
    return page.get_by_role("main").locator(".same-command code").last.text_content() or ""


def test_page_without_a_destination_names_the_gap_and_the_setting(page: Page, bucket: str) -> None:
    page.goto("cluster")
    follow(page, "Open the backups")
    expect(page.get_by_role("region", name="The objects have no backup")).to_contain_text("backup.destination")
    expect(page.get_by_role("button", name="Back up now")).to_have_count(0)
    page.goto(f"objects?bucket={bucket}")
    expect(page.get_by_text("Restore from a backup")).to_have_count(0)


def test_deleted_file_comes_back_from_its_folder(store: DevServer, browsers: Browsers) -> None:
    s3 = store.client("s3")
    s3.put_object(Bucket="docs", Key=f"a/{ODD_NAME}", Body=BODY)
    user = store.iam_user([{"Effect": "Allow", "Action": "*", "Resource": "*"}])
    back_up(store)
    s3.delete_object(Bucket="docs", Key=f"a/{ODD_NAME}")
    operator = Visitor(store, store.root)
    wait_until(lambda: "backup-points" in operator.get("objects?bucket=docs").text, "the folder offers the backup")
    assert "backup-points" not in Visitor(store, user).get("objects?bucket=docs").text

    page = browsers.open(store, store.root, timezone_id="Asia/Tokyo")
    page.goto("objects?bucket=docs&prefix=a/")
    pick(page, "Restore from a backup")
    expect(rows(page, "Restore points").locator("time").first).to_contain_text("GMT+9")
    follow(page, "Browse")
    page.get_by_role("link", name="Restore <b>ä").click()
    press(page, "Preview")
    expect(status(page)).to_contain_text("This is a preview")
    assert not stored_keys(s3, "docs")
    press(page, "Restore")
    expect(status(page)).to_have_text(COMPLETE)
    follow(page, "Open the file")
    assert download(page) == BODY


@pytest.mark.full
def test_changed_object_is_overwritten_only_on_request(store: DevServer, browsers: Browsers) -> None:
    s3 = store.client("s3")
    put_all(s3, "docs", ["a/changed", "a/same"])
    back_up(store)
    s3.put_object(Bucket="docs", Key="a/changed", Body=b"new")
    page = browsers.open(store, store.root)
    page.goto("browse-backup?bucket=docs&path=a/")
    follow(page, "Restore this folder…")
    page.get_by_label("Restore to").fill("Not a bucket")
    press(page, "Preview")
    expect(refusal(page)).to_be_visible()
    check_page(page)

    page.get_by_label("Restore to").fill("docs/it's old")
    press(page, "Preview")
    expect(status(page)).to_contain_text("This is a preview")
    store.shell(same_command(page).removesuffix(" --dry-run"))
    assert content(s3, "docs", "it's old/changed") == b"a/changed"

    follow(page, "Change name or options")
    page.get_by_label("Restore to").fill("")
    press(page, "Preview")
    expect(page.get_by_text("1 object has changed since")).to_be_visible()
    expect(page.get_by_role("button", name="Restore", exact=True)).to_have_count(0)
    check_page(page)

    follow(page, "Change name or options")
    page.get_by_label("Overwrite changed objects").check()
    press(page, "Preview", "Restore")
    assert content(s3, "docs", "a/changed") == b"new"
    confirm(page)
    expect(status(page)).to_have_text(COMPLETE)
    assert content(s3, "docs", "a/changed") == b"a/changed"


@pytest.mark.full
def test_full_quota_is_named_in_the_preview_and_stops_the_restore(store: DevServer, browsers: Browsers) -> None:
    s3 = store.client("s3")
    s3.put_object(Bucket="docs", Key="file", Body=BODY)
    back_up(store)
    s3.delete_object(Bucket="docs", Key="file")
    store.admin("bucket", "quota", "docs", "--bytes", "100")
    page = browsers.open(store, store.root)
    page.goto("restore-backup?bucket=docs&preview=on")
    expect(page.get_by_text("may not fit into the quota")).to_be_visible()
    press(page, "Restore")
    expect(status(page)).to_contain_text("The work has stopped")


@pytest.mark.full
def test_objects_do_not_go_unasked_to_somebody_who_took_the_name(store: DevServer) -> None:
    s3 = store.client("s3")
    put_all(s3, "docs", ["private"])
    back_up(store)
    s3.delete_object(Bucket="docs", Key="private")
    s3.delete_bucket(Bucket="docs")
    stranger = store.client("s3", store.user("ann"))
    stranger.create_bucket(Bucket="docs")
    reply = Visitor(store, store.root).send("POST", "restore-backup-step?bucket=docs")
    assert (reply.status, "to ann" in reply.text, "--" in reply.text.split("<main")[1]) == (409, True, False)
    assert not stored_keys(stranger, "docs")
    store.admin("backup", "restore", "docs", "--to", "docs")
    assert stored_keys(stranger, "docs") == ["private"]


@pytest.mark.full
def test_long_lists_and_names_fit(store: DevServer, browsers: Browsers) -> None:
    s3, long_key = store.client("s3"), "W" * 300 + "/" + "W" * 700
    put_all(s3, "docs", [long_key, *(f"key-{number:03}" for number in range(130))])
    for _ in range(21):
        back_up(store)
    page = browsers.open(store, store.root)
    page.goto("backups")
    check_page(page)
    page.get_by_role("link", name=re.compile(r"Show all 2\d points")).click()
    expect(rows(page, "Restore points")).to_have_count(21)
    check_page(page)
    follow(page, "Earlier points")
    expect(page.get_by_role("link", name="Earlier points")).to_have_count(0)
    page.get_by_label("Not later than").fill("2001-01-01T00:00")
    press(page, "Show")
    expect(page.get_by_text("No restore point is that old")).to_be_visible()

    page.goto("browse-backup?bucket=docs")
    check_page(page)
    follow(page, "Next page")
    expect(rows(page, "Contents of the backup").last).to_contain_text("key-129")
    for path in ("nowhere/", long_key):
        page.goto(f"browse-backup?bucket=docs&path={path}")
        check_page(page)
    page.goto(f"restore-backup?bucket=docs&path={long_key}&to=copy&preview=on")
    expect(status(page)).to_contain_text("This is a preview")
    check_page(page)
    page.goto("restore-backup?bucket=docs")
    page.get_by_label("Restore to").fill("copy")
    press(page, "Preview")
    expect(page.get_by_role("list", name="Changes").get_by_role("listitem").last).to_have_text("and 31 more")
    check_page(page)


@pytest.mark.full
def test_page_reports_a_place_that_is_gone(store: DevServer, browsers: Browsers, place: Path) -> None:
    back_up(store)
    place.rename(place.with_name("elsewhere"))
    page = browsers.open(store, store.root)
    page.goto("backups")
    expect(page.locator(".callout.bad").first).to_contain_text(str(place))
    expect(fact(page, "Restores to")).to_have_text("Nothing at present")
    check_page(page)


@pytest.mark.full
def test_cluster_is_backed_up_and_gets_a_deleted_bucket_back(
    start_cluster: Callable[..., Cluster], browsers: Browsers, place: Path
) -> None:
    layout = ("--meta", "1", "--storage", "4", "--profile", "2+1")
    gateway = start_cluster(*layout, env={"CAIRN_BACKUP_DESTINATION": str(place)}).gateways[0]
    back_up(gateway)
    s3 = gateway.client("s3")
    s3.create_bucket(Bucket="docs")
    s3.put_object(Bucket="docs", Key="report", Body=BODY)
    page = browsers.open(gateway, gateway.root)
    page.goto("backups")
    expect(fact(page, "Place")).to_have_text(str(place))
    count = rows(page, "Restore points").count()
    press(page, "Back up now")
    expect(notice(page)).to_contain_text("A backup has been requested")
    assert shown_command(page) == "cairn admin backup now"
    expect(rows(page, "Restore points")).to_have_count(count + 1)
    press(page, "Verify")
    expect(page.get_by_role("region", name="Progress")).to_have_count(0)
    expect(fact(page, "Verified").locator("time")).to_be_visible()

    s3.delete_object(Bucket="docs", Key="report")
    s3.delete_bucket(Bucket="docs")
    follow(page, "Browse")
    expect(rows(page, "Contents of the backup").last).to_contain_text("Deleted since")
    check_page(page)
    follow(page, "Restore docs")
    press(page, "Preview", "Restore")
    expect(status(page)).to_have_text(COMPLETE)
    check_page(page)
    follow(page, "Open the bucket")
    expect(listed_names(page)).to_have_text(["report"])
    assert content(s3, "docs", "report") == BODY
