"""Users, groups, roles, policies and access keys."""

import json
import re
from typing import Any

import pytest
from botocore.exceptions import ClientError
from browsing import Browsers, agree, check_page, confirm, notice, press, refusal, settle, shown_command, unfold
from playwright.sync_api import Locator, Page, expect
from servers import Person, Server, unique

READ_ONLY = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
ADMINISTRATOR = "arn:aws:iam::aws:policy/AdministratorAccess"


def allow(action: str | list[str], resource: str = "*", **rest: Any) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": action, "Resource": resource, **rest}


def reading(path: str) -> dict[str, Any]:
    return {"Version": "2012-10-17", "Statement": [allow("s3:GetObject", f"arn:aws:s3:::{path}")]}


def main(page: Page) -> Locator:
    return page.get_by_role("main")


def field(page: Page, name: str) -> Locator:
    return main(page).get_by_role("textbox", name=name, exact=True)


def follow(page: Page, name: str) -> None:
    main(page).get_by_role("link", name=name, exact=True).click()
    settle(page)


def create_group(page: Page, name: str) -> None:
    page.goto("people?kind=group")
    unfold(page, "New group")
    field(page, "Name").fill(name)
    press(page, "Create")


def add_person(page: Page, name: str, *, standalone: bool = False) -> None:
    """Creates a user with a key and without a grant."""
    page.goto("people")
    follow(page, "Add a person")
    field(page, "Name").fill(name)
    main(page).get_by_label("Bucket", exact=True).evaluate("(field) => (field.value = '')")
    if standalone:
        page.get_by_role("checkbox", name="Standalone user").check()
    press(page, "Add")


def pick(page: Page, menu: str, value: str, button: str) -> None:
    page.get_by_role("combobox", name=menu).select_option(value)
    press(page, button)


def review(page: Page, document: dict[str, Any] | str) -> None:
    text = document if isinstance(document, str) else json.dumps(document, ensure_ascii=False)
    page.get_by_role("textbox", name="policy document").fill(text)
    press(page, "Review document")


def new_key(page: Page) -> Person:
    expect(page.get_by_role("heading", name="New access key")).to_be_visible()
    _, access_key, secret_key, *_ = page.get_by_role("definition").get_by_role("code").all_text_contents()
    return Person("", access_key, secret_key)


def is_accepted(server: Server, person: Person) -> bool:
    try:
        server.client("sts", person).get_caller_identity()
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 403
        return False
    return True


def verdicts(page: Page, path: str) -> list[bool]:
    """Returns whether the user may list, download, upload, delete, and change the policy."""
    field(page, "Bucket, folder or object").fill(path)
    press(page, "Check")
    items = page.get_by_role("region", name="What may").get_by_role("listitem")
    return [text.startswith("Allowed") for text in items.all_inner_texts()]


def post(page: Page, server: Server, url: str, **fields: str) -> int:
    """Submits a form that the page does not offer."""
    form = {"csrf": page.locator("body").get_attribute("data-csrf"), **fields}
    return page.request.post(url, form=form, headers={"origin": server.console_url[:-1]}, max_redirects=0).status


def test_new_user_gets_rights_through_a_group(page: Page, server: Server, iam: Any, bucket: str) -> None:
    user, group = unique("dana"), unique("readers")
    create_group(page, group)
    expect(main(page)).not_to_contain_text("AmazonSQS")
    pick(page, "Policy", READ_ONLY, "Attach")
    add_person(page, user)
    client = server.client("s3", new_key(page))
    follow(page, "Done")
    assert verdicts(page, bucket) == [False] * 5

    pick(page, "Group", group, "Add")
    client.list_objects_v2(Bucket=bucket)
    assert verdicts(page, f"s3://{bucket}/a/") == [True, True, False, False, False]
    expect(page.get_by_role("region", name="What may")).to_contain_text("AmazonS3ReadOnlyAccess")

    follow(page, group)
    press(page, "Delete")
    confirm(page)
    expect(refusal(page)).to_contain_text("detach all policies")
    press(page, f"Remove {user}")
    with pytest.raises(ClientError, match="AccessDenied"):
        client.list_objects_v2(Bucket=bucket)
    press(page, "Remove AmazonS3ReadOnlyAccess")
    press(page, "Delete")
    confirm(page)
    with pytest.raises(ClientError, match="NoSuchEntity"):
        iam.get_group(GroupName=group)


