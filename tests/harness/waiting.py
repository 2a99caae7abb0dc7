"""Polls conditions with a deadline."""

import contextlib
import time
from collections.abc import Callable
from typing import TypeVar

Result = TypeVar("Result")


def wait_until(
    condition: Callable[[], Result],
    description: str,
    *,
    timeout_seconds: float,
    interval_seconds: float = 0.05,
    ignored: tuple[type[Exception], ...] = (),
) -> Result:
    """Returns the first true result of `condition`. An exception of a type in `ignored` counts as false."""
    deadline = time.monotonic() + timeout_seconds
    while True:
        with contextlib.suppress(*ignored):
            if result := condition():
                return result
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting until {description}")
        time.sleep(interval_seconds)
