"""Renews the pictures of the manual in docs/images, by going through its flows on a local cluster."""

import io
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

import samples
from browsing import WIDE, Browsers, chromium, pick, settle
from paths import REPOSITORY
from PIL import Image
from playwright.sync_api import Page, expect
from servers import Cluster

IMAGES = REPOSITORY / "docs/images"


def save(page: Page, name: str, height: int = 760) -> None:
    settle(page)
    page.mouse.move(0, 0)
    page.set_viewport_size(WIDE | {"height": height})
    picture = Image.open(io.BytesIO(page.screenshot(caret="initial")))
    picture.save(IMAGES / f"console-{name}.webp", lossless=True, method=6)


def check_an_object(page: Page) -> None:
    page.get_by_label("Go to path").fill("s3://reports/finance/revenue.csv")
    save(page, "buckets", 600)
    page.keyboard.press("Enter")
    expect(page.get_by_role("group", name="Preview of")).to_contain_text("Americas")
    save(page, "object", 955)
    page.goto("objects?bucket=builds&prefix=2026/12/")
    page.get_by_role("button", name="Actions for").nth(2).click()
    save(page, "objects", 760)


def give_access(page: Page) -> None:
    page.goto("objects?bucket=reports&prefix=finance/")
    pick(page, "Give access")
    page.get_by_role("radio", name="maria").click()
    page.get_by_label("Read and write").check()
    save(page, "give-access", 660)
    page.get_by_role("button", name="Save", exact=True).click()
    page.goto("object?bucket=reports&key=finance/revenue.csv")
    pick(page, "Who has access")
    save(page, "access", 760)


def find_a_fault(page: Page, cluster: Cluster) -> None:
    page.goto("cluster")
    cluster.script("kill", cluster.processes("storage")[2]["name"])
    sentence = page.get_by_role("banner").get_by_role("link", name="Storage node unreachable")
    expect(sentence).to_be_visible()
    page.goto("nodes")
    page.emulate_media(color_scheme="dark")
    save(page, "nodes", 820)
    page.emulate_media(color_scheme="light")
    sentence.click()
    for text in ("Waiting until", "Effects:"):
        expect(page.get_by_text(text)).to_be_visible()
    save(page, "health", 548)


def main() -> None:
    IMAGES.mkdir(exist_ok=True)
    with (
        TemporaryDirectory() as directory,
        Cluster(Path(directory), "--meta", "1", "--storage", "4", "--profile", "2+1", "--gateways", "1") as cluster,
        chromium() as browser,
        closing(Browsers(browser)) as browsers,
    ):
        [gateway] = cluster.gateways
        samples.fill(gateway)
        page = browsers.open(gateway, gateway.root)
        page.goto("cluster")
        expect(page.locator(".headline.ok")).to_be_visible()
        page.goto("./")
        check_an_object(page)
        give_access(page)
        find_a_fault(page, cluster)


if __name__ == "__main__":
    main()
