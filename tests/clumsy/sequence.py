"""Plays one seed in a directory of its own, and returns the result."""

import os
import random
import shutil
import tempfile
import time
import traceback
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import actions  # noqa: F401 - adds the actions of the owner
import cluster_backups  # noqa: F401 - adds actions and claims of the cluster's operator
import cluster_disks  # noqa: F401 - likewise
import cluster_settings  # noqa: F401 - likewise
from claims import CLAIMS
from cluster import ClusterOperator
from importing import Importer
from owner import Owner
from play import Operator
from replicating import Replicator
from shell import Shell, last_lines
from violation import Violation
from year import YearOwner

# Other operators than the plain one of a single server, each with its share of the seeds.
SHARES = ((ClusterOperator, 0.06), (Importer, 0.08), (Replicator, 0.08), (YearOwner, 0.10))
SCRATCH = os.environ.get("CAIRN_TEST_SCRATCH") or ("/dev/shm" if os.access("/dev/shm", os.W_OK) else None)


@dataclass(frozen=True)
class Result:
    seed: int
    # Kind of the violation; empty if the sequence has passed, and `harness` for an error of the test itself.
    kind: str
    message: str
    transcript: str
    counts: Counter[str]
    seconds: float
    # Without the processes of a cluster, which are no children of the test.
    cpu_seconds: float


def draw_operator(seed: int, shell: Shell) -> Operator:
    drawn = random.Random(f"{seed} kind").random()
    for operator, share in SHARES:
        if (drawn := drawn - share) < 0:
            return operator(seed, shell)
    return Owner(seed, shell, CLAIMS)


def check_logs(directory: Path) -> None:
    for log in [*directory.glob("logs/*/*.log"), *directory.glob("cluster*/logs/*.log")]:
        _, panic, rest = log.read_text(errors="replace").partition("panicked")
        if panic:
            raise Violation("process", f"{log.relative_to(directory)}: {panic}{last_lines(rest[:500], 10)}")


def play(seed: int, steps: int, favored: str, keeps_failure: bool) -> Result:
    """Must run in a process of its own, whose CPU time it reports."""
    started = time.monotonic()
    directory = Path(tempfile.mkdtemp(prefix=f"cairn-clumsy-{seed}-", dir=SCRATCH)).resolve()
    shell = Shell(directory)
    operator = draw_operator(seed, shell)
    kind = message = ""
    try:
        operator.play(steps, favored)
        check_logs(directory)
    except Violation as violation:
        kind, message = violation.kind, str(violation)
    except Exception:  # noqa: BLE001 - the other sequences go on, and the summary counts this one
        kind, message = "harness", traceback.format_exc()
    finally:
        operator.close()
        if not (kind and keeps_failure):
            shutil.rmtree(directory)
    message = message.replace(str(directory), "$PWD")
    if kind and keeps_failure:
        message += f"\nfiles and logs: {directory}"
    seconds, cpu_seconds = time.monotonic() - started, sum(os.times()[:4])
    return Result(seed, kind, message, shell.transcript(), operator.counts, seconds, cpu_seconds)
