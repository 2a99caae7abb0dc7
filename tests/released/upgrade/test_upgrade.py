"""Rolling upgrades under load, from the previous release to the present build."""

import time
import unittest

import load
import old_release
import released_commits
from cluster import Cluster, Process, in_parallel, wait_until
from paths import BINARY
from samples import Samples

CLIENTS = 16
# Twice the time in which a cluster without old processes activates the newest format.
ACTIVATION_SECONDS = 20
USER_KEYS = ("alice-key", "alice-secret-key")


class FromLatestRelease(unittest.TestCase):
    release = released_commits.LATEST

    @classmethod
    def setUpClass(cls) -> None:
        cls.old_binary = old_release.server(cls.release)

    def test_gateway_is_upgraded_last(self) -> None:
        self.check("meta-1 meta-2 meta-3 storage-1 storage-2 storage-3 storage-4 gateway-1 gateway-2")

    def test_metadata_node_is_upgraded_last(self) -> None:
        self.check("gateway-1 storage-1 storage-2 meta-1 storage-3 storage-4 meta-2 gateway-2 meta-3")

    def test_storage_node_is_upgraded_last(self) -> None:
        self.check("meta-3 gateway-2 meta-2 storage-1 meta-1 gateway-1 storage-2 storage-3 storage-4")

    def check(self, order: str) -> None:
        """Upgrades the processes in this order, and then turns TLS on."""
        with Cluster(self.old_binary) as cluster:
            self.cluster, self.samples = cluster, []
            cluster.start()
            cluster.wait_until_writable()
            self.add_user()
            s3 = load.client(f"http://{cluster.start_haproxy()}", *USER_KEYS)
            s3.create_bucket(Bucket="load")
            self.exchange_samples("old")
            by_name = {process.name: process for process in cluster.processes}
            *others, last = (by_name[name] for name in order.split())
            with load.Load(s3, "load", clients=CLIENTS, pause_seconds=0.1) as traffic:
                for process in others:
                    self.upgrade(process, traffic)
                    if process is others[-1] or process.role == "gateway":
                        self.exchange_samples(f"after-{process.name}")
                self.check_format_waits_for(last, seen_by=others[0])
                self.upgrade(last, traffic)
                wait_until(self.is_format_newest, "the newest format is active")
                self.exchange_samples("new")
            print(traffic, end=" ", flush=True)
            traffic.assert_nothing_failed()

            # Processes with and without TLS cannot call each other, so all of them restart together.
            in_parallel(cluster.terminate, cluster.processes)
            cluster.enable_tls()
            cluster.start()
            cluster.wait_until_writable()
            cluster.wait_for_haproxy(by_name["gateway-1"])
            traffic.assert_nothing_lost()
            for samples in self.samples:
                samples.verify(s3)
                samples.complete_open_upload(s3)
            cluster.assert_no_errors()

    def add_user(self) -> None:
        """Creates the user of the load, whose secret the old release encrypts."""
        file = self.cluster.directory / "users.toml"
        file.write_text('[[user]]\nid = "alice"\naccess_key = "{}"\nsecret_key = "{}"\n'.format(*USER_KEYS))
        result = self.cluster.admin(self.cluster.of_role("gateway")[0], "provision", str(file))
        self.assertEqual(result.returncode, 0, result.stderr)

    def upgrade(self, process: Process, traffic: load.Load) -> None:
        self.cluster.stop(process)
        traffic.wait_for_requests(2 * CLIENTS)
        process.binary = BINARY
        self.cluster.start(process)
        if process.role == "gateway":
            self.cluster.wait_for_haproxy(process)
        traffic.wait_for_requests(4 * CLIENTS)

    def exchange_samples(self, label: str) -> None:
        """Writes samples through each gateway, and reads them and the oldest ones through the other."""
        gateways = self.cluster.of_role("gateway")
        clients = [load.client(f"http://{gateway.address}", *USER_KEYS) for gateway in gateways]
        for gateway, writer, reader in zip(gateways, clients, reversed(clients), strict=True):
            self.samples.append(Samples(writer, f"{label}-by-{gateway.name}"))
            self.samples[-1].verify(reader)
            self.samples[0].verify(reader)

    def check_format_waits_for(self, old: Process, seen_by: Process) -> None:
        """Checks that an old process holds the next format back, if the present build has one."""
        old_format = self.release.metadata_format
        if self.cluster.status(seen_by)["format"]["supported"] == old_format:
            return
        if old.role == "meta":
            # An old leader supports no next format, and so reports no reason to wait.
            result = self.cluster.admin(seen_by, "metadata-group", "transfer-leader", "0", old.name)
            self.assertEqual(result.returncode, 0, result.stderr)
        deadline = time.monotonic() + ACTIVATION_SECONDS
        while time.monotonic() < deadline:
            state = self.cluster.status(seen_by)["format"]
            self.assertEqual(state["active"], old_format, f"{old.name} still runs the old release")
            time.sleep(1)
        self.assertTrue(state["waiting_for"], state)

    def is_format_newest(self) -> bool:
        state = self.cluster.status(self.cluster.of_role("gateway")[0])["format"]
        return state["active"] == state["supported"]
