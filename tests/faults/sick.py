"""One part that is ill but not dead, and too much load. Each row has a new store with default settings."""

import contextlib
import fnmatch
import os
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import stores
from disks import Unsupported, can_mount
from flood import Flood
from history import History, Load
from illnesses import (
    FuseDisk,
    Illness,
    Machine,
    bindfs,
    frozen_processes,
    hung_calls,
    hung_writes,
    no_way_in,
    no_way_out,
)
from s3 import KIB, MIB, Gateway
from scenario import Run
from steady import SIZES, Figures, SteadyLoad, create_buckets
from stores import Cairn, Layout
from waiting import WaitFailed, wait_until
from watch import Sample, Watch, elections, successions

WARM_UP_SECONDS = 3
ILLNESS_SECONDS, ILLNESS_SECONDS_MIN = 60, 15
# Start of an illness, which does not count for the 99th percentile.
ONSET_SECONDS = 10
# Shortest illness that has enough requests for a 99th percentile.
P99_SECONDS_MIN = 30
P99_FACTOR_MAX = 2
NAMING_TIMEOUT_SECONDS = 30
RECOVERY_TIMEOUT_SECONDS = 90
# A group may hand over, and move once more to even out the leaders.
LEADER_CHANGES_MAX = 2
# Limits of the longest request, for an illness that needs an election and for one that does not.
META_SECONDS, STORAGE_SECONDS = 5, 3

FLOOD_FACTOR, FLOOD_BYTES = 4, 512 * KIB
PEAK_CLIENTS, PEAK_SECONDS = (16, 64), 10
PEAK_SHARE_MIN = 0.9
OTHER_BUCKET_RATE, OTHER_BUCKET_SIZES = 4, (4 * KIB, 64 * KIB, MIB)
OTHER_BUCKET_SECONDS = 1
# Durations of the full load among all rows, and when it is selected by its name.
FULL_LOAD_SECONDS, NAMED_FULL_LOAD_SECONDS = 120, 3600
FULL_LOAD_CLIENTS_PER_BUCKET = 6


@dataclass
class Result:
    """Figures of one row."""

    name: str
    run: Run
    is_met: bool = True
    # Cells of the final table, by heading.
    cells: dict[str, str] = field(default_factory=dict)

    def report(self, text: str, *, is_met: bool = True) -> None:
        print(f"            {text if is_met else f'MISSED: {text}'}", flush=True)
        if not is_met:
            self.is_met = False
            self.run.report(f"{self.name}: {text}", is_met=False)

    def add_requests(self, figures: Figures, store: str = "") -> None:
        self.cells[f"{store}longest"] = f"{figures.longest_seconds:.1f} s"
        self.cells[f"{store}errors"] = str(figures.errors.total())


