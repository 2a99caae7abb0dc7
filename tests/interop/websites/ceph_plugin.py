"""Plugin of pytest that connects names below `localhost` to WEBSITE_ADDRESS.

Ceph's suite expects a wildcard record in DNS, and websites on the port of the S3 API.
"""

import os
import socket


def translate(host: str, port: int) -> tuple[str, int]:
    if not host.endswith(".localhost"):
        return host, port
    address, _, website_port = os.environ["WEBSITE_ADDRESS"].partition(":")
    return address, int(website_port)


def pytest_configure() -> None:
    resolve, connect = socket.getaddrinfo, socket.socket.connect
    socket.getaddrinfo = lambda host, port, *options: resolve(*translate(host, port), *options)
    socket.socket.connect = lambda self, address: connect(self, translate(*address))
