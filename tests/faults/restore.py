"""Loss of the majority of the metadata nodes."""

import subprocess
import tempfile

from cluster import Cluster, Shape
from history import History, Load, in_parallel
from paths import BINARY
from s3 import KIB
from scenario import Run, check_all

WRITE_QUORUM = 5


def restore(run: Run, cluster: Cluster, destroyed: list[str], source: str) -> None:
    """Destroys metadata nodes, and restores the cluster on meta-1 as docs/operate/backup.md says."""
    config = cluster.processes["meta-1"]["config"]
    command = [BINARY, "admin", "restore-metadata", "--config", config, source]
    cluster.kill(["meta-1"])
    refused = subprocess.run(command, capture_output=True, check=False, env=cluster.environment())
    assert refused.returncode == 1, "a cluster that is alive was not refused"
    cluster.kill(cluster.names())
    for name in destroyed:
        cluster.disks[name][0].replace()
    run.fire("destroy-metadata", " ".join(destroyed))
    restored = subprocess.run(command, capture_output=True, text=True, check=False, env=cluster.environment())
    assert restored.returncode == 0, restored.stderr
    cluster.start(cluster.names())
    cluster.wait_until_ready(cluster.names())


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
    with (
        tempfile.TemporaryDirectory(prefix="cairn-backup-") as backup,
        run.cluster(Shape(settings={"backup.url": backup, "backup.interval": "1h"})) as (cluster, history),
    ):
        work(run, history)
        cluster.admin("backup", "now", "--wait")
        unshipped = history.store(20, 300 * KIB)
        restore(run, cluster, cluster.names("meta"), "--from-backup")
        # These writes may be lost, but only as a whole, and fsck has to find their shards.
        for key in unshipped:
            key.newest_seen = 0
        lost = sum(response.status == 404 for response in in_parallel(history.read, unshipped))
        orphans = cluster.admin("fsck", exit_codes=(0, 2))["unreferenced_shards"]
        text = f"{lost} of {len(unshipped)} writes after the last segment are lost, fsck lists {orphans} shards without a version"
        run.report(text, is_met=orphans >= lost * WRITE_QUORUM)
        history.store(10, 300 * KIB)
        check_all(cluster, history)
