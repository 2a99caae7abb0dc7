"""The output of `cairn recover --json`."""

import json
import time
from collections.abc import Callable, Collection
from pathlib import Path
from subprocess import CompletedProcess

from play import POLL_INTERVAL_SECONDS
from shell import Shell, last_lines
from violation import Violation

# Time in which `cairn recover` has to name a damage. The slowest check is that of the backup's place, every 30 s.
DIAGNOSIS_SECONDS = 60


class Report:
    """Result of one run. After an error, it has at most what the command needs."""

    def __init__(self, result: CompletedProcess[str]) -> None:
        self.text = result.stderr
        self.fields: dict = json.loads(result.stdout) if result.stdout.startswith("{") else {}
        self.has_failed = result.returncode not in (0, 2) or not self.fields
        self.is_done = result.returncode == 0
        self.proposals: list[dict] = self.fields.get("proposals", [])
        self.findings: list[dict] = self.fields.get("findings", [])
        self.is_real: bool | None = self.fields.get("is_real")

    def needs(self, kind: str) -> bool:
        return any(need["kind"] == kind for need in self.fields.get("needs", []))

    def needs_disk(self, directory: Path) -> bool:
        return {"kind": "disk", "path": str(directory)} in self.fields.get("needs", [])

    def reports(self, kinds: Collection[str], words: object = "") -> bool:
        """Returns whether a finding of one of these kinds has `words` in its subject or message."""
        return any(one["kind"] in kinds and str(words) in f"{one['subject']} {one['message']}" for one in self.findings)

    def __str__(self) -> str:
        return f"cairn recover: {last_lines(self.text, 20)}"


def expect_report(
    shell: Shell, consult: Callable[[], Report], condition: Callable[[Report], object], what: str
) -> None:
    """Repeats a dry run of `cairn recover` until its report fulfils a condition, which `what` describes."""
    deadline = time.monotonic() + DIAGNOSIS_SECONDS
    while not condition(report := consult()):
        if time.monotonic() > deadline:
            raise Violation("undiagnosed", f"`cairn recover` does not name {what}\n{report}")
        time.sleep(POLL_INTERVAL_SECONDS)
    shell.comment(f"`cairn recover --dry-run` names {what}")
