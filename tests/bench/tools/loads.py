"""Workloads, and the tools that run them: warp, cairn-bench and real clients."""

import bisect
import enum
import json
import mmap
import os
import select
import subprocess
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass, field, fields, replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Self

from paths import CACHE, REPOSITORY
from pidfd import pidfd_open
from servers import Server

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
SAMPLE_INTERVAL_SECONDS = 0.1
# Values of `cairn-bench --sign`. The first is what warp does.
SIGNINGS = ("chunks", "body", "none")
# Default durations of a measurement: of most workloads, and of the warm and the cold downloads.
SECONDS = 8
DOWNLOAD_SECONDS = 20
# Clients that write the objects of the warm and the cold downloads.
UPLOAD_CLIENTS = 4
# Reads of each object in one attempt to fill the cache. Cairn caches a long cell at its second read.
WARM_UP_READS = 3
WARM_UP_ATTEMPTS = 5
WARP_WARM_UP_SECONDS = 4
# Bytes from the device per byte served, below which objects count as cached.
WARM_DEVICE_SHARE_MAX = 0.01


class Cache(enum.Enum):
    """State of the page cache that a workload prepares."""

    WARM = enum.auto()
    COLD = enum.auto()


@dataclass(frozen=True)
class Workload:
    operation: str
    object_bytes: int
    clients: int
    # Number of objects that are written before the measurement.
    objects: int = 0
    # If set, the objects are written only once per server, and cairn-bench reads all of them in order.
    cache: Cache | None = None

    @property
    def is_task(self) -> bool:
        """Whether the amount of work is fixed, so that figures are times for all of it."""
        return self in APPLICATIONS.values()

    @property
    def is_bulk(self) -> bool:
        """Whether figures are per byte instead of per object."""
        return self.object_bytes >= MIB and not self.is_task

    @property
    def is_small_put(self) -> bool:
        return self.operation == "put" and not self.is_bulk


# The workloads of the comparison. A LIST counts keys, not requests.
STANDARD = {
    "put-4k": Workload("put", 4 * KIB, 64),
    "get-4k": Workload("get", 4 * KIB, 64, 2_500),
    "put-64m": Workload("put", 64 * MIB, 4),
    "get-64m-warm": Workload("get", 64 * MIB, 4, 8, Cache.WARM),
    "list": Workload("list", KIB, 4, 10_000),
}
# The standard workloads with ten times the clients, the objects or the size.
SCALED = {
    "put-4k-clients": Workload("put", 4 * KIB, 640),
    "get-4k-clients": Workload("get", 4 * KIB, 640, 2_500),
    "get-4k-objects": Workload("get", 4 * KIB, 64, 25_000),
    "put-64m-clients": Workload("put", 64 * MIB, 40),
    "get-64m-warm-clients": Workload("get", 64 * MIB, 40, 8, Cache.WARM),
    "put-640m": Workload("put", 640 * MIB, 4),
    "get-640m": Workload("get", 640 * MIB, 4, 4),
    "list-objects": Workload("list", KIB, 4, 100_000),
}
OTHER = {
    "put-4k-alone": Workload("put", 4 * KIB, 1),
    "put-4k-512": Workload("put", 4 * KIB, 512),
    "put-128k": Workload("put", 128 * KIB, 32),
    "get-128k": Workload("get", 128 * KIB, 32, 1_000),
    "put-1m": Workload("put", MIB, 16),
    "get-1m": Workload("get", MIB, 16, 200),
    "put-4m": Workload("put", 4 * MIB, 4),
    "get-64m-cold": Workload("get", 64 * MIB, 4, 32, Cache.COLD),
    # These need a measurement of about a minute.
    "put-5g": Workload("put", 5 * GIB, 1),
    "get-5g": Workload("get", 5 * GIB, 1, 1),
}
# The tasks of applications.py. Their objects are files or parts, and the size of files in a tree is a mean.
APPLICATIONS = {
    "duckdb-parquet": Workload("parquet", 32 * MIB, 4, 8),
    "restic-backup": Workload("restic", 512 * KIB, 1, 400),
    "restic-restore": Workload("restic", 512 * KIB, 1, 400),
    "aws-sync": Workload("sync", 12 * KIB, 1, 600),
    "multipart": Workload("multipart", 8 * MIB, 10, 64),
    "batch-delete": Workload("delete", 4 * KIB, 8, 2_000),
    "copy-5g": Workload("copy", 20 * MIB, 8, 256),
}
WORKLOADS = STANDARD | SCALED | OTHER | APPLICATIONS