@dataclass(frozen=True)
class IllRow:
    """Illness of one machine under a steady load."""

    description: str
    illness: Illness
    limit_seconds: float
    # Whether the machine leads the "root" group, or only "data" groups.
    leads: str = "root"
    is_one_server: bool = False

    @property
    def layout(self) -> Layout:
        is_of_meta = self.illness.roles == META
        # All disks of the role are alike, so that the ill one does not stand out before.
        types = {"meta_disk_type" if is_of_meta else "disk_type": FuseDisk} if self.illness.inject is hung_calls else {}
        return Layout(is_one_server=self.is_one_server, has_meta_disks=is_of_meta, **types)

    def measure(self, run: Run, result: Result) -> None:
        with stores.cairn(self.layout) as store:
            machine = store.machine(self.leads)
            histories = create_buckets(store.gateways)
            ill = self.measure_illness(run, result, store, machine, histories)
            if duration(run) >= P99_SECONDS_MIN:
                compare_with_machine_off(run, result, machine, histories, ill)
            read_back(result, histories)
            if not result.is_met:
                store.keep_logs()

    def measure_illness(
        self, run: Run, result: Result, store: Cairn, machine: Machine, histories: Sequence[History]
    ) -> Figures:
        """Returns the figures of the illness after its onset."""
        with SteadyLoad(histories, run.seed, run.sick.requests_per_second) as load:
            time.sleep(WARM_UP_SECONDS)
            with Watch(store) as watch:
                claims = Claims(watch.samples[0], self.illness.names(machine))
                start = time.monotonic()
                with self.illness.inject(machine, self.illness):
                    run.fire(result.name, machine.leader_name)
                    time.sleep(duration(run))
                    with contextlib.suppress(WaitFailed):
                        wait_until(
                            lambda: any(map(claims.is_true, watch.between(start))),
                            "the status is true",
                            timeout_seconds=start + NAMING_TIMEOUT_SECONDS - time.monotonic(),
                        )
                    end = time.monotonic()
                recovery_seconds = wait_for_recovery(watch, end)
        before, figures = load.ended(0, start), load.ended(start)
        result.add_requests(figures)
        result.report(f"before: {before}")
        is_met = not figures.errors and figures.longest_seconds <= self.limit_seconds
        result.report(f"{figures} (limit {self.limit_seconds:g} s)", is_met=is_met)
        result.report(f"of these, after the first {ONSET_SECONDS} s: {load.due(start + ONSET_SECONDS, end)}")
        result.report(f"of these, after the cure: {load.due(end)}")
        claims.judge(result, watch.between(start, end), start)
        if self.is_one_server:
            judge_copies(result, watch.between(start, end)[-1], claims.names)
        judge_leaders(result, [watch.samples[0], *watch.between(start, end)], machine)
        judge_recovery(result, recovery_seconds, watch.samples[-1])
        return load.due(start + ONSET_SECONDS, end)

    def measure_minio(self, run: Run, result: Result, binary: Path) -> None:
        if "storage" not in self.illness.roles:
            return
        with stores.minio(binary, self.layout) as store:
            machine = store.machine()
            with SteadyLoad(create_buckets(store.gateways), run.seed, run.sick.requests_per_second) as load:
                time.sleep(WARM_UP_SECONDS)
                start = time.monotonic()
                with self.illness.inject(machine, self.illness):
                    time.sleep(duration(run))
                time.sleep(WARM_UP_SECONDS)
        result.add_requests(load.ended(start), "MinIO: ")
        result.report(f"MinIO: {load.ended(start)}")


@dataclass(frozen=True)
class Claims:
    """Claims that the status must make about an ill part."""

    before: Sample
    names: Sequence[str]

    def is_true(self, sample: Sample) -> bool:
        return bool(sample.naming(self.names)) and not sample.is_healthy and sample.survival < self.before.survival

    def judge(self, result: Result, samples: Sequence[Sample], start: float) -> None:
        named = next((sample for sample in samples if sample.naming(self.names)), None)
        if named:
            seconds, kinds = named.received - start, ", ".join(sorted(set(named.naming(self.names))))
            result.cells["named"] = f"{seconds:.0f} s"
            text = f"the status names the part after {seconds:.0f} s (limit {NAMING_TIMEOUT_SECONDS} s): {kinds}"
            result.report(text, is_met=seconds <= NAMING_TIMEOUT_SECONDS)
        else:
            kinds = ", ".join(sorted({problem["kind"] for sample in samples for problem in sample.problems}))
            result.cells["named"] = "never"
            result.report(f"the status never names the part; its problems: {kinds or 'none'}", is_met=False)
        first_true = next((sample.requested for sample in samples if self.is_true(sample)), None)
        # Without a true status, the illness has lasted until the timeout, and its last status counts.
        due = [sample for sample in samples if sample.requested >= first_true] if first_true else samples[-1:]
        healthy = sum(sample.is_healthy for sample in due)
        too_high = sum(sample.survival >= self.before.survival for sample in due)
        missing = sum("findings" not in sample.status for sample in due)
        result.cells["false claims"] = str(max(healthy, too_high))
        text = f"of its last {len(due)} replies, {healthy} claim health, {too_high} the former survival, {missing} fail"
        result.report(text, is_met=not (healthy or too_high or missing))


def duration(run: Run) -> int:
    return max(run.scaled(ILLNESS_SECONDS), ILLNESS_SECONDS_MIN)


def wait_for_recovery(watch: Watch, end: float) -> float | None:
    """Returns the seconds from the end of an illness until the status is healthy, or None after the timeout."""

    def healthy() -> list[Sample]:
        return [sample for sample in watch.between(end) if sample.is_healthy]

    with contextlib.suppress(WaitFailed):
        return wait_until(healthy, "it is healthy", timeout_seconds=RECOVERY_TIMEOUT_SECONDS)[0].received - end
    return None


def judge_recovery(result: Result, seconds: float | None, last: Sample) -> None:
    result.cells["recovery"] = "none" if seconds is None else f"{seconds:.0f} s"
    if seconds is None:
        problems = "; ".join(problem["message"] for problem in last.problems)[:600]
        result.report(f"not healthy {RECOVERY_TIMEOUT_SECONDS} s after the cure: {problems}", is_met=False)
    else:
        result.report(f"healthy {seconds:.0f} s after the cure")


