"""Part with slow disks: the sum of many downloads, and the share of the slowest."""

import contextlib
import math
import selectors
import shlex
import socket
import statistics
import sys
import time
import urllib.parse
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import servers
from control_groups import memory_limit
from loads import GIB, KIB, MIB
from paths import BINARY
from waiting import wait_until

from .run import Run
from .transfers import Bucket, random_file

OBJECTS, OBJECT_BYTES = 8, 64 * MIB
# Lowest ratios: of a sum to the highest sum of fewer downloads, and of the slowest download to the mean.
SUM_GOAL, SLOWEST_GOAL = 0.9, 0.5
DISCARDED = bytearray(4 * MIB)


class Download:
    """Client that gets whole objects, one after the other, and counts their bytes."""

    def __init__(self, urls: list[str], first: int) -> None:
        self.urls, self.number = [urllib.parse.urlsplit(url) for url in urls], first
        self.socket = socket.create_connection((self.urls[0].hostname, self.urls[0].port))
        self.received_bytes = 0
        self.request()

    def request(self) -> None:
        url = self.urls[self.number % len(self.urls)]
        self.number += 1
        self.head, self.missing_bytes = b"", OBJECT_BYTES
        self.socket.sendall(f"GET {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\n\r\n".encode())

    def receive(self) -> None:
        if b"\r\n\r\n" in self.head:
            # With this flag, the kernel drops the bytes instead of copying them.
            count = body_len = self.socket.recv_into(DISCARDED, 0, socket.MSG_TRUNC)
        else:
            piece = self.socket.recv(4 * KIB)
            self.head += piece
            count, body_len = len(piece), len(self.head.partition(b"\r\n\r\n")[2])
        if count == 0 or not b"HTTP/1.1 200".startswith(self.head[:12]):
            raise SystemExit(f"a download has failed: {self.head[:1000]!r}")
        self.received_bytes += body_len
        self.missing_bytes -= body_len
        if self.missing_bytes == 0:
            self.request()


@dataclass(frozen=True)
class Rates:
    sum_mib: float
    slowest_to_mean: float
    kib_per_read: float
    busy_cores: float


def downloads(run: Run) -> None:
    file = random_file(run.scratch, OBJECT_BYTES)
    columns = "MiB/s", "KiB a read", "busy cores"
    print(f"{f'Six disks, {run.options.read_ms} ms per read':<32}" + "".join(f"{name:>12}" for name in columns))
    with slow_cluster(run) as cluster:
        Bucket(cluster).curl("PUT", file, range(OBJECTS), "--parallel")
        for gateway, address in zip(("gateway", "gateway of 1 GiB"), cluster.addresses, strict=True):
            bucket = Bucket(cluster, address=address)
            urls = [bucket.url("GET", file, number) for number in range(OBJECTS)]
            highest = 0.0
            for count in sorted(run.options.downloads):
                rates = measure(run, cluster, urls, count)
                highest = max(highest, rates.sum_mib)
                kept, slowest = round(rates.sum_mib / highest, 2), round(rates.slowest_to_mean, 2)
                print(
                    f"  {f'{gateway}, {count} at once':<30}",
                    f"{rates.sum_mib:>11,.0f}{rates.kib_per_read:>12,.0f}{rates.busy_cores:>12.1f} ",
                    f"sum {kept:.2f} × the best so far, {run.verdict(str(SUM_GOAL), is_met=kept >= SUM_GOAL)};",
                    f"slowest {slowest:.2f} × the mean,",
                    run.verdict(str(SLOWEST_GOAL), is_met=slowest >= SLOWEST_GOAL),
                )


@contextlib.contextmanager
def slow_cluster(run: Run) -> Iterator[servers.Server]:
    """Starts six storage nodes with a slow disk each, and two gateways, of which the second has 1 GiB."""
    slow_disk = shlex.join([str(run.compile("slow_disk")), str(run.options.read_ms * 1000)])
    launcher = run.scratch / "launch"
    with memory_limit(GIB) as group:
        launcher.write_text(
            'name=$1\nshift\ncase "$name" in\n'
            f'storage-*) exec {slow_disk} "$0-$name.reads" "$@" ;;\n'
            f"gateway-2) echo $$ >{shlex.quote(str(group))}/cgroup.procs ;;\n"
            'esac\nexec "$@"\n'
        )
        hook = shlex.join(["sh", "-e", str(launcher)])
        shape = "--profile 4+2 --meta 1 --gateways 2"
        with run.start(servers.cairn_cluster(BINARY, tls=False, shape=shape, CLUSTER_EXEC=hook)) as cluster:
            yield cluster


def measure(run: Run, cluster: servers.Server, urls: list[str], count: int) -> Rates:
    # The reads of the previous downloads stay queued after their clients have left.
    wait_until(lambda: are_disks_idle(run), "the disks are idle")
    # A download's rate shows only after several turns, and a round of turns takes longer with more downloads.
    seconds = run.options.seconds * max(1, math.sqrt(count) / 2)
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        clients = [Download(urls, number) for number in range(count)]
        for client in clients:
            selector.register(stack.enter_context(client.socket), selectors.EVENT_READ, client)
        receive_for(selector, seconds / 3)
        earlier = [client.received_bytes for client in clients]
        reads, cpu_seconds = disk_reads(run.scratch), cluster.cpu_seconds()
        receive_for(selector, seconds)
        reads, cpu_seconds = disk_reads(run.scratch) - reads, cluster.cpu_seconds() - cpu_seconds
    received = [client.received_bytes - start for client, start in zip(clients, earlier, strict=True)]
    if not any(received) or not reads:
        raise SystemExit(f"{count} downloads got {sum(received)} bytes by {reads} reads of the slow disks")
    total = sum(received)
    return Rates(
        total / MIB / seconds, min(received) / statistics.mean(received), total / KIB / reads, cpu_seconds / seconds
    )


def receive_for(selector: selectors.BaseSelector, seconds: float) -> None:
    end = time.monotonic() + seconds
    while (left := end - time.monotonic()) > 0:
        for key, _ in selector.select(left):
            key.data.receive()


def are_disks_idle(run: Run) -> bool:
    reads = disk_reads(run.scratch)
    time.sleep(20 * run.options.read_ms / 1000)
    return disk_reads(run.scratch) == reads


def disk_reads(scratch: Path) -> int:
    return sum(int.from_bytes(counter.read_bytes(), sys.byteorder) for counter in scratch.glob("*.reads"))
