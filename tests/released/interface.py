"""Compares a server with the field `interface` of a manifest. A later release may offer more, but never less.

- `flags`: the flags of each command
- `reports`: the JSON fields of each report of `cairn admin`
- `changes`: the JSON fields of the change feed, for each bucket that has one
- `metrics`: the name and type of each metric
"""

import json
import os
import re
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from loopback import HTTP
from signer import Signer
from store import TIMEOUT_SECONDS, Json, Server


def missing_flags(server: Server, recorded: dict[str, str]) -> Iterator[str]:
    """Reads the help of each command, which also finds commands that the help of their parent no longer lists."""
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        texts = pool.map(lambda command: server.run(*command.split()[1:], "--help").stdout, recorded)
    for (command, flags), text in zip(recorded.items(), texts, strict=True):
        offered = set(re.findall(r"--[a-z-]+", text))
        unlisted = (flag for flag in flags.split() if flag not in offered)
        yield from (f"{command} {flag} is missing" for flag in unlisted if not accepts(server, command, flag))


def accepts(server: Server, command: str, flag: str) -> bool:
    """Returns whether a command has a flag without a value, even if its help no longer lists that."""
    return server.run(*command.split()[1:], flag, "--help").returncode == 0


def missing_output(server: Server, recorded: Json) -> list[str]:
    """Returns the recorded JSON fields and metrics that the server does not report."""
    missing = []
    for report, names in recorded["reports"].items():
        offered = fields(server.report(report))
        missing += [f"{report}: {name}" for name in names if name not in offered]
    for bucket, names in recorded["changes"].items():
        target = f"/{bucket}?changes="
        headers = Signer(server.access_key, server.secret_key).headers("GET", server.address, target, body=b"")
        offered = fields(json.loads(fetch(f"{server.endpoint}{target}", headers)))
        missing += [f"changes of {bucket}: {name}" for name in names if name not in offered]
    metrics = re.findall(r"(?m)^# TYPE (\S+ \S+)", fetch(f"http://{server.console}/metrics", {}))
    return missing + [f"metric {metric}" for metric in recorded["metrics"] if metric not in metrics]


def fields(document: Any) -> set[str]:
    """Returns the paths of all fields of a JSON document, such as `.disks[].path`."""

    def walk(value: Any, path: str) -> Iterator[str]:
        yield path
        if isinstance(value, dict):
            for name, item in value.items():
                yield from walk(item, f"{path}.{name}")
        elif isinstance(value, list):
            for item in value:
                yield from walk(item, f"{path}[]")

    return set(walk(document, ""))


def fetch(url: str, headers: dict[str, str]) -> str:
    with HTTP.open(urllib.request.Request(url, headers=headers), timeout=TIMEOUT_SECONDS) as response:
        return response.read().decode()
