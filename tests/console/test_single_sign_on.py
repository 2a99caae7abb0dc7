"""Signing in at an OpenID Connect provider or an LDAP directory."""

import json
import re
import socket
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from threading import Thread
from typing import Any

import pytest
from browsing import Browsers, check_page
from keycloak import PASSWORD, Keycloak
from loopback import free_port
from playwright.sync_api import Page, expect
from provider import CLIENT_ID, CLIENT_SECRET, Provider, encode
from servers import TIMEOUT_SECONDS, DevServer
from visitor import Visitor
from waiting import wait_until

ACCOUNT = "arn:aws:iam::000000000000"
ROLES = f"{ACCOUNT}:role/absent,{ACCOUNT}:role/readers"
OBJECT = "object?bucket=reports&key=note.txt"


def oidc_settings(issuer: str, directory: Path, secret: str = CLIENT_SECRET) -> dict[str, str]:
    settings = {"ISSUER": issuer, "AUDIENCES": f"{CLIENT_ID},jobs", "CLIENT_ID": CLIENT_ID, "ROLES": ROLES}
    if secret:
        (directory / "secret").write_text(f"{secret}\n")
        settings["CLIENT_SECRET_FILE"] = str(directory / "secret")
    return {f"CAIRN_OIDC_CORP_{key}": value for key, value in settings.items()}


