"""Follows the guide for bare machines on one cluster, from its installation to twelve machines. Start it with `run`.

The tests run in the order of their names, and each continues with the cluster that the previous one has left. The
logs of the machines are saved in target/machines.
"""

import os
import secrets
import sys
import unittest
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import guide
from capture import Capture
from harness import run
from load import Load, client
from machine import Machine
from machine_test import MachineTest
from network import isolate
from paths import REPOSITORY
from waiting import wait_until

ROLES = ("meta", "storage", "gateway")
UNITS = " ".join(f"cairn-{role}" for role in ROLES)
BUCKET = "first"
LARGE = 3 * 1024 * 1024


def process_ids(machine: Machine) -> list[str]:
    ids = machine.shell(f"systemctl show --value --property MainPID {UNITS}").split()
    assert "0" not in ids, f"a role of {machine.name} does not run"
    return ids


def certificate_expiry(machine: Machine) -> list[float]:
    """Returns the expiry time of the certificate that each role has loaded."""
    urls = [f"http://{machine.host.address}:{port}/metrics" for port in (9001, 9102, 9202)]
    lines = run("curl", "--silent", "--fail", *urls).splitlines()
    return [float(line.split()[-1]) for line in lines if line.startswith("cairn_rpc_certificate_expiry_time_seconds")]


