"""Behavior that all pages share: navigation, failures of the network, keyboard, theme and live updates."""

from datetime import timedelta
from typing import Any

import pytest
from browsing import Browsers, check_page, notice, pick, press, settle, shown_command, unfold
from measure import LOAD
from playwright.sync_api import Locator, Page, Route, expect
from servers import DevServer, unique


def heading(page: Page) -> Locator:
    return page.get_by_role("heading", level=1)


def go_to(page: Page, place: str) -> None:
    page.get_by_role("navigation", name="Main").get_by_role("link", name=place).click()
    settle(page)


def name_field(page: Page) -> Locator:
    return page.get_by_label("Bucket name", exact=True)


def create_bucket(page: Page, name: str) -> None:
    unfold(page, "New bucket")
    name_field(page).fill(name)
    page.keyboard.press("Enter")


def refresh(page: Page) -> None:
    page.evaluate("import(new URL('navigation.js', document.scripts[0].src)).then((module) => module.refresh())")


def test_links_and_history_keep_the_document(page: Page) -> None:
    page.set_viewport_size({"width": 1280, "height": 260})
    page.evaluate("window.isFirstDocument = true; scrollTo(0, 30)")
    go_to(page, "People")
    expect(page).to_have_url("people")
    expect(page).to_have_title("Users · Cairn")
    expect(heading(page)).to_be_focused()
    assert page.evaluate("scrollY") == 0

    page.go_back()
    expect(heading(page)).to_have_text("Buckets")
    assert page.evaluate("[window.isFirstDocument, scrollY]") == [True, 30]


def test_first_page_is_at_most_150_kb(page: Page, bucket: str) -> None:
    page.context.new_cdp_session(page).send("Network.clearBrowserCache")
    page.goto(f"objects?bucket={bucket}")
    assert 10 < page.evaluate(LOAD)["KB"] <= 150


def test_lost_response_is_an_unknown_outcome(page: Page, s3: Any) -> None:
    def lose_response(route: Route) -> None:
        route.fetch(max_redirects=0)
        route.abort()

    page.route("**/create-bucket*", lose_response)
    create_bucket(page, name := unique("lost"))
    expect(page.get_by_text("may or may not have been made")).to_be_visible()
    expect(name_field(page)).to_have_value(name)
    s3.head_bucket(Bucket=name)


def test_form_is_sent_once_while_it_waits(page: Page, browsers: Browsers) -> None:
    unfold(page, "New bucket")
    name_field(page).fill(name := unique("once"))
    name_field(page).evaluate("({form}) => { form.requestSubmit(); form.requestSubmit(); }")
    expect(notice(page)).to_contain_text(name)
    assert sum("create-bucket" in url for url in browsers.urls) == 1


def test_keyboard_alone_creates_and_opens_buckets(page: Page, s3: Any, bucket: str) -> None:
    page.keyboard.press("Tab")
    expect(page.get_by_role("link", name="Skip to the content")).to_be_focused()
    page.keyboard.press("Enter")
    expect(page.get_by_role("main")).to_be_focused()

    page.keyboard.type("nNot valid\n")
    expect(page.get_by_role("alert")).to_be_focused()
    check_page(page)
    page.keyboard.press("Tab")
    page.keyboard.type((name := unique("typed")) + "\n")
    expect(notice(page)).to_contain_text(name)
    s3.head_bucket(Bucket=name)

    page.keyboard.type(f"/s3://{bucket}\n")
    expect(page).to_have_url(f"objects?bucket={bucket}")


def test_refresh_keeps_focus_and_input(page: Page, s3: Any) -> None:
    name = unique("fresh")
    s3.create_bucket(Bucket=f"{name}-1")
    page.keyboard.type(f"f{name}\n")
    unfold(page, "New bucket")
    s3.create_bucket(Bucket=f"{name}-2")
    refresh(page)
    expect(page.get_by_role("link", name=name)).to_have_count(2)
    expect(name_field(page)).to_be_focused()

    name_field(page).fill("draft")
    s3.create_bucket(Bucket=f"{name}-3")
    refresh(page)
    expect(page.get_by_role("link", name=name)).to_have_count(2)
    expect(name_field(page)).to_have_value("draft")