def create_role_and_object(server: DevServer, issuer: str | None) -> None:
    """Lets the issuer's group `readers` read; without an issuer, all users of LDAP."""
    trust = {"Principal": {"Federated": "ldap"}, "Action": "sts:AssumeRoleWithLDAPIdentity"}
    if issuer:
        name = issuer.removeprefix("http://")
        trust = {
            "Principal": {"Federated": f"{ACCOUNT}:oidc-provider/{name}"},
            "Action": "sts:AssumeRoleWithWebIdentity",
            "Condition": {"ForAnyValue:StringEquals": {f"{name}:groups": "readers"}},
        }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **trust}]})
    iam, s3 = server.client("iam"), server.client("s3")
    iam.create_role(RoleName="readers", AssumeRolePolicyDocument=policy)
    iam.attach_role_policy(RoleName="readers", PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
    s3.create_bucket(Bucket="reports")
    s3.put_object(Bucket="reports", Key="note.txt", Body=b"for readers", ContentType="text/plain")


def expect_reader(page: Page, name: str) -> None:
    expect(page.get_by_text("for readers")).to_be_visible()
    expect(page.get_by_role("banner").get_by_text(name, exact=True)).to_be_visible()
    assert page.request.get("cluster").status == 403


def way_back(visitor: Visitor, provider: Provider, **changes: Any) -> str:
    url = provider.authorize(visitor.get("sign-on?provider=corp").headers["Location"], **changes)
    return url.removeprefix(f"{visitor.origin}/")


@pytest.fixture(scope="module")
def provider(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Provider]:
    with Provider(tmp_path_factory.mktemp("provider")) as provider:
        Thread(target=provider.serve_forever).start()
        yield provider
        provider.shutdown()


@pytest.fixture
def federated(start_server: Callable[..., DevServer], provider: Provider, tmp_path: Path) -> DevServer:
    server = start_server(env=oidc_settings(provider.issuer, tmp_path))
    create_role_and_object(server, provider.issuer)
    return server


def test_person_gets_the_first_role_that_trusts_them_until_it_is_deleted(
    browsers: Browsers, federated: DevServer, provider: Provider
) -> None:
    page = browsers.open(federated, origins=[provider.issuer])
    page.goto(OBJECT)
    page.get_by_role("link", name="Continue with corp").click()
    expect_reader(page, "alice@example.org")
    iam = federated.client("iam")
    iam.detach_role_policy(RoleName="readers", PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
    iam.delete_role(RoleName="readers")
    page.reload()
    expect(page.get_by_role("main").get_by_text("Your session has ended")).to_be_visible()


def test_token_with_one_broken_field_gives_no_session(federated: DevServer, provider: Provider) -> None:
    visitor = Visitor(federated)
    for changes, reason in (
        ({"signature": encode(bytes(64))}, "signature is wrong"),
        ({"iss": f"{provider.issuer}/other"}, "issuer"),
        ({"aud": "jobs"}, "audience"),
        ({"aud": "jobs", "azp": CLIENT_ID}, "audience"),
        ({"azp": "jobs"}, "audience"),
        ({"nonce": "other"}, "nonce"),
        ({"nonce": None}, "nonce"),
        ({"exp": 1}, "has expired"),
        ({"groups": ["guests"]}, "no role"),
    ):
        reply = visitor.get(way_back(visitor, provider, **changes))
        assert (reply.status, reason in reply.text, visitor.is_signed_in()) == (403, True, False), changes
    visitor.get(way_back(visitor, provider))
    assert visitor.is_signed_in()


def test_code_works_once_and_only_in_the_browser_that_began(federated: DevServer, provider: Provider) -> None:
    owner, other = Visitor(federated), Visitor(federated)
    target = way_back(owner, provider)
    assert other.get(target).status == 403
    other_target = way_back(other, provider)
    assert other.get(target).status == owner.get(f"{target}x").status == owner.get(target.split("&")[0]).status == 403
    assert "access_denied" in owner.get(re.sub(r"code=\w+", "error=access_denied", target)).text
    assert owner.get(f"{other_target.split('&')[0]}&{target.split('&')[1]}").status == 503
    copy = Visitor(federated, cookies=owner.cookies)
    assert (owner.get(target).status, copy.get(target).status) == (303, 503)
    assert [visitor.is_signed_in() for visitor in (owner, other, copy)] == [True, False, False]
    assert "invalid_grant" in federated.log()
    assert not any(secret in federated.log() for secret in (CLIENT_SECRET, *re.findall(r"=([\w-]+)", target)))


def test_keys_work_while_the_provider_is_down(start_server: Callable[..., DevServer], tmp_path: Path) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        server = start_server(env=oidc_settings(f"http://127.0.0.1:{closed.getsockname()[1]}", tmp_path))
        reply = Visitor(server).get("sign-on?provider=corp")
        assert (reply.status, "identity provider failed" in reply.text, "Secret key" in reply.text) == (503, True, True)
        assert Visitor(server, server.root).is_signed_in()


@pytest.mark.full
def test_keycloak_with_and_without_a_client_secret(
    browsers: Browsers, start_server: Callable[..., DevServer], tmp_path: Path
) -> None:
    with Keycloak(tmp_path) as keycloak:
        for secret in (CLIENT_SECRET, ""):
            realm = keycloak.create_realm("console")
            realm.add_user("alice", ["readers"])
            settings = oidc_settings(realm.issuer, tmp_path, secret) | {"CAIRN_OIDC_CORP_SCOPES": "email,person"}
            server = start_server(env=settings)
            create_role_and_object(server, realm.issuer)
            client = {
                "clientId": CLIENT_ID,
                "secret": secret,
                "publicClient": not secret,
                "redirectUris": [f"{server.console_url}sign-on-return"],
                "attributes": {"pkce.code.challenge.method": "S256"},
                "defaultClientScopes": ["basic"],
                "optionalClientScopes": ["email", "person"],
            }
            realm.admin("POST", "/clients", client)
            page = browsers.open(server, origins=[realm.issuer])
            page.goto(OBJECT)
            page.get_by_role("link", name="Continue with corp").click()
            page.get_by_label("Username").fill("alice")
            page.get_by_label("Password", exact=True).fill(PASSWORD)
            page.keyboard.press("Enter")
            expect_reader(page, "alice@example.org")


@pytest.fixture
def ldap_url(tmp_path: Path) -> Iterator[str]:
    """OpenLDAP with the user alice. Its package is only unpacked, because installing it starts a service."""
    subprocess.run("apt-get download slapd && dpkg-deb -x slapd_*.deb .", shell=True, cwd=tmp_path, check=True)
    (tmp_path / "slapd.conf").write_text(
        "include etc/ldap/schema/core.schema\ndatabase ldif\ndirectory .\nsuffix o=test\n"
    )
    alice = f"objectClass: person\nobjectClass: uidObject\ncn: Alice\nsn: A\nuserPassword: {PASSWORD}\n"
    entries = f"dn: o=test\nobjectClass: organization\n\ndn: uid=alice,o=test\n{alice}"
    options = {"cwd": tmp_path, "env": {"LD_LIBRARY_PATH": next(tmp_path.glob("usr/lib/*/libslapi*")).parent}}
    subprocess.run(["usr/sbin/slapd", "-T", "add", "-f", "slapd.conf"], input=entries.encode(), check=True, **options)
    url = f"ldap://127.0.0.1:{(port := free_port())}"

    def is_listening() -> bool:
        with socket.create_connection(("127.0.0.1", port)):
            return True

    with subprocess.Popen(["usr/sbin/slapd", "-d", "0", "-f", "slapd.conf", "-h", url], **options) as process:
        try:
            wait_until(is_listening, "slapd is ready", timeout_seconds=TIMEOUT_SECONDS, ignored=(OSError,))
            yield url
        finally:
            process.kill()


@pytest.mark.full
def test_ldap_by_name_and_password(browsers: Browsers, start_server: Callable[..., DevServer], ldap_url: str) -> None:
    settings = {"URL": ldap_url, "INSECURE": "true", "USER_BASE": "o=test", "ROLES": ROLES}
    server = start_server(env={f"CAIRN_LDAP_{key}": value for key, value in settings.items()})
    create_role_and_object(server, None)
    page = browsers.open(server)
    page.goto(OBJECT)
    page.get_by_label("User name").fill("alice")
    page.get_by_label("Password").fill("wrong")
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert").filter(has_text="failed")).to_be_visible()
    check_page(page)
    page.get_by_label("Password").fill(PASSWORD)
    page.keyboard.press("Enter")
    expect_reader(page, "alice")
    assert PASSWORD not in server.log()
