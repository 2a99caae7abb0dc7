"""Prints the time and size of the first page, the frame times of scrolling, and the memory of an upload.

The variable KEYS sets the size of the folder.
"""

import asyncio
import json
import os
import re
from contextlib import closing, suppress
from pathlib import Path
from statistics import median, quantiles
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

import samples
from browsing import Browsers, chromium, press
from playwright.sync_api import Browser, Page
from servers import DevServer, Server
from waiting import wait_until

KEYS = int(os.environ.get("KEYS", "100000"))
SCROLLED_KEYS = min(KEYS, 100_000)
UPLOAD_GIB = 2
ROUNDS = 15
WRITERS = 128
# Half a screen in each frame: 600 rows a second.
PIXELS_PER_FRAME = 400

LOAD = """async () => {
    const paint = await new Promise((resolve) => {
        const report = (list) => list.getEntriesByName("first-contentful-paint").forEach(resolve);
        new PerformanceObserver(report).observe({type: "paint", buffered: true});
    });
    const [page] = performance.getEntriesByType("navigation");
    const files = [page, ...performance.getEntriesByType("resource")];
    return {
        "ms to the response": page.responseEnd - page.requestStart,
        "ms to the first paint": paint.startTime - page.requestStart,
        "ms until all scripts run": page.domContentLoadedEventEnd - page.requestStart,
        "KB": files.reduce((sum, file) => sum + file.transferSize, 0) / 1000,
    };
}"""
SCROLL = """async ([step, count]) => {
    const result = {frames: [], waits: 0, rows: 0};
    const rows = document.getElementsByTagName("tr");
    let before = await new Promise(requestAnimationFrame);
    let moved = before;
    while (before - moved < 60_000) {
        if (rows[rows.length - 1].ariaRowIndex > count) return result;
        const position = scrollY;
        scrollBy(0, step);
        if (scrollY !== position) moved = before;
        else result.waits += 1;
        const now = await new Promise(requestAnimationFrame);
        result.frames.push(now - before);
        result.rows = Math.max(result.rows, rows.length);
        before = now;
    }
    throw new Error("the listing ends before its last key");
}"""


def key(number: int) -> str:
    return f"sample-{number:07}.json"


async def fill_folder(server: Server) -> None:
    """Stores the keys by anonymous requests, because boto3 would take longer to sign than the server to store."""
    s3 = server.client("s3")
    s3.create_bucket(Bucket="many")
    s3.delete_public_access_block(Bucket="many")
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::many/*"}
    s3.put_bucket_policy(Bucket="many", Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))

    address = urlsplit(server.s3_url)

    async def write(first: int) -> None:
        reader, writer = await asyncio.open_connection(address.hostname, address.port)
        with closing(writer):
            for number in range(first, KEYS, WRITERS):
                writer.write(
                    f"PUT /many/{key(number)} HTTP/1.1\r\nHost: {address.netloc}\r\nContent-Length: 0\r\n\r\n".encode()
                )
                head = await reader.readuntil(b"\r\n\r\n")
                assert head.startswith(b"HTTP/1.1 200"), head

    await asyncio.gather(*map(write, range(WRITERS)))


def measure_load(page: Page, name: str, url: str) -> None:
    tools = page.context.new_cdp_session(page)
    for cache in ("empty", "filled"):
        rounds = []
        for _ in range(ROUNDS):
            if cache == "empty":
                tools.send("Network.clearBrowserCache")
            page.goto(url)
            rounds.append(page.evaluate(LOAD))
        figures = ", ".join(f"{median(each[unit] for each in rounds):.0f} {unit}" for unit in rounds[0])
        print(f"{name}, {cache} cache, median of {ROUNDS}: {figures}", flush=True)


def measure_scrolling(page: Page) -> None:
    result = page.evaluate(SCROLL, [PIXELS_PER_FRAME, SCROLLED_KEYS])
    frames = result["frames"]
    print(f"scrolling through {SCROLLED_KEYS:,} keys: {len(frames):,} frames in {sum(frames) / 1000:.0f} s")
    print(
        f"  frame: median {median(frames):.0f} ms, p99 {quantiles(frames, n=100)[-1]:.0f} ms, max {max(frames):.0f} ms"
    )
    print(f"  {result['waits']} frames waited for rows; the document had at most {result['rows']} rows")


def measure_upload(page: Page, browser: Browser, file: Path) -> None:
    tools = browser.new_browser_cdp_session()

    def memory_mib() -> int:
        kib = 0
        for process in tools.send("SystemInfo.getProcessInfo")["processInfo"]:
            with suppress(OSError):  # The process may have ended.
                status = Path(f"/proc/{process['id']}/status").read_text()
                kib += sum(map(int, re.findall(r"Rss(?:Anon|Shmem):\s+(\d+)", status)))
        return kib >> 10

    file.touch()
    os.truncate(file, UPLOAD_GIB << 30)
    page.goto("objects?bucket=backups")
    before = peak = memory_mib()
    with page.expect_file_chooser() as chooser:
        press(page, "Upload files")
    chooser.value.set_files(file)

    def is_done() -> bool:
        nonlocal peak
        peak = max(peak, memory_mib())
        return page.get_by_text("1 of 1 uploaded").count() > 0

    wait_until(is_done, "the upload is done", timeout_seconds=1800, interval_seconds=0.5)
    print(f"upload of {UPLOAD_GIB} GiB: the browser had {before} MiB before, and at most {peak} MiB", flush=True)


def main() -> None:
    with TemporaryDirectory() as directory, DevServer(Path(directory)) as server:
        samples.fill(server)
        asyncio.run(fill_folder(server))
        with chromium() as browser, closing(Browsers(browser)) as browsers:
            # The browser's own share of all times below.
            measure_load(browsers.open(server), "five bytes of text", "-/live")
            measure_load(browsers.open(server), "sign-in", "sign-in")
            page = browsers.open(server, server.root)
            measure_load(page, "buckets", "./")
            measure_upload(page, browser, Path(directory, "image.iso"))
            measure_load(page, "search near the end", f"objects?bucket=many&prefix={key(KEYS - 1)[:-7]}")
            measure_load(page, "folder", "objects?bucket=many")
            measure_scrolling(page)


if __name__ == "__main__":
    main()
