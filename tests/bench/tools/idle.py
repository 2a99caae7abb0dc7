"""Resource usage of servers that get no requests."""

import itertools
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from servers import Server, field_sum

# Time for the background work that earlier requests have left.
SETTLE_SECONDS = 90
SAMPLE_INTERVAL_SECONDS = 1
SECONDS_PER_DAY = 24 * 60 * 60
BUSIEST_THREADS = 5


@dataclass(frozen=True)
class Counters:
    """Totals of all processes of a server since their start."""

    cpu_seconds: float
    written_bytes: int
    # By the id and the name of a thread.
    wake_ups: dict[tuple[str, str], int]


def process_sum(server: Server, file: str, *names: str) -> int:
    return sum(field_sum(Path(f"/proc/{pid}/{file}"), *names) for pid in server.pids)


def counters(server: Server) -> Counters:
    wake_ups = {}
    for thread in server.threads():
        try:
            name = (thread / "comm").read_text().strip().rstrip("-:0123456789")
            wake_ups[thread.name, name] = field_sum(thread / "status", "voluntary_ctxt_switches")
        except FileNotFoundError, ProcessLookupError:
            continue  # The thread has just ended.
    return Counters(server.cpu_seconds(), process_sum(server, "io", "write_bytes"), wake_ups)


def longest_pauses(servers: dict[str, Server], seconds: int) -> dict[str, float]:
    """Watches the servers, and returns for each the longest time in which it read and wrote nothing on a disk."""
    start = time.monotonic()
    disk_bytes = {name: process_sum(server, "io", "read_bytes", "write_bytes") for name, server in servers.items()}
    accesses = {name: [start] for name in servers}
    while time.monotonic() < start + seconds:
        time.sleep(SAMPLE_INTERVAL_SECONDS)
        for name, server in servers.items():
            total = process_sum(server, "io", "read_bytes", "write_bytes")
            if total != disk_bytes[name]:
                accesses[name].append(time.monotonic())
            disk_bytes[name] = total
    end = time.monotonic()
    return {name: max(b - a for a, b in itertools.pairwise([*times, end])) for name, times in accesses.items()}


def measure(servers: dict[str, Server], seconds: int) -> None:
    """Measures all servers at once, because idle ones do not disturb each other. Prints a row for each."""
    time.sleep(SETTLE_SECONDS)
    start = time.monotonic()
    before = {name: counters(server) for name, server in servers.items()}
    pauses = longest_pauses(servers, seconds)
    after = {name: counters(server) for name, server in servers.items()}
    elapsed = time.monotonic() - start
    print(f"{'idle':<28}{'cores':>7}{'wake-ups/min':>14}{'MiB written/day':>17}{'disks sleep':>12}{'memory':>12}")
    for name, server in servers.items():
        cores = (after[name].cpu_seconds - before[name].cpu_seconds) / elapsed
        written_mib = (after[name].written_bytes - before[name].written_bytes) / elapsed * SECONDS_PER_DAY / 2**20
        by_thread: Counter[str] = Counter()
        for thread, count in after[name].wake_ups.items():
            by_thread[thread[1]] += round((count - before[name].wake_ups.get(thread, 0)) / elapsed * 60)
        memory_mib = process_sum(server, "status", "VmRSS") / 1024
        figures = f"{cores:>7.3f}{by_thread.total():>14,}{written_mib:>17,.0f}{pauses[name]:>10,.0f} s"
        busiest = ", ".join(f"{thread} {count:,}" for thread, count in by_thread.most_common(BUSIEST_THREADS))
        print(f"{name:<28}{figures}{memory_mib:>8,.0f} MiB  {busiest}")
