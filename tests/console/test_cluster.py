"""Pages for operators, with real faults."""

import os
import re
import shutil
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from browsing import (
    NARROW,
    WIDE,
    Browsers,
    agree,
    check_page,
    confirm,
    fact,
    follow,
    notice,
    press,
    refusal,
    rows,
    shown_command,
)
from paths import REPOSITORY
from playwright.sync_api import Locator, Page, expect
from servers import TIMEOUT_SECONDS, Cluster, DevServer, Server
from waiting import wait_until

SMALL = ("--meta", "1", "--storage", "4", "--profile", "2+1")
CLUSTER_WORDS = re.compile(r"(?i)\b(blob|cluster|dev|gateway|gone|node|out of service|placement|pool|shard)s?\b")
BODY = os.urandom(20_000)


def fill(server: Server) -> None:
    """Stores enough objects that every disk gets shards."""
    s3 = server.client("s3")
    s3.create_bucket(Bucket="data")
    for number in range(24):
        s3.put_object(Bucket="data", Key=str(number), Body=BODY)


def reload_until(page: Page, element: Locator) -> None:
    def is_shown() -> bool:
        page.reload()
        return element.count() > 0

    wait_until(is_shown, f"the page shows {element}", timeout_seconds=TIMEOUT_SECONDS, interval_seconds=0.5)


def page_command(page: Page) -> str:
    return page.get_by_role("group", name="Command line").last.get_by_role("code").inner_text()


def problem_command(problem: Locator) -> str:
    return problem.get_by_role("group", name="Command line").get_by_role("code").inner_text()


def test_pulled_disk_of_one_server_is_explained_and_replaced(
    start_server: Callable[..., DevServer], browsers: Browsers
):
    server = start_server(directories=4)
    fill(server)
    disk = server.admin("disk", "list")[0]
    directory = Path(disk["directory"])
    directory.rename(directory.with_suffix(".away"))
    page = browsers.open(server, server.root)
    page.goto("cluster")
    reload_until(page, page.get_by_role("link", name=f"Disk missing: {directory}"))
    problem = page.get_by_role("main").get_by_role("region").first
    expect(problem).to_have_attribute("aria-label", "Disk missing")
    command = problem_command(problem)
    expect(fact(page, "Backup")).to_have_text("None")
    expect(fact(page, "Waiting until")).to_have_count(0)
    expect(page.get_by_role("region", name="Repair", exact=True)).to_contain_text(re.compile("Repair (waits|needs)"))

    for path in ("cluster", "nodes", f"disk?id={disk['disk']}", "activity", "change-cluster?action=add_disk"):
        page.goto(path)
        # Unlike the visible text, this has the folded effects too.
        text = page.locator("body").text_content() or ""
        assert not CLUSTER_WORDS.findall(re.sub(r"\S*/\S*", "", text)), path
    page.get_by_role("navigation", name="Main").get_by_role("link", name="Disks").click()
    row = rows(page, "Disks").filter(has_text=str(directory))
    expect(row).to_contain_text("Missing")
    assert row.inner_text().count(str(directory)) == 1
    check_page(page)

    directory.mkdir()
    server.shell(command)
    page.goto("cluster")
    reload_until(page, page.get_by_role("link", name="Healthy"))


