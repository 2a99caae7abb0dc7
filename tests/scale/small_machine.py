"""Loads `cairn serve` with four disks and default settings, in 512 MiB and on one core: `make small-machine-test`.

Needs root for the control group, and about 10 GiB in $CAIRN_CACHE.
"""

import os
import re
import shlex
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xml.etree import ElementTree

from control_groups import memory_limit
from dev_server import DevServer
from paths import BINARY, CACHE
from s3 import KIB, MIB, Gateway, body
from waiting import wait_until

LIMIT_BYTES = 512 * MIB
# One for each data group, so that all logs and tables fill.
BUCKETS = 8
SMALL_OBJECTS = 24_000
# The metadata stores objects up to 16 KiB. Together, they are several times as large as its cache.
SMALL_SIZES = (200, 900, 900, 4 * KIB, 16 * KIB, 16 * KIB, 40 * KIB)
# Repair rebuilds objects of one stripe in batches, which take the most memory.
MEDIUM_OBJECTS = 500
LARGE_CLIENTS = 100
PART_BYTES = 6 * MIB
TIMEOUT_SECONDS = 900
# Errors of a request that is sent just as the server closes the connection for being idle.
CLOSED = ("RemoteDisconnected", "ConnectionResetError", "BrokenPipeError")


def confined_server(home: Path, group: Path) -> DevServer:
    """Returns a server that enters its limits before it starts, because it derives its budgets from them."""
    launcher = home / "launch"
    command = shlex.join(["taskset", "--cpu-list", str(max(os.sched_getaffinity(0))), str(BINARY), "serve"])
    launcher.write_text(f'#!/bin/sh -e\necho $$ >"{group}/cgroup.procs"\nshift\nexec {command} "$@"\n')
    launcher.chmod(0o755)
    return DevServer(home, disks=4, variables={"HOME": home}, binary=launcher)


def in_parallel(work: Callable[[int], object], count: int, clients: int) -> None:
    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(work, range(count)))


