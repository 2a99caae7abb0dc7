"""The forms for the settings of the backup and of the alerts."""

from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest
from browsing import Browsers, agree, check_page, follow, notice, press, refusal, shown_command
from playwright.sync_api import expect
from servers import DevServer
from waiting import wait_until


class Receiver(BaseHTTPRequestHandler):
    """Webhook that accepts one token."""

    token = ""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200 if self.headers["Authorization"] == f"Bearer {self.token}" else 401)
        self.send_header("Content-Length", "0")
        self.end_headers()


@pytest.fixture
def webhook() -> Iterator[str]:
    Receiver.token = "hush"
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as receiver:
        Thread(target=receiver.serve_forever).start()
        yield f"http://127.0.0.1:{receiver.server_port}/topic"
        receiver.shutdown()


def stored(server: DevServer) -> dict[str, str]:
    return {row["name"]: row["value"] for row in server.admin("config", "show")["settings"]}


def test_backup_is_tested_and_saved_beside_a_pinned_setting(
    start_server: Callable[..., DevServer], browsers: Browsers, tmp_path: Path
) -> None:
    server = start_server(env={"CAIRN_BACKUP_RETENTION": "30d"})
    page = browsers.open(server, server.root)
    page.goto("backups")
    follow(page, "Set up the backup")
    expect(page.get_by_text("Pinned by CAIRN_BACKUP_RETENTION")).to_be_visible()
    page.get_by_label("Destination").fill(str(tmp_path / "place"))
    page.get_by_label("Secret key").fill("hush-hush")
    press(page, "Test")
    expect(refusal(page)).to_contain_text("does not exist")

    (tmp_path / "place").mkdir()
    press(page, "Test")
    expect(page.get_by_role("note")).to_contain_text("Nothing was saved")
    assert "hush" not in page.content()
    assert [row["name"] for row in server.admin("config", "show")["settings"]] == ["backup.retention"]
    check_page(page)

    press(page, "Save")
    expect(notice(page)).to_contain_text("The settings are saved")
    assert server.admin("config", "show", "backup.secret_key")["settings"][0]["value"] == "***"
    server.admin("backup", "now", "--wait")

    page.get_by_label("Destination").fill("")
    press(page, "Save")
    assert "backup.destination" in stored(server)
    agree(page, "no longer be backed up")
    assert shown_command(page) == "cairn admin config unset backup.destination --yes"
    assert "backup.destination" not in stored(server)


def test_alerts_keep_only_valid_settings(start_server: Callable[..., DevServer], browsers: Browsers) -> None:
    server = start_server()
    page = browsers.open(server, server.root)
    page.goto("cluster")
    expect(page.get_by_role("region", name="Alerts", exact=True)).to_contain_text("nobody is notified")
    follow(page, "Set up or test")
    page.get_by_label("Name of the store").fill("office")
    page.get_by_label("Recipients").fill("ops@mail.invalid")
    press(page, "Save")
    expect(refusal(page)).to_contain_text("“Mail server” must be set")

    page.get_by_label("Recipients").fill("")
    page.get_by_label("URL of the heartbeat").fill("nonsense")
    press(page, "Save")
    expect(refusal(page)).to_contain_text("“URL of the heartbeat” must be")
    page.get_by_label("URL of the heartbeat").fill("")
    server.admin("config", "set", "alerts.severity=problem", "alerts.name=theirs")
    press(page, "Save")
    check_page(page)
    server.admin("config", "set", "alerts.name=later")
    agree(page, "“Name of the store” to “theirs”")
    assert stored(server)["alerts.name"] == "later"
    agree(page, "“later”")
    assert stored(server) == {"alerts.name": "office", "alerts.severity": "problem"}


@pytest.mark.full
def test_webhook_keeps_its_name_and_shows_its_state(
    start_server: Callable[..., DevServer], browsers: Browsers, webhook: str
) -> None:
    server = start_server(subcommand="serve")
    page = browsers.open(server, server.root)
    page.goto("alert-settings")
    for _ in range(2):
        page.get_by_label("Name of a new webhook").fill("chat")
        page.get_by_label("URL of the new webhook").fill(webhook)
        page.get_by_label("Format of the new webhook").select_option("ntfy")
        page.get_by_label("Token of the new webhook").fill("hush")
        press(page, "Save")
    expect(refusal(page)).to_contain_text("The name chat is taken")
    assert stored(server)["alerts.webhooks.chat.format"] == "ntfy"
    wait_until(lambda: server.admin("alerts")["channels"][0]["delivered_ms"], "the trial is the last delivery")

    page.goto("alert-settings")
    page.get_by_label("URL of chat").fill(webhook.replace("127.0.0.1", "localhost"))
    press(page, "Test")
    expect(refusal(page)).to_contain_text("enter “Token of chat” again in the same step, or remove it.")

    page.goto("alert-settings")
    page.get_by_label("Token of chat", exact=True).fill("hush")
    theirs = ("alerts.webhooks.chat.url=" + webhook + "/theirs", "alerts.webhooks.chat.token=hush")
    server.admin("config", "set", *theirs)
    press(page, "Test")
    agree(page, "would go to the present address")

    Receiver.token = "other"
    page.goto("alert-settings")
    press(page, "Test")
    expect(refusal(page)).to_contain_text("The test of webhook chat has failed")
    state = page.get_by_role("region", name="State of the channels")
    wait_until(lambda: page.goto("alert-settings") and "401" in state.inner_text(), "the failure is shown")
    check_page(page)
    page.get_by_label("Remove: Webhook chat").check()
    press(page, "Save")
    assert not any("webhooks" in name for name in stored(server))
