"""Parts with delayed packets: a client far from one server, and a cluster whose nodes are far apart."""

import contextlib
import os
import statistics
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import servers
from loads import KIB, MIB
from paths import BINARY

from . import delay_line
from .delay_line import DelayLine, measured_round_trip_ms
from .run import Run
from .transfers import CLIENT_ADDRESS, Bucket, Timing, random_file

METHODS = ("PUT", "GET")
SMALL_REQUESTS = 40
AT_ONCE = ("--parallel", "--parallel-immediate", "--parallel-max", "64")
# Without TLS between the processes and with one endpoint, like MinIO's cluster.
CLUSTER = servers.cairn_cluster(BINARY, tls=False, shape="--profile 4+2 --gateways 1")
# Lowest ratio to MinIO's rate for a far client. The distance bounds both servers alike, so this leaves room for noise.
CLIENT_GOAL = 0.9
# The same for small and for large objects on far nodes. The kernel's work on the packets bounds large ones, and MinIO
# sends fewer, because its endpoint holds one of the six drives.
SMALL_OBJECTS_GOAL, LARGE_OBJECTS_GOAL = 1, 0.8
# Lowest ratio to the rate without a delay.
WRITERS_GOAL = 0.8

# Measurements of a rate, by the name of their column.
Contenders = dict[str, Callable[[], float]]
# Cairn keeps a cell in the page cache from its second read on, and MinIO from the first.
READS_UNTIL_CACHED = 2


@dataclass(frozen=True)
class Round:
    rate: float
    # Of the whole machine, which includes the client and the delay of the packets.
    busy_cores: float
    kernel_cores: float
    # Of all packets, also those of the client.
    network_mib: float


def far_client(run: Run) -> None:
    certificate, key = servers.self_signed(run.scratch / "certificates")
    settings = {"CAIRN_S3_TLS_CERTIFICATE_FILE": str(certificate), "CAIRN_S3_TLS_KEY_FILE": str(key)}
    starters = {"Cairn": servers.cairn_serve(BINARY, **settings)}
    if run.options.minio:
        starters["MinIO"] = servers.minio(run.options.minio, https=True)
    file = random_file(run.scratch, 64 * MIB)
    protocols: dict[str, Callable[[Bucket, str], Timing]] = {
        "as the server prefers": lambda bucket, method: bucket.curl(method, file, [0], "--http2"),
        "HTTP/1.1": lambda bucket, method: bucket.curl(method, file, [0], "--http1.1"),
        "HTTP/2 forced": lambda bucket, method: bucket.http2_only(method, file),
    }

    def rate(protocol: str, method: str, bucket: Bucket) -> float:
        return 64 / protocols[protocol](bucket, method).seconds

    with started(run, starters) as (line, running):
        buckets = {name: Bucket(server, "https") for name, server in running.items()}
        line.set_round_trip(run.options.client_ms)
        print_heading(f"A client {measured_round_trip_ms():.1f} ms away, with HTTPS", *buckets)
        for method in METHODS:
            for protocol in protocols:
                contenders = {name: partial(rate, protocol, method, bucket) for name, bucket in buckets.items()}
                compare(run, f"{method} 64 MiB, {protocol}, MiB/s", contenders, CLIENT_GOAL)
        for name, bucket in buckets.items():
            version = bucket.curl("GET", file, [0], "--http2", "--range", "0-0").http_version
            print(f"  {name} prefers HTTP/{version}.")


def far_nodes(run: Run) -> None:
    starters = {"Cairn": CLUSTER}
    if run.options.minio:
        starters["MinIO"] = servers.minio_cluster(run.options.minio)

    def requests_per_second(method: str, size: int, bucket: Bucket) -> float:
        return 1 / bucket.curl(method, random_file(run.scratch, size), range(SMALL_REQUESTS)).seconds_each

    def mib_per_second(method: str, mib: int, count: int, bucket: Bucket) -> float:
        return mib * count / bucket.curl(method, random_file(run.scratch, mib * MIB), range(count), *AT_ONCE).seconds

    rows = {
        f"{method} {kib} KiB, one client, per s": (partial(requests_per_second, method, kib * KIB), SMALL_OBJECTS_GOAL)
        for kib in (4, 128)
        for method in METHODS
    } | {
        f"{method} {mib} MiB, {count} at once, MiB/s": (partial(mib_per_second, method, mib, count), LARGE_OBJECTS_GOAL)
        for mib, count in ((64, 1), (16, 16), (16, 64))
        for method in METHODS
    }
    with started(run, starters) as (line, running):
        buckets = {name: Bucket(server) for name, server in running.items()}
        line.exempt_address(CLIENT_ADDRESS)
        line.set_round_trip(run.options.node_ms)
        print_heading(f"Nodes {measured_round_trip_ms():.1f} ms apart", *buckets)
        for title, (rate, goal) in rows.items():
            contenders = {name: partial(rate, bucket) for name, bucket in buckets.items()}
            for _ in range(READS_UNTIL_CACHED if title.startswith("GET") else 0):
                for read in contenders.values():
                    read()
            compare(run, title, contenders, goal)


