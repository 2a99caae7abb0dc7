"""Upgrades machines that the previous release has set up, under load. Start it with `GUIDE=upgrade run`.

The directory $PREVIOUS_PACKAGES has the packages of that release. The logs of the machines are saved in
target/machines.
"""

import os
import tempfile
import unittest
from pathlib import Path

import guide
import released_commits
from cluster_test import ADMIN, ClusterTest
from failover import Failover
from machine import Machine
from machine_test import MachineTest
from network import isolate
from one_server import CLIENT, WAIT
from paths import REPOSITORY
from waiting import wait_until

PREVIOUS_PACKAGES = Path(os.environ["PREVIOUS_PACKAGES"])
SERVER_PROGRAM = "cksum </proc/$(systemctl show --value --property MainPID cairn)/exe"


def running_programs(machine: Machine) -> dict[str, str]:
    """Returns the checksum of the program of each enabled role."""
    lines = machine.shell("""
        for role in meta storage gateway; do
            systemctl --quiet is-enabled cairn-$role || continue
            echo $role $(cksum </proc/$(systemctl show --value --property MainPID cairn-$role)/exe)
        done
    """)
    return dict(line.split(maxsplit=1) for line in lines.splitlines())


class OneServer(MachineTest):
    @classmethod
    def setUpClass(cls) -> None:
        cls.create_machines(1, PREVIOUS_PACKAGES)

    def install_package(self) -> None:
        """Installs the package in the workstation's checkout as the manual describes."""
        _, install = guide.commands("A single server", "upgrades.md")
        self.operate("ssh cairn1 'rm -f cairn_*.deb'; scp target/package/cairn_*.deb cairn1:")
        self.machines[0].shell(f"{install.replace('sudo ', '')}{WAIT}")

    def test_new_package_serves_the_objects_with_the_old_files(self) -> None:
        [server] = self.machines
        self.install_package()
        old_program = server.shell(SERVER_PROGRAM)
        server.shell(f"head -c 3M /dev/urandom >file; {CLIENT} mb s3://first; {CLIENT} cp file s3://first")

        self.copy_packages()
        self.install_package()

        self.assertNotEqual(server.shell(SERVER_PROGRAM), old_program)
        server.shell(f"{CLIENT} cp s3://first/file - | cmp - file")
        self.assertRegex(server.shell("cairn admin status"), r"\nhealthy\n$")


class ThreeMachines(ClusterTest):
    total = 3

    @classmethod
    def setUpClass(cls) -> None:
        checkout = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        released_commits.extract(released_commits.LATEST.commit, checkout, "docs/operate")
        cls.create_machines(cls.total, PREVIOUS_PACKAGES)
        cls.set_up_cluster(checkout)
        for machine in cls.machines[3:]:
            machine.boot()
            cls.operate(f"cairn-cluster up ~/my-cluster {machine.name}")
        cls.protect_and_store(checkout)

    def wait_until_healthy(self) -> None:
        """Waits until the status ends with `healthy`. Objects from the time of a restart need a repair first."""

        def status() -> str:
            return self.operate(f"{ADMIN} status || [ $? -eq 2 ]")

        def is_healthy() -> bool:
            return status().splitlines()[-1].startswith("healthy")

        wait_until(is_healthy, "the cluster is healthy", timeout_seconds=300, interval_seconds=2, details=status)

    def assert_restarted_in_order_with(self, machine: Machine, program: str) -> None:
        for role, running in running_programs(machine).items():
            self.assertEqual(running, program, f"cairn-{role} of {machine.name}")
            # systemd ignores the result of `node prepare-stop`, so only the log shows it.
            log = machine.shell(f"journalctl --unit cairn-{role} --output cat")
            self.assertRegex(log, r"(?m)^[a-z ]+: the process can be stopped$")

    def test_upgrade_fails_no_request_and_loses_nothing(self) -> None:
        check_and_back_up, upgrade = guide.commands("A cluster", "upgrades.md")
        content = self.put("before-the-upgrade")
        self.wait_until_healthy()
        self.operate(f"export CAIRN_CLUSTER=~/my-cluster\n{check_and_back_up}")
        old_program = running_programs(self.three[0])["meta"]
        self.copy_packages()

        with self.load([Failover(self.s3)]):
            self.operate(guide.after_build(upgrade, "make package").replace("sudo ", ""))

        new_program = self.operate("cksum </usr/local/bin/cairn").strip()
        self.assertNotEqual(new_program, old_program)
        for machine in self.machines:
            self.assert_restarted_in_order_with(machine, new_program)
        for machine in self.machines[3:]:
            machine.shell("test ! -e /etc/cairn/cluster/master.key")
            self.assertIn("has no root keys", machine.attempt("cairn admin status").stderr)
        self.wait_until_healthy()
        status = self.status()
        self.assertEqual({node["release"] for node in status["nodes"] + status["gateways"]}, {status["version"]})
        self.assertNotIn("upgrade-waiting", [finding["kind"] for finding in status["findings"]])
        for s3 in self.s3:
            self.assert_stored(s3, "README.md", (REPOSITORY / "README.md").read_bytes())
            self.assert_stored(s3, "before-the-upgrade", content)
        self.operate(f"{ADMIN} backup now --wait; {ADMIN} backup verify --wait")


class FourMachines(ThreeMachines):
    """The fourth machine has only a storage node, so the upgrade takes the keys off it."""

    total = 4


if __name__ == "__main__":
    isolate()
    unittest.main(verbosity=2, failfast=True)
