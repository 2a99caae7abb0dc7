"""Listings after a mass deletion."""

import statistics
import subprocess
import time
from collections import Counter

from cluster import Cluster, Shape
from s3 import BUCKET, Gateway
from scenario import Run
from waiting import wait_until

WRITERS = 128
BATCH_KEYS = 1000
# Time that the metadata nodes get to remove the deleted rows.
SETTLE_SECONDS = 30
STEPPED_OVER = "cairn_meta_deleted_rows_total"


def keys_of(batch: int) -> list[str]:
    return [f"logs/{number:08}" for number in range(batch * BATCH_KEYS, (batch + 1) * BATCH_KEYS)]


def fill(cluster: Cluster, count: int) -> None:
    """Stores the objects with curl, because Python would need more CPU time than the cluster."""
    keys = f"{cluster.access_key}:{cluster.secret_key}"
    command = ["curl", "--silent", "--fail", "--noproxy", "*", "--retry", "10", "--request", "PUT", "--data", "x"]
    command += ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", keys, "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    command += ["--parallel", "--parallel-immediate", "--parallel-max", str(WRITERS), "--write-out", "%{http_code}\n"]
    urls = f"http://{cluster.gateways()[0].address}/{BUCKET}/logs/[00000000-{count - 1:08}]"
    statuses = Counter(subprocess.run([*command, urls], capture_output=True, text=True, check=False).stdout.split())
    assert statuses == {"200": count}, f"not all objects were stored: {statuses}"


def delete(gateway: Gateway, batch: int) -> None:
    objects = "".join(f"<Object><Key>{key}</Key></Object>" for key in keys_of(batch))
    document = f"<Delete>{objects}</Delete>".encode()
    wait_until(
        lambda: gateway.request("POST", content=document, query="?delete").content.count(b"<Deleted>") == BATCH_KEYS,
        f"batch {batch} is deleted",
    )


def page_seconds(gateway: Gateway, keys: int, repeats: int) -> float:
    """Returns the median time of the first page, which must have this number of keys."""
    times = []
    for _ in range(repeats):
        start = time.monotonic()
        page = gateway.request("GET", query="?list-type=2")
        times.append(time.monotonic() - start)
        assert page.status == 200, f"the listing failed: {page}"
        assert page.content.count(b"<Key>") == keys, f"the page does not have {keys} keys"
    return statistics.median(times)


def mass_deletion(run: Run) -> None:
    """first page of a listing after 1,000,000 deletions and a restart"""
    # One node serves a listing. Further ones would only make the filling slower.
    with run.cluster(Shape(meta_nodes=1, nodes=1, disks_per_node=6)) as (cluster, _):
        gateway, batches, nodes = cluster.gateways()[0], range(run.scaled(1000)), cluster.names("meta")
        fill(cluster, len(batches) * BATCH_KEYS)
        full = page_seconds(gateway, BATCH_KEYS, 9)
        for batch in batches:
            delete(gateway, batch)
        run.fire("mass-deletion", f"{len(batches) * BATCH_KEYS:,} objects")
        at_once = page_seconds(gateway, 0, 1)
        run.report(f"at once {at_once / full:.1f} times the {full * 1000:.1f} ms of a full page")

        cluster.kill(nodes)
        cluster.start(nodes)
        run.fire("kill-meta")
        cluster.wait_until_ready(nodes)
        time.sleep(SETTLE_SECONDS)
        page_seconds(gateway, 0, 1)
        stepped_over = cluster.metric(nodes, STEPPED_OVER)
        ratio = page_seconds(gateway, 0, 9) / full
        run.report(
            f"{SETTLE_SECONDS} s after the restart {ratio:.2f} times (limit 2), {stepped_over:,.0f} deleted rows read",
            is_met=ratio <= 2,
        )
        cluster.wait_until_whole()
