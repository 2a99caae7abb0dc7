"""Control groups that limit the memory of their processes. Needs root."""

import contextlib
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path


@contextlib.contextmanager
def memory_limit(limit_bytes: int) -> Iterator[Path]:
    """Creates a control group with the limit and without swap. A process joins by writing its id to `cgroup.procs`."""
    if own := re.search(r":memory:(.*)", Path("/proc/self/cgroup").read_text()):
        parent = Path(f"/sys/fs/cgroup/memory{own[1]}")
        memory, swap, swap_bytes = "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", limit_bytes
    else:
        # In version 2, a group with processes cannot limit the memory of its children.
        parent = Path("/sys/fs/cgroup")
        memory, swap, swap_bytes = "memory.max", "memory.swap.max", 0
    group = Path(tempfile.mkdtemp(prefix="cairn-test-", dir=parent))
    try:
        (group / memory).write_text(str(limit_bytes))
        if Path("/proc/swaps").read_text().splitlines()[1:]:
            (group / swap).write_text(str(swap_bytes))
        yield group
    finally:
        group.rmdir()
