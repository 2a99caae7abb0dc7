"""Loss of the majority of the metadata nodes."""

import subprocess
import time

from cluster import Cluster, Shape
from history import History, Load, in_parallel
from paths import BINARY
from s3 import KIB
from scenario import Run, check_all

# An object of up to 1 MiB is stored as 2+2, and acknowledged with three shards.
WRITE_QUORUM = 3
# Every object that is larger than 128 KiB moves to the pool of STANDARD_IA.
TRANSITION = (
    "<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status><Transition><Days>30</Days>"
    "<StorageClass>STANDARD_IA</StorageClass></Transition></Rule></LifecycleConfiguration>"
)
# Shards that nothing holds are gone within a second.
QUICK_REMOVAL = {"workers.reclaim_interval_ms": 100, "storage.read_grace_ms": 0}


def restore_metadata(cluster: Cluster, source: str) -> subprocess.CompletedProcess[str]:
    command = [BINARY, "admin", "restore-metadata", "--config", cluster.process("meta-1")["config"], source]
    return subprocess.run(command, capture_output=True, text=True, check=False, env=cluster.environment())


def restore(run: Run, cluster: Cluster, destroyed: list[str], source: str) -> None:
    """Checks that a running cluster is not restored, and then stops and rebuilds it."""
    cluster.kill(["meta-1"])
    assert restore_metadata(cluster, source).returncode == 1, "a cluster that is alive was not refused"
    cluster.kill(cluster.names())
    rebuild(run, cluster, destroyed, source)


def rebuild(run: Run, cluster: Cluster, destroyed: list[str], source: str) -> None:
    """Destroys metadata nodes of a stopped cluster, and restores it on meta-1 as docs/operate/emergencies.md says."""
    for name in destroyed:
        cluster.disks[name][0].replace()
    run.fire("destroy-metadata", " ".join(destroyed))
    if source == "--from-disks":
        cluster.start(cluster.names("storage"))
    restored = restore_metadata(cluster, source)
    assert restored.returncode == 0, restored.stderr
    cluster.start(cluster.names())
    cluster.wait_until_ready(cluster.names())
    cluster.admin("promote")


def work(run: Run, history: History) -> None:
    with Load(history, run.seed) as load:
        load.wait_for_writes(run.scaled(1000))


def restore_from_replica(run: Run) -> None:
    """metadata majority destroyed, restored from one replica"""
    with run.cluster(Shape()) as (cluster, history):
        work(run, history)
        cluster.wait_until_whole()
        restore(run, cluster, ["meta-2", "meta-3"], "--from-replica")
        history.store(10, 300 * KIB)
        check_all(cluster, history)


def restore_from_backup(run: Run) -> None:
    """all metadata destroyed, restored from a backup"""
    with run.cluster(Shape(settings={"backup.interval": "1h"})) as (cluster, history):
        work(run, history)
        cluster.admin("backup", "now", "--wait")
        unshipped = history.store(20, 300 * KIB)
        restore(run, cluster, cluster.names("meta"), "--from-disks")
        # These writes may be lost, but only as a whole, and fsck has to find their shards.
        history.allow_loss(unshipped)
        lost = sum(response.status == 404 for response in in_parallel(history.read, unshipped))
        orphans = cluster.admin("fsck", exit_codes=(0, 2))["unreferenced_shards"]
        text = f"{lost} of {len(unshipped)} writes after the last segment are lost, fsck lists {orphans} shards without a version"
        run.report(text, is_met=orphans >= lost * WRITE_QUORUM)
        history.store(10, 300 * KIB)
        check_all(cluster, history)


def restore_from_disks(run: Run) -> None:
    """all metadata and two storage nodes destroyed under load, with no backup configured"""
    with run.cluster(Shape()) as (cluster, history):
        deadline = time.monotonic() + run.scaled(100) + run.chance.uniform(10, 20)
        written = []
        while time.monotonic() < deadline:
            keys = history.store(8, 4 * KIB) + history.store(2, 100 * KIB)
            written += [(time.monotonic(), key) for key in keys]
            time.sleep(0.2)
        ended = time.monotonic()
        cluster.kill(cluster.names())
        destroyed = run.chance.sample(cluster.names("storage"), 2)
        for name in [*cluster.names("meta"), *destroyed]:
            cluster.disks[name][0].replace()
        run.fire("destroy-metadata", " ".join(destroyed))
        cluster.spared.update(destroyed)
        cluster.start(cluster.names("storage"))
        restored = restore_metadata(cluster, "--from-disks")
        assert restored.returncode == 0, restored.stderr
        cluster.start([*cluster.names("meta"), *cluster.names("gateway")])
        cluster.wait_until_ready(cluster.names())
        # Any write may be lost as far as the history is concerned; its age is judged below.
        history.allow_loss(key for _, key in written)
        history.verify()
        lost = [ended - at for at, key in written if key.newest_seen == 0]
        age = max(lost, default=0)
        run.report(f"{len(lost)} objects lost, the oldest written {age:.1f} s before (limit 60)", is_met=age <= 60)