@dataclass(frozen=True)
class Measurement:
    workload: Workload
    objects: float
    # Start and end of each measured period on the monotonic clock. Preparations are outside of them.
    periods: list[tuple[float, float]]
    server_cpu_seconds: float
    tool_cpu_seconds: float
    # Bytes on the loopback interface: between the load tool and the server, and between the server's processes.
    network_bytes: float
    # Bytes that the server has read from block devices.
    device_bytes: float
    # Context switches of the server, which are counted only for small PUTs.
    context_switches: int = 0
    # Processes of the server during the periods.
    pids: list[int] = field(default_factory=list)

    def __add__(self, later: Self) -> Self:
        """Adds up the counters, and joins the periods and the processes."""
        names = (each.name for each in fields(self) if each.name != "workload")
        return replace(self, **{name: getattr(self, name) + getattr(later, name) for name in names})

    @property
    def start(self) -> float:
        return self.periods[0][0]

    @property
    def end(self) -> float:
        return self.periods[-1][1]

    @property
    def seconds(self) -> float:
        return sum(end - start for start, end in self.periods)

    @property
    def device_share(self) -> float:
        """Bytes read from the device per byte of the objects."""
        return self.device_bytes / (self.objects * self.workload.object_bytes)

    @property
    def traffic(self) -> float:
        """Bytes on the network per byte of the objects."""
        return self.network_bytes / (self.objects * self.workload.object_bytes)

    @property
    def rate(self) -> float:
        """MiB or objects per second, or the milliseconds of a task."""
        if self.workload.is_task:
            return self.seconds * 1e3
        amount = self.objects * self.workload.object_bytes / MIB if self.workload.is_bulk else self.objects
        return amount / self.seconds

    def cost(self, cpu_seconds: float) -> float:
        """Converts CPU time to seconds per GiB, microseconds per object, or the milliseconds of a task."""
        if self.workload.is_task:
            return cpu_seconds * 1e3
        amount = self.objects * self.workload.object_bytes / GIB if self.workload.is_bulk else self.objects / 1e6
        return cpu_seconds / amount


Tool = Callable[[Server, str, int], Measurement]


def units(workload: Workload) -> tuple[str, str]:
    """Returns the units of `Measurement.rate` and `Measurement.cost`."""
    if workload.is_task:
        return "ms", "ms"
    return ("MiB/s", "s/GiB") if workload.is_bulk else ("/s", "µs")


@dataclass(frozen=True)
class ToolRun:
    """Output of a load tool, and counters that were sampled while it ran."""

    output: str
    times: list[float]
    server_cpu: list[float]
    tool_cpu: list[float]
    network: list[float]
    device: list[float]
    # Total of the whole run, because a sample of all threads takes too long.
    context_switches: int
    pids: list[int]

    def measurement(self, workload: Workload, objects: float, start: float, end: float) -> Measurement:
        if not objects:
            raise SystemExit("no request has finished: measure for more seconds")
        counters = (self.server_cpu, self.tool_cpu, self.network, self.device)
        # The tool prepares nothing for a cold pass, and interpolation would be too coarse for so short a time.
        first = self.times[0] if workload.cache is Cache.COLD else start
        increases = (self.at(counter, end) - self.at(counter, first) for counter in counters)
        switches = self.context_switches if workload.is_small_put else 0
        return Measurement(workload, objects, [(start, end)], *increases, switches, self.pids)

    def at(self, values: list[float], moment: float) -> float:
        """Interpolates between two samples."""
        after = min(max(bisect.bisect(self.times, moment), 1), len(self.times) - 1)
        share = (moment - self.times[after - 1]) / (self.times[after] - self.times[after - 1])
        return values[after - 1] + min(max(share, 0), 1) * (values[after] - values[after - 1])


