"""Nodes that join a running cluster."""

import random
import socket
import unittest

from cluster import Cluster, wait_until


class Growth(unittest.TestCase):
    def test_listed_metadata_nodes_become_voters(self) -> None:
        with Cluster(host="[::1]" if has_ipv6() else "localhost") as cluster:
            cluster.enable_tls()
            cluster.start()
            cluster.start(cluster.add("meta"), cluster.add("meta"))
            gateway = cluster.of_role("gateway")[0]

            def all_vote() -> bool:
                return all(len(group["voters"]) == 5 for group in cluster.status(gateway)["groups"])

            wait_until(all_vote, "all five nodes are voters")
            cluster.assert_no_errors()

    def test_objects_are_spread_over_storage_nodes_that_started_one_by_one(self) -> None:
        with Cluster(host="localhost", disks=4) as cluster:
            gateway = cluster.of_role("gateway")[0]
            cluster.start(*cluster.of_role("meta"), gateway)

            def count_groups() -> int:
                return sum(pool["placement_groups"] for pool in cluster.status(gateway)["pools"])

            for node in cluster.of_role("storage"):
                before = count_groups()
                cluster.start(node)
                wait_until(lambda before=before: count_groups() > before, f"the pool uses {node.name}")
            s3 = cluster.client(gateway.address)
            s3.create_bucket(Bucket="spread")
            bodies = {f"key-{number}": random.randbytes(50_000) for number in range(40)}
            for key, body in bodies.items():
                s3.put_object(Bucket="spread", Key=key, Body=body)
            # With one shard on each node, 2+2 survives the loss of the two oldest nodes.
            for node in cluster.of_role("storage")[:2]:
                cluster.terminate(node)
            for key, body in bodies.items():
                self.assertTrue(s3.get_object(Bucket="spread", Key=key)["Body"].read() == body, key)


def has_ipv6() -> bool:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True
