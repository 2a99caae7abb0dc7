"""Chromium with the checks that apply to every test, and steps that many tests share."""

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from paths import CACHE
from playwright.sync_api import Browser, BrowserContext, Locator, Page, Request, expect, sync_playwright
from servers import Person, Server

BROWSER = os.environ.get("CAIRN_TEST_BROWSER", "chromium")
TIMEOUT_MS = int(os.environ.get("CAIRN_TEST_TIMEOUT_MS", "60000"))
WIDE = {"width": 1280, "height": 800}
NARROW = {"width": 360, "height": 740}
AXE = CACHE / "console-tools/node_modules/axe-core/axe.min.js"
REPORT_VIOLATIONS = """addEventListener("securitypolicyviolation", (event) => {
    reportError(new Error(`CSP violation: ${event.violatedDirective} ${event.blockedURI}`));
})"""

expect.set_options(timeout=TIMEOUT_MS)


@contextmanager
def chromium() -> Iterator[Browser]:
    """Runs the system's Chromium, which can reach only this machine."""
    arguments = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"]
    # Colored edges of letters suit only one kind of screen, and make screenshots larger.
    arguments += ["--disable-lcd-text", "--font-render-hinting=none"]
    program = shutil.which(BROWSER)
    assert program, f"{BROWSER} is not installed: run `.ci/setup console-test`"
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=program, args=arguments)


class Browsers:
    """Browser profiles of one test. `close` fails after a script error, a CSP violation or a foreign request."""

    def __init__(self, browser: Browser) -> None:
        self.browser = browser
        self.contexts: list[BrowserContext] = []
        self.urls: list[str] = []
        self.problems: list[str] = []

    def open(
        self,
        server: Server,
        person: Person | None = None,
        *,
        url: str | None = None,
        origins: Sequence[str] = (),
        **options: Any,
    ) -> Page:
        """Returns a page of a new profile. `url` is the console's address behind a proxy."""
        url = url or server.console_url
        allowed = {urlsplit(address).netloc for address in (url, server.s3_url, *origins)}

        def record(request: Request) -> None:
            self.urls.append(request.url)
            if request.url.startswith("http") and urlsplit(request.url).netloc not in allowed:
                self.problems.append(f"request to another host: {request.url}")

        context = self.browser.new_context(**{"base_url": url, "viewport": WIDE, "timezone_id": "UTC", **options})
        self.contexts.append(context)
        context.set_default_timeout(TIMEOUT_MS)
        context.add_init_script(REPORT_VIOLATIONS)
        context.on("request", record)
        context.on("weberror", lambda event: self.problems.append(event.error.stack or event.error.message))
        page = context.new_page()
        if person:
            sign_in(page, person)
        return page

    def close(self) -> None:
        for context in self.contexts:
            context.close()
        assert not self.problems, "\n".join(self.problems)


def sign_in(page: Page, person: Person) -> None:
    if not urlsplit(page.url).path.endswith("/sign-in"):
        page.goto("sign-in")
    page.get_by_label("Access key", exact=True).fill(person.access_key)
    page.get_by_label("Secret key", exact=True).fill(person.secret_key)
    page.get_by_role("button", name="Sign in", exact=True).click()
    expect(page.get_by_role("button", name="Sign out")).to_be_visible()
    page.wait_for_load_state()


def settle(page: Page) -> None:
    """Waits until the page that a link or form leads to is shown."""
    expect(page.locator("html[data-loading]")).to_have_count(0)
    page.wait_for_load_state()


def press(page: Page, *buttons: str) -> None:
    for name in buttons:
        page.get_by_role("button", name=name, exact=True).click()
        settle(page)


def follow(page: Page, name: str) -> None:
    page.get_by_role("main").get_by_role("link", name=name, exact=True).first.click()
    settle(page)


def fact(within: Page | Locator, term: str) -> Locator:
    return within.locator(f"dt:text-is('{term}') + dd")


def rows(page: Page, table: str) -> Locator:
    return page.get_by_role("table", name=table, exact=True).get_by_role("row")


def refusal(page: Page) -> Locator:
    return page.get_by_role("main").get_by_role("alert")


def unfold(page: Page, label: str) -> None:
    settle(page)
    page.locator("summary").get_by_text(label, exact=True).click()


def pick(page: Page, entry: str, row: str = "") -> None:
    """Chooses an entry in the menu of the page, or of the row with a name."""
    settle(page)
    menu = f"Actions for {row}" if row else "More actions"
    page.get_by_role("button", name=menu, exact=True).click()
    page.get_by_role("group", name=menu, exact=True).get_by_text(entry, exact=True).click()
    settle(page)


def confirm(page: Page) -> None:
    page.get_by_role("dialog").get_by_role("button", name="Confirm").click()
    settle(page)


def agree(page: Page, question: str) -> None:
    """Answers the question that a submitted form has raised."""
    expect(refusal(page)).to_contain_text(question)
    press(page, "Yes, go on")


def notice(page: Page) -> Locator:
    settle(page)
    return page.locator("#notice").get_by_role("status")


def shown_command(page: Page) -> str:
    settle(page)
    return page.locator("#notice code").text_content() or ""


def page_findings(page: Page) -> list[str]:
    """Returns the findings of axe for the page wide and light, and narrow and dark, and any sideways scrolling."""
    settle(page)
    page.evaluate(AXE.read_text())
    findings = []
    for viewport, theme in ((NARROW, "dark"), (WIDE, "light")):
        page.set_viewport_size(viewport)
        page.emulate_media(color_scheme=theme)
        place = f"{page.url} ({viewport['width']} px, {theme})"
        if page.evaluate("document.documentElement.scrollWidth > innerWidth"):
            findings.append(f"{place}: scrolls sideways")
        violations = page.evaluate("axe.run({preload: false, resultTypes: ['violations']}).then((r) => r.violations)")
        findings += [f"{place}: {rule['help']}: {rule['nodes'][0]['html']}" for rule in violations]
    return findings


def check_page(page: Page) -> None:
    findings = page_findings(page)
    assert not findings, "\n".join(findings)


def screenshot(page: Page, stem: str | Path) -> None:
    settle(page)
    for viewport in (NARROW, WIDE):
        page.set_viewport_size(viewport)
        page.screenshot(path=f"{stem}-{viewport['width']}.png", full_page=True, caret="initial")
