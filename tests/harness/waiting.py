"""Polls conditions with a deadline."""

import contextlib
import subprocess
import time
from collections.abc import Callable
from typing import TypeVar

Result = TypeVar("Result")


class WaitFailed(AssertionError):
    """Condition that did not become true."""


def wait_until(
    condition: Callable[[], Result],
    description: str,
    *,
    timeout_seconds: float = 120,
    interval_seconds: float = 0.05,
    ignored: tuple[type[Exception], ...] = (),
    process: subprocess.Popen | None = None,
    details: Callable[[], str] = str,
) -> Result:
    """Returns the first true result of `condition`. An exception of a type in `ignored` counts as false.

    Raises WaitFailed after the timeout, or as soon as `process` has ended. The message ends with the last lines of
    `details`, such as the log of that process.
    """
    deadline = time.monotonic() + timeout_seconds
    while True:
        with contextlib.suppress(*ignored):
            if result := condition():
                return result
        if process and process.poll() is not None:
            cause = f"the process exited with {process.returncode} while"
        elif time.monotonic() > deadline:
            cause = "timed out"
        else:
            time.sleep(interval_seconds)
            continue
        raise WaitFailed(f"{cause} waiting until {description}\n{details()[-3000:]}".rstrip())
