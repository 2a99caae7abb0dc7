"""Runs programs, and waits for conditions."""

import json
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

TIMEOUT_SECONDS = 600
Result = TypeVar("Result")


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


def wait_until(condition: Callable[[], Result], description: str) -> Result:
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting until {description}"
        time.sleep(1)
    return result