def judge_copies(result: Result, last: Sample, names: Sequence[str]) -> None:
    """A server whose supervisor waits for the hung disk keeps showing the copy of the metadata on it."""
    holders = [one["path"] for one in last.status["server"]["directories"] if one["has_metadata"]]
    if any(Path(path).is_relative_to(name) for path in holders for name in names):
        result.report("the status still counts the copy of the metadata on the ill disk", is_met=False)


def judge_leaders(result: Result, samples: Sequence[Sample], machine: Machine) -> None:
    """The lead flaps if it moves too often, or to the ill machine although that has lost it."""
    leaders = successions(samples)
    flapping = {
        group: names
        for group, names in leaders.items()
        if len(names) - 1 > LEADER_CHANGES_MAX or names.count(machine.leader_name) > 1
    }
    changes = sum(len(names) - 1 for names in leaders.values())
    result.cells["flaps"] = "yes" if flapping else "no"
    text = f"{changes} changes of leader in {elections(samples)} elections"
    result.report(f"{text}; the lead flaps: {flapping}" if flapping else text, is_met=not flapping)


def compare_with_machine_off(
    run: Run, result: Result, machine: Machine, histories: Sequence[History], ill: Figures
) -> None:
    with SteadyLoad(histories, run.seed, run.sick.requests_per_second) as load:
        machine.turn_off()
        start = time.monotonic()
        time.sleep(duration(run))
    off = load.due(start + ONSET_SECONDS)
    ratio = ill.p99_seconds / off.p99_seconds
    result.cells["p99 ill/off"] = f"{ill.p99_seconds:.2f}/{off.p99_seconds:.2f} s"
    result.report(f"with the machine off: {load.ended(start)}")
    text = f"p99 after {ONSET_SECONDS} s is {ill.p99_seconds:.2f} s, {ratio:.1f} times that with the machine off"
    result.report(f"{text} (limit {P99_FACTOR_MAX})", is_met=ratio <= P99_FACTOR_MAX)


def read_back(result: Result, histories: Sequence[History]) -> None:
    for history in histories:
        history.verify()
    result.report(f"{sum(history.outcomes['ok'] for history in histories):,} acknowledged writes, none lost")


@contextlib.contextmanager
def on_own_processors[T](store: contextlib.AbstractContextManager[T]) -> Iterator[T]:
    """Keeps one processor for the client, whose work in a flood would otherwise count as a loss of the store."""
    first, *others = processors = os.sched_getaffinity(0)
    with contextlib.ExitStack() as stack:
        stack.callback(os.sched_setaffinity, 0, processors)
        os.sched_setaffinity(0, others or processors)
        started = stack.enter_context(store)
        os.sched_setaffinity(0, [first])
        yield started


