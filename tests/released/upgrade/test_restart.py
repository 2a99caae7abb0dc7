"""Stops of the processes of one release."""

import threading
import time
import unittest

from cluster import Cluster, Process, in_parallel
from load import Load

CLIENTS = 64


class Restart(unittest.TestCase):
    def test_rolling_restart_under_load_fails_no_request(self) -> None:
        with Cluster() as cluster:
            cluster.enable_tls()
            cluster.start()
            cluster.wait_until_writable()
            s3 = cluster.client(cluster.start_haproxy())
            s3.create_bucket(Bucket="load")
            down: list[Process] = []
            lock = threading.Lock()

            def restart(process: Process) -> None:
                cluster.prepare_stop(process)
                with lock:
                    self.assertNotIn(process.role, [other.role for other in down], f"{process.name} with {down}")
                    down.append(process)
                cluster.terminate(process)
                load.wait_for_requests(2 * CLIENTS)
                with lock:
                    down.remove(process)
                cluster.start(process)
                if process.role == "gateway":
                    cluster.wait_for_haproxy(process)

            # Like Kubernetes with one storage node in each StatefulSet: only the gateways are kept in order.
            nodes = cluster.of_role("meta") + cluster.of_role("storage")
            workloads = [cluster.of_role("gateway"), *([node] for node in nodes)]
            with Load(s3, "load", clients=CLIENTS) as load:
                load.wait_for_requests(4 * CLIENTS)
                in_parallel(lambda workload: [restart(process) for process in workload], workloads)
                load.wait_for_requests(4 * CLIENTS)
            print(load, end=" ", flush=True)
            load.assert_nothing_failed()
            load.assert_nothing_lost()
            cluster.assert_no_errors()

    def test_whole_cluster_stops_without_taking_turns(self) -> None:
        with Cluster() as cluster:
            cluster.start()
            cluster.wait_until_writable()
            start = time.monotonic()
            in_parallel(cluster.stop, cluster.processes)
            seconds = time.monotonic() - start
            print(f"{seconds:.0f} s", end=" ", flush=True)
            self.assertLess(seconds, 60)

    def test_node_that_has_long_been_down_delays_no_stop(self) -> None:
        with Cluster() as cluster:
            cluster.start()
            cluster.wait_until_writable()
            dead, first, second, _ = cluster.of_role("storage")
            cluster.stop(dead)
            for node in (first, second):
                result = cluster.admin(node, "prepare-stop", "--timeout", "20s")
                self.assertEqual(result.returncode, 2, result.stderr)
                self.assertIn(f"{dead.name} is", result.stderr)
                cluster.terminate(node)
                cluster.start(node)
            # A restarted node learns from the others since when the dead node has been down.
            result = cluster.admin(second, "node", "prepare-stop", "--timeout", "20s")
            self.assertIn(f"{dead.name} is down and has been unavailable for", result.stderr)
            self.assertNotIn(f"turn of this node: {dead.name}", result.stderr)
