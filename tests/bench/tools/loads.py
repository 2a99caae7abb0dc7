"""Workloads, and the tools that run them: warp, cairn-bench and real clients."""

import bisect
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from paths import CACHE, REPOSITORY
from servers import Server

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
SAMPLE_INTERVAL_SECONDS = 0.1
# Values of `cairn-bench --sign`. The first is what warp does.
SIGNINGS = ("chunks", "body", "none")


@dataclass(frozen=True)
class Workload:
    operation: str
    object_bytes: int
    clients: int
    # Number of objects that are written before the measurement.
    objects: int = 0

    @property
    def is_task(self) -> bool:
        """Whether the amount of work is fixed, so that figures are times for all of it."""
        return self in APPLICATIONS.values()

    @property
    def is_bulk(self) -> bool:
        """Whether figures are per byte instead of per object."""
        return self.object_bytes >= MIB and not self.is_task


# The workloads of the comparison. A LIST counts keys, not requests.
STANDARD = {
    "put-4k": Workload("put", 4 * KIB, 64),
    "get-4k": Workload("get", 4 * KIB, 64, 2_500),
    "put-64m": Workload("put", 64 * MIB, 4),
    "get-64m": Workload("get", 64 * MIB, 4, 8),
    "list": Workload("list", KIB, 4, 10_000),
}
# The standard workloads with ten times the clients, the objects or the size.
SCALED = {
    "put-4k-clients": Workload("put", 4 * KIB, 640),
    "get-4k-clients": Workload("get", 4 * KIB, 640, 2_500),
    "get-4k-objects": Workload("get", 4 * KIB, 64, 25_000),
    "put-64m-clients": Workload("put", 64 * MIB, 40),
    "get-64m-clients": Workload("get", 64 * MIB, 40, 8),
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
    # Start and end on the monotonic clock, without the preparation.
    start: float
    end: float
    server_cpu_seconds: float
    tool_cpu_seconds: float
    # Bytes on the loopback interface: between the load tool and the server, and between the server's processes.
    network_bytes: float

    @property
    def traffic(self) -> float:
        """Bytes on the network per byte of the objects."""
        return self.network_bytes / (self.objects * self.workload.object_bytes)

    @property
    def rate(self) -> float:
        """MiB or objects per second, or the milliseconds of a task."""
        if self.workload.is_task:
            return (self.end - self.start) * 1e3
        amount = self.objects * self.workload.object_bytes / MIB if self.workload.is_bulk else self.objects
        return amount / (self.end - self.start)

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

    def measurement(self, workload: Workload, objects: float, start: float, end: float) -> Measurement:
        if not objects:
            raise SystemExit("no request has finished: measure for more seconds")
        counters = (self.server_cpu, self.tool_cpu, self.network)
        increases = (self.at(counter, end) - self.at(counter, start) for counter in counters)
        return Measurement(workload, objects, start, end, *increases)

    def at(self, values: list[float], moment: float) -> float:
        """Interpolates between two samples."""
        after = min(max(bisect.bisect(self.times, moment), 1), len(self.times) - 1)
        share = (moment - self.times[after - 1]) / (self.times[after] - self.times[after - 1])
        return values[after - 1] + min(max(share, 0), 1) * (values[after] - values[after - 1])


def loopback_bytes() -> int:
    interfaces = dict(line.strip().split(":") for line in Path("/proc/net/dev").read_text().splitlines()[2:])
    return int(interfaces["lo"].split()[0])


def run_tool(command: list[str | Path | int], server: Server) -> ToolRun:
    keys = ["--access-key", server.access_key, "--secret-key", server.secret_key]
    samples: list[tuple[float, ...]] = []
    with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryFile("w+") as output:
        tool = subprocess.Popen([*map(str, command), *keys], cwd=directory, stdout=output, stdin=subprocess.DEVNULL)
        has_ended = False
        while not has_ended:
            # The process is not reaped yet, so its times stay readable for a last sample.
            has_ended = os.waitid(os.P_PID, tool.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None
            tool_cpu = Server([], [tool.pid]).cpu_seconds()
            samples.append((time.monotonic(), server.cpu_seconds(), tool_cpu, loopback_bytes()))
            time.sleep(0 if has_ended else SAMPLE_INTERVAL_SECONDS)
        output.seek(0)
        text = output.read()
    if tool.wait() != 0:
        raise SystemExit(f"{command[0]} has failed:\n{text[-2000:]}")
    return ToolRun(text, *map(list, zip(*samples, strict=True)))


def application(server: Server, name: str, _seconds: int) -> Measurement:
    """Runs a task against the first address. The user's settings of clients and proxies do not reach it."""
    python = CACHE / "venv-peers/bin/python"
    if not python.exists():
        raise SystemExit(f"the clients of {name} are missing: run `.ci/setup peers`")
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
    return Measurement(APPLICATIONS[name], APPLICATIONS[name].objects, *json.loads(task.stdout))


def warp(binary: Path) -> Tool:
    def measure(server: Server, name: str, seconds: int) -> Measurement:
        workload = WORKLOADS[name]
        command = [binary, workload.operation, "--host", ",".join(server.addresses), "--bucket", name]
        command += ["--obj.size", workload.object_bytes, "--concurrent", workload.clients]
        command += ["--objects", workload.objects] if workload.objects else []
        run = run_tool([*command, "--duration", f"{seconds}s", "--noclear", "--json"], server)
        report = json.loads(run.output[run.output.index("{") :])["by_op_type"][workload.operation.upper()]
        if report["total_errors"]:
            raise SystemExit(f"{report['total_errors']} requests of {name} have failed: {report['first_errors'][0]}")
        offset = time.monotonic() - time.time()
        start, end = (datetime.fromisoformat(report[key]).timestamp() + offset for key in ("start_time", "end_time"))
        return run.measurement(workload, report["total_objects"], start, end)

    return measure


def cairn_bench(binary: Path, signing: str) -> Tool:
    """A LIST counts requests of up to 1,000 keys."""

    def measure(server: Server, name: str, seconds: int) -> Measurement:
        workload = WORKLOADS[name]
        endpoints = ",".join(f"http://{address}" for address in server.addresses)
        command = [binary, "run", "--json", "--endpoint", endpoints, "--keep", "--sign", signing]
        command += ["--op", workload.operation, "--size", workload.object_bytes, "--clients", workload.clients]
        run = run_tool([*command, "--objects", workload.objects, "--seconds", seconds], server)
        (report,) = json.loads(run.output)
        end = run.times[-1] - SAMPLE_INTERVAL_SECONDS / 2
        return run.measurement(workload, report["operations"], end - report["seconds"], end)

    return measure
