"""Signing in with a key, and the ways in which a session ends."""

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from browsing import Browsers, sign_in
from playwright.sync_api import Page, expect
from servers import TIMEOUT_SECONDS, Cluster, DevServer
from visitor import Visitor
from waiting import wait_until


def test_link_opens_after_a_mistyped_secret_and_no_secret_is_readable(
    browsers: Browsers, server: DevServer, s3: Any, bucket: str
) -> None:
    s3.put_object(Bucket=bucket, Key="a b.txt", Body=b"previewed text", ContentType="text/plain")
    page = browsers.open(server)
    page.goto(f"object?bucket={bucket}&key=a%20b.txt")
    page.get_by_label("Access key").fill(server.root.access_key)
    page.get_by_label("Secret key").fill("mistyped")
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert").filter(has_text="is wrong")).to_be_visible()
    expect(page.get_by_label("Access key")).to_have_value(server.root.access_key)
    assert "mistyped" not in page.content()
    sign_in(page, server.root)
    expect(page.get_by_text("previewed text")).to_be_visible()

    state = page.context.storage_state(indexed_db=True)
    [session] = [cookie for cookie in state["cookies"] if "session" in cookie["name"]]
    assert (session["httpOnly"], session["sameSite"], session["expires"]) == (True, "Lax", -1)
    scripts = page.evaluate("[document.cookie, {...sessionStorage}]")
    readable = json.dumps([state["origins"], scripts, page.content(), browsers.urls, server.log()])
    assert session["value"] not in readable
    assert server.root.secret_key not in readable
    presigned = [url for url in browsers.urls if "X-Amz-Signature" in url]
    assert presigned
    assert all("X-Amz-Expires=300&" in url and url[-64:] not in server.log() for url in presigned)


def test_sign_out_ends_copies_of_the_cookie_but_no_other_session(page: Page, server: DevServer) -> None:
    cookies = {cookie["name"]: cookie["value"] for cookie in page.context.cookies()}
    copy, other = Visitor(server, cookies=cookies), Visitor(server, server.root)
    assert copy.is_signed_in()
    assert not Visitor(server, cookies={name: value.swapcase() for name, value in cookies.items()}).is_signed_in()
    both = "; ".join(map("=".join, [*cookies.items(), *other.cookies.items()]))
    assert "Delete the cookies" in Visitor(server).get("sign-in", Cookie=both).text
    page.get_by_role("button", name="Sign out").click()
    expect(page.get_by_text("You are signed out.")).to_be_visible()
    assert (copy.is_signed_in(), other.is_signed_in()) == (False, True)
    assert "Your session has ended" in copy.get("sign-in").text


@pytest.mark.parametrize(
    "command", ["access-key delete {0.access_key}", "user set {0.name} --suspended true", "user delete {0.name}"]
)
def test_session_ends_with_its_key_or_user(server: DevServer, command: str) -> None:
    person = server.user()
    visitor = Visitor(server, person)
    assert visitor.is_signed_in()
    server.admin(*command.format(person).split())
    assert not visitor.is_signed_in()
    assert visitor.sign_in(person).status == 403


def test_restart_keeps_sessions_and_sign_outs_but_a_new_secret_ends_them(
    start_server: Callable[..., DevServer],
) -> None:
    server = start_server()
    person = server.user()
    root, staying, leaving = Visitor(server, server.root), Visitor(server, person), Visitor(server, person)
    copy = Visitor(server, cookies=leaving.cookies)
    leaving.send("POST", "sign-out")
    server.kill()
    server.variables["CAIRN_ROOT_SECRET_KEY"] += "new"
    server.start()
    assert [visitor.is_signed_in() for visitor in (staying, copy, root)] == [True, False, False]


def test_failed_sign_ins_are_throttled_and_audited(start_server: Callable[..., DevServer], tmp_path: Path) -> None:
    audit = tmp_path / "audit.jsonl"
    server = start_server(env={"CAIRN_AUDIT_FILE": str(audit)})
    visitor, person = Visitor(server), server.user()
    assert visitor.sign_in(replace(person, access_key=person.secret_key)).status == 403
    statuses = [visitor.sign_in(replace(person, secret_key="")).status for _ in range(15)]
    assert statuses[:10] == [403] * 10
    assert 429 in statuses
    Visitor(server, server.root).send("POST", "sign-out")

    wait_until(lambda: "sign-out" in audit.read_text(), "the audit log is written", timeout_seconds=TIMEOUT_SECONDS)
    records = [json.loads(line) for line in audit.read_text().split("\n")[:-1]]
    attempts = [(one["outcome"], one.get("principal")) for one in records if one["operation"] == "sign-in"]
    assert (attempts[0], attempts[-1], len(attempts)) == (("denied", None), ("success", server.root.arn), 17)
    assert person.secret_key not in audit.read_text() + server.log()


@pytest.mark.full
def test_activity_renews_a_session_and_live_refresh_does_not(server: DevServer) -> None:
    watching, working = Visitor(server, server.root), Visitor(server, server.root)
    first = Visitor(server, cookies=working.cookies)
    wait_until(
        lambda: working.get("cluster").headers["Set-Cookie"], "a renewal", timeout_seconds=300, interval_seconds=2
    )
    assert not watching.get("cluster", **{"X-Cairn-Refresh": "1"}).headers["Set-Cookie"]
    assert working.is_signed_in()
    working.send("POST", "sign-out")
    assert not first.is_signed_in()


@pytest.mark.full
def test_concurrent_sign_outs_reach_all_gateways_and_root_gets_in_without_metadata(
    start_cluster: Callable[..., Cluster],
) -> None:
    cluster = start_cluster("--meta", "1", "--storage", "3", "--gateways", "2")
    gateways, gateway = cluster.gateways, cluster.gateways[0]
    bystander = Visitor(gateway, gateway.user())
    for count in (10, 40):
        visitors = [Visitor(one, one.root) for one in gateways * count]
        copies = [Visitor(one, cookies=visitor.cookies) for visitor in visitors for one in gateways]
        assert all(map(Visitor.is_signed_in, copies))
        with ThreadPoolExecutor(8) as pool:
            replies = list(pool.map(lambda visitor: visitor.send("POST", "sign-out"), visitors))
        assert {reply.status for reply in replies} == {303}
        for copy in copies:
            wait_until(lambda copy=copy: not copy.is_signed_in(), "the session ends", timeout_seconds=TIMEOUT_SECONDS)
    assert bystander.is_signed_in()

    cluster.script("kill", cluster.processes("meta")[0]["name"])
    root = Visitor(gateway, gateway.root)
    assert root.get("cluster").status == 200
    assert not copies[0].is_signed_in()
    wait_until(lambda: bystander.get("go").status == 503, "users are refused", timeout_seconds=TIMEOUT_SECONDS)
    assert "did not confirm" in root.get(root.send("POST", "sign-out").headers["Location"]).text
