"""Follows the guide for bare machines on one cluster, from its installation to twelve machines. Start it with `run`.

The tests run in the order of their names, and each continues with the cluster that the previous one has left. The
logs of the machines are saved in target/machines.
"""

import json
import secrets
import unittest

import guide
from capture import Capture
from cluster_test import ADMIN, BUCKET, LARGE, ClusterTest
from failover import Failover
from harness import run
from machine import Machine
from machine_test import OTHER_DIRECTORY
from network import isolate
from paths import REPOSITORY
from waiting import wait_until

ROLES = ("meta", "storage", "gateway")
UNITS = " ".join(f"cairn-{role}" for role in ROLES)


def process_ids(machine: Machine) -> list[str]:
    ids = machine.shell(f"systemctl show --value --property MainPID {UNITS}").split()
    assert "0" not in ids, f"a role of {machine.name} does not run"
    return ids


def metrics_urls(machine: Machine) -> list[str]:
    return [f"http://{machine.host.address}:{port}/metrics" for port in (9001, 9102, 9202)]


def certificate_expiry(machine: Machine) -> list[float]:
    """Returns the expiry time of the certificate that each role has loaded."""
    token = machine.shell("cat /etc/cairn/cluster/metrics.token").strip()
    lines = run("curl", "--silent", "--fail", "--oauth2-bearer", token, *metrics_urls(machine)).splitlines()
    return [float(line.split()[-1]) for line in lines if line.startswith("cairn_rpc_certificate_expiry_time_seconds")]


