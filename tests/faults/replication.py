"""Replication to a second cluster that is away for a long time."""

import time

from cluster import Cluster, Shape
from crashes import disturb_process
from history import Load
from s3 import BUCKET, KIB, MIB
from scenario import Run
from waiting import wait_until

AWAY_SECONDS = 600
# All versions stay, so most of them are small.
SIZES = (*[KIB, 4 * KIB, 40 * KIB] * 10, MIB)
RULES = f"""<ReplicationConfiguration><Role>arn:aws:iam::000000000000:role/replication</Role><Rule>
<ID>all</ID><Status>Enabled</Status><Priority>1</Priority><Filter/>
<DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>
<Destination><Bucket>arn:aws:s3:::second/{BUCKET}</Bucket></Destination></Rule></ReplicationConfiguration>"""


def shape_with_remote(second: Cluster) -> Shape:
    secret = second.directory / "secret"
    secret.write_text(second.secret_key)
    remote = {
        "endpoint": f"http://{second.gateways()[0].address}",
        "access_key": second.access_key,
        "secret_key_file": secret,
    }
    return Shape(settings={f"replication.remotes.second.{key}": value for key, value in remote.items()})


def backlog(cluster: Cluster) -> int:
    (destination,) = cluster.admin("replication", "status", exit_codes=(0, 2))
    return destination["pending_changes"]


def site_away(run: Run) -> None:
    """Replication under load to a second cluster, which is killed and stays away for ten minutes"""
    with run.cluster(Shape()) as (second, _), run.cluster(shape_with_remote(second)) as (first, history):
        source, destination = first.gateways()[0], second.gateways()[0]
        source.enable_versioning()
        destination.enable_versioning()
        source.configure("replication", RULES)
        with Load(history, run.seed, sizes=SIZES, pause_seconds=0.1) as load:
            load.wait_for_writes(300)
            second.kill(second.names())
            run.fire("kill-site")
            faults = run.schedule(["kill-gateway", "kill-meta"], 4)
            for fault in faults:
                time.sleep(run.scaled(AWAY_SECONDS) / len(faults))
                disturb_process(run, first, fault)
            behind, returned = backlog(first), time.monotonic()
            second.start(second.names())
            wait_until(lambda: backlog(first) < behind / 2, "half is sent", timeout_seconds=900, interval_seconds=1)
            disturb_process(run, first, "kill-gateway")
            wait_until(lambda: backlog(first) < 100, "it has caught up", timeout_seconds=900, interval_seconds=1)
            run.report(f"caught up with {behind:,} changes in {time.monotonic() - returned:.0f} s", is_met=behind > 0)
        wait_until(lambda: backlog(first) == 0, "all is sent", timeout_seconds=120, interval_seconds=1)
        comparison = first.admin("replication", "compare", BUCKET, exit_codes=(0, 2))
        differences = comparison["difference_count"]
        run.report(f"`replication compare`: {differences} differences", is_met=differences == 0)
        versions = list(source.versions())
        run.report(f"both list the same {len(versions):,} versions", is_met=versions == list(destination.versions()))
        history.gateways = second.gateways()
        history.verify()
