"""A person gets one bucket, connects, and loses the access again."""

import json
from dataclasses import replace
from typing import Any
from zipfile import ZipFile

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError
from browsing import Browsers, check_page, confirm, notice, press, refusal, unfold
from contents import set_versioning
from playwright.sync_api import Page, expect
from servers import REGION, Person, Server, unique
from visitor import Visitor


def add(page: Page, name: str, bucket: str, folder: str = "", level: str = "Read and write") -> None:
    page.goto("./")
    page.get_by_role("link", name="Add a person").click()
    page.get_by_label("Name", exact=True).fill(name)
    page.get_by_label("Bucket", exact=True).evaluate("(field, name) => (field.value = name)", bucket)
    page.get_by_label("Folder").fill(folder)
    page.get_by_label(level, exact=True).check()
    press(page, "Add")


def copy_card(page: Page) -> tuple[Person, dict[str, str]]:
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    press(page, "Copy the card")
    expect(page.locator("#announcement")).to_have_text("Copied.")
    card = dict(line.split(": ", 1) for line in page.evaluate("navigator.clipboard.readText()").splitlines())
    return Person(card["User"], card["Access key"], card["Secret key"]), card


def test_new_person_finds_the_bucket_and_works_in_it(
    page: Page, browsers: Browsers, server: Server, s3: Any, bucket: str
) -> None:
    set_versioning(s3, bucket)
    s3.put_object(Bucket=bucket, Key="drafts/plan.txt", Body=b"plan", Tagging="state=open")
    add(page, unique("maria"), bucket)
    person, card = copy_card(page)
    assert (card["S3 endpoint"], card["Bucket"]) == (server.s3_url, bucket)
    expect(page.get_by_text("full effect")).to_have_count(0)

    assert Visitor(server).sign_in(replace(server.root, access_key=person.name)).status == 403
    theirs = browsers.open(server, replace(person, access_key=person.name))
    expect(theirs.get_by_role("definition").first).to_have_text(server.s3_url)
    expect(theirs.get_by_role("cell").get_by_role("link")).to_have_text([bucket])
    theirs.get_by_role("link", name=bucket).click()
    theirs.get_by_label("Select drafts/").check()
    press(theirs, "Rename")
    theirs.get_by_label("New name").fill("final")
    theirs.keyboard.press("Enter")
    expect(notice(theirs)).to_have_text("Renamed 1 object.")
    theirs.get_by_label("Select final/").check()
    with theirs.expect_download() as started:
        theirs.get_by_role("button", name="Download as ZIP").click()
    with ZipFile(started.value.path()) as archive:
        assert [archive.read(name) for name in archive.namelist()] == [b"plan"]


@pytest.mark.full
def test_commands_of_the_card_work_in_the_folder_only(page: Page, server: Server, s3: Any, bucket: str) -> None:
    for key in ("it's 写真/a.txt", "it's 写真-secret/b.txt"):
        s3.put_object(Bucket=bucket, Key=key)
    add(page, unique("maria"), bucket, "it's 写真", "Read")
    client = server.client("s3", copy_card(page)[0])
    unfold(page, "Connect a client")
    check_page(page)
    lines = page.get_by_role("group", name="Command line").first.inner_text()
    assert "a.txt" in server.shell(lines, Person("", "unknown", "unknown"))
    for call, key in ((client.put_object, "it's 写真/new"), (client.get_object, "it's 写真-secret/b.txt")):
        with pytest.raises(ClientError, match="AccessDenied"):
            call(Bucket=bucket, Key=key)


@pytest.mark.full
def test_form_leaves_nothing_half_done(page: Page, server: Server, s3: Any, bucket: str) -> None:
    existing, name = server.iam_user(), unique("maria")
    add(page, existing.name, bucket)
    expect(refusal(page)).to_contain_text(existing.name)
    assert server.admin("access", bucket)["grants"] == []
    add(page, "Maria Lopez", bucket)
    expect(refusal(page)).to_contain_text("Name: A user's name cannot have a space: use the letters")
    form = {"name": name, "bucket": unique("missing"), "standalone": "on"}
    assert Visitor(server, server.root).send("POST", "add-person", form).status in (400, 404)
    add(page, name, bucket, "a" * 1_025)
    expect(refusal(page)).to_contain_text("Folder: ")

    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [denial]}))
    page.get_by_label("Folder").fill("")
    press(page, "Add")
    expect(page.get_by_text("full effect")).to_be_visible()


@pytest.mark.parametrize("is_operator", [True, pytest.param(False, marks=pytest.mark.full)])
def test_one_button_ends_keys_sessions_and_links(
    browsers: Browsers, server: Server, s3: Any, bucket: str, is_operator: bool
) -> None:
    s3.put_object(Bucket=bucket, Key="a")
    everything = [{"Effect": "Allow", "Action": "*", "Resource": "*"}]
    person = server.iam_user(everything)
    second = server.admin("access-key", "create", person.name, "--name", "backup")
    token = server.client("sts", person).get_session_token()["Credentials"]
    temporary = boto3.Session(token["AccessKeyId"], token["SecretAccessKey"], token["SessionToken"], REGION)
    clients = [
        server.client("s3", person),
        server.client("s3", Person("", second["access_key"], second["secret_key"])),
        temporary.client("s3", endpoint_url=server.s3_url, config=Config(proxies={})),
    ]
    links = [client.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "a"}) for client in clients]
    session = Visitor(server, person)
    page = browsers.open(server, server.root if is_operator else server.iam_user(everything))

    def working() -> set[bool]:
        return {session.is_signed_in(), *(page.request.get(link).ok for link in links)}

    assert working() == {True}
    page.goto(f"identity?kind=user&name={person.name}")
    expect(page.get_by_role("button", name="Delete", exact=True)).to_have_count(0)
    press(page, "Lock out")
    confirm(page)
    expect(page.get_by_text(f"{person.name} is locked out")).to_be_visible()
    expect(page.locator("#notice code")).to_be_hidden()
    assert working() == {False}
    press(page, "Let back in" if is_operator else f"Activate {person.access_key}")
    assert page.request.get(links[0]).ok


@pytest.mark.full
def test_sharing_stops_for_one_person_only(page: Page, server: Server, s3: Any, bucket: str) -> None:
    def statement(effect: str, named: str | list[str]) -> dict[str, Any]:
        resource = f"arn:aws:s3:::{bucket}/{effect}/*"
        return {"Effect": effect, "Principal": {"AWS": named}, "Action": "s3:GetObject", "Resource": resource}

    person, other = server.user(), server.iam_user()
    shared = statement("Allow", [person.arn, other.arn])
    denial = statement("Deny", person.arn)
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [shared, denial]}))
    page.goto(f"identity?kind=user&name={person.name}")
    page.get_by_role("row", name=bucket).get_by_role("button", name="Remove").click()
    confirm(page)
    expect(notice(page)).to_contain_text(f"Removed {person.name}")
    kept = json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])["Statement"]
    assert kept == [statement("Allow", [other.arn]), denial]