class Workload:
    """Clients of the server, and the objects that it has acknowledged."""

    def __init__(self, server: DevServer) -> None:
        self.server = server
        keys = str(server.access_key), str(server.secret_key)
        self.buckets = [
            Gateway(server.address, *keys, f"bucket-{number}", TIMEOUT_SECONDS) for number in range(BUCKETS)
        ]
        # Sizes of the parts of each object, by bucket and key.
        self.stored: dict[tuple[Gateway, str], list[int]] = {}
        self.retries = 0
        for bucket in self.buckets:
            self.send(bucket, "PUT")

    def send(self, bucket: Gateway, method: str, key: str = "", content: bytes = b"", query: str = "") -> bytes:
        """Returns the body of the response. Like an SDK, retries after a 503 or the end of an idle connection."""
        for _ in range(10):
            response = bucket.request(method, key, content, query)
            if response.status != 503 and response.reason not in CLOSED:
                break
            self.retries += 1
        assert response.outcome == "ok", f"{method} {key}{query}: {response}"
        return response.content

    def put(self, bucket: Gateway, key: str, size: int) -> None:
        self.send(bucket, "PUT", key, body(key, 1, size))
        self.stored[bucket, key] = [size]

    def put_parts(self, bucket: Gateway, key: str, sizes: list[int]) -> None:
        created = ElementTree.fromstring(self.send(bucket, "POST", key, query="?uploads"))
        upload = f"?uploadId={created.findtext('{*}UploadId')}"
        for number, size in enumerate(sizes, 1):
            self.send(bucket, "PUT", key, body(key, number, size), f"{upload}&partNumber={number}")
        tags = ElementTree.fromstring(self.send(bucket, "GET", key, query=upload)).iterfind("{*}Part/{*}ETag")
        parts = "".join(
            f"<Part><PartNumber>{number}</PartNumber><ETag>{tag.text}</ETag></Part>"
            for number, tag in enumerate(tags, 1)
        )
        self.send(bucket, "POST", key, f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode(), upload)
        self.stored[bucket, key] = sizes

    def verify(self, bucket: Gateway, key: str) -> None:
        content = self.send(bucket, "GET", key)
        parts = (body(key, number, size) for number, size in enumerate(self.stored[bucket, key], 1))
        assert content == b"".join(parts), f"{key} has the wrong content"

    def small(self, number: int) -> None:
        # Reversed digits scatter the keys, so that compactions have to merge tables.
        bucket, key = self.buckets[number % BUCKETS], f"small/{str(number)[::-1]}"
        self.put(bucket, key, SMALL_SIZES[number % len(SMALL_SIZES)])

    def large(self, number: int) -> None:
        bucket, key = self.buckets[number % BUCKETS], f"large/{number}"
        if number % 2:
            self.put_parts(bucket, key, [PART_BYTES, PART_BYTES])
        else:
            self.put(bucket, key, 2 * PART_BYTES)
        self.verify(bucket, key)

    def mixed(self, number: int) -> None:
        """Writes objects again with the same content, so that an interrupted write leaves them valid."""
        self.send(self.buckets[number % BUCKETS], "GET", query="?list-type=2")
        for small in range(number, SMALL_OBJECTS, SMALL_OBJECTS // 10):
            self.small(small)
        self.large(number)

    def verify_all(self) -> None:
        listed = {(bucket, key): size for bucket in self.buckets for key, size in bucket.listing()}
        assert listed == {name: sum(sizes) for name, sizes in self.stored.items()}, "the listings are wrong"
        names = list(self.stored)
        in_parallel(lambda number: self.verify(*names[number]), len(names), LARGE_CLIENTS)

    def admin(self, *arguments: str | Path) -> bool:
        """Runs `cairn admin` outside the limits, and returns whether it succeeded."""
        command = [BINARY, "admin", *arguments]
        return subprocess.run(command, env=self.server.environment(), capture_output=True, check=False).returncode == 0

    def replace_disk(self) -> None:
        disk = self.server.home / "disk-2"
        shutil.rmtree(disk.rename(self.server.home / "failed"), ignore_errors=True)
        disk.mkdir(exist_ok=True)
        process = self.server.process
        wait_until(
            lambda: self.admin("disk", "replace", disk), "the disk is replaced", interval_seconds=1, process=process
        )
        in_parallel(self.mixed, LARGE_CLIENTS, LARGE_CLIENTS)
        assert self.admin("census", "--wait", "--timeout", f"{TIMEOUT_SECONDS}s"), "shards are still lost"

    def kill_under_load(self) -> None:
        killed = threading.Event()

        def client(number: int) -> None:
            try:
                self.mixed(number)
            except AssertionError:
                if not killed.is_set():
                    raise
            # The first client that finishes interrupts the others.
            killed.set()
            self.server.kill()

        in_parallel(client, LARGE_CLIENTS, LARGE_CLIENTS)

    def report(self, step: str) -> None:
        """Prints the peak of the resident memory since the last report, and resets it."""
        process = Path(f"/proc/{self.server.process.pid}")
        status = dict(re.findall(r"(\w+):\s+(\d+)", (process / "status").read_text()))
        peak_mib = int(status["VmHWM"]) // KIB
        print(f"{step}: peak {peak_mib} MiB, {status['Threads']} threads, {self.retries} retries", flush=True)
        (process / "clear_refs").write_text("5")
        self.retries = 0


def run(server: DevServer) -> None:
    load = Workload(server)
    load.report("start")
    in_parallel(load.small, SMALL_OBJECTS, 32)
    in_parallel(lambda number: load.put(load.buckets[0], f"medium/{number}", MIB), MEDIUM_OBJECTS, 32)
    load.verify_all()
    logs = (path.read_text(errors="replace") for path in server.home.glob("disk-1/**/LOG*"))
    assert any("compaction_finished" in log for log in logs), "too few objects for a compaction"
    load.report("small objects")
    in_parallel(load.mixed, LARGE_CLIENTS, LARGE_CLIENTS)
    load.report("large objects")
    load.replace_disk()
    load.report("repair under load")
    load.kill_under_load()
    server.start()
    load.verify_all()
    wait_until(
        lambda: load.admin("status"), "the server is healthy", timeout_seconds=TIMEOUT_SECONDS, interval_seconds=1
    )
    load.report("restart and verification")
    assert server.stop() == 0


def main() -> None:
    with (
        tempfile.TemporaryDirectory(prefix="small-machine-", dir=CACHE) as home,
        memory_limit(LIMIT_BYTES) as group,
        confined_server(Path(home), group) as server,
    ):
        try:
            run(server)
        except AssertionError:
            print(server.log()[-5000:])
            raise
        finally:
            events = next(path for name in ("memory.events", "memory.oom_control") if (path := group / name).exists())
            assert "oom_kill 0" in events.read_text().splitlines(), "the server ran out of memory"


if __name__ == "__main__":
    main()