def far_writers(run: Run) -> None:
    """Without a delay, the packets still pass the delay line, so that its CPU time counts on both sides."""
    with started(run, {"Cairn": CLUSTER}) as (line, running):
        cluster = running["Cairn"]
        line.exempt_port(cluster.addresses[0].rpartition(":")[2])

        def rate(round_trip_ms: float) -> float:
            line.set_round_trip(round_trip_ms)
            return run.load(cluster, "put-4k-512").rate

        run.load(cluster, "put-4k-512", seconds=1)
        line.set_round_trip(run.options.node_ms)
        contenders = {"delayed": partial(rate, run.options.node_ms), "no delay": partial(rate, 0)}
        print_heading(f"Nodes {measured_round_trip_ms():.1f} ms apart", *contenders)
        compare(run, "PUT 4 KiB, 512 clients, one bucket, per s", contenders, WRITERS_GOAL)


@contextlib.contextmanager
def started(run: Run, starters: dict[str, servers.Starter]) -> Iterator[tuple[DelayLine, dict[str, servers.Server]]]:
    with contextlib.ExitStack() as stack:
        line = stack.enter_context(delay_line.running(run.compile("delay_line", *delay_line.LINKER_FLAGS)))
        yield line, {name: stack.enter_context(run.start(starter)) for name, starter in starters.items()}


def print_heading(title: str, *columns: str) -> None:
    print(f"{title:<46}" + "".join(f"{column:>10}" for column in columns))


def compare(run: Run, title: str, contenders: Contenders, goal: float) -> None:
    """Prints the medians of rounds in alternating order, and the ratio of the first to the second."""
    rounds: dict[str, list[Round]] = {name: [] for name in contenders}
    for number in range(run.options.rounds):
        for name in reversed(contenders) if number % 2 else contenders:
            rounds[name].append(one_round(contenders[name]))
            # Data that is not synced yet would otherwise be written during the next turn.
            os.sync()
    medians = [statistics.median(each.rate for each in own) for own in rounds.values()]
    row = f"  {title:<44}" + "".join(f"{median:>10,.1f}" for median in medians)
    if len(medians) == 1:
        print(row, " no MinIO to compare with")
    else:
        ratio = round(medians[0] / medians[1], 2)
        cores = " and ".join(busy_cores(own) for own in rounds.values())
        sent = " and ".join(f"{statistics.median(each.network_mib for each in own):,.1f}" for own in rounds.values())
        verdict = run.verdict(str(goal), is_met=ratio >= goal)
        print(row, f"{ratio:>6.2f} × ", f"{verdict:<20}", f"busy cores: {cores}; MiB sent: {sent}")


def one_round(rate: Callable[[], float]) -> Round:
    sent_before, before, start = sent_bytes(), processor_seconds(), time.monotonic()
    measured = rate()
    after, seconds = processor_seconds(), time.monotonic() - start
    user, kernel = ((end - begin) / seconds for begin, end in zip(before, after, strict=True))
    return Round(measured, user + kernel, kernel, (sent_bytes() - sent_before) / MIB)


def sent_bytes() -> int:
    """Returns the bytes that have crossed the loopback interface of this network namespace."""
    return int(Path("/proc/self/net/dev").read_text().partition("lo:")[2].split()[0])


def processor_seconds() -> tuple[float, float]:
    """Returns the time that all cores have spent in programs, and in the kernel."""
    ticks = Path("/proc/stat").read_text().split()[1:8]
    user, nice, system, _, _, interrupts, soft_interrupts = (int(each) / os.sysconf("SC_CLK_TCK") for each in ticks)
    return user + nice, system + interrupts + soft_interrupts


def busy_cores(rounds: list[Round]) -> str:
    busy = statistics.median(each.busy_cores for each in rounds)
    kernel = statistics.median(each.kernel_cores for each in rounds)
    return f"{busy:.1f} ({kernel:.1f} in the kernel)"