class Cluster(ClusterTest):
    @classmethod
    def setUpClass(cls) -> None:
        cls.create_machines(12)
        cls.set_up_cluster()
        cls.first_process_ids = [process_ids(machine) for machine in cls.three]
        cls.protect_and_store()

    def wait_for_profile(self, profile: str) -> None:
        def is_used() -> bool:
            pools = [pool for pool in self.status()["pools"] if not pool["is_superseded"]]
            return any(pool["profile"] == profile and pool["placement_groups"] for pool in pools)

        wait_until(is_used, f"new objects get the profile {profile}")

    def test_00_five_commands_lead_to_backup_and_alerts_without_a_restart(self) -> None:
        commands = (self.setup + self.protection).replace("\\\n", "").splitlines()
        self.assertLessEqual(len(commands), 5)
        self.assertIn("http://cairn1:9000", self.summary)
        self.assertIsNotNone(self.status()["full_backup"])
        self.operate(f"{ADMIN} alerts test")
        self.assertTrue(any(message["test"] for message in self.webhook.messages))
        self.assertEqual([process_ids(machine) for machine in self.three], self.first_process_ids)

    def test_00_metrics_of_a_new_cluster_need_a_token(self) -> None:
        for url in metrics_urls(self.three[0]):
            self.assertIn("bearer token", run("curl", "--silent", url))

    def test_01_every_machine_serves_the_same_objects(self) -> None:
        self.assertEqual([pool["profile"] for pool in self.status()["pools"]], ["4+2"])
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
            user = self.operate(f"{admin} user create carol; {admin} activity --json >/dev/null")
        self.assertIn("carol", user)
        self.assertEqual(capture.ports_with(b"/admin/v1/"), set())
        self.assertLessEqual({9001, 9102, 9202}, capture.ports_with(b"cairn-admin"))

        self.three[0].shell("systemctl stop cairn-gateway cairn-meta")
        self.assertIn("carol", self.operate(f"{admin} user list"))
        self.assertIn("carol", self.three[0].shell("cairn admin user list"))
        self.three[0].shell("systemctl start cairn-gateway cairn-meta; cairn-cluster wait")

        self.operate(OTHER_DIRECTORY)
        self.assertIn("no valid certificate of this cluster", self.refusal("cairn admin --cluster ~/other status"))

    def test_04_mistakes_of_the_operator_change_nothing(self) -> None:
        checksums = "cat ~/my-cluster/{ca.key,master.key}; ssh cairn1 'find /etc/cairn -type f | sort | xargs cksum'"
        before = self.operate(checksums)
        self.operate(OTHER_DIRECTORY)
        for script, message in {
            "cairn-cluster up ~/third cairn1 cairn2": "at least three machines",
            "cairn-cluster up ~/third cairn1 cairn2 cairn3": "cairn3: it belongs to another cluster",
            "cairn-cluster up ~/cairn cairn1 cairn2 cairn3": "not the directory of a cluster",
            "cairn-cluster up ~/my-cluster cairn4 --zone rack1": "none follows",
            "cairn-cluster upgrade ~/my-cluster README.md": "not a package",
            "cairn-cluster up ~/third Cairn_1": "not a valid name",
            "cairn-cluster pack ~/my-cluster cairn1 metadata": "not a role",
            "cairn-cluster pack ~/other cairn1 | ssh cairn1 cairn-cluster join": "belongs to another cluster",
            "cairn-cluster pack ~/my-cluster cairn2 | ssh cairn1 cairn-cluster join": "this machine is cairn1",
            "true | ssh cairn1 cairn-cluster join": "not the output of",
            "mkdir -p /mnt/cairn/disk1; cairn-cluster pack ~/other new | cairn-cluster join": "no disk is mounted",
        }.items():
            self.assertIn(message, self.refusal(script))
        self.assertEqual(self.operate(checksums), before)
        self.assertFalse((self.workstation.root / "etc/cairn").exists())
        self.assertFalse((self.workstation.root / "root/third").exists())

    def test_05_certificates_are_renewed_without_a_restart(self) -> None:
        before = [(process_ids(machine), certificate_expiry(machine)) for machine in self.three]
        with self.load(self.s3):
            self.operate("cairn admin rotate certificates --cluster ~/my-cluster")
            for machine, (ids, expiry) in zip(self.three, before, strict=True):
                self.assertEqual(len(expiry), len(ROLES))
                wait_until(
                    lambda m=machine, old=expiry: min(certificate_expiry(m)) > max(old), "all roles have renewed"
                )
                self.assertEqual(process_ids(machine), ids)

    def copies(self, name: str) -> set[str]:
        """Returns the different contents that a file has in the cluster's directory and on the machines."""
        on_machines = {machine.shell(f"cat /etc/cairn/cluster/{name}") for machine in self.three}
        return on_machines | {self.operate(f"cat ~/my-cluster/{name.rpartition('/')[2]}")}

    def test_05_master_key_and_authority_are_rotated_without_a_restart(self) -> None:
        rotate = "cairn admin rotate master-key --cluster ~/my-cluster"
        [old_key], [old_ca] = self.copies("master.key"), self.copies("meta/ca.crt")
        ids = [process_ids(machine) for machine in self.three]
        self.three[2].host.disconnect()
        self.assertIn("when the machine is back", self.refusal(rotate))
        self.three[2].host.connect()
        self.three[2].shell("cairn-cluster wait")
        self.assertEqual(self.copies("master.key"), {old_key})

        with self.load(self.s3):
            self.stop_at(rotate, "waiting")
            saved = self.operate("cat ~/my-cluster/master.key.next")
            self.operate(rotate)
            [replace] = guide.commands("Replace the CA", "certificates.md")
            self.stop_at(replace, "round 2")
            self.operate(replace)
            self.operate(*guide.commands("Renew a certificate", "certificates.md"))

        # The first point of the backup still needs the old key.
        self.assertTrue(saved.endswith(old_key) and saved != old_key)
        self.assertEqual(self.copies("master.key"), {saved})
        [new_ca] = self.copies("meta/ca.crt") | self.copies("storage/ca.crt") | self.copies("gateway/ca.crt")
        self.assertNotIn(old_ca, new_ca)
        self.assertEqual([process_ids(machine) for machine in self.three], ids)
        self.assertEqual(self.three[0].shell("find /etc/cairn/cluster -perm /027 -o -name 'ca.key*'"), "")

    def test_05_root_keys_are_rotated_one_machine_at_a_time(self) -> None:
        rotate = "cairn admin rotate root-keys --cluster ~/my-cluster"
        old_clients, content = self.s3, self.put("before-new-root-keys")

        self.stop_at(rotate, "restarting cairn2")
        first_ids = process_ids(self.three[0])
        self.operate(rotate)

        self.assertEqual(process_ids(self.three[0]), first_ids)
        self.assertEqual(len(self.copies("root-keys.env")), 1)
        self.connect()
        for machine, old, new in zip(self.three, old_clients, self.s3, strict=True):
            self.assert_stored(new, "before-new-root-keys", content)
            self.assertRaisesRegex(old.exceptions.ClientError, "InvalidAccessKeyId", old.list_buckets)
            self.assertIn("the process can be stopped", machine.shell("journalctl --unit cairn-meta --output cat"))

    def test_05_rotation_stops_no_machine_that_cannot_be_spared(self) -> None:
        rotate = "cairn admin rotate root-keys --cluster ~/my-cluster"
        prepare = "cairn admin node prepare-stop --config /etc/cairn/cluster/storage.toml"
        ids = [process_ids(machine) for machine in self.three]
        self.three[2].shell(prepare)

        self.assertIn("the rotation has stopped at cairn1", self.refusal(rotate))

        self.assertEqual([process_ids(machine) for machine in self.three], ids)
        self.three[2].shell(f"{prepare} --cancel")
        self.operate(rotate)
        self.assertEqual(len(self.copies("root-keys.env")), 1)
        self.connect()

    def test_06_upgrade_of_the_package_restarts_nothing(self) -> None:
        machine = self.three[0]
        ids = process_ids(machine)
        self.operate("scp target/package/cairn_*.deb cairn1:cairn.deb")
        self.assertIn("cairn-meta.service still runs", machine.shell("dpkg --install cairn.deb"))
        self.assertIn("cairn-meta.service", machine.shell("needrestart -l -r a 2>&1"))
        self.assertEqual(process_ids(machine), ids)
        self.assertEqual(machine.attempt("systemctl is-active cairn").stdout, "inactive\n")

    def stop_at(self, command: str, line: str) -> None:
        """Runs a command of the operator, and kills it when it has printed a line."""
        self.operate(f"""
            : >~/progress; {command.strip()} &>>~/progress &
            until grep -q '{line}' ~/progress; do kill -0 $! || {{ cat ~/progress; exit 1; }}; sleep 0.05; done
            kill -KILL $!
        """)

    def test_07_rolling_restart_fails_no_request_and_resumes(self) -> None:
        before = [process_ids(machine) for machine in self.three]
        restart, _ = guide.commands("Restart or upgrade")
        self.three[2].host.disconnect()
        self.assertIn("cairn3: cannot log in", self.refusal(restart))
        self.three[2].host.connect()
        self.three[2].shell("cairn-cluster wait")
        self.assertEqual([process_ids(machine) for machine in self.three], before)

        with self.load([Failover(self.s3)]):
            self.stop_at(restart, "cairn2: restarting")
            self.assertIn("cairn1: restarted already", self.operate(restart))
        for machine, ids in zip(self.three, before, strict=True):
            self.assertFalse(set(ids) & set(process_ids(machine)))
            # systemd ignores the result of `node prepare-stop`, so only the log shows it.
            for role in ROLES:
                log = machine.shell(f"journalctl --unit cairn-{role} --output cat")
                self.assertRegex(log, r"(?m)^[a-z ]+: the process can be stopped$")

    def test_07_upgrade_restarts_only_for_another_release_and_resumes(self) -> None:
        _, upgrade = guide.commands("Restart or upgrade")
        self.assertNotIn("restarting", self.operate(upgrade))
        self.operate("""
            dpkg-deb --raw-extract target/package/cairn_*.deb ~/next
            echo 'another release' >>~/next/usr/bin/cairn
            dpkg-deb -Znone --build ~/next ~/next.deb
            echo 10 >~/next/usr/share/cairn/metadata-format
            dpkg-deb -Znone --build ~/next ~/older.deb
        """)
        self.assertIn("cannot read metadata of format", self.refusal(f"{upgrade.strip()} ~/older.deb"))
        upgrade = f"{upgrade.strip()} ~/next.deb"
        with self.load([Failover(self.s3)]):
            self.stop_at(upgrade, "cairn2: restarting")
            self.assertIn("cairn1: runs this release already", self.operate(upgrade))
        for machine in self.three:
            for pid in process_ids(machine):
                self.assertEqual(machine.shell(f"tail -c 16 /proc/{pid}/exe"), "another release\n")

    def test_08_target_stops_and_starts_all_roles(self) -> None:
        machine = self.three[1]
        machine.shell("systemctl is-active cairn-cluster.target; systemctl stop cairn-cluster.target")
        states = f"systemctl show --value --property ActiveState {UNITS}"
        wait_until(lambda: set(machine.shell(states).split()) == {"inactive"}, "all roles have stopped")
        machine.shell("systemctl start cairn-cluster.target; cairn-cluster wait")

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

    def test_10_recovery_reports_wrong_keys_and_stops_nothing(self) -> None:
        keys = "/etc/cairn/cluster/root-keys.env"
        ids = [process_ids(machine) for machine in self.three]
        for machine in self.three:
            machine.shell(f"cp {keys} right.env; echo CAIRN_ROOT_SECRET_KEY=another-secret >>{keys}")

        report = self.refusal("cairn-cluster recover ~/my-cluster --yes")

        self.assertRegex(report, r"(?s)SignatureDoesNotMatch.*Nothing was rebuilt")
        self.assertEqual([process_ids(machine) for machine in self.three], ids)
        for machine in self.three:
            machine.shell(f"cat right.env >{keys}")

    def test_10_then_lost_metadata_and_lost_disks_are_recovered(self) -> None:
        recover, onto_new_machines = guide.commands("A cluster is down or gone", "emergencies.md")
        recover = f"{recover.strip()} --yes --real"
        self.assertNotIn("What to do", self.operate(recover))
        content = self.put("before-the-loss")
        self.operate(f"{ADMIN} backup now --wait")

        def wipe(machines: list[Machine], directories: str) -> None:
            for machine in self.three:
                machine.shell(f"systemctl kill --signal KILL {UNITS}; systemctl stop {UNITS}")
            for machine in machines:
                machine.shell(f"find {directories} -mindepth 1 -delete")

        def check(output: str) -> None:
            self.assertIn("This is now the real store", output)
            self.three[0].shell("cairn-cluster wait")
            self.assert_stored(self.s3[0], "before-the-loss", content)

        wipe(self.three[:2], "/var/lib/cairn-meta")
        self.stop_at(recover, "Restored cluster")
        check(self.operate(recover))

        self.operate(f"{ADMIN} backup now --wait; echo BACKUPSECRET >backup.secret")
        wipe(self.three[:2], "/var/lib/cairn-meta /mnt/cairn/disk?")
        self.assertIn("only a backup helps", self.refusal(recover))
        place = onto_new_machines.split("recover ~/new-cluster")[1].strip()
        place = place.replace("https://s3.example.com", "http://workstation:9000")
        check(self.operate(f"{recover} --point latest {place}"))
        self.three[2].shell("ls /var/lib/cairn-meta/replaced/*/db /mnt/cairn/disk1/replaced/*/label")

    def test_11_all_problems_of_new_machines_are_listed_before_any_change(self) -> None:
        fourth, fifth = self.machines[3:5]
        fourth.boot()
        fifth.boot()
        fourth.shell("""
            touch /mnt/cairn/disk1/file; mkdir /mnt/cairn/disk2
            systemd-run --quiet --unit squatter /usr/sbin/sshd -D -p 9201
        """)
        fifth.shell("""
            sed -i.before /cairn2$/d /etc/hosts
            printf '#!/bin/sh\\nexec /usr/bin/date --date "1 minute" "$@"' | install /dev/stdin /usr/local/bin/date
        """)
        refusal = self.refusal("cairn-cluster up ~/my-cluster cairn4 cairn5 cairn6")
        for problem in (
            "cairn4: /mnt/cairn/disk1 is not empty",
            "cairn4: no disk is mounted at /mnt/cairn/disk2",
            "cairn4: another program listens on port 9201",
            "cairn5: it finds no IPv4 address for cairn2",
            "the clock of cairn5 is at least",
            "cairn6: cannot log in",
        ):
            self.assertIn(problem, refusal)
        self.assertEqual(self.operate("find ~/my-cluster -name 'cairn[456]'"), "")
        fourth.shell("test ! -e /etc/cairn; rm -r /mnt/cairn/disk{1/file,2}; systemctl stop squatter")
        fifth.shell("test ! -e /etc/cairn; mv /etc/hosts.before /etc/hosts; rm /usr/local/bin/date")

    def test_11_twelve_machines_survive_the_loss_of_four(self) -> None:
        old = self.put("on-three")
        for machine in self.machines[3:]:
            if not machine.process:
                machine.boot()
        storage, metadata = guide.commands("Add machines")
        eleven = storage.replace("{4..12}", "{4..11}")
        self.stop_at(eleven, "cairn6: installing")
        self.assertNotIn("cairn4: installing", self.operate(eleven))
        self.operate(metadata)
        self.wait_for_profile("4+2")
        self.operate("cairn-cluster up ~/my-cluster --package target/package/cairn-*.tar.gz --zone rack1 cairn12")
        self.wait_for_profile("8+4")
        wait_until(lambda: self.status()["conversions"], "the cluster requests a conversion")
        [conversion] = json.loads(self.operate(f"{ADMIN} convert --wait --timeout 10m --json"))["conversions"]
        self.assertTrue(conversion["is_automatic"])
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

    def test_11_with_only_storage_a_machine_has_no_keys_and_an_upgrade_takes_earlier_ones(self) -> None:
        for number in (3, 4, 11, 12):
            self.machines[number - 1].boot()
        machine = self.machines[8]
        secret = self.operate(". ~/my-cluster/root-keys.env; echo $CAIRN_ROOT_SECRET_KEY").strip()
        has_no_keys = f"test ! -e /etc/cairn/cluster/master.key && ! grep -rq {secret} /etc/cairn"
        machine.shell(has_no_keys)
        self.assertIn("has no root keys", machine.attempt("cairn admin status").stderr)
        self.assertIn(machine.name, self.operate(f"{ADMIN} log-level --process {machine.name}"))

        self.operate(f"scp ~/my-cluster/{{master.key,root-keys.env}} {machine.name}:/etc/cairn/cluster")
        self.assertIn(f"{machine.name}: has the master key", self.operate("cairn-cluster upgrade ~/my-cluster"))
        machine.shell(has_no_keys)

    def test_12_purge_stops_the_roles_and_keeps_keys_and_data(self) -> None:
        machine = self.machines[9]
        machine.shell("dpkg --purge cairn; test -f /etc/cairn/cluster/root-keys.env")
        self.assertEqual(machine.attempt("systemctl is-active cairn-storage").stdout, "inactive\n")
        self.assertEqual(machine.shell("find /etc/systemd -name 'cairn*'"), "")
        self.assertGreater(len(list(machine.disks[0].iterdir())), 1)
        self.operate(f"scp target/package/cairn_*.deb {machine.name}:cairn.deb")
        machine.shell("dpkg --install cairn.deb")
        self.assertEqual(machine.attempt("systemctl is-enabled cairn").stdout, "disabled\n")
        machine.shell("systemctl enable --now cairn-storage; cairn-cluster wait")


if __name__ == "__main__":
    isolate()
    unittest.main(verbosity=2, failfast=True)