class Cluster(MachineTest):
    @classmethod
    def setUpClass(cls) -> None:
        cls.create_machines(12)

        block = "".join(guide.commands("Three machines"))
        cls.workstation.shell(f"cd cairn\n{guide.after_build(block, 'make package')}")
        keys = cls.operate(". ~/my-cluster/root-keys.env; echo $CAIRN_ROOT_ACCESS_KEY $CAIRN_ROOT_SECRET_KEY").split()
        cls.s3 = [client(f"http://{machine.host.address}:9000", *keys) for machine in cls.three]

    def wait_for_profile(self, profile: str) -> None:
        def is_used() -> bool:
            pools = [pool for pool in self.status()["pools"] if not pool["is_superseded"]]
            return any(pool["profile"] == profile and pool["placement_groups"] for pool in pools)

        wait_until(is_used, f"new objects get the profile {profile}")

    def put(self, key: str) -> bytes:
        content = os.urandom(LARGE)
        self.s3[0].put_object(Bucket=BUCKET, Key=key, Body=content)
        return content

    def assert_stored(self, s3: Any, key: str, content: bytes) -> None:
        self.assertTrue(s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == content, f"{key} has other content")

    @contextmanager
    def load(self, clients: list[Any]) -> Iterator[Load]:
        """Runs clients during the block, and checks that no request fails and no write is lost."""
        with Load(clients, BUCKET, clients=6, pause_seconds=0.1) as load:
            load.wait_for_requests(30)
            yield load
            load.wait_for_requests(30)
        print(f"[{load}] ", end="", file=sys.stderr)
        load.assert_nothing_failed()
        load.assert_nothing_lost()

    def test_01_every_machine_serves_the_same_objects(self) -> None:
        self.wait_for_profile("4+2")
        self.assertEqual(len(self.status()["disks"]), 6)
        content = self.put("large")
        for s3 in self.s3:
            self.assert_stored(s3, "README.md", (REPOSITORY / "README.md").read_bytes())
            self.assert_stored(s3, "large", content)

    def test_02_roles_are_confined_and_the_single_server_is_off(self) -> None:
        machine = self.three[0]
        self.assertEqual(
            machine.shell("systemctl is-active cairn || systemctl is-enabled cairn || :").split(),
            ["inactive", "disabled"],
        )
        self.assertEqual(machine.shell("find /etc/cairn/cluster -perm /027 -o -name ca.key"), "")
        writable = {"meta": "/var/lib/cairn-meta", "storage": "/mnt/cairn/disk1", "gateway": "/var/tmp"}
        for role, pid in zip(ROLES, process_ids(machine), strict=True):
            self.assertRegex(machine.shell(f"cat /proc/{pid}/status"), r"(?s)Uid:\s[1-9].*NoNewPrivs:\s1\nSeccomp:\s2")
            for path in ("/etc/cairn/cluster", *writable.values()):
                is_writable = machine.attempt(f"test -w /proc/{pid}/root{path}").returncode == 0
                self.assertEqual(is_writable, path in (writable[role], "/var/tmp"), f"{role}: {path}")

    def test_03_nothing_is_readable_between_the_machines(self) -> None:
        marker = secrets.token_hex(16)
        with Capture() as capture:
            for size in (1024, LARGE):
                content = marker.encode() * (size // len(marker))
                self.s3[0].put_object(Bucket=BUCKET, Key=f"{marker}/{size}", Body=content)
                self.assert_stored(self.s3[1], f"{marker}/{size}", content)
        # The client's plain HTTP shows that the capture finds the marker where it is.
        self.assertEqual(capture.ports_with(marker.encode()), {9000})
        self.assertEqual(capture.ports_with(b"application/grpc"), set())
        self.assertGreater(len(capture.payloads[9101]), 1024)
        self.assertGreater(len(capture.payloads[9201]), LARGE)

    def test_03_admin_commands_use_tls_and_try_the_machines_in_turn(self) -> None:
        admin = "CAIRN_CLUSTER=~/my-cluster cairn admin"
        with Capture() as capture:
            user = self.operate(f"{admin} user add carol; {admin} activity --json >/dev/null")
        self.assertIn("carol", user)
        self.assertEqual(capture.ports_with(b"/admin/v1/"), set())
        self.assertLessEqual({9001, 9102, 9202}, capture.ports_with(b"cairn-admin"))

        self.three[0].shell("systemctl stop cairn-gateway cairn-meta")
        self.assertIn("carol", self.operate(f"{admin} user list"))
        self.assertIn("carol", self.three[0].shell("cairn admin user list"))
        self.three[0].shell("systemctl start cairn-gateway cairn-meta; cairn-cluster wait")

        stranger = "cairn-cluster init ~/stranger cairn1; cairn admin --cluster ~/stranger status"
        self.assertIn("no valid certificate of this cluster", self.refusal(stranger))

    def test_04_mistakes_of_the_operator_change_nothing(self) -> None:
        checksums = "cat ~/my-cluster/{ca.key,master.key}; ssh cairn1 'find /etc/cairn -type f | sort | xargs cksum'"
        before = self.operate(checksums)
        self.operate("cairn-cluster init ~/other cairn1")
        for script, message in {
            "cairn-cluster init ~/my-cluster cairn1": "exists already",
            "cairn-cluster init ~/third Cairn_1": "not a valid name",
            "cairn-cluster pack ~/my-cluster cairn1 metadata": "not a role",
            "cairn-cluster pack ~/other cairn1 | ssh cairn1 cairn-cluster join": "belongs to another cluster",
            "cairn-cluster pack ~/my-cluster cairn2 | ssh cairn1 cairn-cluster join": "this machine is cairn1",
            "true | ssh cairn1 cairn-cluster join": "not the output of",
            "mkdir -p /mnt/cairn/disk1; cairn-cluster pack ~/other new | cairn-cluster join": "no disk is mounted",
        }.items():
            self.assertIn(message, self.refusal(script))
        self.assertEqual(self.operate(checksums), before)
        self.assertFalse((self.workstation.root / "etc/cairn").exists())

    def test_05_certificates_are_renewed_without_a_restart(self) -> None:
        before = [(process_ids(machine), certificate_expiry(machine)) for machine in self.three]
        with self.load(self.s3):
            self.operate(*guide.commands("Renew the certificates"))
            for machine, (ids, expiry) in zip(self.three, before, strict=True):
                self.assertEqual(len(expiry), len(ROLES))
                wait_until(
                    lambda m=machine, old=expiry: min(certificate_expiry(m)) > max(old), "all roles have renewed"
                )
                self.assertEqual(process_ids(machine), ids)

    def test_06_upgrade_of_the_package_restarts_nothing(self) -> None:
        machine = self.three[0]
        ids = process_ids(machine)
        self.assertIn("cairn-meta.service still runs", machine.shell("dpkg --install cairn.deb"))
        self.assertIn("cairn-meta.service", machine.shell("needrestart -l -r a 2>&1"))
        self.assertEqual(process_ids(machine), ids)
        self.assertEqual(machine.attempt("systemctl is-active cairn").stdout, "inactive\n")

    def test_07_rolling_restart_fails_no_request(self) -> None:
        before = [process_ids(machine) for machine in self.three]
        [block] = guide.commands("Restart or upgrade")
        # Without a load balancer, a client must avoid the gateway that restarts.
        for machine, s3 in zip(self.three, self.s3[1:] + self.s3[:1], strict=True):
            with self.load([s3]):
                self.operate(block.replace("cairn1 cairn2 cairn3", machine.name).replace("break", "exit"))
        for machine, ids in zip(self.three, before, strict=True):
            self.assertFalse(set(ids) & set(process_ids(machine)))
            # systemd ignores the result of `prepare-stop`, so only the log shows it.
            for role in ROLES:
                log = machine.shell(f"journalctl --unit cairn-{role} --output cat")
                self.assertRegex(log, r"(?m)^[a-z ]+: the process can be stopped$")

    def test_08_crashed_role_starts_again(self) -> None:
        machine = self.three[1]
        ids = process_ids(machine)
        machine.shell(f"kill -KILL {' '.join(ids)}; cairn-cluster wait")
        self.assertFalse(set(ids) & set(process_ids(machine)))

    def test_09_any_machine_may_be_cut_off_or_lose_power(self) -> None:
        first, _, third = self.three
        with self.load(self.s3[:2]) as cut_off:
            third.host.disconnect()
            cut_off.wait_for_requests(100)
            content = self.put("written-on-two")
            third.host.connect()
            third.shell("cairn-cluster wait")
        with self.load(self.s3[1:]) as powered_off:
            first.power_off()
            powered_off.wait_for_requests(100)
            # Objects from the first outage survive a second one.
            self.assert_stored(self.s3[2], "written-on-two", content)
            cut_off.assert_nothing_lost(self.s3[2])
            first.boot()
            first.shell("cairn-cluster wait")
        powered_off.assert_nothing_lost(self.s3[0])

    def test_10_cluster_returns_after_all_machines_lose_power(self) -> None:
        content = self.put("before-the-outage")
        for machine in self.three:
            machine.power_off()
        for machine in self.three:
            machine.boot()
        for machine, s3 in zip(self.three, self.s3, strict=True):
            machine.shell("cairn-cluster wait")
            self.assert_stored(s3, "before-the-outage", content)

    def test_11_twelve_machines_survive_the_loss_of_four(self) -> None:
        old = self.put("on-three")
        for machine in self.machines[3:]:
            machine.boot()
        storage, metadata, conversion = guide.commands("Grow to twelve machines")
        [archive] = guide.commands("Without the Debian package")
        self.operate(storage.replace("{4..12}", "{4..11}"))
        self.wait_for_profile("4+2")
        join = "cairn-cluster pack ~/my-cluster $machine | ssh $machine cairn-cluster join --zone rack1"
        self.operate(f"machine=cairn12\n{archive}{join}")
        self.operate(metadata)
        self.wait_for_profile("8+4")
        self.operate(conversion)
        status = self.status()
        self.assertEqual({len(group["voters"]) for group in status["groups"]}, {5})
        self.assertEqual({node["name"]: node["zone"] for node in status["nodes"] if node["zone"]}, {"cairn12": "rack1"})

        def used_bytes(machine: Machine) -> int:
            return sum(path.stat().st_size for path in machine.disks[0].rglob("*") if path.is_file())

        before = [used_bytes(machine) for machine in self.machines[3:]]
        new = self.put("on-twelve")
        for number in (3, 4, 11, 12):
            self.machines[number - 1].power_off()
        with self.load(self.s3[:2]):
            self.assert_stored(self.s3[1], "on-twelve", new)
            self.assert_stored(self.s3[1], "on-three", old)
        for machine, size in zip(self.machines[3:], before, strict=True):
            self.assertGreaterEqual(used_bytes(machine), size + LARGE // 8, f"{machine.name} has no shard")

    def test_12_purge_stops_the_roles_and_keeps_keys_and_data(self) -> None:
        machine = self.machines[9]
        machine.shell("dpkg --purge cairn; test -f /etc/cairn/cluster/master.key")
        self.assertEqual(machine.attempt("systemctl is-active cairn-storage").stdout, "inactive\n")
        self.assertEqual(machine.shell("find /etc/systemd -name 'cairn*'"), "")
        self.assertGreater(len(list(machine.disks[0].iterdir())), 1)
        machine.shell("dpkg --install cairn.deb")
        self.assertEqual(machine.attempt("systemctl is-enabled cairn").stdout, "disabled\n")
        machine.shell("systemctl enable --now cairn-storage; cairn-cluster wait")


if __name__ == "__main__":
    isolate()
    unittest.main(verbosity=2, failfast=True)
