"""Runs link_client.py against a new cluster behind a link of 1 Gbit/s, for `cairn-bench active-storage`. Needs root.

The cluster and the client have a network namespace each. All processes end with this program.
"""

import argparse
import os
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

from local_cluster import LocalCluster
from network import Network, isolate

HERE = Path(__file__).resolve().parent
SIZE = ["--meta", "3", "--storage", "6", "--gateways", "1", "--profile", "4+2"]

# A token bucket, because more kernels have it than netem. The burst lasts 4 ms, so a late timer costs no bandwidth.
SHAPING = ["root", "tbf", "rate", "1gbit", "burst", "512kb", "latency", "20ms"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("array", help="file of little-endian float32 values")
    parser.add_argument("directory", type=Path, help="directory of the new cluster")
    arguments = parser.parse_args()
    isolate()

    network = Network()
    client = network.add_host("client")
    for command in (["tc", "qdisc", "add", "dev", client.port], client.command("tc", "qdisc", "add", "dev", "eth0")):
        if subprocess.run([*command, *SHAPING], check=False).returncode != 0:
            sys.exit("cannot limit the link: the kernel needs the queueing discipline tbf (module sch_tbf)")

    # The script's gateways listen on loopback, which the client cannot reach. The process's name becomes $0.
    address = f"{network.address}:9000"
    environment = os.environ | {"CLUSTER_EXEC": f"""sh -c 'CAIRN_S3_ADDRESS={address} exec "$@"'"""}
    cluster = LocalCluster(arguments.directory, *SIZE, environment=environment)
    cluster.up()
    measure = client.command(sys.executable, HERE / "link_client.py", arguments.array, address, cluster.file)
    subprocess.run(measure, check=True)


if __name__ == "__main__":
    main()