def test_secret_is_in_one_response_only(page: Page, server: Any, browsers: Browsers, iam: Any) -> None:
    user = server.user()
    page.goto(f"identity?kind=user&name={user.name}")

    def leave_and_return() -> None:
        page.goto("people")
        page.go_back()

    def finish_and_return() -> None:
        follow(page, "Done")
        follow(page, "Users")
        page.go_back()

    for step in (page.reload, leave_and_return, finish_and_return):
        with page.expect_response(re.compile("create-key")) as response:
            press(page, "Create key")
        key = new_key(page)
        assert "no-store" in response.value.headers["cache-control"]
        assert is_accepted(server, key)
        step()
        expect(page.get_by_role("region", name="Access keys")).to_contain_text(key.access_key)
        assert key.secret_key not in str([page.content(), page.context.storage_state(), browsers.urls, server.log()])
    assert len(iam.list_access_keys(UserName=user.name)["AccessKeyMetadata"]) == 4


@pytest.mark.parametrize("is_operator", [True, pytest.param(False, marks=pytest.mark.full)])
def test_key_gets_a_name_an_expiry_and_a_policy(
    page: Page, browsers: Browsers, server: Server, bucket: str, is_operator: bool
) -> None:
    user = server.iam_user([allow(["s3:*", "iam:*AccessKey*"])])
    if is_operator:
        page.goto(f"people?search={user.name}")
        follow(page, user.name)
    else:
        page = browsers.open(server, user)
        page.goto("my-keys")
    keys = page.get_by_role("region", name="Access keys")
    keys.get_by_text("Key with a name or limits").click()
    keys.get_by_label("Name of the key").fill("<b>nightly")
    keys.get_by_label("Expires on").fill("2020-01-31")
    keys.get_by_label("Policy of the key").fill(json.dumps({"Statement": [allow("s3:ListBucket")]}))
    press(page, "Create this key")
    expect(keys.get_by_role("alert")).to_contain_text("in the past")
    keys.get_by_label("Expires on").fill("2099-01-31")
    press(page, "Create key")
    client = server.client("s3", new_key(page))
    client.list_objects_v2(Bucket=bucket)
    with pytest.raises(ClientError, match="access key policy"):
        client.put_object(Bucket=bucket, Key="a")
    follow(page, "Done")
    expect(keys).to_contain_text(re.compile("<b>nightly.*Expires.*s3:ListBucket", re.DOTALL))


@pytest.mark.full
def test_person_replaces_their_own_key(browsers: Browsers, server: Server) -> None:
    old = server.iam_user([allow("iam:*AccessKey*", "arn:aws:iam::*:user/${aws:username}")])
    page = browsers.open(server, old)
    expect(page.get_by_role("link", name="People")).to_have_count(0)
    page.get_by_role("link", name="My keys").click()
    press(page, "Create key")
    new = new_key(page)
    follow(page, "Done")
    press(page, "Create key")
    expect(page.get_by_role("region", name="Access keys").get_by_role("alert")).to_contain_text("2")

    press(page, f"Deactivate {new.access_key}")
    assert not is_accepted(server, new)
    press(page, f"Activate {new.access_key}")
    press(page, f"Delete {old.access_key}")
    expect(page.get_by_role("dialog")).to_contain_text("Your session ends")
    confirm(page)
    expect(page.get_by_role("button", name="Sign in", exact=True)).to_be_visible()
    assert (is_accepted(server, old), is_accepted(server, new)) == (False, True)


def test_only_allowed_changes_are_offered_and_others_are_refused(browsers: Browsers, server: Server, iam: Any) -> None:
    attach = allow("iam:AttachUserPolicy", Condition={"ArnEquals": {"iam:PolicyARN": READ_ONLY}})
    page = browsers.open(server, server.iam_user([allow(["iam:Get*", "iam:List*"]), attach]))
    other = server.iam_user([allow("s3:GetObject")])
    query = f"?kind=user&name={other.name}"
    page.goto(f"people?search={other.name}")
    expect(main(page).get_by_text("Add a person")).to_have_count(0)
    follow(page, other.name)
    expect(main(page).get_by_role("button")).to_have_text(["", "Attach"])
    expect(main(page).get_by_role("option")).to_have_text(["Choose…", "AmazonS3ReadOnlyAccess (built in)"])

    for route, fields in [
        ("attach-policy", {"item": ADMINISTRATOR}),
        ("add-person", {"name": unique("user"), "standalone": "on"}),
        ("create-group", {"name": unique("group")}),
        ("create-key", {}),
        ("set-key-status", {"key": other.access_key, "status": "Inactive"}),
        ("delete-key", {"key": other.access_key}),
        ("delete-inline-policy", {"item": "rights"}),
        ("policy", {"name": "more", "document": json.dumps(reading("*")), "save": "on"}),
        ("restore-access", {}),
        ("revoke-access", {}),
        ("add-person", {"name": unique("user")}),
        ("delete-identity", {}),
    ]:
        assert post(page, server, route + query, **fields) == 403, route
    assert post(page, server, f"attach-policy{query}", item=READ_ONLY) == 303
    assert len(iam.list_attached_user_policies(UserName=other.name)["AttachedPolicies"]) == 1
    assert is_accepted(server, other)


