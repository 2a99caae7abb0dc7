"""Prints the time and size of the first page, and the frame times while a folder of 100,000 keys scrolls."""

import http.client
import json
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from statistics import median, quantiles
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

import samples
from browsing import Browsers, chromium
from playwright.sync_api import Page
from servers import DevServer, Server

KEYS = int(os.environ.get("KEYS", "100000"))
ROUNDS = 15
WRITERS = 16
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
SCROLL = """async ([step, lastKey]) => {
    const result = {frames: [], waits: 0, rows: 0};
    const rows = document.getElementsByTagName("tr");
    let before = await new Promise(requestAnimationFrame);
    let moved = before;
    while (before - moved < 60_000) {
        const position = scrollY;
        scrollBy(0, step);
        if (scrollY !== position) moved = before;
        else if (document.body.textContent.includes(lastKey)) return result;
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


def fill_folder(server: Server) -> None:
    """Stores the keys by anonymous requests, because boto3 would take longer to sign than the server to store."""
    s3 = server.client("s3")
    s3.create_bucket(Bucket="many")
    s3.delete_public_access_block(Bucket="many")
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::many/*"}
    s3.put_bucket_policy(Bucket="many", Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))

    def write(first: int) -> None:
        with closing(http.client.HTTPConnection(urlsplit(server.s3_url).netloc)) as connection:
            for number in range(first, KEYS, WRITERS):
                connection.request("PUT", f"/many/{key(number)}", b"")
                error = connection.getresponse().read()
                assert not error, error

    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(write, range(WRITERS)))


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
    result = page.evaluate(SCROLL, [PIXELS_PER_FRAME, key(KEYS - 1)])
    frames = result["frames"]
    print(f"scrolling through {KEYS:,} keys: {len(frames):,} frames in {sum(frames) / 1000:.0f} s")
    print(
        f"  frame: median {median(frames):.0f} ms, p99 {quantiles(frames, n=100)[-1]:.0f} ms, max {max(frames):.0f} ms"
    )
    print(f"  {result['waits']} frames waited for rows; the document had at most {result['rows']} rows")


def main() -> None:
    with TemporaryDirectory() as directory, DevServer(Path(directory)) as server, chromium() as browser:
        samples.fill(server)
        fill_folder(server)
        with closing(Browsers(browser)) as browsers:
            measure_load(browsers.open(server), "sign-in", "sign-in")
            page = browsers.open(server, server.root)
            measure_load(page, "buckets", "./")
            measure_load(page, "folder", "objects?bucket=many")
            measure_scrolling(page)


if __name__ == "__main__":
    main()
