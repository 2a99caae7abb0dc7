"""Import of a bucket from another server."""

from collections.abc import Callable
from typing import Any

from browsing import check_page, confirm, notice, press, refusal
from playwright.sync_api import Page, expect
from servers import DevServer, unique
from visitor import Visitor


def test_bucket_moves_in_from_plan_to_report(page: Page, s3: Any, start_server: Callable[..., DevServer]) -> None:
    source, bucket = start_server(), unique("moved")
    owner = source.user()
    old = source.client("s3", owner)
    old.create_bucket(Bucket=bucket)
    old.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    version = old.put_object(Bucket=bucket, Key="key", Body=b"content")["VersionId"]
    rules = [{"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 3}}]
    old.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})

    page.get_by_role("link", name="Imports").click()
    page.get_by_role("link", name="Import buckets").click()
    page.get_by_label("URL of the source").fill(source.s3_url)
    page.get_by_label("Access key").fill(owner.access_key)
    page.get_by_label("Secret key").fill("wrong-secret")
    press(page, "Plan")
    expect(refusal(page)).to_contain_text("SignatureDoesNotMatch")
    page.get_by_label("Secret key").fill(owner.secret_key)
    press(page, "Plan")
    for finding in ("1 version", "lifecycle: held back"):
        expect(page.get_by_role("region", name=bucket)).to_contain_text(finding)
    assert owner.secret_key not in page.content()
    assert not s3.list_buckets(Prefix=bucket)["Buckets"]

    press(page, "Start")
    page.get_by_role("link", name=bucket).click()
    press(page, "Pause", "Resume", "Switch")
    confirm(page)
    expect(notice(page)).to_contain_text("accepts writes")
    press(page, "Finish")
    confirm(page)
    expect(page.get_by_role("region", name="Report")).to_contain_text("Complete.", timeout=60_000)
    for text in ("Not checked", "in force since"):
        expect(page.get_by_role("main")).to_contain_text(text)
    expect(page.get_by_role("main")).not_to_contain_text("held back")
    check_page(page)
    assert s3.get_object(Bucket=bucket, Key="key", VersionId=version)["Body"].read() == b"content"
    assert s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] == rules


def test_held_removal_shows_its_numbers_and_takes_an_answer(
    page: Page, server: DevServer, s3: Any, start_server: Callable[..., DevServer]
) -> None:
    source, bucket = start_server(), unique("emptied")
    owner = source.user()
    old = source.client("s3", owner)
    old.create_bucket(Bucket=bucket)
    old.put_object(Bucket=bucket, Key="key", Body=b"content")
    page.get_by_role("link", name="Imports").click()
    page.get_by_role("link", name="Import buckets").click()
    page.get_by_label("URL of the source").fill(source.s3_url)
    page.get_by_label("Access key").fill(owner.access_key)
    page.get_by_label("Secret key").fill(owner.secret_key)
    press(page, "Plan", "Start")
    page.get_by_role("link", name=bucket).click()
    expect(page.get_by_role("region", name="Progress")).to_contain_text("is complete", timeout=60_000)
    expect(page.get_by_text("Ready to switch")).to_be_visible()

    old.delete_object(Bucket=bucket, Key="key")

    expect(page.get_by_role("form", name="Removal held")).to_contain_text("lacks 1 of 1", timeout=60_000)
    check_page(page)
    press(page, "Keep the copies")
    stale = Visitor(server, server.root).send("POST", f"import?bucket={bucket}", {"action": "confirm-removal"})
    assert (stale.status, "decided to keep the copies" in stale.text) == (409, True)
    press(page, "Switch")
    confirm(page)
    press(page, "Finish")
    confirm(page)
    expect(page.get_by_role("region", name="Report")).to_contain_text("Complete.", timeout=60_000)
    assert s3.get_object(Bucket=bucket, Key="key")["Body"].read() == b"content"
