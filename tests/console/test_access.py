"""Giving access, the policy editor, and the list of a bucket's readers."""

import json
from typing import Any
from urllib.parse import quote

import pytest
from botocore.exceptions import ClientError
from browsing import Browsers, check_page, notice, press, refusal, shown_command, sign_in
from editing import fill, propose, review, save
from playwright.sync_api import Locator, Page, expect
from servers import DevServer, unique
from visitor import Visitor

SUBMIT_AT_ONCE = """(button, prefixes) => Promise.all(prefixes.map(async (prefix) => {
    const body = new URLSearchParams(new FormData(button.form));
    body.set("prefix", prefix);
    return (await fetch(button.form.action, {method: "POST", body})).status;
}))"""


def reading(path: str, **members: Any) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{path}", **members}


def policy_of(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def stored_statements(s3: Any, bucket: str) -> list[dict[str, Any]]:
    return json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])["Statement"]


def readable_by(page: Page, name: str) -> Locator:
    rows = page.get_by_role("table", name="Who can read now").get_by_role("row")
    return rows.filter(has=page.get_by_role("cell", name=name, exact=True)).get_by_role("cell").nth(1)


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

    page.get_by_role("link", name="Give access", exact=True).click()
    page.get_by_role("radio", name=colleague.name).click()
    press(page, "Save")

    expect(
        page.get_by_text(f"Lets the user {colleague.name} read objects under s3://{bucket}/reports/.")
    ).to_be_visible()
    expect(page.get_by_text("still cannot read")).to_have_count(0)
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
    theirs.get_by_role("link", name="reports/", exact=True).click()
    expect(theirs.get_by_role("link", name="q3.txt", exact=True)).to_be_visible()


@pytest.mark.full
@pytest.mark.parametrize("create", [DevServer.user, DevServer.iam_user])
def test_page_of_a_user_gives_and_shows_access(
    page: Page, server: DevServer, s3: Any, bucket: str, create: Any
) -> None:
    person, other = create(server), server.iam_user()
    s3.put_bucket_policy(Bucket=bucket, Policy=policy_of(reading(f"{bucket}/other/*", Principal={"AWS": other.arn})))
    page.goto(address := f"identity?kind=user&name={person.name}")
    page.get_by_label("Bucket to share").select_option(bucket)
    press(page, "Give access")
    fill(page, {"Prefix": "reports/"})
    press(page, "Save")
    expect(notice(page)).to_have_text(f"Gave {person.name} read access to s3://{bucket}/reports/.")
    server.client("s3", person).list_objects_v2(Bucket=bucket, Prefix="reports/")

    page.goto(address)
    shares = page.get_by_role("region", name="Shared buckets")
    expect(shares).to_contain_text(f"read objects under s3://{bucket}/reports/")
    expect(shares).not_to_contain_text("other/")
    check_page(page)
    without_policies = server.iam_user([{"Effect": "Allow", "Action": ["iam:*", "s3:List*"], "Resource": "*"}])
    reply = Visitor(server, without_policies).get(address)
    assert reply.status == 200
    assert bucket not in reply.text


def test_closed_folder_names_only_the_folders_that_the_person_may_open(server: DevServer, s3: Any, bucket: str) -> None:
    def listing(*prefixes: str, **members: Any) -> dict[str, Any]:
        return reading(bucket, Action="s3:ListBucket", Condition={"StringLike": {"s3:prefix": prefixes}}, **members)

    person, other = server.iam_user([listing("home/${aws:username}/*", "team/*", "*/public/*")]), server.iam_user()
    s3.put_bucket_policy(
        Bucket=bucket, Policy=policy_of(listing("merger/public/*", "team/plans/*", Principal={"AWS": other.arn}))
    )
    text = Visitor(server, person).get(f"objects?bucket={bucket}").text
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
    saved = stored_statements(s3, bucket)
    s3.delete_bucket_policy(Bucket=bucket)
    server.shell(shown_command(page))
    assert stored_statements(s3, bucket) == saved
    client = server.client("s3", person)
    client.put_object(Bucket=bucket, Key=f"{prefix}new")
    assert client.list_objects_v2(Bucket=bucket, Prefix=prefix)["KeyCount"] == 1
    for special in ("*", "?"):
        assert_denied(client.put_object, Bucket=bucket, Key=prefix.replace(special, "x"))
        assert_denied(client.list_objects_v2, Bucket=bucket, Prefix=prefix.replace(special, "x"))
    check_page(page)


