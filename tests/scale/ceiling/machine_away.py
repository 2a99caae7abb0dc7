"""Part with three machines of six disks, one of which is away: the spread of the writes over the other disks."""

import re
import tempfile
from pathlib import Path

import servers
from local_cluster import LocalCluster
from paths import BINARY

from .run import Run

DISKS = 6
# With few objects, the busiest disk would be so by chance.
OBJECTS_MIN = 300
# Highest percentage of the written bytes on one disk.
GOAL = 15
WRITTEN_BYTES = re.compile(r"^cairn_disk_written_bytes_total\{.*\} (\S+)$", re.MULTILINE)


def writes(run: Run) -> None:
    starter = servers.cairn_cluster(BINARY, tls=False, shape=f"--meta 1 --storage 3 --disks {DISKS} --gateways 1")
    with tempfile.TemporaryDirectory(dir=run.scratch) as directory, starter(Path(directory)) as server:
        cluster = LocalCluster(Path(directory))
        cluster.script("stop", "storage-3")
        gateway = servers.Server(server.addresses, [], server.access_key, server.secret_key)
        objects = 0
        while objects < OBJECTS_MIN:
            objects += run.load(gateway, "put-4m").objects
        pages = [cluster.console(name, "/metrics") for name in cluster.running("storage")]
    written = [float(value) for page in pages for value in WRITTEN_BYTES.findall(page)]
    percent = round(100 * max(written) / sum(written))
    used = sum(amount > sum(written) / 1000 for amount in written)
    print(f"Three machines with {DISKS} disks each, one away")
    print(
        f"  {objects} objects of 4 MiB went to {used} of {2 * DISKS} disks;",
        f"the busiest took {percent} % of the bytes,",
        run.verdict(f"at most {GOAL} %", is_met=percent <= GOAL),
    )
