"""The switch that publishes a bucket as a website."""

import json
from collections.abc import Callable
from contextlib import closing
from http.client import HTTPConnection
from typing import Any

import pytest
from botocore.exceptions import ClientError
from browsing import Browsers, check_page, notice, press, refusal, shown_command
from editing import fill, propose, save
from loopback import free_address
from playwright.sync_api import Page, expect
from servers import DevServer
from visitor import Visitor

INDEX = {"IndexDocument": {"Suffix": "index.html"}}


def section(bucket: str) -> str:
    return f"settings?bucket={bucket}&section=website"


def get(address: str, path: str, **headers: str) -> tuple[int, bytes]:
    with closing(HTTPConnection(address)) as connection:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read()


def put_statement(s3: Any, bucket: str, effect: str, prefix: str) -> dict[str, Any]:
    statement = {"Effect": effect, "Principal": "*", "Action": "s3:GetObject"}
    policy = {"Version": "2012-10-17", "Statement": [statement | {"Resource": f"arn:aws:s3:::{bucket}/{prefix}*"}]}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    return policy


def test_switch_publishes_a_blocked_bucket_and_then_restores_its_settings(
    browsers: Browsers, start_server: Callable[..., DevServer]
) -> None:
    address = free_address()
    server = start_server("--website-address", address, env={"CAIRN_S3_BLOCK_PUBLIC_ACCESS": "true"})
    s3, page = server.client("s3"), browsers.open(server, server.root)
    s3.create_bucket(Bucket="blog")
    for key in ("index.html", "drafts/a"):
        s3.put_object(Bucket="blog", Key=key, Body=key)
    policy = put_statement(s3, "blog", "Deny", "drafts/")

    page.goto(section("blog"))
    expect(page.get_by_role("main")).to_contain_text("can read every object in blog")
    expect(page.get_by_role("main")).to_contain_text("block of public policies is lifted")
    press(page, "Turn on")
    expect(page.get_by_role("link", name=f"http://blog.localhost:{address.split(':')[1]}/")).to_be_visible()
    assert get(address, "/", Host="blog.localhost") == (200, b"index.html")
    assert get(address, "/drafts/a", Host="blog.localhost")[0] == get(server.address, "/blog")[0] == 403

    fill(page, {"Single-page application": True})
    press(page, "Review change")
    save(page)
    assert get(address, "/a/route", Host="blog.localhost") == (200, b"index.html")

    press(page, "Turn off")
    expect(notice(page)).not_to_contain_text("stays public")
    assert get(address, "/", Host="blog.localhost")[0] == 404
    assert get(server.address, "/blog/index.html")[0] == 403
    assert json.loads(s3.get_bucket_policy(Bucket="blog")["Policy"]) == policy
    assert all(s3.get_public_access_block(Bucket="blog")["PublicAccessBlockConfiguration"].values())


@pytest.mark.full
def test_routing_rules_and_other_public_statements_stay(page: Page, server: DevServer, s3: Any, bucket: str) -> None:
    rules = [{"Condition": {"KeyPrefixEquals": "<b>/"}, "Redirect": {"ReplaceKeyPrefixWith": ""}}]
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration=INDEX | {"RoutingRules": rules})
    page.goto(section(bucket))
    expect(page.get_by_role("main")).to_contain_text("no listener for websites")
    check_page(page)
    press(page, "Make public")
    for fields in ({"Single-page application": True}, {"Index page": "app.html"}, {"Single-page application": False}):
        fill(page, fields)
        press(page, "Review change")
        save(page)
    server.shell(shown_command(page))
    assert s3.get_bucket_website(Bucket=bucket)["RoutingRules"] == rules

    policy = put_statement(s3, bucket, "Allow", "logos/")
    press(page, "Turn off")
    expect(refusal(page)).to_contain_text("changed in the meantime")
    expect(page.get_by_role("region", name="The website is on")).to_contain_text("stays public")
    press(page, "Turn off")
    expect(notice(page)).to_contain_text("stays public")
    assert json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"]) == policy

    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"RestrictPublicBuckets": True})
    page.reload()
    expect(page.get_by_role("main")).to_contain_text("would take effect too")
    expect(page.get_by_role("button", name="Turn on")).to_have_count(0)


@pytest.mark.full
def test_access_can_be_withdrawn_after_the_configuration_is_gone(page: Page, s3: Any, bucket: str) -> None:
    page.goto(section(bucket))
    press(page, "Turn on")
    propose(page, "")
    save(page)
    press(page, "Withdraw public access")
    with pytest.raises(ClientError, match="NoSuchBucketPolicy"):
        s3.get_bucket_policy(Bucket=bucket)


def test_switch_changes_nothing_without_the_right_to_change_the_policy(server: DevServer, s3: Any, bucket: str) -> None:
    person = server.iam_user([{"Effect": "Allow", "Action": ["s3:Get*", "s3:*Website"], "Resource": "*"}])
    visitor = Visitor(server, person)
    assert "The switch needs" in visitor.get(section(bucket)).text
    assert visitor.send("POST", section(bucket), {"switch": "on"}).status == 403
    with pytest.raises(ClientError, match="NoSuchWebsiteConfiguration"):
        s3.get_bucket_website(Bucket=bucket)