@pytest.mark.full
def test_refusal_is_shown_after_the_person_has_moved_on(page: Page, bucket: str) -> None:
    held: list[Route] = []
    page.route("**/create-bucket*", lambda route: held.append(route))
    create_bucket(page, bucket)
    go_to(page, "People")
    held[0].continue_()
    expect(page.get_by_text(f"{bucket} exists already")).to_be_visible()
    expect(heading(page)).to_have_text("Users")


@pytest.mark.full
def test_live_page_reports_that_it_is_out_of_date(page: Page) -> None:
    go_to(page, "Health")
    warning = page.get_by_text("may be out of date")
    page.context.set_offline(True)
    expect(warning).to_be_visible()
    page.context.set_offline(False)
    expect(warning).to_be_hidden()


@pytest.mark.full
def test_link_after_the_end_of_the_session_leads_to_sign_in(page: Page) -> None:
    page.context.clear_cookies()
    go_to(page, "People")
    expect(page.get_by_label("Secret key")).to_be_visible()
    expect(page.locator("cairn-transfers")).to_have_count(0)


@pytest.mark.full
def test_shortcuts_can_be_turned_off(page: Page) -> None:
    page.keyboard.press("?")
    page.get_by_label("Use these shortcuts").uncheck()
    page.reload()
    page.keyboard.press("/")
    expect(page.get_by_label("Go to path")).not_to_be_focused()


@pytest.mark.full
def test_chosen_theme_outlives_a_reload(page: Page) -> None:
    switch = page.get_by_role("button", name="Dark theme")
    for is_pressed, scheme in (("true", "dark"), ("false", "light dark")):
        switch.click()
        page.reload()
        expect(switch).to_have_attribute("aria-pressed", is_pressed)
        expect(page.locator("html")).to_have_css("color-scheme", scheme)


@pytest.mark.full
@pytest.mark.parametrize("has_clipboard_api", [True, False])
def test_command_is_copied(page: Page, has_clipboard_api: bool) -> None:
    if not has_clipboard_api:
        page.evaluate("delete Navigator.prototype.clipboard")
    create_bucket(page, unique("copied"))
    command = shown_command(page)
    unfold(page, "Equivalent command")
    page.get_by_role("button", name="Copy the command").first.click()
    expect(page.get_by_text("Copied.", exact=True)).to_be_attached()
    page.get_by_label("Go to path").press("Control+V")
    expect(page.get_by_label("Go to path")).to_have_value(command)


@pytest.mark.full
def test_times_are_local_and_name_their_zone(browsers: Browsers, server: DevServer, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="a")
    utc = s3.head_object(Bucket=bucket, Key="a")["LastModified"]
    page = browsers.open(server, server.root, timezone_id="Asia/Kolkata")
    page.keyboard.type(f"/s3://{bucket}\n")
    # The list of buckets is shown until then, and several of its times may be in the same second.
    expect(page.get_by_role("link", name="a", exact=True)).to_be_visible()
    expect(page.get_by_title(f"{utc:%F %T} UTC")).to_have_text(f"{utc + timedelta(hours=5.5):%F %R} GMT+5:30")
    pick(page, "Share", "a")
    press(page, "Create link")
    expect(page.get_by_text("The link works until")).to_contain_text("GMT+5:30.")
    # Without the space, the random access key in the link could match.
    expect(page.get_by_role("main")).not_to_contain_text(" UTC")


@pytest.mark.full
def test_forms_work_without_scripts(browsers: Browsers, server: DevServer, s3: Any) -> None:
    page = browsers.open(server, server.root, java_script_enabled=False)
    create_bucket(page, name := unique("plain"))
    expect(notice(page)).to_contain_text(name)
    s3.head_bucket(Bucket=name)
