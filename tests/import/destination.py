"""The Cairn that imports, and its commands."""

import json
import subprocess
from collections import Counter
from pathlib import Path

from client import Client
from dev_server import DevServer
from paths import BINARY

COMMAND_TIMEOUT_SECONDS = 1800


def run_import(variables: dict[str, str], line: str, source: Client | None = None, codes=(0,)) -> dict:
    """Runs `cairn admin import`, checks the exit code, and returns the output."""
    verb, *arguments = line.split()
    if source:
        variables = variables | {"IMPORT_ACCESS_KEY": source.access_key, "IMPORT_SECRET_KEY": source.secret_key}
        arguments.insert(0, source.url)
        arguments += [] if source.region == "us-east-1" else ["--region", source.region]
    command = [BINARY, "admin", "import", verb, *arguments, "--json"]
    result = subprocess.run(
        command, env=variables, input="", capture_output=True, text=True, timeout=COMMAND_TIMEOUT_SECONDS, check=False
    )
    assert result.returncode in codes, f"{line}: exit {result.returncode}: {result.stderr[-2000:]}{result.stdout}"
    return json.loads(result.stdout) if result.stdout else {"error": result.stderr}


class Cairn(DevServer):
    def __init__(self, name: str = "cairn", **options) -> None:
        super().__init__(Path(name), **options)
        self.s3 = Client(self.address, self.access_key, self.secret_key)

    def run(self, line: str, source: Client | None = None, codes=(0,)) -> dict:
        return run_import(self.environment(), line, source, codes)

    def status(self) -> list[dict]:
        return self.run("status", codes=(0, 2))["buckets"]

    def proofs(self, bucket: str) -> Counter:
        """Returns the numbers of versions for the proofs that occur in the report."""
        (job,) = self.run(f"report {bucket}")["buckets"]
        return +Counter(job["report"]["proofs"])

    def finish(self, flags: str = "") -> list[dict]:
        """Ends all imports, and returns their reports. Only then do reads show the copies instead of the source."""
        if any(job["phase"] == "copying" for job in self.status()):
            self.run("switch --force")
        jobs = self.run(f"finish {flags} {' '.join(job['bucket'] for job in self.status())}")["buckets"]
        assert {job["phase"] for job in jobs} == {"finished"}, jobs
        return [job["report"] for job in jobs]
