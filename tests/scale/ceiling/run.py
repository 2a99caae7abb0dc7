"""Options, scratch directory and results that the parts of a run share."""

import argparse
import contextlib
import subprocess
from dataclasses import dataclass
from pathlib import Path

import loads
import servers


@dataclass
class Run:
    options: argparse.Namespace
    scratch: Path
    # Number of goals that were missed so far.
    missed: int = 0

    def compile(self, name: str, *flags: str) -> Path:
        """Compiles a C file of this folder, and returns the path of the result."""
        source, result = Path(__file__).with_name(f"{name}.c"), self.scratch / name
        subprocess.run(["cc", "-std=gnu23", "-O2", "-Wall", "-Wextra", "-o", result, source, *flags], check=True)
        return result

    def start(self, starter: servers.Starter) -> contextlib.AbstractContextManager[servers.Server]:
        return servers.fresh(starter, self.scratch)

    def load(self, server: servers.Server, workload: str, seconds: int = 0) -> loads.Measurement:
        return loads.CairnBench(self.options.bench, "none")(server, workload, seconds or self.options.seconds)

    def verdict(self, goal: str, *, is_met: bool) -> str:
        """Returns the end of a row, and counts a missed goal."""
        self.missed += not is_met
        return f"{'met' if is_met else 'MISSED'} (goal: {goal})"
