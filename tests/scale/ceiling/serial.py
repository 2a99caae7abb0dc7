"""Parts with the sampler: the CPU time of the busiest serial task and lock, and the rates that those allow."""

import re
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import loads
import servers
from paths import BINARY

from .run import Run
from .sampler import COMPILER_FLAGS, Sample, Sampler, task_id_position

# Lowest ceiling of each load, in requests or MiB per second. Batches are largest with many clients, as at the ceiling.
GOALS = {"put-4k-clients": 50_000, "get-4k-clients": 200_000, "list": 1_000, "put-64m": 1_024, "get-64m-warm": 1_024}
# Names of the threads of pools, except tokio's. Every other thread counts as serial.
POOL_NAME = re.compile(r"cpu|disk-read|rocksdb:.*")
# Functions that accept or serve the connections of S3 clients. The roles speak HTTP/2 with each other.
CLIENT_CONNECTION = re.compile(r"hyper::proto::h1::|cairn_gateway::(listen|pipeline)::")
# Functions that only wrap a task, and so do not name it.
WRAPPER = re.compile(r"^<?&?(mut )?(core|std|alloc|tokio\w*|futures\w*|tracing\w*|cairn_runtime|F|T)(::| as )|^__rust")
# A pool writes the rows of applied commands, but in the order of the log.
ROW_WRITER = re.compile(r"cairn_meta::state::tables::Tables::write")
ALLOCATOR = re.compile(r"^(_?mi_|operator )")
OWN_FUNCTION = re.compile(r"cairn_(?!runtime)")


@dataclass(frozen=True)
class Consumer:
    """One task, thread or lock, with the samples in which it ran or was held."""

    name: str
    samples: list[Sample]

    @property
    def cpu_seconds(self) -> float:
        return sum(sample.cpu_seconds for sample in self.samples)


def one_server(run: Run) -> None:
    measure(run, "One server", lambda variables: servers.cairn_serve(BINARY, **variables))


def cluster(run: Run) -> None:
    measure(run, "A cluster with TLS", lambda variables: servers.cairn_cluster(BINARY, tls=True, **variables))


def measure(run: Run, title: str, starter: Callable[[dict[str, str]], servers.Starter]) -> None:
    sampler = Sampler(run.compile("sampler", *COMPILER_FLAGS), BINARY)
    print(f"{title + ': the busiest serial task and lock':<53}{'ceiling':>15}{'samples':>10}")
    with run.start(starter(sampler.environment)) as server:
        # This load warms the server up, and has enough kinds of tasks to show where their ids are.
        with sampler.sampling(server.pids):
            result = run.load(server, "put-4k", seconds=1)
        id_position = task_id_position(sampler.samples(result.start, result.end))
        for workload in run.options.work:
            plain = run.load(server, workload)
            with sampler.sampling(server.pids) as thread_names:
                result = run.load(server, workload)
            samples = sampler.samples(result.start, result.end)
            rate_unit, cost_unit = loads.units(result.workload)
            plain_cost = plain.cost(plain.server_cpu_seconds)
            sampled_cost = result.cost(sum(sample.cpu_seconds for sample in samples))
            print(
                f"  {workload}: {plain.rate:,.0f} {rate_unit}",
                f"for {plain_cost:,.2f} {cost_unit} of CPU time without the sampler;",
                f"the samples add up to {sampled_cost:,.2f} ({sampled_cost / plain_cost - 1:+.0%})",
            )
            tasks = serial_tasks(samples, id_position, thread_names, result.end - result.start) + row_writers(samples)
            print_busiest(run, "task", tasks, result, GOALS[workload])
            print_busiest(run, "lock", locks(samples), result, GOALS[workload])
    print("  Locks that are not seen: async locks, those inside Rust libraries, the allocator and the kernel.")


def serial_tasks(
    samples: list[Sample], id_position: int, thread_names: dict[int, str], seconds: float
) -> list[Consumer]:
    """Returns the threads outside of pools, and the lasting tasks that do not belong to one client."""
    by_thread: dict[int, list[Sample]] = defaultdict(list)
    by_task: dict[tuple[int, int], list[Sample]] = defaultdict(list)
    for sample in samples:
        by_thread[sample.thread].append(sample)
        by_task[sample.process, sample.context[id_position]].append(sample)
    threads = [
        Consumer(f"thread {thread_names[thread]}", own)
        for thread, own in by_thread.items()
        if not POOL_NAME.fullmatch(thread_names[thread])
        # Only the threads of tokio's pools have the id of a task.
        and not any(sample.context[id_position] for sample in own)
    ]
    tasks = [
        Consumer(task_name(own), own)
        for own in by_task.values()
        if own[-1].time - own[0].time > seconds / 2 and is_async_task(own) and not serves_clients(own)
    ]
    return threads + tasks