def test_operator_finds_cause_in_one_click_and_disk_in_two(start_cluster: Callable[..., Cluster], browsers: Browsers):
    cluster = start_cluster(*SMALL, "--gateways", "1", env={"CAIRN_CLUSTER_AWAY_GRACE": "2h"})
    gateway = cluster.gateways[0]
    fill(gateway)
    disk = max(gateway.admin("disk", "list"), key=lambda disk: disk["live_bytes"])
    killed = datetime.now(UTC).replace(microsecond=0)
    cluster.script("kill", disk["node"])
    page = browsers.open(gateway, gateway.root)
    sentence = page.get_by_role("link", name=f"Storage node unreachable: {disk['node']}")
    reload_until(page, sentence)

    sentence.click()
    problem = page.get_by_role("region", name="Storage node unreachable")
    expect(problem).to_contain_text(f"{disk['node']} is unreachable")
    expect(problem).to_contain_text("nothing listens at that address")
    expect(problem).not_to_contain_text(re.compile("os error|currently unavailable"))
    expect(problem).to_have_class("card bad")
    expect(problem).to_contain_text(f"cairn admin node remove {disk['node']} --wait")
    expect(problem.get_by_role("group", name="Command line")).to_have_count(0)
    expect(fact(problem, "Manual")).to_have_text("reference/findings.md#storage-node-unreachable")
    expect(fact(problem, "Consequence")).to_contain_text("parity")
    expect(fact(problem, "Waiting until")).to_contain_text("waits for the disk to return")
    end = datetime.fromisoformat(fact(problem, "Waiting until").locator("time").get_attribute("datetime") or "")
    assert killed <= end - timedelta(hours=2) <= datetime.now(UTC)
    expect(fact(page, "Reads")).to_have_text("Working")
    expect(fact(page, "Writes")).to_have_text("Working")
    expect(fact(page, "Disks in service")).to_have_text("3 of 4")
    expect(page.get_by_role("region", name="Repair", exact=True)).to_contain_text("waits for a missing disk")
    page.set_viewport_size(NARROW)
    field = page.get_by_label("Go to path").bounding_box()
    assert field is not None
    assert field["width"] >= 160
    page.set_viewport_size(WIDE)

    problem.get_by_role("link", name=f"Disk {disk['disk'][:8]}").click()
    expect(fact(page, "State")).to_have_text("Missing")
    follow(page, "Placement groups")
    expect(rows(page, "Placement groups").last).to_contain_text(f"{disk['disk'][:4]} (unavailable)")


@pytest.mark.full
def test_effects_are_folded_away_and_a_drain_ends_the_wait(start_cluster: Callable[..., Cluster], browsers: Browsers):
    cluster = start_cluster(*SMALL, "--gateways", "1")
    gateway = cluster.gateways[0]
    fill(gateway)
    cluster.script("kill", "storage-1")
    page = browsers.open(gateway, gateway.root)
    page.goto("cluster")
    effects = page.locator("summary").filter(has_text="Objects with less redundancy")
    expect(effects).to_be_visible()
    card = page.get_by_role("region", name="Objects with less redundancy")
    expect(card).to_be_hidden()
    expect(page.get_by_text("Survives the loss of 0 disks")).to_have_class("callout bad")
    effects.click()
    expect(card).to_be_visible()
    expect(fact(page, "Waiting until")).to_be_visible()
    gateway.admin("node", "drain", "storage-1", "--yes")
    expect(fact(page, "Waiting until")).to_have_count(0)


@pytest.mark.full
def test_header_of_an_idle_page_follows_the_cluster(start_cluster: Callable[..., Cluster], browsers: Browsers):
    cluster = start_cluster(*SMALL, "--gateways", "1")
    page = browsers.open(cluster.gateways[0], cluster.gateways[0].root)
    page.goto("./")
    for process, sentence in (("storage-1", "Storage node unreachable: storage-1"), ("gateway-1", "Health unknown")):
        cluster.script("kill", process)
        expect(page.get_by_role("link", name=sentence)).to_be_visible(timeout=120_000)


def test_commands_of_the_pages_run(page: Page, server: DevServer):
    outputs = {"cluster": "survives", "nodes": "no forecast yet", "placement-groups": "MEMBERS", "activity": "request"}
    for path, expected in outputs.items():
        page.goto(path)
        assert expected in server.shell(page_command(page), exit_codes=(0, 2))


def test_failed_request_shows_caller_and_reason_as_text(page: Page, server: DevServer, bucket: str):
    person, key = server.iam_user(), "<img src=x>\x1b[2J"
    with pytest.raises(ClientError) as denied:
        server.client("s3", person).put_object(Bucket=bucket, Key=key)
    request_id = denied.value.response["ResponseMetadata"]["RequestId"]

    page.goto("activity")
    row = rows(page, "Client errors").filter(has_text=request_id)
    for text in (f"{bucket}/<img src=x>⟨U+001B⟩", "403 AccessDenied", "no policy allows", person.arn):
        expect(row).to_contain_text(text)
    expect(page.get_by_role("img", name=re.compile("Chart: Errors.* value is [1-9]"))).to_be_visible()
    expect(rows(page, "Busiest: Address")).to_contain_text(["127.0.0.1"])
    for typed, expected in (("0123456789ABCDEF", "is not kept"), (request_id.lower(), "403 AccessDenied")):
        page.get_by_role("searchbox", name="Request id").fill(typed)
        page.get_by_role("button", name="Find request").click()
        expect(page.get_by_role("main")).to_contain_text(expected)
        check_page(page)
    expect(fact(page, "Request")).to_contain_text(f"{bucket}/<img src=x>⟨U+001B⟩")
    printed = server.shell("cairn admin activity")
    assert "<img src=x>" in printed
    assert "\x1b" not in printed


