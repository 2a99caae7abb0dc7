"""The forms for the settings of the backup and of the alerts."""

from collections.abc import Callable
from pathlib import Path

from browsing import Browsers, check_page, follow, notice, press, refusal
from playwright.sync_api import expect
from servers import DevServer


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


def test_alerts_keep_only_valid_settings(start_server: Callable[..., DevServer], browsers: Browsers) -> None:
    server = start_server()
    page = browsers.open(server, server.root)
    page.goto("cluster")
    expect(page.get_by_role("region", name="Alerts", exact=True)).to_contain_text("nobody is notified")
    follow(page, "Set up or test")
    page.get_by_label("Name of the store").fill("office")
    page.get_by_label("Recipients").fill("ops@mail.invalid")
    press(page, "Save")
    expect(refusal(page)).to_contain_text("smtp_url must be set")

    page.get_by_label("Recipients").fill("")
    press(page, "Save")
    assert [(row["name"], row["value"]) for row in server.admin("config", "show")["settings"]] == [
        ("alerts.name", "office")
    ]
