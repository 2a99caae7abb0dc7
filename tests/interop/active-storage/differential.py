"""Compares the reductions of a 4+2 cluster with NumPy, also while nodes are dead and cells are damaged.

tests/cluster/tests/active_storage.rs starts the cluster and runs this script. The cluster must not encrypt by
default, because the script encrypts half of the arrays.
"""

import argparse
import itertools
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

import numpy as np
import oracle
from arrays import DTYPES, Array, Kind, contents_of, draw_array, pick
from cases import OPERATIONS, Case, draw_case, whole
from cells import Cell, stored_cells
from local_cluster import LocalCluster
from numpy.random import Generator
from store import Cost, Refused, Store
from waiting import wait_until

DATA_SHARDS, PARITY_SHARDS = 4, 2
FRAME_LEN = 64 << 10
TIMEOUT_SECONDS = 60
CLIENTS = 4
ENCODINGS = [pair for pair in itertools.product((None, "gzip", "zlib", "blosc2"), (False, True)) if any(pair)]
DEGRADED_READS = "cairn_engine_degraded_reads_total"


def tiny_cell_kinds(rng: Generator) -> dict[str, Kind]:
    """Returns arrays of up to 40 stripes of 64-byte cells: all contents of all types, and all encodings."""
    kinds = {}
    for dtype in DTYPES:
        for contents, copy in itertools.product(contents_of(dtype), range(2)):
            kinds[f"{dtype}-{contents}-{copy}"] = Kind(dtype, contents, int(rng.integers(1000, 10_000)))
    return kinds | encoded_kinds(rng, 6000)


def ordinary_cell_kinds(rng: Generator) -> dict[str, Kind]:
    """Returns inline arrays, arrays of several frames, one of two stripes, and one of two parts."""
    kinds = {}
    for dtype in DTYPES:
        kinds[f"inline-{dtype}"] = Kind(dtype, pick(rng, contents_of(dtype)), pick(rng, (8, 100, 10_000)))
        kinds[f"frames-{dtype}"] = Kind(dtype, pick(rng, contents_of(dtype)), 700_000)
    kinds["inline-zlib"] = Kind("float32", "wide", 10_000, "zlib", is_shuffled=True)
    # A shape has at least half of the length given here.
    kinds["stripes"] = Kind("float64", "wide", 9 << 20)
    kinds["parts"] = Kind("int64", "wide", 11 << 20)
    return kinds | encoded_kinds(rng, 400_000)


def encoded_kinds(rng: Generator, len_bytes: int) -> dict[str, Kind]:
    kinds = {}
    for compression, is_shuffled in ENCODINGS:
        dtype = pick(rng, DTYPES)
        key = f"{compression or 'raw'}{'-shuffled' if is_shuffled else ''}"
        kinds[key] = Kind(dtype, pick(rng, contents_of(dtype)), len_bytes, compression, is_shuffled)
    return kinds


