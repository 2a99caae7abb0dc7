"""Giving access, the list of who has it, taking it away, and the editor of a bucket's policy."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import quote

import pytest
from botocore.exceptions import ClientError
from browsing import Browsers, agree, check_page, confirm, notice, pick, press, refusal, shown_command, sign_in
from editing import fill, propose, review, save
from playwright.sync_api import Locator, Page, expect
from servers import DevServer, unique
from visitor import Visitor


def reading(path: str, **members: Any) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{path}", **members}


def policy_of(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def stored_statements(s3: Any, bucket: str) -> list[dict[str, Any]]:
    return json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])["Statement"]


def rows_of(page: Page, name: str) -> Locator:
    rows = page.get_by_role("table", name="Access").get_by_role("row")
    return rows.filter(has=page.get_by_role("rowheader", name=name, exact=True))


def answer(page: Page, question: str) -> Locator:
    return page.get_by_role("term").filter(has_text=question).locator("+ dd")


def remove(page: Page, row: Locator) -> None:
    row.get_by_role("button", name="Remove").click()
    confirm(page)


def assert_denied(call: Any, **arguments: str) -> None:
    with pytest.raises(ClientError, match="AccessDenied"):
        call(**arguments)


def test_colleague_gets_a_prefix_in_three_clicks(
    page: Page, browsers: Browsers, server: DevServer, s3: Any, bucket: str
) -> None:
    colleague = server.user(unique("anna"))
    for key in ("reports/q3.txt", "salaries/all.txt"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"figures")
    page.goto(f"objects?bucket={bucket}&prefix=reports/")

    pick(page, "Give access")
    page.get_by_role("radio", name=colleague.name).click()
    press(page, "Save")

    expect(rows_of(page, colleague.name)).to_contain_text("Grant to read")
    expect(page.get_by_text("full effect")).to_have_count(0)
    client = server.client("s3", colleague)
    assert client.get_object(Bucket=bucket, Key="reports/q3.txt")["Body"].read() == b"figures"
    assert_denied(client.get_object, Bucket=bucket, Key="salaries/all.txt")
    assert_denied(client.list_objects_v2, Bucket=bucket)
    assert_denied(client.put_object, Bucket=bucket, Key="reports/new")
    theirs = browsers.open(server)
    theirs.goto(page.get_by_role("region", name="Link to send").get_by_role("code").inner_text())
    sign_in(theirs, colleague)
    expect(theirs.get_by_role("link", name="q3.txt", exact=True)).to_be_visible()
    theirs.get_by_role("link", name="Objects", exact=True).click()
    expect(theirs.get_by_role("link", name="q3.txt", exact=True)).to_be_visible()


@pytest.mark.full
@pytest.mark.parametrize("create", [DevServer.user, DevServer.iam_user])
def test_page_of_a_user_gives_and_shows_access(
    page: Page, server: DevServer, s3: Any, bucket: str, create: Any
) -> None:
    person = create(server)
    other = server.iam_user()
    s3.put_bucket_policy(Bucket=bucket, Policy=policy_of(reading(f"{bucket}/other/*", Principal={"AWS": other.arn})))
    page.goto(address := f"identity?kind=user&name={person.name}")
    page.get_by_label("Bucket", exact=True).select_option(bucket)
    press(page, "Give access")
    fill(page, {"Folder (optional)": "reports"})
    press(page, "Save")
    expect(notice(page)).to_have_text(f"Gave {person.name} read access to s3://{bucket}/reports/.")
    client = server.client("s3", person)
    client.list_objects_v2(Bucket=bucket, Prefix="reports/")
    assert_denied(client.list_objects_v2, Bucket=bucket, Prefix="reports-secret/")

    page.goto(address)
    expect(page.get_by_role("region", name="Access", exact=True)).not_to_contain_text(f"{bucket}/other/")
    check_page(page)
    remove(page, rows_of(page, f"{bucket}/reports/"))
    expect(page.get_by_text(f"lets {person.name} into {bucket}/")).to_be_visible()
    assert_denied(client.list_objects_v2, Bucket=bucket, Prefix="reports/")
    without_policies = server.iam_user([{"Effect": "Allow", "Action": ["iam:*", "s3:List*"], "Resource": "*"}])
    reply = Visitor(server, without_policies).get(f"identity?kind=user&name={other.name}")
    assert reply.status == 200
    assert f"{bucket}/other/" not in reply.text


def test_closed_folder_names_only_the_folders_that_the_person_may_open(server: DevServer, s3: Any, bucket: str) -> None:
    def listing(*prefixes: str, **members: Any) -> dict[str, Any]:
        return reading(bucket, Action="s3:ListBucket", Condition={"StringLike": {"s3:prefix": prefixes}}, **members)

    person, other = server.iam_user([listing("home/${aws:username}/*", "team/*", "*/public/*")]), server.iam_user()
    s3.put_bucket_policy(
        Bucket=bucket, Policy=policy_of(listing("merger/public/*", "team/plans/*", Principal={"AWS": other.arn}))
    )
    server.admin("grant", person.name, f"{bucket}/a*b")
    text = Visitor(server, person).get(f"objects?bucket={bucket}").text
    assert ">a*b/<" in text
    assert f">home/{person.name}/<" in text
    assert ">team/<" in text
    assert "merger" not in text
    assert "plans" not in text


def test_actions_are_offered_if_any_name_is_allowed(server: DevServer, bucket: str) -> None:
    narrow = [reading(f"{bucket}/photos/*.jpg", Action="s3:PutObject"), reading("team-*", Action="s3:CreateBucket")]
    visitor = Visitor(server, server.iam_user(narrow))
    assert "New bucket<" in visitor.get("").text
    assert "New bucket<" not in Visitor(server, server.iam_user([reading("team-*")])).get("").text
    for prefix, may_upload in (("photos/", True), ("photos/2026/", True), ("", False), ("other/", False)):
        text = visitor.get(f"objects?bucket={bucket}&prefix={prefix}").text
        assert ("<cairn-upload" in text) == may_upload, prefix
        assert "New folder" not in text


@pytest.mark.full
def test_wildcards_in_a_prefix_open_nothing_else(page: Page, server: DevServer, s3: Any, bucket: str) -> None:
    person, prefix = server.iam_user(), "*?${aws:username}'\n<b>/"
    page.goto(f"give-access?bucket={bucket}&prefix={quote(prefix)}")
    fill(page, {"Name or ARN": person.arn, "Read and write": True})
    press(page, "Save")
    line = shown_command(page)
    check_page(page)
    remove(page, rows_of(page, person.name))
    server.shell(line)
    client = server.client("s3", person)
    client.put_object(Bucket=bucket, Key=f"{prefix}new")
    assert client.list_objects_v2(Bucket=bucket, Prefix=prefix)["KeyCount"] == 1
    for special in ("*", "?"):
        assert_denied(client.put_object, Bucket=bucket, Key=prefix.replace(special, "x"))
        assert_denied(client.list_objects_v2, Bucket=bucket, Prefix=prefix.replace(special, "x"))


def test_concurrent_grants_are_all_stored(server: DevServer, bucket: str) -> None:
    name = server.iam_user().name
    cookies = Visitor(server, server.root).cookies

    def give(folder: str) -> int:
        visitor = Visitor(server, cookies=cookies)
        visitor.get("no-such-page")
        return visitor.send("POST", f"give-access?bucket={bucket}", {"name": name, "prefix": folder}).status

    folders = [f"写真 {number}/" for number in range(6)]
    with ThreadPoolExecutor(len(folders)) as pool:
        assert set(pool.map(give, folders)) == {303}
    text = Visitor(server, cookies=cookies).get(f"access?bucket={bucket}&who={name}").text
    assert all(f">{folder}<" in text for folder in folders)


@pytest.mark.full
def test_forms_of_access_keep_the_changes_of_others(page: Page, server: DevServer, s3: Any, bucket: str) -> None:
    person = server.iam_user()
    page.goto(f"give-access?bucket={bucket}&prefix=reports/&to={person.arn}")
    server.admin("grant", person.name, f"{bucket}/reports", "--write")
    press(page, "Save")
    server.client("s3", person).put_object(Bucket=bucket, Key="reports/new")
    agree(page, "would leave only reading")
    assert_denied(server.client("s3", person).put_object, Bucket=bucket, Key="reports/new")

    shown, theirs = (reading(f"{bucket}/{name}/*", Principal={"AWS": person.arn}) for name in ("shown", "theirs"))
    s3.put_bucket_policy(Bucket=bucket, Policy=policy_of(shown))
    page.goto(f"access?bucket={bucket}")
    s3.put_bucket_policy(Bucket=bucket, Policy=policy_of(theirs, shown))
    remove(page, rows_of(page, person.name).filter(has_text="shown/"))
    assert stored_statements(s3, bucket) == [theirs]


@pytest.mark.full
def test_grant_that_a_denial_overrides_is_reported(page: Page, server: DevServer, bucket: str) -> None:
    person = server.iam_user([reading("*", Effect="Deny")])
    page.goto(f"give-access?bucket={bucket}")
    fill(page, {"Name or ARN": "nobody-here"})
    press(page, "Save")
    expect(refusal(page)).to_contain_text(re.compile("^Name: .*nobody-here"))
    fill(page, {"Name or ARN": person.name})
    press(page, "Save")
    expect(notice(page)).to_contain_text(person.name)
    expect(page.get_by_text("does not have its full effect")).to_be_visible()


def test_one_screen_shows_who_can_delete_a_file_and_takes_that_away(
    page: Page, server: DevServer, s3: Any, bucket: str
) -> None:
    key = "reports/q3.txt"
    s3.put_object(Bucket=bucket, Key=key)
    anna = server.iam_user(name=unique("anna"))
    boris = server.iam_user(name=unique("boris"))
    dana = server.iam_user([reading(f"{bucket}/reports/*", Action="s3:DeleteObject")], name=unique("dana"))
    server.admin("grant", anna.name, f"{bucket}/reports")
    server.admin("grant", anna.name, f"{bucket}/reports-secret", "--write")
    server.admin("grant", dana.name, bucket, "--write")
    form = {"name": boris.name, "prefix": "reports", "level": "write"}
    assert Visitor(server, server.root).send("POST", f"give-access?bucket={bucket}", form).status == 303

    page.goto(f"object?bucket={bucket}&key={key}")
    pick(page, "Who has access")
    expect(answer(page, "Can delete")).to_contain_text(re.compile(f"{boris.name}.*{dana.name}"))
    expect(answer(page, "Can delete")).not_to_contain_text(anna.name)
    expect(answer(page, "Can read")).to_contain_text(anna.name)

    remove(page, rows_of(page, boris.name))
    expect(page.get_by_text(f"Nothing else lets {boris.name} into {bucket}/{key}.")).to_be_visible()
    remove(page, rows_of(page, dana.name).filter(has_text="Grant"))
    expect(page.get_by_role("status").filter(has_text="still has access")).to_contain_text("Policy rights: delete")
    remove(page, rows_of(page, dana.name))
    expect(page.get_by_text(f"Nothing else lets {dana.name}")).to_be_visible()
    for person in (anna, boris, dana):
        expect(answer(page, "Can delete")).not_to_contain_text(person.name)
        assert_denied(server.client("s3", person).delete_object, Bucket=bucket, Key=key)


@pytest.mark.full
def test_owner_learns_no_names_without_the_right_to_list_users(browsers: Browsers, server: DevServer) -> None:
    owner, bucket = server.user(), unique("bucket")
    server.client("s3", owner).create_bucket(Bucket=bucket)
    reader = server.iam_user([reading(f"{bucket}/*")])
    page = browsers.open(server, owner)
    page.goto(f"access?bucket={bucket}")
    expect(rows_of(page, owner.name)).to_contain_text("Owns the bucket")
    expect(page.get_by_text("no permission to see")).to_be_visible()
    assert reader.name not in page.content()
    page.goto(f"give-access?bucket={bucket}")
    expect(page.get_by_label("Name or ARN")).to_be_visible()
    assert reader.name not in page.content()


def test_list_shows_no_keys_of_other_buckets(server: DevServer, s3: Any, bucket: str) -> None:
    person = server.iam_user([reading("elsewhere-*/merger/*.pdf")])
    s3.put_bucket_policy(Bucket=bucket, Policy=policy_of(reading(f"{bucket}/*.pdf", Principal={"AWS": person.arn})))
    text = Visitor(server, server.root).get(f"access?bucket={bucket}").text
    assert person.name in text
    assert "merger/" not in text


def test_naming_a_user_reveals_no_keys_of_her_policies(server: DevServer) -> None:
    owner, bucket = server.user(), unique("bucket")
    person = server.iam_user([reading(f"{bucket[:-1]}*/merger/*")])
    s3 = server.client("s3", owner)
    s3.create_bucket(Bucket=bucket)
    s3.put_bucket_policy(Bucket=bucket, Policy=policy_of(reading(f"{bucket}/open/*", Principal={"AWS": person.arn})))
    assert "merger/" in Visitor(server, server.root).get(f"access?bucket={bucket}").text
    text = Visitor(server, owner).get(f"access?bucket={bucket}").text
    assert person.name in text
    assert "merger/" not in text


def test_prefix_longer_than_a_key_is_rejected(server: DevServer, bucket: str) -> None:
    form = {"name": server.iam_user().name, "prefix": "a" * 1025}
    assert Visitor(server, server.root).send("POST", f"give-access?bucket={bucket}", form).status == 400


def test_public_access_needs_a_review_and_can_be_removed(page: Page, s3: Any, bucket: str) -> None:
    page.goto(f"give-access?bucket={bucket}&prefix=site")
    press(page, "Let everybody read…")
    expect(review(page)).to_contain_text("This policy is public")
    with pytest.raises(ClientError, match="NoSuchBucketPolicy"):
        stored_statements(s3, bucket)
    save(page)
    expect(rows_of(page, "Everybody, without signing in")).to_contain_text("site/")
    press(page, "Remove")
    assert stored_statements(s3, bucket) == [reading(f"{bucket}/site/*", Principal="*")]
    save(page)
    with pytest.raises(ClientError, match="NoSuchBucketPolicy"):
        stored_statements(s3, bucket)


@pytest.mark.full
def test_editor_explains_or_refuses_a_policy(page: Page, s3: Any, bucket: str) -> None:
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"BlockPublicPolicy": True})
    public = reading(f"{bucket}/*", Principal="*")
    page.goto(f"access?bucket={bucket}")
    for typed, message in [
        (policy_of(public), "refuses public policies"),
        (policy_of(public | {"Principal": {"AWS": "arn:aws:iam:::user/nobody-here"}}), "nobody-here"),
        (policy_of(public | {"Condition": {"IpAddress": {"aws:SourceIps": "10.0.0.0/8"}}}), "SourceIps"),
        (policy_of(public).replace('"Allow"', '"Allow", "Effect": "Deny"'), "invalid Json"),
    ]:
        propose(page, typed)
        expect(refusal(page)).to_contain_text(message, ignore_case=True)
    limited = public | {"Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}}
    propose(page, policy_of(limited))
    expect(review(page)).to_contain_text(f"read objects under s3://{bucket}/ if the client's address is in 10.0.0.0/8.")
    check_page(page)
    save(page)
    assert stored_statements(s3, bucket) == [limited]


@pytest.mark.full
def test_missing_folder_draws_a_hint_and_a_denial_is_plain(
    page: Page, browsers: Browsers, server: DevServer, bucket: str
) -> None:
    person = server.iam_user()
    page.goto(f"give-access?bucket={bucket}&prefix=reprots/&to={person.arn}")
    press(page, "Save")
    expect(page.get_by_text("The folder reprots/ does not exist yet")).to_be_visible()
    theirs = browsers.open(server, person)
    theirs.goto("people")
    expect(refusal(theirs)).to_have_text("You do not have permission for this.")
