"""Every page passes axe in both themes, and fits a screen of 360 pixels."""

from collections.abc import Callable, Iterator
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest
import samples
from browsing import Browsers, check_page, page_findings
from contents import put_all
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
    assert routes >= {"backups", "imports", "start-import"}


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
def test_listing_fills_a_4k_screen_and_is_a_table_for_screen_readers(page: Page, s3: Any, bucket: str) -> None:
    put_all(s3, bucket, [f"key-{number:03}" for number in range(150)])
    page.set_viewport_size({"width": 3840, "height": 2160})
    page.goto(f"objects?bucket={bucket}")
    assert page.get_by_role("table").evaluate("(table) => table.offsetWidth") > 3840 / 2
    page.evaluate("scrollTo(0, 500)")
    expect(page.get_by_role("table")).to_have_attribute("aria-rowcount", "151")
    page.evaluate("scrollTo(0, 5000)")
    expect(page.get_by_role("link", name="key-080", exact=True)).to_be_in_viewport()
    for y in (0, 2159):
        assert page.evaluate(f"document.elementFromPoint(1920, {y}).closest('tr') !== null")
    # The browser's own tree, because styles can remove roles that the markup has.
    nodes = page.context.new_cdp_session(page).send("Accessibility.getFullAXTree")["nodes"]
    assert {node["role"]["value"] for node in nodes} >= {"table", "row", "columnheader", "cell"}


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
