"""Part with three machines of six disks, one of which is away: the spread of the writes over the other disks."""

import json
import re
import subprocess
import tempfile
from pathlib import Path

import servers
from paths import BINARY, CLUSTER_SCRIPT

from .run import Run

DISKS = 6
# With few objects, the busiest disk would be so by chance.
OBJECTS_MIN = 300
# Highest percentage of the written bytes on one disk.
GOAL = 15
WRITTEN_BYTES = re.compile(r"^cairn_disk_written_bytes_total\{.*\} (\S+)$", re.MULTILINE)


def writes(run: Run) -> None:
    starter = servers.cairn_cluster(BINARY, tls=False, shape=f"--meta 1 --storage 3 --disks {DISKS} --gateways 1")
    with tempfile.TemporaryDirectory(dir=run.scratch) as directory, starter(Path(directory)) as cluster:
        subprocess.run([CLUSTER_SCRIPT, "--dir", directory, "stop", "storage-3"], check=True, stdout=subprocess.DEVNULL)
        processes = json.loads(Path(directory, "cluster.json").read_bytes())["processes"]
        live = [process for process in processes if process["pid"]]
        gateway = servers.Server(cluster.addresses, [], cluster.access_key, cluster.secret_key)
        objects = 0
        while objects < OBJECTS_MIN:
            objects += run.load(gateway, "put-4m").objects
        pages = [servers.fetch(f"http://{node['admin']}/metrics") for node in live if node["role"] == "storage"]
    written = [float(value) for page in pages for value in WRITTEN_BYTES.findall(page.decode())]
    percent = round(100 * max(written) / sum(written))
    used = sum(amount > sum(written) / 1000 for amount in written)
    print(f"Three machines with {DISKS} disks each, one away")
    print(
        f"  {objects} objects of 4 MiB went to {used} of {2 * DISKS} disks;",
        f"the busiest took {percent} % of the bytes,",
        run.verdict(f"at most {GOAL} %", is_met=percent <= GOAL),
    )