@dataclass(frozen=True)
class FloodRow:
    """PUTs to one bucket at a multiple of the peak rate, while another bucket is timed."""

    description: str
    layout: Layout

    def measure(self, run: Run, result: Result) -> None:
        with on_own_processors(stores.cairn(self.layout)) as store:
            flood, other = self.prepare(store.gateways)
            peak, rate, figures = self.flood(run, flood, other)
            run.fire(result.name)
            result.add_requests(figures)
            errors = {text: count for text, count in flood.results.items() if text not in ("200", "503 SlowDown")}
            result.cells["errors"] = str(figures.errors.total() + sum(errors.values()))
            result.report(self.describe(run, flood, peak), is_met=not errors)
            text = f"{rate:.0f} successes/s, {rate / peak:.2f} of the peak (limit {PEAK_SHARE_MIN})"
            result.report(text, is_met=rate >= PEAK_SHARE_MIN * peak)
            is_met = not figures.errors and figures.longest_seconds <= OTHER_BUCKET_SECONDS
            result.report(f"other bucket: {figures} (limit {OTHER_BUCKET_SECONDS} s)", is_met=is_met)
            with Watch(store) as watch:
                judge_recovery(result, wait_for_recovery(watch, watch.samples[0].requested), watch.samples[-1])
            flood.verify()
            result.report(f"{len(flood.allowed):,} objects of the flood, none lost")
            read_back(result, [other])
            if not result.is_met:
                store.keep_logs()

    def measure_minio(self, run: Run, result: Result, binary: Path) -> None:
        with on_own_processors(stores.minio(binary, self.layout)) as store:
            flood, other = self.prepare(store.gateways)
            peak, rate, figures = self.flood(run, flood, other)
        result.add_requests(figures, "MinIO: ")
        errors = flood.results.total() - flood.results["200"] - flood.results["503 SlowDown"]
        result.cells["MinIO: errors"] = str(figures.errors.total() + errors)
        result.report(f"MinIO: {self.describe(run, flood, peak)}; {rate / peak:.2f} of the peak succeed")
        result.report(f"MinIO: other bucket: {figures}")

    @staticmethod
    def prepare(gateways: Callable[[str], Sequence[Gateway]]) -> tuple[Flood, History]:
        flooded, other = create_buckets(gateways, 2)
        return Flood(flooded.gateways, FLOOD_BYTES), other

    @staticmethod
    def flood(run: Run, flood: Flood, other: History) -> tuple[float, float, Figures]:
        """Returns the successes per second at the peak and in the flood, and the figures of the other bucket."""
        with SteadyLoad([other], run.seed, OTHER_BUCKET_RATE, OTHER_BUCKET_SIZES) as load:
            peak = max(flood.with_clients(clients, PEAK_SECONDS) for clients in PEAK_CLIENTS)
            start = time.monotonic()
            rate = flood.at_rate(FLOOD_FACTOR * peak, duration(run))
        return peak, rate, load.ended(start)

    @staticmethod
    def describe(run: Run, flood: Flood, peak: float) -> str:
        factor = flood.results.total() / duration(run) / peak
        results = ", ".join(f"{count:,} × {text}" for text, count in flood.results.most_common())
        return f"{factor:.1f} times the peak of {peak:.0f} PUT/s got {results}; longest {flood.longest_seconds:.1f} s"


@dataclass(frozen=True)
class FullLoadRow:
    """Clients without pauses on a store that is well."""

    description: str
    layout: Layout

    def measure(self, run: Run, result: Result) -> None:
        seconds = NAMED_FULL_LOAD_SECONDS if result.name in run.sick.rows else FULL_LOAD_SECONDS
        with stores.cairn(self.layout) as store:
            histories = create_buckets(store.gateways)
            with Watch(store) as watch, full_load(histories, run.seed):
                run.fire(result.name)
                time.sleep(max(run.scaled(seconds), ILLNESS_SECONDS_MIN))
            first = watch.samples[0].status
            names = [*(node["name"] for node in first["nodes"]), *(disk["disk"] for disk in first["disks"])]
            condemned = {kind for sample in watch.samples for kind in sample.naming([*names, str(store.directory)])}
            disks = (disk for sample in watch.samples for disk in sample.status.get("disks", []))
            condemned |= {f"a disk is {disk['condition']}" for disk in disks if disk["condition"] != "in"}
            text = (
                f"condemned in {len(watch.samples)} replies of the status: {', '.join(sorted(condemned)) or 'nothing'}"
            )
            result.report(text, is_met=not condemned)
            result.report(f"{elections(watch.samples)} elections", is_met=not elections(watch.samples))
            failed = sum(history.outcomes["refused"] + history.outcomes["unknown"] for history in histories)
            result.cells |= {"errors": str(failed), "false claims": str(len(condemned))}
            result.report(f"{failed} writes failed")
            read_back(result, histories)
            if not result.is_met:
                store.keep_logs()

    def measure_minio(self, run: Run, result: Result, binary: Path) -> None:
        """MinIO has no status that could be compared."""


@contextlib.contextmanager
def full_load(histories: Sequence[History], seed: int) -> Iterator[None]:
    with contextlib.ExitStack() as loads:
        for history in histories:
            clients = FULL_LOAD_CLIENTS_PER_BUCKET
            loads.enter_context(Load(history, seed, clients=clients, sizes=SIZES, pause_seconds=0, kept_share=0))
        yield


