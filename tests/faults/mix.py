"""Short mix of faults, which `make test-rest` runs."""

import time

from cluster import Shape
from crashes import ONE_DATA_GROUP, POWER_FAULTS, PROCESS_FAULTS, cut_power, disturb_process
from damage import SHARD_FAULTS, flip_shards, scrub
from disks import can_mount
from history import Load
from s3 import KIB
from scenario import Run, check_all

SECONDS = 60


def mix(run: Run) -> None:
    """60 seconds of bit flips, a lost disk, kills, pauses and power cuts"""
    with run.cluster(Shape(nodes=7, settings=ONE_DATA_GROUP)) as (cluster, history):
        history.store(12, 300 * KIB)
        cluster.wait_until_whole()
        flip_shards(run, cluster, run.schedule(SHARD_FAULTS, 6))
        deadline = time.monotonic() + run.scaled(SECONDS)
        with Load(history, run.seed, clients=4) as load:
            load.wait_for_writes(50)
            scrub(cluster)
            # The node stays out of the schedule, because it cannot become ready without its only disk.
            lost = run.chance.choice(cluster.names("storage"))
            cluster.disks[lost][0].destroy()
            run.fire("lose-disk", lost)
            cluster.spared.add(lost)
            faults = PROCESS_FAULTS + (POWER_FAULTS if can_mount() else [])
            # On a busy machine, a restart may be too late to count, so faults that have not fired are repeated.
            for _ in range(10):
                for fault in run.schedule(faults, len(faults)):
                    if time.monotonic() < deadline or not run.fired[fault]:
                        load.wait_for_writes(5)
                        (cut_power if fault in POWER_FAULTS else disturb_process)(run, cluster, fault)
        check_all(cluster, history)
