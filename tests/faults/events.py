"""Notifications while processes and the target are killed."""

import contextlib
import random
import tempfile
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import Cluster, Shape
from crashes import ONE_DATA_GROUP, disturb_process
from s3 import Gateway
from scenario import Run
from waiting import wait_until
from webhook import Webhook

FAULTS = ["kill-gateway", "pause-gateway", "kill-meta", "kill-leader", "kill-target"]
WRITERS = 4
KEYS = [f"k{number}" for number in range(2000)]
# Most changes are delete markers, because one request can create many of them.
KEYS_PER_DELETION = 200
PUTS_PER_DELETION = 4
NOTIFICATION = """<NotificationConfiguration><QueueConfiguration><Queue>arn:cairn:sqs::hook:webhook</Queue>
<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>"""


def write(gateways: list[Gateway], chance: random.Random, count: int, stopping: threading.Event) -> int:
    """Makes at least `count` acknowledged changes of keys that all writers share, and returns their number."""
    done = 0
    while done < count and not stopping.wait(0.01):
        gateway, keys = chance.choice(gateways), chance.sample(KEYS, KEYS_PER_DELETION)
        done += sum(gateway.request("PUT", key, b"data").outcome == "ok" for key in keys[:PUTS_PER_DELETION])
        objects = "".join(f"<Object><Key>{key}</Key></Object>" for key in keys)
        response = gateway.request("POST", content=f"<Delete>{objects}</Delete>".encode(), query="?delete")
        done += response.content.count(b"<Deleted>")
    return done


def write_under_faults(run: Run, cluster: Cluster, webhook: Webhook) -> int:
    share, stopping = run.scaled(1_000_000 // WRITERS), threading.Event()
    with ThreadPoolExecutor(WRITERS) as pool:
        chances = (random.Random(f"{run.seed}/{number}") for number in range(WRITERS))
        writers = [pool.submit(write, cluster.gateways(), chance, share, stopping) for chance in chances]
        try:
            while not all(writer.done() for writer in writers):
                for fault in run.schedule(FAULTS, len(FAULTS)):
                    time.sleep(run.chance.uniform(1, 5))
                    if fault == "kill-target":
                        webhook.kill()
                        time.sleep(run.chance.uniform(0, 2))
                        webhook.start()
                        run.fire(fault)
                    else:
                        disturb_process(run, cluster, fault)
        finally:
            stopping.set()
        return sum(writer.result() for writer in writers)


def compare(run: Run, gateway: Gateway, webhook: Webhook, acknowledged: int) -> None:
    """Compares the first arrivals of each key's events with its list of versions."""
    stored: dict[str, list[str]] = defaultdict(list)
    for key, version, *_ in gateway.versions():
        stored[key].append(version)
    arrived: dict[str, dict[str, str]] = defaultdict(dict)
    repeated = 0
    for key, version, sequencer in webhook.events():
        repeated += version in arrived[key]
        assert arrived[key].setdefault(version, sequencer) == sequencer, f"{key} {version} has two sequencers"
    lost = invented = reordered = 0
    for key in stored.keys() | arrived.keys():
        versions, sequencers = list(arrived[key]), list(arrived[key].values())
        lost += len(set(stored[key]) - set(versions))
        invented += len(set(versions) - set(stored[key]))
        expected = [version for version in reversed(stored[key]) if version in arrived[key]]
        reordered += versions != expected or sequencers != sorted(set(sequencers))
    total = sum(map(len, stored.values()))
    run.report(f"{total:,} changes, {acknowledged:,} acknowledged", is_met=total >= acknowledged > 0)
    run.report(f"events: {lost} lost, {invented} without a change", is_met=lost == invented == 0)
    run.report(f"{reordered} keys out of order", is_met=reordered == 0)
    run.report(f"{repeated:,} repeated with the same sequencer")


def events(run: Run) -> None:
    """1,000,000 changes with notifications, while gateways, metadata nodes and the webhook are killed"""
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Webhook(Path(folder) / "events")) as webhook:
        target = {"type": "webhook", "url": f"http://127.0.0.1:{webhook.port}/", "batch_size": 100}
        settings = {f"events.targets.hook.{key}": value for key, value in target.items()}
        with run.cluster(Shape(settings=ONE_DATA_GROUP | settings)) as (cluster, _):
            gateway = cluster.gateways()[0]
            gateway.enable_versioning()
            gateway.configure("notification", NOTIFICATION)
            acknowledged = write_under_faults(run, cluster, webhook)

            def is_delivered() -> bool:
                (consumer,) = cluster.admin("events", "status", exit_codes=(0, 2))["consumers"]
                return consumer["pending_changes"] == 0

            wait_until(is_delivered, "all events are sent", timeout_seconds=900, interval_seconds=2)
            compare(run, gateway, webhook, acknowledged)
