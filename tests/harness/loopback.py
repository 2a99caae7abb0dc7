"""Free ports and HTTP requests on this machine."""

import errno
import os
import random
import socket
import urllib.request
from collections import deque

# Opener that ignores the user's proxy settings.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
# Below Linux's range for outgoing connections, which could otherwise take the port of a restarting server.
# The tests in Rust reserve the ports from 16,000 on.
PORTS = iter(random.sample(range(10_240, 16_000), 5_760))
# Descriptors that keep other test processes from the latest ports, whose servers may not listen yet.
RESERVATIONS: deque[int] = deque()
RESERVATIONS_MAX = 64


def reserve(port: int) -> None:
    """Binds an abstract Unix socket for a port, which fails with EADDRINUSE if another process has reserved it."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as reservation:
        reservation.bind(f"\0cairn-test-port-{port}")
        RESERVATIONS.append(reservation.detach())
    if len(RESERVATIONS) > RESERVATIONS_MAX:
        os.close(RESERVATIONS.popleft())


def free_port(host: str = "127.0.0.1") -> int:
    """Returns an unused port that no earlier call has returned. An IPv6 `host` is in brackets."""
    for port in PORTS:
        with socket.socket(socket.AF_INET6 if host.startswith("[") else socket.AF_INET) as probe:
            try:
                probe.bind((host.strip("[]"), port))
                reserve(port)
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
            else:
                return port
    raise OSError(errno.EADDRINUSE, f"no free port is left on {host}")


def free_address(host: str = "127.0.0.1") -> str:
    return f"{host}:{free_port(host)}"