def backup_cost(run: Run) -> None:
    """PUTs of 4 KiB with and without the backup on the disks"""
    with run.cluster(Shape()) as on, run.cluster(Shape(settings={"backup.on_disks": "false"})) as off:
        sides = [on, off]
        used = [-cluster.cpu_seconds() for cluster, _ in sides]
        # The clusters take turns, so that other work on the machine affects both alike.
        for number in range(2 * run.scaled(40)):
            sides[(number + 1) // 2 % 2][1].store(1000, 4 * KIB)
        used = [before + cluster.cpu_seconds() for before, (cluster, _) in zip(used, sides, strict=True)]
        shipped = on[0].metric(on[0].names("meta"), "cairn_backup_written_bytes_total")
        assert shipped > (run.scaled(40) - 2) * 1000 * 4 * KIB, "the backup did not keep up"
        run.fire("write")
        ratio = used[0] / used[1]
        text = f"all processes take {ratio:.3f} × the CPU time (limit 1.05 at full scale)"
        run.report(text, is_met=ratio <= 1.05 or run.scale < 1)


def restores_during_work(run: Run) -> None:
    """restores at 50 random moments during conversion, transitions, drains and deletions"""
    settings = {"backup.interval": "1h", "lifecycle.day": "100ms", "meta.data_groups": 2, **QUICK_REMOVAL}
    with run.cluster(Shape(nodes=7, settings=settings)) as (cluster, history):
        cluster.gateways()[0].configure("lifecycle", TRANSITION)
        untouched, reads, lost = history.store(20, 200 * KIB), 0, set()
        run.expect("converted", "transitioned", "moved")
        for number in range(run.scaled(50)):
            cluster.admin("promote")
            cluster.admin("collector", "on")
            cluster.admin("storage-class", "set", "STANDARD_IA", "--yes", "--profile", ("2+1", "2+2")[number % 2])
            untouched += history.store(3, 200 * KIB)
            deleted = history.store(3, 200 * KIB)
            cluster.admin("backup", "now", "--wait", exit_codes=(0, 2))
            drained = run.chance.choice(cluster.names("storage"))
            in_parallel(lambda key: history.write(key, None), deleted)
            relocate_for_a_while(run, cluster, drained)
            cluster.kill(cluster.names())
            rebuild(run, cluster, cluster.names("meta"), "--from-disks")
            # A deletion after the restored time has to be repeated.
            in_parallel(lambda key: history.write(key, None), deleted)
            responses = in_parallel(history.read, untouched)
            lost |= {key.name for key, read in zip(untouched, responses, strict=True) if read.status != 200}
            reads += len(responses)
            cluster.admin("node", "drain", drained, "--cancel")
        run.report(f"{len(lost)} of {len(untouched)} untouched objects lost in {reads:,} reads", is_met=not lost)
        check_all(cluster, history)


def relocate_for_a_while(run: Run, cluster: Cluster, drained: str) -> None:
    """Starts a conversion and a drain, and returns at a random moment. Counts the kinds of work that took place."""

    def progress() -> dict[str, float]:
        nodes = cluster.names("meta")
        return {
            "converted": cluster.metric(nodes, "cairn_converted_bytes_total"),
            "transitioned": cluster.metric(nodes, "cairn_transitioned_bytes_total"),
            "moved": sum(cluster.log(name).read_text().count("opened a move") for name in nodes),
        }

    before = progress()
    cluster.admin("convert", "--all")
    time.sleep(run.chance.uniform(0, 6))
    cluster.admin("node", "drain", drained, "--yes")
    time.sleep(run.chance.uniform(0, 8))
    run.fired.update(kind for kind, count in progress().items() if count > before[kind])