class Comparison:
    """Arrays in a cluster, and the checks on them."""

    def __init__(self, cluster: LocalCluster, seed: int, has_tiny_cells: bool) -> None:
        self.cluster, self.rng = cluster, np.random.default_rng(seed)
        assert cluster.description()["tls"], "storage nodes must fetch cells from each other with TLS"
        self.store = Store(cluster.endpoints[0], cluster.access_key, cluster.secret_key)
        kinds = tiny_cell_kinds(self.rng) if has_tiny_cells else ordinary_cell_kinds(self.rng)
        self.arrays = [draw_array(self.rng, key, kind) for key, kind in kinds.items()]
        # Length of an array that has cells on all data shards, and is neither inline nor narrow.
        self.probe_len = 8000 if has_tiny_cells else 3 << 20
        # Arrays whose cost is checked.
        self.plain_probe = draw_array(self.rng, "probe", Kind("int64", "wide", self.probe_len))
        self.encoded_probe = draw_array(self.rng, "probe-zlib", Kind("int64", "wide", self.probe_len, "zlib"))
        self.encrypted_probe = draw_array(self.rng, "probe-encrypted", Kind("int64", "wide", self.probe_len))
        self.probes = [self.plain_probe, self.encoded_probe, self.encrypted_probe]
        self.encrypted_keys = {self.encrypted_probe.key, *self.rng.permutation(list(kinds))[::2]}
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(self.upload, self.arrays + self.probes))

    def upload(self, array: Array) -> None:
        options = {"ServerSideEncryption": "AES256"} if array.key in self.encrypted_keys else {}
        (self.store.put_in_parts if array.key == "parts" else self.store.put)(array.key, array.body, **options)

    def compare(self, case: Case) -> Cost:
        try:
            result, cost = self.store.reduce(case)
            oracle.check(case, result)
        except (AssertionError, Refused) as error:
            raise AssertionError(f"{case}\n{error}") from None
        if case.operation == "count" and case.array.is_plain and "missing" not in case.fields:
            assert cost == Cost(0, 0, 0), f"{case}\nreads data: {cost}"
        return cost

    def compare_all(self, rounds: int) -> None:
        """Compares each operation on each array `rounds` times, and the sum of each whole array."""
        combinations = itertools.product(range(rounds), self.arrays, OPERATIONS)
        cases = [draw_case(self.rng, array, operation) for _, array, operation in combinations]
        cases += [whole(array, "sum") for array in self.arrays]
        with ThreadPoolExecutor(CLIENTS) as pool:
            costs = list(pool.map(self.compare, cases))
        pushed_down = sum(cost.pushed_down > 0 for cost in costs)
        print(f"  {len(cases)} requests agree with NumPy, {pushed_down} with work on storage nodes")
        assert pushed_down > 0

    def wait_for_push_down(self, array: Array) -> Cost:
        """Repeats a sum until all of it is pushed down: the gateway takes over from nodes that are late or new."""
        costs = []

        def is_pushed_down() -> bool:
            costs.append(self.compare(whole(array, "sum")))
            return costs[-1].pushed_down == array.fields["size"]

        wait_until(is_pushed_down, f"all of {array.key} is pushed down", timeout_seconds=TIMEOUT_SECONDS)
        return costs[-1]

    def assert_rebuilt(self, array: Array) -> Cost:
        before = self.metric("gateway", DEGRADED_READS)
        cost = self.compare(whole(array, "sum"))
        assert cost.pushed_down < array.fields["size"], f"{array.key} is pushed down despite lost cells: {cost}"
        assert self.metric("gateway", DEGRADED_READS) > before, f"no cell of {array.key} is rebuilt"
        return cost

    def check_healthy(self, rounds: int) -> None:
        self.compare_all(rounds)
        size = self.plain_probe.fields["size"]
        cost = self.wait_for_push_down(self.plain_probe)
        # With 64-byte cells, the fragments of straddling elements are a large share of the array.
        assert cost.read >= size and cost.moved < size / (100 if size > FRAME_LEN else 2), f"{size} bytes: {cost}"

        # A node fetches one frame for a package that continues in the next cell.
        cost = self.wait_for_push_down(self.encrypted_probe)
        assert cost.moved < (DATA_SHARDS - 1) * FRAME_LEN + self.probe_len / 100, cost

        # The decoding node has its own cells, and fetches the others from its peers.
        size = self.encoded_probe.fields["size"]
        cost = self.wait_for_push_down(self.encoded_probe)
        assert cost.read >= size and size / 2 < cost.moved < size, f"{size} bytes: {cost}"

        for array in self.arrays:
            if array.key.startswith("inline"):
                assert self.compare(whole(array, "max")).pushed_down == 0
        self.assert_count_reads_nothing()

    def assert_count_reads_nothing(self) -> None:
        """Checks the header against the counters of the disks."""

        def is_free() -> bool:
            before = self.metric("storage", "cairn_disk_read_bytes_total")
            assert before > 0
            self.compare(whole(self.plain_probe, "count"))
            return self.metric("storage", "cairn_disk_read_bytes_total") == before

        # Hedged reads of earlier requests may still be running.
        wait_until(is_free, "a count reads nothing", timeout_seconds=TIMEOUT_SECONDS)

    def check_dead_nodes(self, rounds: int) -> None:
        # Of all nodes, only those with parity can die without any effect on the probe.
        cells = self.upload_and_locate(self.plain_probe)
        first = self.node_of(pick(self.rng, [cell for cell in cells if cell.shard < DATA_SHARDS]))
        second = pick(self.rng, [node["name"] for node in self.cluster.processes("storage") if node["name"] != first])
        self.cluster.script("kill", first, second)
        assert self.assert_rebuilt(self.plain_probe).pushed_down > 0, "the other nodes do no work"
        self.compare(whole(self.encrypted_probe, "sum"))
        self.compare_all(rounds)
        self.cluster.script("start", first, second)
        self.wait_for_push_down(self.plain_probe)

    def check_damaged_cells(self, rounds: int) -> None:
        """Damages up to two cells of most stripes, and one data cell in each stripe of the probe."""
        probe_cells = self.upload_and_locate(self.plain_probe)
        stripes = defaultdict(list)
        for cell in stored_cells(self.cluster):
            if cell.blob != probe_cells[0].blob:
                stripes[cell.blob, cell.stripe].append(cell)
        for cells in stripes.values():
            # A write may have left out a late shard. A narrow blob has two data shards, and at most four in all.
            spare = max(0, len(cells) - (DATA_SHARDS if len(cells) > DATA_SHARDS else 2))
            self.damage([cells[at] for at in self.rng.permutation(len(cells))[: pick(self.rng, (0, 1, spare))]])
        self.damage([cell for cell in probe_cells if cell.shard == 1])
        assert self.assert_rebuilt(self.plain_probe).pushed_down > 0, "the intact cells are not pushed down"
        self.compare_all(rounds)
        assert self.metric("storage", "cairn_disk_damaged_cells_total") > 0

    def check_too_many_damaged_cells(self) -> None:
        for array in self.probes:
            cells = self.upload_and_locate(array)
            stripe = max(cell.stripe for cell in cells) // 2
            self.damage([cell for cell in cells if cell.stripe == stripe and 1 <= cell.shard <= PARITY_SHARDS + 1])
        self.assert_unavailable()

    def check_too_many_dead_nodes(self) -> None:
        for array in self.probes:
            self.upload_and_locate(array)
        nodes = self.rng.permutation([node["name"] for node in self.cluster.processes("storage")])
        self.cluster.script("kill", *nodes[: PARITY_SHARDS + 1])
        self.assert_unavailable()

    def assert_unavailable(self) -> None:
        def status(case: Case) -> int:
            try:
                self.store.reduce(case)
            except Refused as error:
                return error.status
            return 200

        cases = [whole(array, operation) for array in self.probes for operation in ("sum", "min", "select")]
        # All at once, because each request waits for dead nodes.
        with ThreadPoolExecutor(len(cases)) as pool:
            statuses = list(pool.map(status, cases))
        assert statuses == [503] * len(cases), statuses
        self.compare(whole(self.plain_probe, "count"))

    def check_overwritten(self) -> None:
        """Sums an object while it is replaced by versions of other lengths and contents."""
        count = self.probe_len // 8
        versions = [self.rng.integers(1 << 40, size=count + number, dtype=np.int64) for number in range(4)]
        allowed = {(int(version.sum()), len(version)) for version in versions}
        case = whole(Array("overwritten", b"", versions[0], {"dtype": "int64"}), "sum")
        is_done = threading.Event()

        def overwrite() -> None:
            for version in itertools.takewhile(lambda _: not is_done.is_set(), itertools.cycle(versions)):
                self.store.put("overwritten", version.astype("<i8").tobytes())

        seen = []

        def has_changed_often() -> bool:
            result, _ = self.store.reduce(case)
            seen.append((int(result.values[0]), int(result.counts[0])))
            assert seen[-1] in allowed, f"sum and count {seen[-1]} belong to no version"
            return sum(before != after for before, after in itertools.pairwise(seen)) >= 12

        self.store.put("overwritten", versions[0].astype("<i8").tobytes())
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(overwrite)
            try:
                wait_until(has_changed_often, "the sum changes", timeout_seconds=TIMEOUT_SECONDS, interval_seconds=0)
            finally:
                is_done.set()
                writer.result()

    def upload_and_locate(self, array: Array) -> list[Cell]:
        """Writes an array again, until it has a shard on each node. Returns its cells."""

        def complete_cells() -> list[Cell]:
            known = {cell.blob for cell in stored_cells(self.cluster)}
            self.upload(array)
            cells = [cell for cell in stored_cells(self.cluster) if cell.blob not in known]
            stripes, nodes = {cell.stripe for cell in cells}, {self.node_of(cell) for cell in cells}
            is_complete = len(nodes) == DATA_SHARDS + PARITY_SHARDS and len(cells) == len(stripes) * len(nodes)
            return cells if is_complete else []

        return wait_until(complete_cells, f"{array.key} is on all nodes", timeout_seconds=TIMEOUT_SECONDS)

    def metric(self, role: str, name: str) -> float:
        return self.cluster.metric(self.cluster.running(role), name)

    def node_of(self, cell: Cell) -> str:
        return cell.segment.relative_to(self.cluster.directory).parts[0]

    def damage(self, cells: list[Cell]) -> None:
        """Damages the second frame of each cell, or its only one. Frames are verified and rebuilt one by one."""
        for cell in cells:
            start = FRAME_LEN if cell.length > FRAME_LEN else 0
            cell.damage(int(self.rng.integers(start, min(start + FRAME_LEN, cell.length))))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cluster", type=Path, help="directory of a new cluster of deploy/local/cluster")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--tiny-cells", action="store_true", help="the cluster has 64-byte cells and no inline objects")
    parser.add_argument("--rounds", type=int, default=1, help="requests per array, operation and state of the cluster")
    arguments = parser.parse_args()
    comparison = Comparison(LocalCluster(arguments.cluster.resolve()), arguments.seed, arguments.tiny_cells)
    steps: dict[str, Callable[[], None]] = {
        "healthy": lambda: comparison.check_healthy(arguments.rounds * (2 if arguments.tiny_cells else 1)),
        "two dead nodes": lambda: comparison.check_dead_nodes(arguments.rounds),
        "damaged cells": lambda: comparison.check_damaged_cells(arguments.rounds),
        "overwritten": comparison.check_overwritten,
        "three damaged cells in a stripe": comparison.check_too_many_damaged_cells,
    }
    # Only once, because the gateway waits ten seconds for the nodes.
    if arguments.tiny_cells:
        steps["three dead nodes"] = comparison.check_too_many_dead_nodes
    for name, step in steps.items():
        print(name, flush=True)
        started = time.monotonic()
        step()
        print(f"  passed in {time.monotonic() - started:.1f} s", flush=True)


if __name__ == "__main__":
    main()
