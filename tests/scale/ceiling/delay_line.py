"""Delay of the real packets on the loopback interface of the test's own network namespace."""

import contextlib
import os
import socket
import statistics
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import network

LINKER_FLAGS = ("-lnetfilter_queue", "-lnfnetlink")
# TCP counts its windows in packets, so a connection speeds up as on a real network only with packets of a real size.
ETHERNET_MTU, LOOPBACK_MTU = 1500, 65536


class DelayLine:
    """Process through which all packets pass, at first without a delay."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def set_round_trip(self, milliseconds: float) -> None:
        print(round(milliseconds * 1000 / 2), file=self.process.stdin, flush=True)
        if not self.process.stdout.readline():
            raise SystemExit("the delay line has ended")

    def exempt_address(self, address: str) -> None:
        for direction in ("--source", "--destination"):
            iptables("--insert", "INPUT", direction, address, "--jump", "ACCEPT")

    def exempt_port(self, port: str) -> None:
        for direction in ("--source-port", "--destination-port"):
            iptables("--insert", "INPUT", "--protocol", "tcp", direction, port, "--jump", "ACCEPT")


@contextlib.contextmanager
def running(program: Path) -> Iterator[DelayLine]:
    """Starts the compiled `delay_line.c`. Start and stop the servers within the block."""
    assert os.environ.get(network.ISOLATED), "call isolate() first"
    with subprocess.Popen([program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        # A network does not wait for the processor.
        os.setpriority(os.PRIO_PROCESS, process.pid, -15)
        line = DelayLine(process)
        line.set_round_trip(0)
        network.ip("link", "set", "lo", "mtu", str(ETHERNET_MTU))
        # A packet that waited in OUTPUT would still be charged to its socket, which TCP takes for a full local queue.
        iptables("--append", "INPUT", "--jump", "NFQUEUE")
        try:
            yield line
        finally:
            iptables("--flush", "INPUT")
            network.ip("link", "set", "lo", "mtu", str(LOOPBACK_MTU))


def measured_round_trip_ms() -> float:
    """Returns the median time that a TCP connection takes to open."""
    times = []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        for _ in range(9):
            start = time.monotonic()
            with socket.create_connection(listener.getsockname(), timeout=10):
                times.append(time.monotonic() - start)
    return statistics.median(times) * 1000


def iptables(*arguments: str) -> None:
    subprocess.run(["iptables", *arguments], check=True)
