"""Every page passes axe in both themes, and fits a screen of 360 pixels."""

from collections.abc import Callable, Iterator
from urllib.parse import parse_qs, urlsplit

import pytest
import samples
from browsing import Browsers, check_page, page_findings
from playwright.sync_api import Page, expect
from servers import DevServer

STARTS = ("objects?bucket=builds&prefix=2026/12/", "object?bucket=builds&key=2026/12/app.tar", "./")
PAGE_LINKS = "a[href]:not([download], [target], [data-native], [href^='#'], [href*='://'])"


def kind_of(url: str) -> str:
    """Returns a name that is the same for pages that differ only in their data."""
    parts = urlsplit(url)
    query = parse_qs(parts.query)
    return "_".join([parts.path.strip("./"), *sorted(query), *query.get("section", ()), *query.get("kind", ())])


def walk(page: Page) -> Iterator[str]:
    """Opens one page of each kind that links lead to, and yields its kind."""
    waiting, seen = list(STARTS), set()
    for url in waiting:
        if (kind := kind_of(url)) not in seen:
            seen.add(kind)
            response = page.goto(url)
            assert response and response.ok, f"a link leads to {url}, which fails"
            waiting += page.locator(PAGE_LINKS).evaluate_all("(all) => all.map((a) => a.getAttribute('href'))")
            yield kind


@pytest.mark.full
def test_every_linked_page_is_accessible(start_server: Callable[..., DevServer], browsers: Browsers) -> None:
    server = start_server(directories=3)
    samples.fill(server)
    page = browsers.open(server, server.root)
    findings, routes = [], set()
    for kind in walk(page):
        routes.add(kind.split("_")[0])
        page.locator("details").evaluate_all("(all) => all.forEach((details) => (details.open = true))")
        findings += page_findings(page)
    assert not findings, "\n".join(findings)
    assert routes >= {"uploads", "settings", "access", "usage", "people", "cluster", "nodes", "disk", "activity"}


@pytest.mark.full
def test_errors_and_dialogs_are_accessible(page: Page) -> None:
    page.goto("objects?bucket=no-such-bucket")
    check_page(page)
    page.get_by_role("button", name="Keyboard shortcuts").click()
    check_page(page)
    page.keyboard.press("Escape")
    page.get_by_role("button", name="Sign out").click()
    expect(page.get_by_label("Secret key")).to_be_visible()
    check_page(page)


@pytest.mark.full
def test_longest_names_fit_a_narrow_screen(page: Page, server: DevServer) -> None:
    bucket, prefix = "w" * 63, "W" * 300 + "/"
    s3 = server.client("s3")
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key=prefix + "W" * 700)
    for url in (f"objects?bucket={bucket}&prefix={prefix}", f"object?bucket={bucket}&key={prefix}{'W' * 700}"):
        page.goto(url)
        check_page(page)


@pytest.mark.full
def test_checks_detect_a_faulty_page(page: Page, browsers: Browsers) -> None:
    page.get_by_role("main").evaluate("""(main) => {
        main.appendChild(document.createElement("button")).style.width = "400px";
        main.setAttribute("style", "color: red");
    }""")
    findings = "\n".join(page_findings(page))
    assert "scrolls sideways" in findings
    assert "Buttons must have discernible text" in findings
    assert "CSP violation" in browsers.problems.pop()
