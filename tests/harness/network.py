"""Hosts with an address each, as network namespaces on a bridge. Needs root, `unshare` and `ip`.

A test program calls `isolate()` first. Its namespaces and all processes that it starts then vanish when it ends,
even after a crash, and nothing in it can reach the machine's own network.
"""

import contextlib
import ipaddress
import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ISOLATED = "TEST_IS_ISOLATED"


def isolate() -> None:
    """Restarts this program in network, mount and PID namespaces of its own, unless it already runs in them.

    Install what the test needs before the call, because only loopback is reachable after it.
    """
    if os.environ.get(ISOLATED):
        return
    if os.geteuid() != 0:
        sys.exit("these tests create network namespaces: run them as root")
    # The shell stays as process 1, because orphaned processes need a parent that collects their exit status.
    script = 'ip link set lo up && mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns && "$@"; exit $?'
    unshare = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
    command = ["setpriv", "--pdeathsig", "KILL", *unshare, "bash", "-c", script, "bash", sys.executable, *sys.argv]
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    sys.stdout.flush()
    os.execvpe(command[0], command, environment | {ISOLATED: "1"})


@contextlib.contextmanager
def isolated() -> Iterator[None]:
    """Moves this thread, with the threads and processes that it starts, to a new network namespace for the block.

    Replaces `isolate()` in a program that has mount and PID namespaces of its own already. The hosts vanish at the end.
    """
    with contextlib.ExitStack() as cleanup:
        outside = cleanup.enter_context(open("/proc/thread-self/ns/net"))
        os.unshare(os.CLONE_NEWNET)
        cleanup.callback(os.setns, outside, os.CLONE_NEWNET)
        ip("link", "set", "lo", "up")
        subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/netns"], check=True)
        cleanup.callback(subprocess.run, ["umount", "--lazy", "/run/netns"], check=True)
        os.environ[ISOLATED] = "1"
        cleanup.callback(os.environ.pop, ISOLATED)
        yield


def ip(*arguments: str) -> None:
    subprocess.run(["ip", *arguments], check=True)


@dataclass(frozen=True)
class Host:
    """Network namespace with a loopback interface and the interface `eth0`."""

    name: str
    address: str
    # Name of the bridge's end of the host's link.
    port: str

    @property
    def namespace(self) -> Path:
        return Path("/run/netns") / self.name

    def command(self, *words: str | Path) -> list[str]:
        """Returns the command line that runs `words` on this host."""
        return ["nsenter", f"--net={self.namespace}", *map(str, words)]

    def disconnect(self) -> None:
        """Drops all packets from and to the host, as if its cable were pulled."""
        ip("link", "set", self.port, "down")

    def connect(self) -> None:
        ip("link", "set", self.port, "up")


class Network:
    """Bridge that connects the test program, at the first address of `subnet`, with the hosts that it adds."""

    def __init__(self, subnet: str = "198.51.100.0/24", bridge: str = "bridge0") -> None:
        assert os.environ.get(ISOLATED), "call isolate() first"
        network = ipaddress.ip_network(subnet)
        self.bridge = bridge
        self.prefix_len = network.prefixlen
        self.free_addresses = map(str, network.hosts())
        self.address = next(self.free_addresses)
        self.hosts: list[Host] = []
        ip("link", "add", bridge, "type", "bridge")
        ip("address", "add", f"{self.address}/{self.prefix_len}", "dev", bridge)
        ip("link", "set", bridge, "up")

    def add_host(self, name: str) -> Host:
        """Creates a host with the next free address."""
        host = Host(name, next(self.free_addresses), f"{self.bridge}p{len(self.hosts)}")
        ip("netns", "add", name)
        ip("link", "add", host.port, "type", "veth", "peer", "name", "eth0", "netns", name)
        ip("link", "set", host.port, "master", self.bridge, "up")
        ip("-netns", name, "address", "add", f"{host.address}/{self.prefix_len}", "dev", "eth0")
        ip("-netns", name, "link", "set", "lo", "up")
        ip("-netns", name, "link", "set", "eth0", "up")
        self.hosts.append(host)
        return host

    def close(self) -> None:
        """Removes the bridge and its hosts. Stop their processes first."""
        for host in self.hosts:
            ip("link", "delete", host.port)
            ip("netns", "delete", host.name)
        ip("link", "delete", self.bridge)
