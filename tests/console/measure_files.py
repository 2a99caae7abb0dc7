"""Prints the memory that a ZIP download adds to a gateway, and verifies the archive and the renaming of its folder.

The folder has one object of LARGE_MIB, which by default needs ZIP64 and exceeds `CopyObject`, and FILES small ones
behind it.
"""

import hashlib
import os
import re
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from zipfile import ZipFile

from browsing import Browsers, chromium, press
from contents import stored_keys
from playwright.sync_api import expect
from servers import Cluster, Server
from visitor import Visitor

FILES = int(os.environ.get("FILES", "20000"))
LARGE_MIB = int(os.environ.get("LARGE_MIB", "5121"))
MIB = 1 << 20


def fill(server: Server, scratch: Path) -> dict[str, bytes]:
    """Stores the folder `old`, and returns the digest of each name."""
    s3 = server.client("s3")
    s3.create_bucket(Bucket="files")
    digest = hashlib.sha256()
    with scratch.open("wb") as file:
        for _ in range(LARGE_MIB):
            file.write(block := os.urandom(MIB))
            digest.update(block)
    s3.upload_file(str(scratch), "files", "old/large.bin")
    scratch.unlink()

    def put(number: int) -> tuple[str, bytes]:
        name, body = f"small/{number // 500:03}/file-{number:06}.bin", os.urandom(number % 20_000)
        s3.put_object(Bucket="files", Key=f"old/{name}", Body=body)
        return name, hashlib.sha256(body).digest()

    with ThreadPoolExecutor(16) as pool:
        return {"large.bin": digest.digest(), **dict(pool.map(put, range(FILES)))}


def rename(server: Server) -> None:
    with chromium() as browser, closing(Browsers(browser)) as browsers:
        page = browsers.open(server, server.root)
        page.goto("objects?bucket=files")
        page.get_by_label("Select old/").check()
        press(page, "Rename")
        page.get_by_label("New name").fill("new")
        start = time.monotonic()
        page.keyboard.press("Enter")
        expect(page.locator("#notice [role=status], main [role=alert]")).to_be_visible(timeout=3_600_000)
        print(f"renaming: {time.monotonic() - start:.0f} s", flush=True)


def download(server: Server, pid: int, file: Path) -> None:
    process, visitor = Path(f"/proc/{pid}"), Visitor(server, server.root)

    def peak_mib() -> int:
        return int(re.findall(r"VmHWM:\s+(\d+)", (process / "status").read_text())[0]) >> 10

    (process / "clear_refs").write_text("5")  # Resets the peak.
    before, start = peak_mib(), time.monotonic()
    with visitor.open("GET", "download-folder?bucket=files&prefix=new/") as response, file.open("wb") as output:
        shutil.copyfileobj(response, output, MIB)
    print(f"ZIP of {file.stat().st_size // MIB:,} MiB and {FILES + 1:,} files: {time.monotonic() - start:.0f} s")
    print(f"  the gateway had {before} MiB before, and at most {peak_mib() - before} MiB more", flush=True)


def main() -> None:
    shape = ("--meta", "1", "--storage", "3", "--profile", "2+1", "--gateways", "2")
    with TemporaryDirectory() as directory, Cluster(Path(directory), *shape) as cluster:
        server, unused = cluster.gateways
        file = Path(directory, "new.zip")
        digests = fill(server, file)
        rename(server)
        assert stored_keys(server.client("s3"), "files") == [f"new/{name}" for name in digests]
        # Memory that the writes have left with the first gateway would hide that of the download.
        download(unused, cluster.processes("gateway")[1]["pid"], file)
        with ZipFile(file) as archive:
            unpacked = {name: hashlib.file_digest(archive.open(name), "sha256").digest() for name in archive.namelist()}
        assert unpacked == digests
        subprocess.run(["unzip", "-tqq", file], check=True)
        print("  it unpacks to the same bytes")


if __name__ == "__main__":
    main()
