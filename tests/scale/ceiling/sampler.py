"""Samples of the running tasks and held locks of a server's threads, which `sampler.c` takes inside its processes."""

import bisect
import contextlib
import ctypes
import errno
import os
import re
import subprocess
import threading
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

COMPILER_FLAGS = ("-shared", "-fPIC")
# CPU time between two samples of a thread. It is no divisor of the intervals of timers.
PERIOD_NANOSECONDS = 991_000
NEW_THREADS_INTERVAL_SECONDS = 0.05
# Parts of the mangled names of the thread-local variables that the library reads.
TASK_VARIABLE, LOCK_VARIABLE = "7runtime7context7CONTEXT", "6holder11TAKEN_LOCKS"
TASK_POLL = re.compile(r"tokio::runtime::task::(raw::poll|harness::.*poll|core::Core<.*>::poll)")
SCHEDULER = re.compile(r"tokio::runtime::scheduler::multi_thread::worker::(run|Context::run)")


@dataclass(frozen=True)
class Sample:
    # Moment on the monotonic clock.
    time: float
    process: int
    thread: int
    # CPU time of the thread since its previous sample, without that of the sampler.
    cpu_seconds: float
    # Words of tokio's context of the thread.
    context: tuple[int, ...]
    # Addresses and names of the functions of the executable on the stack, outermost first.
    addresses: tuple[int, ...]
    functions: tuple[str, ...]
    # Names of the types of the held locks, by address.
    locks: dict[str, str]

    def task_depth(self) -> int | None:
        """Returns the position of the function that polls an async task; None if the thread runs no such task."""
        # The scheduler itself runs as a blocking task, so the search starts inside it.
        is_in_scheduler = False
        for depth, function in enumerate(self.functions):
            if is_in_scheduler and TASK_POLL.search(function):
                return depth
            is_in_scheduler = is_in_scheduler or SCHEDULER.search(function)
        return None


class Symbols:
    """Symbol table of an executable."""

    def __init__(self, binary: Path) -> None:
        listing = subprocess.run(
            ["nm", "--print-size", "--no-sort", binary], capture_output=True, text=True, check=True
        )
        rows = [row for line in listing.stdout.splitlines() if len(row := line.split()) == 4]
        self.functions = sorted((int(at, 16), int(size, 16), name) for at, size, kind, name in rows if kind in "tTwW")
        self.variables = [(at, size, name) for at, size, kind, name in rows if kind in "bBdD"]

    def variable(self, part: str) -> str:
        """Returns the offset and the size of a thread-local variable, or an empty text if there is none."""
        found = (f"{int(at, 16)} {int(size, 16)}" for at, size, name in self.variables if part in name)
        return next(found, "")

    def resolve(self, addresses: Iterable[int]) -> dict[int, tuple[int, str]]:
        """Returns the start and the name of the function of each return address that is in the executable."""
        found = {}
        for address in addresses:
            start, size, name = self.functions[bisect.bisect(self.functions, (address,)) - 1]
            if start < address <= start + size:
                found[address] = start, name
        mangled = "\n".join(name.partition(".llvm.")[0] for _, name in found.values())
        demangler = ["c++filt", "--no-params", "--no-verbose"]
        names = subprocess.run(demangler, input=mangled, capture_output=True, text=True, check=True).stdout.splitlines()
        return {address: (start, name) for (address, (start, _)), name in zip(found.items(), names, strict=True)}