def row_writers(samples: list[Sample]) -> list[Consumer]:
    """Returns the writes of rows of each metadata node. On one server, those of its replicas cannot be told apart."""
    by_process: dict[int, list[Sample]] = defaultdict(list)
    for sample in samples:
        if any(map(ROW_WRITER.search, sample.functions)):
            by_process[sample.process].append(sample)
    return [Consumer("writes of applied rows", own) for pid, own in by_process.items() if process_name(pid) != "server"]


def locks(samples: list[Sample]) -> list[Consumer]:
    by_lock: dict[tuple[int, str, str], list[Sample]] = defaultdict(list)
    for sample in samples:
        for address, name in sample.locks.items():
            by_lock[sample.process, address, name].append(sample)
    return [Consumer(lock_name(name, own), own) for (_, _, name), own in by_lock.items()]


def serves_clients(samples: list[Sample]) -> bool:
    return sum(any(map(CLIENT_CONNECTION.search, sample.functions)) for sample in samples) > len(samples) / 2


def is_async_task(samples: list[Sample]) -> bool:
    """The scheduler of each thread has an id too, but is seldom sampled inside the function that polls a task."""
    return sum(sample.task_depth() is not None for sample in samples) > 0.9 * len(samples)


def task_name(samples: list[Sample]) -> str:
    """Returns the usual outermost function of a task, and the usual outermost one of Cairn if that is another."""
    outermost: Counter[str] = Counter()
    own: Counter[str] = Counter()
    for sample in samples:
        functions = [function for function in sample.functions[sample.task_depth() :] if not WRAPPER.search(function)]
        outermost.update(functions[:1])
        own.update([function for function in functions if OWN_FUNCTION.search(function)][:1])
    names = (name for counts in (outermost, own) for name, _ in counts.most_common(1))
    return " → ".join(dict.fromkeys(map(shortened, names)))


def lock_name(type_name: str, samples: list[Sample]) -> str:
    name = re.sub(r"\b(std|core|alloc)::(\w+::)*", "", type_name)
    if "::" in name:
        return name
    # The type of the lock does not show its owner.
    callers: Counter[str] = Counter()
    for sample in samples:
        functions = [function for function in sample.functions if not WRAPPER.search(function)]
        callers.update([function for function in functions if not ALLOCATOR.search(function)][-1:])
    return " in ".join([name, *(shortened(function) for function, _ in callers.most_common(1))])


def shortened(function: str) -> str:
    """Removes closures, type parameters and the name of a trait."""
    name = re.sub(r"^<(.*) as .*>(::\w+)", r"\1\2", function)
    return re.sub(r"::\{\{closure\}\}|<.*>", "", name)


def print_busiest(run: Run, kind: str, consumers: list[Consumer], result: loads.Measurement, goal: int) -> None:
    rate_unit, cost_unit = loads.units(result.workload)
    busiest = sorted(consumers, key=lambda consumer: -consumer.cpu_seconds)[: run.options.top]
    if not busiest:
        print(f"    {kind}  in no sample")
    for consumer in busiest:
        # The rate at which the consumer would be busy all the time.
        ceiling = result.rate * (result.end - result.start) / consumer.cpu_seconds
        verdict = run.verdict(f"{goal:,}", is_met=ceiling >= goal) if consumer is busiest[0] else ""
        print(
            f"    {kind}{result.cost(consumer.cpu_seconds):>10,.3f} {cost_unit:<5}  {verdict:<24}",
            f"{ceiling:>13,.0f} {rate_unit:<5}{len(consumer.samples):>8,}",
            f" {process_name(consumer.samples[0].process)}: {consumer.name}",
        )
        print_functions(consumer, run.options.functions)


def print_functions(consumer: Consumer, count: int) -> None:
    """Prints the functions that take the most time with all that they call, but for those that nearly always run."""
    seconds: Counter[str] = Counter()
    for sample in consumer.samples if count else []:
        seconds.update(dict.fromkeys(sample.functions, sample.cpu_seconds))
    total = consumer.cpu_seconds
    shown = [(name, time) for name, time in seconds.most_common() if time < 0.95 * total and not WRAPPER.search(name)]
    for name, time in shown[:count]:
        print(f"{time / total:>18.0%}  {shortened(name)}")


def process_name(pid: int) -> str:
    """Returns the name of a cluster's process, which is that of its configuration file, or else `server`."""
    arguments = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
    return next((Path(argument).stem for argument in arguments if argument.endswith(".toml")), "server")