@pytest.mark.full
def test_editor_keeps_input_and_overwrites_nothing_unnoticed(page: Page, server: Server, iam: Any) -> None:
    user = server.iam_user(reading("first/*")["Statement"])
    policy = {"UserName": user.name, "PolicyName": "rights"}
    page.goto(f"identity?kind=user&name={user.name}")
    follow(page, "New inline policy")
    field(page, "Name").fill("RIGHTS")
    review(page, "{</textarea>")
    expect(refusal(page)).to_contain_text("line 1")
    expect(field(page, "Policy document")).to_have_value("{</textarea>")
    review(page, reading("mine/*"))
    expect(refusal(page)).to_contain_text("exists already")

    follow(page, user.name)
    follow(page, "rights")
    review(page, json.dumps(reading("mine/*")).replace("s3:GetObject", "s3:GetObjects"))
    expect(page.get_by_role("main")).to_contain_text("did you mean s3:GetObject?")
    review(page, reading("mine/é 写真 🪨/*"))
    iam.put_user_policy(**policy, PolicyDocument=json.dumps(reading("theirs/*")))
    press(page, "Save")
    agree(page, "in the meantime")
    expect(page.get_by_role("deletion")).to_contain_text("theirs")
    assert iam.get_user_policy(**policy)["PolicyDocument"] == reading("theirs/*")
    press(page, "Save")
    assert iam.get_user_policy(**policy)["PolicyDocument"] == reading("mine/é 写真 🪨/*")

    press(page, "Remove rights")
    confirm(page)
    assert iam.list_user_policies(UserName=user.name)["PolicyNames"] == []


@pytest.mark.full
def test_operator_manages_a_standalone_user(page: Page, server: Server) -> None:
    name = unique("-alice")
    add_person(page, "not a name", standalone=True)
    expect(refusal(page)).to_be_visible()
    expect(field(page, "Name")).to_have_value("not a name")
    field(page, "Name").fill(name)
    press(page, "Add")
    key = new_key(page)
    check_page(page)
    follow(page, "Done")
    unfold(page, "Edit")
    field(page, "Display name").fill("<b>Alice</b>")
    press(page, "Save")
    assert server.admin("user", "show", "--", name)["display_name"] == "<b>Alice</b>"
    assert "up to date" in server.shell(shown_command(page))

    press(page, "Lock out")
    confirm(page)
    suspension = shown_command(page)
    assert not is_accepted(server, key)
    press(page, "Let back in")
    server.client("s3", key).create_bucket(Bucket=(bucket := unique("own")))
    assert verdicts(page, bucket) == [True] * 5
    check_page(page)
    server.shell(suspension)
    assert verdicts(page, bucket) == [False] * 5

    page.goto(f"people?search={key.access_key}")
    expect(page.get_by_role("row", name="Locked out")).to_contain_text("<b>Alice</b>")
    follow(page, name)
    press(page, "Delete")
    confirm(page)
    expect(refusal(page)).to_contain_text("bucket")
    server.client("s3").delete_bucket(Bucket=bucket)
    press(page, "Delete")
    confirm(page)
    assert name not in [user["id"] for user in server.admin("user", "list")]


@pytest.mark.full
def test_managed_policy_loses_versions_only_as_announced(page: Page, server: Server, iam: Any) -> None:
    name = unique("reports")
    policy = {"PolicyArn": f"arn:aws:iam::000000000000:policy/{name}"}

    def versions() -> list[str]:
        return [version["VersionId"] for version in iam.list_policy_versions(**policy)["Versions"]]

    page.goto("people?kind=policy")
    follow(page, "New policy")
    field(page, "Name").fill(name)
    for number in range(1, 5):
        review(page, reading(f"reports/it's {number}/*"))
        press(page, "Save")
    server.shell(shown_command(page))
    review(page, reading("reports/" + "a" * 6_144))
    expect(refusal(page)).to_be_visible()
    follow(page, "v2")
    expect(main(page)).to_contain_text("saving deletes v1")
    check_page(page)
    press(page, "Save")
    latest = iam.get_policy_version(**policy, VersionId="v6")["PolicyVersion"]
    assert (latest["Document"], latest["IsDefaultVersion"]) == (reading("reports/it's 2/*"), True)

    user = server.iam_user()
    iam.attach_user_policy(**policy, UserName=user.name)
    press(page, "Delete")
    confirm(page)
    expect(page.get_by_role("region", name="Used by")).to_contain_text(user.name)
    assert versions() == ["v6", "v5", "v4", "v3", "v2"]
    iam.detach_user_policy(**policy, UserName=user.name)
    page.reload()
    press(page, "Delete")
    confirm(page)
    with pytest.raises(ClientError, match="NoSuchEntity"):
        versions()