META, STORAGE, ALL_ROLES = ("meta",), ("storage",), ("meta", "storage", "gateway")
LEADER_ILLNESSES = {
    "meta-disk": ("the metadata disk hangs", Illness(META, hung_calls)),
    "meta-writes": ("writes to the metadata disk hang", Illness(META, hung_writes)),
    "no-way-in": ("nobody can connect to the machine", Illness(ALL_ROLES, no_way_in)),
    "no-way-out": ("the machine can connect to nobody", Illness(ALL_ROLES, no_way_out)),
    "frozen-meta": ("the metadata node is frozen", Illness(META, frozen_processes)),
    "frozen-machine": ("all processes of the machine are frozen", Illness(ALL_ROLES, frozen_processes)),
}
STORAGE_ILLNESSES = {
    "storage-disks": ("all storage disks of a machine hang", Illness(STORAGE, hung_calls)),
    "storage-writes": ("writes to all storage disks of a machine hang", Illness(STORAGE, hung_writes)),
    "one-disk": ("one storage disk hangs", Illness(STORAGE, hung_calls, is_of_one_disk=True)),
    "one-disk-writes": ("writes to one storage disk hang", Illness(STORAGE, hung_writes, is_of_one_disk=True)),
    "frozen-storage": ("a storage node is frozen", Illness(STORAGE, frozen_processes)),
}
# The disk has the copy of the metadata that leads the root group.
SERVER_ILLNESSES = {
    "disk": ("a disk with data and the leading metadata hangs", Illness(STORAGE, hung_calls)),
    "writes": ("writes to a disk with data and the leading metadata hang", Illness(STORAGE, hung_writes)),
    "meta-disk": ("the leading metadata disk hangs", Illness(META, hung_calls)),
    "meta-writes": ("writes to the leading metadata disk hang", Illness(META, hung_writes)),
}
ROWS: dict[str, IllRow | FloodRow | FullLoadRow] = {
    **{
        f"{name}-{leads}": IllRow(f"{text}; it leads {groups}", illness, META_SECONDS, leads)
        for name, (text, illness) in LEADER_ILLNESSES.items()
        for leads, groups in (("root", "the root group"), ("data", "only data groups"))
    },
    **{name: IllRow(text, illness, STORAGE_SECONDS) for name, (text, illness) in STORAGE_ILLNESSES.items()},
    **{
        f"server-{name}": IllRow(f"one server: {text}", illness, META_SECONDS, is_one_server=True)
        for name, (text, illness) in SERVER_ILLNESSES.items()
    },
    "server-other-disk": IllRow(
        "one server: another disk hangs", Illness(STORAGE, hung_calls), STORAGE_SECONDS, "data", is_one_server=True
    ),
    "flood": FloodRow("four times the peak load on one bucket", Layout()),
    "server-flood": FloodRow("one server: four times the peak load on one bucket", Layout(is_one_server=True)),
    "full-load": FullLoadRow("full load without an illness; an hour if selected by name", Layout()),
    "server-full-load": FullLoadRow("one server: the same full load", Layout(is_one_server=True)),
}
HEADINGS = ("longest", "errors", "p99 ill/off", "named", "false claims", "flaps", "recovery")
MINIO_HEADINGS = ("MinIO: longest", "MinIO: errors")


def select(patterns: Sequence[str]) -> list[str]:
    """Returns the rows that match patterns such as `meta-*`. Raises ValueError if a pattern matches none."""
    for pattern in patterns:
        if not fnmatch.filter(ROWS, pattern):
            raise ValueError(f"no row of `sick` matches {pattern}; see --help")
    return list(dict.fromkeys(name for pattern in patterns or ["*"] for name in fnmatch.filter(ROWS, pattern)))


def print_table(results: Sequence[Result], headings: Sequence[str]) -> None:
    lines = [["row", *headings, "goals"]]
    for result in results:
        cells = (result.cells.get(heading, "–") for heading in headings)
        lines.append([result.name, *cells, "met" if result.is_met else "MISSED"])
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    for line in lines:
        print(f"  {'  '.join(map(str.ljust, line, widths, strict=True))}".rstrip())


def sick(run: Run) -> None:
    """one part that hangs or is cut off in one direction, a flood, and full load"""
    if not can_mount():
        raise Unsupported("needs root access and loop devices")
    # No store reaches the network from which it is installed.
    bindfs()
    results = [Result(name, run) for name in select(run.sick.rows)]
    for result in results:
        row = ROWS[result.name]
        print(f"  {result.name}: {row.description}", flush=True)
        try:
            row.measure(run, result)
            if run.sick.minio:
                row.measure_minio(run, result, run.sick.minio)
        except Exception as error:  # noqa: BLE001 - the remaining rows still run
            print(traceback.format_exc())
            result.report(f"the row failed: {str(error).partition(chr(10))[0][:200]}", is_met=False)
        run.report(f"{result.name}: {', '.join(f'{heading} {cell}' for heading, cell in result.cells.items())}")
    print_table(results, HEADINGS + MINIO_HEADINGS if run.sick.minio else HEADINGS)