def loopback_bytes() -> int:
    interfaces = dict(line.strip().split(":") for line in Path("/proc/net/dev").read_text().splitlines()[2:])
    return int(interfaces["lo"].split()[0])


def touch_free_memory(byte_count: int) -> None:
    """Uses memory once and frees it, so that the page cache gets pages that are ready.

    The host of a virtual machine may take back free pages. Their first use then costs several times as much as a copy,
    which would be charged only to a server that fills the page cache.
    """
    with mmap.mmap(-1, byte_count, flags=mmap.MAP_PRIVATE) as memory:
        memory.madvise(mmap.MADV_HUGEPAGE)
        for offset in range(0, byte_count, mmap.PAGESIZE):
            memory[offset] = 1


def run_tool(command: list[str | Path | int], server: Server) -> ToolRun:
    keys = ["--access-key", server.access_key, "--secret-key", server.secret_key]
    switches = server.context_switches()
    with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryFile("w+") as output:
        tool = subprocess.Popen([*map(str, command), *keys], cwd=directory, stdout=output, stdin=subprocess.DEVNULL)

        def sample() -> tuple[float, ...]:
            tool_cpu = Server([], [tool.pid]).cpu_seconds()
            return time.monotonic(), server.cpu_seconds(), tool_cpu, loopback_bytes(), server.device_bytes()

        with open(pidfd_open(tool.pid)) as exit_signal:
            samples = [sample()]
            has_ended = False
            while not has_ended:
                has_ended = bool(select.select([exit_signal], [], [], SAMPLE_INTERVAL_SECONDS)[0])
                # The process is not reaped yet, so its times stay readable for a last sample.
                samples.append(sample())
        switches = server.context_switches() - switches
        output.seek(0)
        text = output.read()
    if tool.wait() != 0:
        raise SystemExit(f"{command[0]} has failed:\n{text[-2000:]}")
    return ToolRun(text, *map(list, zip(*samples, strict=True)), switches.total(), list(server.pids))


def application(server: Server, name: str, _seconds: int) -> Measurement:
    """Runs a task against the first address. The user's settings of clients and proxies do not reach it."""
    python = CACHE / "venv-peers/bin/python"
    if not python.exists():
        raise SystemExit(f"the clients of {name} are missing: run `.ci/setup peers`")
    if server.certificate:
        raise SystemExit(f"the clients of {name} use only HTTP: add --no-tls")
    with tempfile.TemporaryDirectory() as directory:
        task = subprocess.run(
            [python, "-B", Path(__file__).with_name("applications.py"), name],
            input=json.dumps([server.addresses, server.pids, server.access_key, server.secret_key]).encode(),
            env={"PATH": os.environ["PATH"], "HOME": directory, "PYTHONPATH": REPOSITORY / "tests/harness"},
            cwd=directory,
            stdout=subprocess.PIPE,
            check=False,
        )
    if task.returncode != 0:
        raise SystemExit(f"{name} has failed")
    start, end, *counters = json.loads(task.stdout)
    return Measurement(APPLICATIONS[name], APPLICATIONS[name].objects, [(start, end)], *counters, pids=server.pids)


def warm_up(read_objects: Callable[[], Measurement]) -> None:
    """Repeats a load until the server reads next to nothing from the device for it."""
    if not any(read_objects().device_share < WARM_DEVICE_SHARE_MAX for _ in range(WARM_UP_ATTEMPTS)):
        raise SystemExit("the objects do not stay in the page cache: free some memory")