@pytest.mark.full
def test_role_is_created_and_changed_without_scripts(browsers: Browsers, server: Server) -> None:
    name, first, second = unique("uploader"), server.iam_user(), server.iam_user()
    role = {"RoleArn": f"arn:aws:iam::000000000000:role/{name}", "RoleSessionName": "test"}
    page = browsers.open(server, server.root, java_script_enabled=False)
    page.goto("policy?kind=role")
    field(page, "Name").fill(name)
    for old, person in (("NAME", first), (first.name, second)):
        review(page, field(page, "Trust policy document").input_value().replace(old, person.name))
        press(page, "Save")
        expect(page.get_by_role("region", name="Who can assume")).to_contain_text(person.name)
        server.client("sts", person).assume_role(**role)
        follow(page, "Trust policy")
    with pytest.raises(ClientError, match="AccessDenied"):
        server.client("sts", first).assume_role(**role)


@pytest.mark.full
def test_account_sees_only_its_users_and_the_operator_sees_all(page: Page, browsers: Browsers, server: Server) -> None:
    account = server.admin("account", "create", unique("acme"))
    owner, namesake = Person("acme", account["access_key"], account["secret_key"]), server.iam_user()
    own = browsers.open(server, owner)
    add_person(own, namesake.name)
    own.goto("people")
    expect(own.get_by_role("rowheader")).to_have_text([namesake.name])
    own.goto("my-keys")
    expect(main(own).get_by_role("listitem")).to_contain_text([owner.access_key])

    page.goto(f"people?search={account['id']}")
    follow(page, namesake.name)
    press(page, "Create key")
    key = new_key(page)
    assert server.client("sts", key).get_caller_identity()["Account"] == account["id"]
    follow(page, "Done")
    press(page, f"Delete {key.access_key}")
    confirm(page)
    assert not is_accepted(server, key)
    for button in ("Lock out", "Delete"):
        press(page, button)
        confirm(page)
    assert server.client("iam", owner).list_users()["Users"] == []
    assert is_accepted(server, namesake)


@pytest.mark.full
def test_check_and_its_command_line_agree_about_a_prefix(browsers: Browsers, server: Server, bucket: str) -> None:
    user = server.iam_user([allow("s3:ListBucket", Condition={"StringLike": {"s3:prefix": "a, b/*"}})])
    for person in (server.root, server.iam_user([allow("iam:*")])):
        page = browsers.open(server, person)
        page.goto(f"identity?kind=user&name={user.name}")
        assert verdicts(page, "/") == []
        expect(refusal(page)).to_contain_text("name of a bucket")
        assert verdicts(page, bucket) == [False] * 5
        assert verdicts(page, f"{bucket}/a, b/c") == [True, False, False, False, False]
        unfold(page, "Command lines")
        line = page.get_by_role("region", name="What may").get_by_role("code").first.inner_text()
        assert "allowed" in server.shell(line, person)


@pytest.mark.full
def test_more_users_than_one_listing_are_paged_and_typed(browsers: Browsers, start_server: Any) -> None:
    server = start_server()
    iam = server.client("iam")
    for number in range(1_001):
        iam.create_user(UserName=f"many-{number:04}")
    page = browsers.open(server, server.iam_user([allow("iam:*")]))
    page.goto("people?search=MANY&page=10")
    expect(page.get_by_role("rowheader")).to_have_count(100)
    follow(page, "Next")
    expect(page.get_by_role("rowheader")).to_have_text(["many-1000"])

    create_group(page, "last")
    field(page, "User").fill("many-1000")
    press(page, "Add")
    expect(notice(page)).to_contain_text("Added many-1000 to last.")
    assert [user["UserName"] for user in iam.get_group(GroupName="last")["Users"]] == ["many-1000"]
