"""The output of `cairn admin status --json`."""

import json
import time
from collections.abc import Callable, Collection
from pathlib import Path
from subprocess import CompletedProcess


class Status:
    """Status at one moment. If the command has failed, it has only the problem `no-status`."""

    def __init__(self, request: Callable[[], CompletedProcess[str]]) -> None:
        self.requested = time.time()
        result = request()
        failure = {"kind": "no-status", "warning": False, "message": result.stderr.strip()}
        self.fields: dict = json.loads(result.stdout) if result.stdout.startswith("{") else {"findings": [failure]}
        self.findings: list[dict] = self.fields["findings"]
        self.is_healthy = result.returncode == 0

    def field(self, *path: str):
        """Returns a nested field, or None if it is missing."""
        value = self.fields
        for name in path:
            value = (value or {}).get(name)
        return value

    def reports(self, kinds: Collection[str]) -> bool:
        return any(finding["kind"] in kinds for finding in self.findings)

    def uses(self, directory: Path) -> bool:
        """Returns whether a single server has the disk in `directory` in service."""
        disks = self.field("disks") or []
        return any(disk.get("directory") == str(directory) and disk["state"] == "in service" for disk in disks)

    def __str__(self) -> str:
        lines = [f"{'healthy' if self.is_healthy else 'not healthy'}, survives {self.field('survives', 'disks')}"]
        return "\n".join(lines + [f"{finding['kind']}: {finding['message']}" for finding in self.findings])
