"""Compares the server's CPU time for a page of a website with that for an anonymous GetObject of the same object.

The two alternate, and swap their order in each round. Fails if the median of the rounds' ratios exceeds 1.1.
"""

import argparse
import os
import re
import sys
import tempfile
from pathlib import Path
from statistics import median

from website_server import WebsiteServer

RATIO_MAX = 1.1
# One page that is stored with its metadata, and one on the disks.
SIZES_KIB = (4, 128)


def cpu_seconds(server: WebsiteServer) -> float:
    fields = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def cost_us(server: WebsiteServer, target: list[str], seconds: int) -> float:
    """Returns the CPU time per request of 16 connections."""
    before = cpu_seconds(server)
    report = server.run("wrk", "--threads=1", "--connections=16", f"--duration={seconds}s", *target)
    assert "Non-2xx" not in report and "Socket errors" not in report, report
    return (cpu_seconds(server) - before) * 1e6 / int(re.findall(r"(\d+) requests in", report)[0])


def compare(server: WebsiteServer, kib: int, rounds: int, seconds: int) -> float:
    """Prints the costs for one size, and returns their ratio."""
    body = "page" * 256 * kib
    server.s3.put_object(Bucket="site", Key="index.html", Body=body, ContentType="text/html")
    assert server.visit("site.localhost") == (200, body)
    pages, objects = [], []
    sides = [
        (pages, ["--header=Host: site.localhost", f"http://{server.website}/"]),
        (objects, [f"{server.endpoint}/site/index.html"]),
    ]
    # Fills the caches.
    for _, target in sides:
        cost_us(server, target, 1)
    for _ in range(rounds):
        for costs, target in sides:
            costs.append(cost_us(server, target, seconds))
        sides.reverse()
    ratios = [page / plain for page, plain in zip(pages, objects, strict=True)]
    print(
        f"{kib} KiB: website {median(pages):.1f} µs, GetObject {median(objects):.1f} µs, "
        f"ratio {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f} in {rounds} rounds)"
    )
    return median(ratios)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=8, help="default: 8")
    parser.add_argument("--seconds", type=int, default=2, help="duration of each half of a round (default: 2)")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as home, WebsiteServer(Path(home)) as server:
        server.create_public_bucket("site")
        server.s3.put_bucket_website(Bucket="site", WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
        ratios = [compare(server, kib, arguments.rounds, arguments.seconds) for kib in SIZES_KIB]
    return int(max(ratios) > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())
