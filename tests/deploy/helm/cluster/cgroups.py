"""Control groups of the nodes. Unlike namespaces, they outlive their processes and must be removed."""

import contextlib
import os
from pathlib import Path

from commands import wait_until

ROOT = Path("/sys/fs/cgroup")


def parents() -> list[Path]:
    """Returns the directory in each hierarchy in which the test creates its control groups."""
    if (ROOT / "cgroup.controllers").exists():
        return [ROOT]
    # Version 1 allows children of the test's own control groups, whose limits then apply to the nodes too.
    memberships = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    directories = (ROOT / names.removeprefix("name=") / path[1:] for _, names, path in memberships if names)
    return [directory for directory in directories if directory.is_dir()]


def create(name: str) -> list[Path]:
    """Creates a control group in each hierarchy, and returns their directories."""
    directories = [parent / name for parent in parents()]
    for directory in directories:
        directory.mkdir()
        # In version 1, a new set has no processors and no memory.
        if (directory / "cpuset.mem_exclusive").exists():
            for file in ("cpuset.cpus", "cpuset.mems"):
                (directory / file).write_text((directory.parent / file).read_text())
    return directories


def remove(prefix: str) -> None:
    """Removes the control groups whose names start with `prefix`, as soon as their processes have ended."""

    def remaining() -> list[Path]:
        return [directory for parent in parents() for directory in parent.glob(f"{prefix}*")]

    def remove_unused() -> bool:
        for top in remaining():
            for directory, _, _ in os.walk(top, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(directory)
        return not remaining()

    wait_until(remove_unused, "the processes of the nodes have ended")