def test_concurrent_grants_are_stored_or_refused(page: Page, server: DevServer, s3: Any, bucket: str) -> None:
    page.goto(f"give-access?bucket={bucket}")
    fill(page, {"Name or ARN": server.iam_user().name})
    prefixes = [f"{number}/" for number in range(12)]
    statuses = page.get_by_role("button", name="Save").evaluate(SUBMIT_AT_ONCE, prefixes)
    assert set(statuses) <= {200, 409}
    accepted = [prefix for prefix, status in zip(prefixes, statuses, strict=True) if status == 200]
    granted = {one["Resource"] for one in stored_statements(s3, bucket) if one["Action"] == "s3:GetObject"}
    assert granted == {f"arn:aws:s3:::{bucket}/{prefix}*" for prefix in accepted}


@pytest.mark.full
def test_grant_that_a_denial_overrides_is_reported(page: Page, server: DevServer, bucket: str) -> None:
    person = server.iam_user([reading("*", Effect="Deny")])
    page.goto(f"give-access?bucket={bucket}")
    fill(page, {"Name or ARN": "nobody-here"})
    press(page, "Save")
    expect(refusal(page)).to_contain_text("no user or role “nobody-here”")
    fill(page, {"Name or ARN": person.name})
    press(page, "Save")
    expect(notice(page)).to_contain_text(person.name)
    expect(page.get_by_text("still cannot read")).to_be_visible()


def test_readers_follow_from_all_policies(page: Page, server: DevServer, s3: Any, bucket: str) -> None:
    named, stranger = server.iam_user(), server.iam_user()
    at_home = server.iam_user([reading(f"{bucket}/home/${{aws:username}}/*")])
    grant = reading(f"{bucket}/*", Principal={"AWS": named.arn})
    s3.put_bucket_policy(
        Bucket=bucket, Policy=policy_of(grant, reading(f"{bucket}/secret/*", Effect="Deny", Principal="*"))
    )
    page.goto(f"access?bucket={bucket}")
    expect(readable_by(page, named.name)).to_have_text("All objects, except secret/*")
    expect(readable_by(page, at_home.name)).to_have_text(f"home/{at_home.name}/*")
    expect(readable_by(page, stranger.name)).to_have_count(0)
    expect(readable_by(page, "Everybody, without signing in")).to_have_count(0)


@pytest.mark.full
def test_owner_learns_no_names_without_the_right_to_list_users(browsers: Browsers, server: DevServer) -> None:
    owner, bucket = server.user(), unique("bucket")
    server.client("s3", owner).create_bucket(Bucket=bucket)
    reader = server.iam_user([reading(f"{bucket}/*")])
    page = browsers.open(server, owner)
    page.goto(f"access?bucket={bucket}")
    expect(readable_by(page, owner.name)).to_have_text("All objects")
    expect(page.get_by_text("Further users or roles can read")).to_be_visible()
    assert reader.name not in page.content()
    page.goto(f"give-access?bucket={bucket}")
    expect(page.get_by_label("Name or ARN")).to_be_visible()
    assert reader.name not in page.content()


def test_readers_show_no_keys_of_other_buckets(server: DevServer, s3: Any, bucket: str) -> None:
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
    page.goto(f"give-access?bucket={bucket}&prefix=site/")
    press(page, "Let everybody read…")
    expect(review(page)).to_contain_text("This policy is public")
    with pytest.raises(ClientError, match="NoSuchBucketPolicy"):
        stored_statements(s3, bucket)
    save(page)
    expect(readable_by(page, "Everybody, without signing in")).to_have_text("site/*")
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
