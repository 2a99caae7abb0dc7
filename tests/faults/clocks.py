"""Steps of the system clocks."""

import time

from cluster import Shape
from history import Load
from s3 import KIB
from scenario import Run, check_all
from wrong_clock import WrongClock

HOUR = 3600
TEN_YEARS = 10 * 365 * 24 * HOUR
# Long enough for an election after the processes have noticed a step.
STEP_SECONDS = 4
RULES = (
    "<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter/><Expiration><Days>2</Days></Expiration>"
    "<NoncurrentVersionExpiration><NoncurrentDays>2</NoncurrentDays></NoncurrentVersionExpiration></Rule>"
    "</LifecycleConfiguration>"
)
LOCK = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
    "<Mode>COMPLIANCE</Mode><Days>2</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)


def clock_steps(run: Run) -> None:
    """100 steps of up to ten years in the clocks of any nodes, with rules and locks"""
    with run.cluster(Shape(settings={"workers.collect_interval_ms": 5000})) as (cluster, history):
        clocks = {name: WrongClock(cluster.directory / f"{name}.offset") for name in cluster.names()}
        cluster.variables = {name: clock.variables() for name, clock in clocks.items()}
        cluster.kill(cluster.names())
        cluster.start(cluster.names())
        cluster.wait_until_ready(cluster.names())
        gateway = cluster.gateways()[0]
        gateway.enable_versioning()
        gateway.configure("object-lock", LOCK)
        gateway.configure("lifecycle", RULES)
        history.store(20, 300 * KIB)
        first = {(key, version) for key, version, *_ in gateway.versions()}

        def is_deleted(key: str, version: str) -> bool:
            return gateway.request("DELETE", key, query=f"?versionId={version}").status == 204

        void, metadata = 0, cluster.names("meta")
        with Load(history, run.seed) as load:
            for fault in run.schedule(["step-any", "step-most-meta", "step-all-meta", "correct"], run.scaled(133)):
                names = {
                    "step-any": run.chance.sample(cluster.names(), run.chance.randint(1, len(clocks))),
                    "step-most-meta": run.chance.sample(metadata, 2),
                    "step-all-meta": metadata,
                    "correct": cluster.names(),
                }[fault]
                size = int(HOUR * (TEN_YEARS / HOUR) ** run.chance.random() ** 0.5)
                offset = 0 if fault == "correct" else run.chance.choice((size, size, -size))
                for name in names:
                    clocks[name].set(offset)
                run.fire(fault, f"{offset / HOUR / 24:+.1f} days: {' '.join(sorted(names))}")
                time.sleep(STEP_SECONDS)
                void += is_deleted(*run.chance.choice(sorted(first)))
            for clock in clocks.values():
                clock.set(0)
            load.wait_for_writes(100)
        cluster.wait_until_healthy()
        history.store(20, 300 * KIB)
        versions = {(key, version): etag for key, version, _, etag in gateway.versions()}
        void += sum(is_deleted(*version) for version, etag in versions.items() if etag)
        run.report(f"{void} locks void", is_met=not void)
        lost = len(first - versions.keys())
        run.report(f"{lost} of the first {len(first)} versions deleted", is_met=not lost)
        check_all(cluster, history)
