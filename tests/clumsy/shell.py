"""Runs the operator's commands, and keeps them for the report of a failure."""

import contextlib
import shlex
import subprocess
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

COMMAND_TIMEOUT_SECONDS = 150


def quoted(words: Iterable[object]) -> str:
    return shlex.join(map(str, words))


def last_lines(text: str, count: int = 3) -> str:
    return "\n".join(text.strip().splitlines()[-count:])


class Shell:
    """Transcript of a sequence. All files of the sequence are below `directory`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.lines: list[str] = []
        self.started = time.monotonic()

    def run(self, line: str) -> None:
        """Runs a command that must succeed."""
        self.record(line)
        subprocess.run(["sh", "-ec", line], cwd=self.directory, check=True)

    def call(self, command: list, environment: dict[str, str], shown: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a command that may fail, and records it as `shown` unless that is empty."""
        if shown:
            self.record(shown)
        result = subprocess.run(
            command,
            env=environment,
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_SECONDS,
            check=False,
        )
        if shown and result.returncode:
            self.comment(f"exit {result.returncode}: {last_lines(result.stdout + result.stderr)}")
        return result

    def record(self, line: str) -> None:
        """Adds a command that is equivalent to what the caller does."""
        self.lines.append(line)

    def comment(self, text: str) -> None:
        self.lines += [f"#   {line}" for line in text.splitlines()]

    def heading(self, text: str) -> None:
        self.lines.append(f"\n# {text} (at {time.monotonic() - self.started:.0f} s)")

    @contextlib.contextmanager
    def kept_on_failure(self) -> Iterator[None]:
        """Drops the commands of the block from the transcript, unless the block raises an exception."""
        length = len(self.lines)
        yield
        del self.lines[length:]

    def transcript(self) -> str:
        return "\n".join(self.lines).replace(str(self.directory), "$PWD")
