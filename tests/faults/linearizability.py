"""Record of requests with their times, and its check by Porcupine."""

import functools
import json
import shutil
import subprocess
import time
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

from paths import CACHE
from s3 import Response, number_of

# Value of a key without an object.
ABSENT = "absent"
# Status of a write that may take effect at any later time, or never.
UNKNOWN = 0


@dataclass(frozen=True)
class Operation:
    """Request for one key. Every method but GET is a write."""

    method: str
    # Number of the body that was written or read, or ABSENT.
    value: str
    # Value that a conditional write requires.
    expected: str | None
    status: int
    start_ns: int
    end_ns: int


@functools.cache
def checker() -> Path:
    """Builds the program in `porcupine/`, and returns its path."""
    if not shutil.which("go"):
        raise SystemExit("the check of histories needs Go: run `.ci/setup test-rest`")
    program = CACHE / "porcupine"
    command = ["go", "build", "-buildvcs=false", "-o", program]
    subprocess.run(command, cwd=Path(__file__).parent / "porcupine", check=True)
    return program


class Timeline:
    """Operations by key. Each is added when its response has arrived, with a start from `time.monotonic_ns`."""

    def __init__(self) -> None:
        self.operations: dict[str, list[Operation]] = defaultdict(list)

    def add_read(self, key: str, start_ns: int, response: Response) -> None:
        end_ns = time.monotonic_ns()
        if response.status in (200, 404):
            # Wrong bytes get the value "None", which no write has.
            value = str(number_of(key, response.content)) if response.status == 200 else ABSENT
            self.operations[key].append(Operation("GET", value, None, response.status, start_ns, end_ns))

    def add_write(
        self, key: str, start_ns: int, response: Response, *, method: str, value: str, expected: str | None = None
    ) -> None:
        # A refused write is left out, so that any effect of it fails the check. A failed condition is an observation.
        if response.outcome != "refused" or response.status in (404, 412):
            status = UNKNOWN if response.outcome == "unknown" else response.status
            self.operations[key].append(Operation(method, value, expected, status, start_ns, time.monotonic_ns()))

    def check(self, diagram: Path) -> int:
        """Returns the number of checked operations. Fails, and writes `diagram`, if a key is not linearizable."""
        lines = (
            json.dumps({"key": key, "operations": sorted(operations, key=lambda one: one.start_ns)}, default=vars)
            for key, operations in self.operations.items()
        )
        ended = subprocess.run(
            [checker(), diagram], input="\n".join(lines), capture_output=True, text=True, check=False
        )
        assert ended.returncode == 0, ended.stderr
        return int(ended.stdout)
