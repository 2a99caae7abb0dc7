"""Runs programs, and waits for conditions."""

import functools
import json
import subprocess
from pathlib import Path
from typing import Any

import waiting

TIMEOUT_SECONDS = 600

wait_until = functools.partial(waiting.wait_until, timeout_seconds=TIMEOUT_SECONDS, interval_seconds=1)


def attempt(*command: str | Path, stdin: str = "") -> subprocess.CompletedProcess[str]:
    """Runs a command that may fail."""
    return subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)


def run(*command: str | Path, stdin: str = "") -> str:
    """Returns the standard output of a command. Fails the test if the command fails."""
    done = attempt(*command, stdin=stdin)
    words = " ".join(map(str, command))
    assert done.returncode == 0, f"{words}: exit code {done.returncode}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def create(*objects: dict[str, Any]) -> None:
    """Creates objects in Kubernetes."""
    run("kubectl", "create", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
