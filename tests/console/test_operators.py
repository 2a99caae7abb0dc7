"""Policies that open the pages about the cluster."""

import json
from collections.abc import Callable
from pathlib import Path

from servers import DevServer, Person, Server
from visitor import ROUTES, Visitor
from waiting import wait_until

RESTRICTED = [route for route in ROUTES if route.audience not in ("Anybody", "SignedIn")]
SETTING = {"CAIRN_CONSOLE_OPERATOR_POLICIES": "true"}
EVERYTHING = {"Effect": "Allow", "Action": "*", "Resource": "*"}
OPERATE = EVERYTHING | {"Action": "cairn:*"}
VIEW = EVERYTHING | {"Action": "cairn:ViewCluster"}


def audiences(server: Server, person: Person) -> set[str]:
    """Returns the audiences of the routes that admit a person."""
    visitor = Visitor(server, person)
    return {route.audience for route in RESTRICTED if visitor.send(route.method, route.name).status != 403}


def test_no_policy_opens_a_page_without_the_setting(server: DevServer) -> None:
    assert {route.name for route in RESTRICTED} >= {"cluster", "nodes", "disk", "activity", "change-cluster", "import"}
    assert not audiences(server, server.iam_user([EVERYTHING, OPERATE]))


def test_only_a_grant_by_name_in_the_default_account_opens_pages(start_server: Callable[..., DevServer]) -> None:
    server = start_server(env=SETTING)
    for statements, expected in [
        ([VIEW], {"Observer"}),
        ([OPERATE], {"Observer", "Maintainer"}),
        ([EVERYTHING, VIEW], {"Observer"}),
        ([EVERYTHING, EVERYTHING | {"Action": "admin:*"}], set()),
        ([{"Effect": "Allow", "NotAction": "iam:*", "Resource": "*"}], set()),
        ([OPERATE, EVERYTHING | {"Effect": "Deny"}], set()),
        ([OPERATE | {"Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}}], set()),
    ]:
        assert audiences(server, server.iam_user(statements)) == expected, statements

    bounded, boundary = server.iam_user([OPERATE]), "arn:aws:iam::aws:policy/AmazonS3FullAccess"
    server.client("iam").put_user_permissions_boundary(UserName=bounded.name, PermissionsBoundary=boundary)
    keys = server.admin("account", "create", "acme")
    account = Server(server.s3_url, server.console_url, Person("acme", keys["access_key"], keys["secret_key"]))
    for person in (bounded, account.root, account.iam_user([OPERATE])):
        assert not audiences(server, person), person.arn


def test_change_is_offered_to_maintainers_and_audited(start_server: Callable[..., DevServer], tmp_path: Path) -> None:
    log = tmp_path / "audit"
    server = start_server(env=SETTING | {"CAIRN_AUDIT_FILE": str(log)})
    person = server.iam_user([OPERATE])
    observer, maintainer = Visitor(server, server.iam_user([VIEW])), Visitor(server, person)
    for address in (
        "cluster",
        "nodes",
        f"disk?id={server.admin('disk', 'list')[0]['disk']}",
        "activity",
        "request?id=0",
    ):
        reply = observer.get(address)
        assert (reply.status, "change-cluster" in reply.text) == (200, False), address
    assert "change-cluster" in maintainer.get("cluster").text
    assert maintainer.send("POST", "add-person", {"name": "ann", "standalone": "on"}).status == 403
    assert maintainer.send("POST", "change-cluster?action=pause_repair").status == 303

    wait_until(lambda: "is_paused" in log.read_text(), "the change is recorded")
    [line] = [line for line in log.read_text().splitlines() if "is_paused" in line]
    assert json.loads(line)["principal"] == person.arn