class Sampler:
    """Sampler of the servers that were started with its `environment`."""

    def __init__(self, library: Path, binary: Path) -> None:
        self.library = ctypes.CDLL(str(library), use_errno=True)
        self.symbols = Symbols(binary)
        self.output = library.with_name("samples")
        self.output.touch()
        self.environment = {
            "LD_PRELOAD": str(library),
            "SAMPLER_OUTPUT": str(self.output),
            "SAMPLER_CONTEXT": self.symbols.variable(TASK_VARIABLE),
            "SAMPLER_LOCKS": self.symbols.variable(LOCK_VARIABLE),
        }
        if not (self.environment["SAMPLER_CONTEXT"] and self.environment["SAMPLER_LOCKS"]):
            raise SystemExit(f"{binary} has no symbols for its tasks and locks: use a binary that is not stripped")

    @contextlib.contextmanager
    def sampling(self, pids: list[int]) -> Iterator[dict[int, str]]:
        """Samples all threads during the block, also those that start in it. Yields their names."""
        os.truncate(self.output, 0)
        names: dict[int, str] = {}
        has_ended = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            follower = pool.submit(self.follow_threads, pids, names, has_ended)
            try:
                yield names
            finally:
                has_ended.set()
                follower.result()

    def follow_threads(self, pids: list[int], names: dict[int, str], has_ended: threading.Event) -> None:
        with contextlib.ExitStack() as events:
            while not has_ended.is_set():
                threads = {int(thread) for pid in pids for thread in os.listdir(f"/proc/{pid}/task")}
                for thread in threads - names.keys():
                    # The thread may have ended meanwhile.
                    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                        names[thread] = Path(f"/proc/{thread}/comm").read_text().strip()
                        events.callback(os.close, self.interrupt(thread))
                has_ended.wait(NEW_THREADS_INTERVAL_SECONDS)

    def interrupt(self, thread: int) -> int:
        event = self.library.interrupt_thread(thread, PERIOD_NANOSECONDS)
        if event < 0:
            number = ctypes.get_errno()
            raise OSError(number, f"perf_event_open: {errno.errorcode[number]}")
        return event

    def samples(self, start: float, end: float) -> list[Sample]:
        """Returns the samples of the last `sampling` that lie between two moments."""
        lines = self.output.read_text(errors="replace").rpartition("\n")[0].splitlines()
        records = [line.split("\t") for line in lines]
        # The third field is the stack.
        frames = {frame: int(frame, 16) for frame in {frame for record in records for frame in record[2].split()}}
        known = self.symbols.resolve(frames.values())
        samples, seen_threads = [], set()
        for numbers, context, stack, *locks in records:
            nanoseconds, process, thread, cpu_nanoseconds = map(int, numbers.split())
            # The CPU time of a thread's first sample reaches back to before the sampling.
            if thread in seen_threads and start <= nanoseconds / 1e9 <= end:
                calls = [known[frames[frame]] for frame in reversed(stack.split()) if frames[frame] in known]
                words = tuple(int(word, 16) for word in context.split())
                stack_columns = tuple(address for address, _ in calls), tuple(name for _, name in calls)
                held = dict(lock.split(" ", 1) for lock in locks)
                samples.append(
                    Sample(nanoseconds / 1e9, process, thread, cpu_nanoseconds / 1e9, words, *stack_columns, held)
                )
            seen_threads.add(thread)
        return samples


def task_id_position(samples: list[Sample]) -> int:
    """Returns the position of the running task's id in tokio's context, whose layout the compiler chooses.

    The id is a small number, and the only one that determines the function by which the task is polled.
    """
    polled = [(sample, sample.addresses[depth]) for sample in samples if (depth := sample.task_depth()) is not None]
    if not polled:
        raise SystemExit("no sample is inside a task: has tokio renamed its functions?")

    def agreement(position: int) -> float:
        functions: dict[tuple[int, int], Counter[int]] = defaultdict(Counter)
        for sample, function in polled:
            if 0 < sample.context[position] < 1 << 32:
                functions[sample.process, sample.context[position]][function] += 1
        return sum(max(counts.values()) for counts in functions.values()) / len(polled)

    best = max(range(len(samples[0].context)), key=agreement)
    # Just before and after a task runs, the id is still that of the scheduler.
    if agreement(best) < 0.8:
        raise SystemExit("no word of tokio's context is the id of the task: has tokio moved it?")
    return best