@pytest.mark.full
def test_repair_is_paused_and_throttled(start_server: Callable[..., DevServer], browsers: Browsers):
    server = start_server(directories=2)
    page = browsers.open(server, server.root)
    page.goto("cluster")
    for work, command in (("repair", "repair"), ("rebalancing", "rebalance")):
        for verb in ("Pause", "Resume"):
            press(page, f"{verb} {work}")
            assert shown_command(page) == f"cairn admin {command} {verb.lower()}"
            assert server.admin(command)["is_paused"] == (verb == "Pause")

    follow(page, "Throttle repair")
    page.get_by_label("Share in percent").fill("101")
    press(page, "Throttle repair")
    expect(refusal(page)).to_contain_text("from 1 to 100")
    expect(page.get_by_label("Share in percent")).to_have_value("101")
    page.get_by_label("Share in percent").fill(" 37 %")
    press(page, "Throttle repair")
    assert server.admin("repair")["share_percent"] == 37
    server.shell(shown_command(page))
    follow(page, "Throttle repair")
    expect(page.get_by_label("Share in percent")).to_have_value("37")


@pytest.mark.full
def test_drain_that_lowers_the_protection_needs_a_yes(start_server: Callable[..., DevServer], browsers: Browsers):
    server = start_server(directories=2)
    page = browsers.open(server, server.root)
    page.goto(f"change-cluster?action=drain&target={server.admin('disk', 'list')[1]['disk']}")
    press(page, "Drain")
    assert "draining" not in [disk["condition"] for disk in server.admin("disk", "list")]
    agree(page, "Do you want to go on?")
    assert shown_command(page).endswith(" --yes")


@pytest.mark.full
def test_lost_disk_is_replaced_from_its_page(start_cluster: Callable[..., Cluster], browsers: Browsers):
    cluster = start_cluster(*SMALL, "--gateways", "1")
    gateway = cluster.gateways[0]
    fill(gateway)
    disk = max(gateway.admin("disk", "list"), key=lambda disk: disk["live_bytes"])
    page = browsers.open(gateway, gateway.root)
    page.goto("cluster")
    shutil.rmtree(disk["path"])
    # The page refreshes itself.
    expect(page.get_by_role("region", name=re.compile("Disk (missing|failed)"))).to_be_visible()
    check_page(page)

    page.goto("activity")
    expect(rows(page, "Warnings").filter(has=page.get_by_text(disk["node"], exact=True)).first).to_be_visible()
    check_page(page)

    page.goto(f"disk?id={disk['disk']}")
    check_page(page)
    follow(page, "Replace disk")
    (new := cluster.directory / "new disk").mkdir()
    page.get_by_label("Directory of the new disk").fill(str(new))
    press(page, "Check first")
    expect(page.get_by_role("note")).to_contain_text("Nothing has been changed")
    check_page(page)
    gateway.shell(page_command(page))
    assert not list(new.iterdir())
    press(page, "Replace disk")
    confirm(page)
    expect(rows(page, "Disks").filter(has_text=str(new))).to_contain_text("In service")
    page.goto("cluster")
    reload_until(page, page.get_by_role("link", name="Healthy"))

    follow(page, "Verify all data")
    press(page, "Verify all data")
    assert gateway.admin("scrub", exit_codes=(0, 2))["requested_ms"]