def warp(binary: Path) -> Tool:
    def run_warp(server: Server, name: str, seconds: int, *options: str) -> Measurement:
        workload = WORKLOADS[name]
        command = [binary, workload.operation, "--host", ",".join(server.addresses), "--bucket", name, *options]
        command += ["--tls", "--insecure"] if server.certificate else []
        command += ["--obj.size", workload.object_bytes, "--concurrent", workload.clients]
        command += ["--objects", workload.objects] if workload.objects else []
        run = run_tool([*command, "--duration", f"{seconds}s", "--noclear", "--json"], server)
        report = json.loads(run.output[run.output.index("{") :])["by_op_type"][workload.operation.upper()]
        if report["total_errors"]:
            raise SystemExit(f"{report['total_errors']} requests of {name} have failed: {report['first_errors'][0]}")
        offset = time.monotonic() - time.time()
        start, end = (datetime.fromisoformat(report[key]).timestamp() + offset for key in ("start_time", "end_time"))
        return run.measurement(workload, report["total_objects"], start, end)

    def measure(server: Server, name: str, seconds: int) -> Measurement:
        cache = WORKLOADS[name].cache
        if cache is Cache.COLD:
            raise SystemExit(f"{name} needs cairn-bench, because warp cannot read each object exactly once")
        is_new = name not in server.buckets
        server.create_bucket(name)
        if not cache:
            return run_warp(server, name, seconds)
        if is_new:
            run_warp(server, name, WARP_WARM_UP_SECONDS)
        read_objects = partial(run_warp, server, name)
        warm_up(lambda: read_objects(WARP_WARM_UP_SECONDS, "--list-existing"))
        return read_objects(seconds, "--list-existing")

    return measure


@dataclass(frozen=True)
class CairnBench:
    """Tool that runs cairn-bench. A LIST counts requests of up to 1,000 keys."""

    binary: Path
    signing: str

    def __call__(self, server: Server, name: str, seconds: int) -> Measurement:
        match WORKLOADS[name].cache:
            case Cache.WARM:
                warm_up(lambda: self.read(server, name, "--count", WARM_UP_READS * WORKLOADS[name].objects))
                return self.read(server, name, "--seconds", seconds)
            case Cache.COLD:
                result = self.cold_pass(server, name)
                while result.seconds < seconds:
                    result += self.cold_pass(server, name)
                return result
            case None:
                bucket = f"{name}-{len(server.buckets)}"
                server.create_bucket(bucket)
                return self.run(server, WORKLOADS[name], bucket, "--seconds", seconds)

    def cold_pass(self, server: Server, name: str) -> Measurement:
        """Reads each object once, from the device, and for the first time in the life of the server's processes.

        Without the restart, Cairn would remember the cells of the last pass, and read them through the page cache.
        """
        self.write_once(server, name)
        self.write_once(server, "get-64m-warm")
        server.restart()
        server.evict_files()
        touch_free_memory(2 * WORKLOADS[name].objects * WORKLOADS[name].object_bytes)
        # Other objects bear the costs of a new process, such as the first use of its memory.
        self.read(server, "get-64m-warm", "--count", WORKLOADS[name].clients)
        return self.read(server, name, "--count", WORKLOADS[name].objects)

    def read(self, server: Server, name: str, *limit: str | int) -> Measurement:
        self.write_once(server, name)
        return self.run(server, WORKLOADS[name], name, "--existing", *limit)

    def write_once(self, server: Server, name: str) -> None:
        """Creates a bucket with the name and the objects of a workload, unless the server has it."""
        if name not in server.buckets:
            server.create_bucket(name)
            uploads = replace(WORKLOADS[name], operation="put", clients=UPLOAD_CLIENTS)
            # Signed bodies would only make the preparation longer.
            replace(self, signing="none").run(server, uploads, name, "--count", uploads.objects)

    def run(self, server: Server, workload: Workload, bucket: str, *options: str | int) -> Measurement:
        scheme = "https" if server.certificate else "http"
        endpoints = ",".join(f"{scheme}://{address}" for address in server.addresses)
        command = [self.binary, "run", "--json", "--endpoint", endpoints, "--bucket", bucket, "--sign", self.signing]
        command += ["--ca-file", server.certificate] if server.certificate else []
        command += ["--op", workload.operation, "--size", workload.object_bytes, "--clients", workload.clients]
        run = run_tool([*command, "--objects", workload.objects, *options], server)
        (report,) = json.loads(run.output)
        end = run.times[-1]
        return run.measurement(workload, report["operations"], end - report["seconds"], end)