@pytest.mark.full
def test_disks_and_nodes_are_added_drained_and_removed(start_cluster: Callable[..., Cluster], browsers: Browsers):
    cluster = start_cluster(*SMALL, "--gateways", "1")
    gateway = cluster.gateways[0]
    fill(gateway)
    page = browsers.open(gateway, gateway.root)

    def change(subject: str, action: str, value: str = "") -> None:
        page.goto("nodes")
        follow(page, subject)
        follow(page, action)
        if value:
            page.get_by_role("main").get_by_role("textbox").fill(value)
        press(page, action)
        if action.startswith("Remove"):
            confirm(page)
        else:
            gateway.shell(shown_command(page))

    def disks(field: str) -> dict[str, str]:
        return {disk["path"]: disk[field] for disk in gateway.admin("disk", "list")}

    node = max(gateway.admin("disk", "list"), key=lambda disk: disk["live_bytes"])["node"]
    change(node, "Remove node")
    expect(refusal(page)).to_contain_text("drain")
    (new := cluster.directory / "new").mkdir()
    change(node, "Add disk", str(new))
    disk = disks("disk")[str(new)][:8]
    change(disk, "Set weight", "50")
    assert disks("weight_percent")[str(new)] == 50
    page.goto(f"change-cluster?action=set_weight&target={disks('disk')[str(new)]}")
    expect(page.get_by_label("Weight in percent")).to_have_value("50")
    gateway.admin("disk", "weight", disk, "60")
    page.get_by_label("Weight in percent").fill("70")
    press(page, "Set weight")
    assert disks("weight_percent")[str(new)] == 60
    agree(page, "to “60”")
    assert disks("weight_percent")[str(new)] == 70
    change(disk, "Drain")
    assert disks("condition")[str(new)] == "draining"
    change(disk, "Cancel drain")
    assert disks("condition")[str(new)] != "draining"

    change(node, "Drain")
    gateway.admin("node", "drain", node, "--wait", "--yes")
    change(disk, "Remove disk")
    assert shown_command(page).startswith(f"cairn admin disk remove {disk}")
    cluster.script("kill", node)
    change(node, "Remove node")
    expect(notice(page)).to_contain_text(node)
    assert node not in disks("node").values()
    assert gateway.client("s3").get_object(Bucket="data", Key="0")["Body"].read() == BODY


@pytest.mark.full
def test_activity_counts_each_gateway_once(start_cluster: Callable[..., Cluster], browsers: Browsers):
    cluster = start_cluster(*SMALL)
    first, second = cluster.gateways
    page = browsers.open(first, first.root)
    before = sum(interval["client_errors"] for interval in first.admin("activity")["traffic"].values())
    for gateway in (first, second, second):
        with pytest.raises(ClientError):
            gateway.client("s3").list_objects_v2(Bucket="absent")
    cluster.script("kill", "storage-1")

    page.goto("activity")
    expect(fact(page, "Client errors")).to_have_text(str(before + 3))
    processes = [re.compile(f"gateway-{number}") for number in (2, 2, 1)]
    expect(rows(page, "Client errors").filter(has_text="NoSuchBucket")).to_have_text(processes)
    expect(page.get_by_role("note").get_by_role("listitem")).to_have_text([re.compile("storage-1: ")])


@pytest.mark.full
def test_leader_moves_and_pages_outlast_the_quorum(start_cluster: Callable[..., Cluster], browsers: Browsers):
    cluster = start_cluster("--storage", "3", "--gateways", "1")
    gateway = cluster.gateways[0]
    page = browsers.open(gateway, gateway.root)
    page.goto("nodes")
    check_page(page)
    group = gateway.admin("metadata-group", "list")[0]
    leader = next(voter for voter in group["voters"] if voter != group["leader"])
    expect(rows(page, "Metadata groups")).to_have_count(0)
    page.get_by_text("groups and their leaders").click()
    follow(page, "Move leader")
    page.get_by_label("Name of the new leader").fill(leader)
    press(page, "Move leader")
    assert shown_command(page) == f"cairn admin metadata-group transfer-leader 0 {leader}"
    assert gateway.admin("metadata-group", "list")[0]["term"] > group["term"]

    cluster.script("kill", "meta-1", "meta-2")
    page.goto("nodes")
    expect(rows(page, "Nodes").filter(has_text="Down")).to_have_count(2)
    reload_until(page, rows(page, "Metadata groups").filter(has_text="No leader"))
    expect(page.get_by_role("region", name="Capacity")).to_contain_text("cannot be read")
    page.goto("activity")
    expect(page.get_by_role("note")).to_contain_text("meta-1")
    page.get_by_role("link", name="Metadata without a leader").click()
    expect(fact(page, "Writes")).to_have_text("Some or all fail")
    expect(page.get_by_role("region", name="Metadata node unreachable")).to_contain_text("meta-2")


@pytest.mark.full
def test_cures_of_all_problems_are_commands(server: DevServer):
    sources = "".join(path.read_text() for path in (REPOSITORY / "crates/status/src/inspect").rglob("*.rs"))
    # Leaves out an option whose value is a placeholder.
    commands = set(re.findall(r'"(cairn admin(?: (?!--[a-z-]+ \{)[a-z-]+)+)', sources))
    assert "cairn admin repair resume" in commands
    for command in commands:
        assert "Usage:" in server.shell(f"{command} --help"), command
