"""The scripts of the hook and of the CronJob, against a stand-in for the Kubernetes API."""

import hashlib
import json
import time

from cases import Case, storage
from processes import Pod, files_in
from releases import NAMESPACE, matrix, pod_of, render


class Scripts(Case):
    def setUp(self) -> None:
        self.store = self.namespace()
        self.api = self.store.api
        self.release = matrix()["defaults"]

    def secrets(self) -> dict[str, dict[str, bytes]]:
        return {name: self.api.secret(name) for name in self.api.objects["secrets"]}

    def changed_since(self, before: dict[str, dict[str, bytes]]) -> set[str]:
        entries = ((name, key, value) for name, files in self.secrets().items() for key, value in files.items())
        return {f"{name}/{key}" for name, key, value in entries if before.get(name, {}).get(key) != value}

    def test_setup_adds_only_what_is_missing(self) -> None:
        self.store.install(self.release)
        before = self.secrets()
        self.store.install(self.release)
        self.assertEqual(self.changed_since(before), set())
        self.store.install(render(storage(main=5)))
        added = {f"cairn-storage-main-tls/cairn-storage-main-4.{kind}" for kind in ("crt", "key")}
        self.assertEqual(self.changed_since(before), added)

        # The certificate of a pod that was scaled away may have expired.
        self.api.objects["statefulsets"]["cairn-storage-main"]["spec"]["replicas"] = 4
        before = self.secrets()
        self.store.install(render(storage(main=5)))
        self.assertEqual(self.changed_since(before), added)

    def test_storage_pods_get_only_keys_that_follow_from_the_root_keys(self) -> None:
        def expected(root_secret: bytes) -> dict[str, bytes]:
            secret = hashlib.sha256(b"cairn-storage:" + root_secret).hexdigest().encode()
            return {"access-key": b"cairn-storage", "secret-key": secret}

        self.store.install(self.release)
        self.assertEqual(self.api.secret("cairn-storage-keys"), expected(self.api.secret("cairn-root")["secret-key"]))
        self.api.put_secret("cairn-root", {"access-key": b"admin", "secret-key": b"a-long-secret"})
        self.store.install(self.release)
        self.assertEqual(self.api.secret("cairn-storage-keys"), expected(b"a-long-secret"))
        self.assertNotRegex(json.dumps(self.release.get("StatefulSet", "cairn-storage-main")), "cairn-root|master-key")

    def test_renewal_replaces_all_certificates_and_nothing_else(self) -> None:
        self.store.install(self.release)
        before = self.secrets()
        renewal = self.store.run_job(self.release, "CronJob", "renew")
        self.assertEqual(renewal.returncode, 0, renewal.stderr)
        certificates = {
            f"{name}/{key}" for name in before if name.endswith("-tls") for key in before[name] if key != "ca.crt"
        }
        self.assertEqual(len(certificates), 2 * (3 + 4 + 1))
        self.assertEqual(self.changed_since(before), certificates)

    def test_setup_replaces_certificates_that_are_old_or_of_another_ca(self) -> None:
        self.store.install(self.release)
        before = self.secrets()
        self.api.objects["secrets"]["cairn-gateway-tls"]["metadata"]["annotations"]["cairn/issued"] = "1"
        self.store.install(self.release)
        self.assertEqual(self.changed_since(before), {"cairn-gateway-tls/tls.crt", "cairn-gateway-tls/tls.key"})
        self.api.put_secret("cairn-ca", files_in(self.store.ca("other")))
        self.store.install(self.release)
        self.assertLessEqual({f"cairn-meta-tls/{key}" for key in before["cairn-meta-tls"]}, self.changed_since(before))

    def test_setup_refuses_upgrades_that_would_stop_pods_with_data(self) -> None:
        installed = storage(a=4, b=2) | {"meta": {"replicas": 5}}
        self.store.install(render(installed))
        # Tools store whole objects in annotations.
        metadata = self.api.objects["statefulsets"]["cairn-storage-b"]["metadata"]
        metadata["annotations"] = {"applied": json.dumps({"spec": {"replicas": 1}})} | metadata["annotations"]
        before = self.secrets()
        for change, reason in (
            (storage(a={"drives": 2}, b=2), "from 1 x 40Gi (class not set) to 2 x 40Gi"),
            (storage(a={"storageClass": "fast"}, b=2), "to 1 x 40Gi (class fast)"),
            ({"meta": {"replicas": 3}}, "cairn-meta would shrink from 5 to 3"),
            ({"dev": {"enabled": True}}, "cairn-meta would be removed"),
            ({"fullnameOverride": "other"}, "cairn-meta would be removed"),
        ):
            with self.subTest(change=change):
                setup = self.store.run_job(render(installed | change), "Job", "setup")
                self.assertEqual(setup.returncode, 1, setup.stderr)
                self.assertIn(reason, setup.stderr)
        self.assertEqual(self.changed_since(before), set())

    def test_single_pod_runs_serve_unless_its_values_are_for_tests(self) -> None:
        for values, expected in (({}, "serve"), ({"command": "dev"}, "dev"), ({"inMemory": True}, "dev")):
            release = render({"dev": {"enabled": True} | values})
            [container] = pod_of(release.get("StatefulSet", "cairn-dev"))["spec"]["containers"]
            self.assertEqual(container["command"], ["cairn", expected], values)

    def test_setup_drains_and_removes_the_pods_that_go_or_fails_with_the_reason(self) -> None:
        self.store.install(render(storage(a=5, b=2)))
        leaving = ["cairn-storage-a-4", "cairn-storage-b-0", "cairn-storage-b-1"]
        smaller = render(storage(a=4))
        for registered, drain_code, reason in (
            (None, 0, "the cluster does not respond"),
            (leaving, 1, "cannot be drained for the reason above"),
            (leaving, 2, "the drain goes on"),
        ):
            with self.subTest(reason):
                calls = self.store.fake_cluster(registered, drain_code)
                setup = self.store.run_job(smaller, "Job", "setup")
                self.assertEqual(setup.returncode, 1, setup.stderr)
                self.assertIn(reason, setup.stderr)
                self.assertNotIn("node remove", calls.read_text())

        # An earlier attempt has removed the last pod.
        calls = self.store.fake_cluster(["cairn-storage-a-3", *leaving[:2], "cairn-storage-b-10"])
        self.store.install(smaller)
        self.assertEqual(
            calls.read_text().splitlines(),
            [
                "node list --json",
                "node drain --wait --timeout 240s cairn-storage-a-4 cairn-storage-b-0",
                "node remove cairn-storage-a-4",
                "node remove cairn-storage-b-0",
            ],
        )

    def test_setup_refuses_new_pods_on_the_volumes_of_removed_ones(self) -> None:
        self.store.install(self.release)
        name, labels = "drive-0-cairn-storage-main-4", {"app.kubernetes.io/component": "storage"}
        self.api.objects["persistentvolumeclaims"][name] = {"metadata": {"name": name, "labels": labels}}
        for registered, is_refused in (([], True), (["cairn-storage-main-4"], False), (None, False)):
            with self.subTest(registered=registered):
                self.store.fake_cluster(registered)
                setup = self.store.run_job(render(storage(main=5)), "Job", "setup")
                self.assertEqual(setup.returncode, int(is_refused), setup.stderr)
                self.assertEqual("drive-*-cairn-storage-main-4 are left" in setup.stderr, is_refused)

    def test_setup_gives_a_running_cluster_no_new_keys(self) -> None:
        self.store.install(self.release)
        self.api.objects["statefulsets"]["cairn-meta"] = self.release.get("StatefulSet", "cairn-meta") | {
            "status": {"readyReplicas": 3}
        }
        secrets = self.api.objects["secrets"]
        for name in ("cairn-root", "cairn-master-key", "cairn-ca"):
            with self.subTest(name):
                lost = secrets.pop(name)
                setup = self.store.run_job(self.release, "Job", "setup")
                self.assertIs(secrets.setdefault(name, lost), lost)
                self.assertEqual(setup.returncode, 1)
                self.assertIn(f"its Secret {name} is missing", setup.stderr)

    def test_setup_makes_no_new_master_key_for_old_volumes(self) -> None:
        self.store.install(self.release)
        objects, name = self.api.objects, "data-cairn-meta-2"
        meta = objects["statefulsets"]["cairn-meta"]
        labels = meta["spec"]["selector"]["matchLabels"]
        for situation, age_seconds, claim_labels, statefulsets, is_refused in (
            ("upgrade while no pod is ready", 3600, labels, {"cairn-meta": meta}, True),
            ("installation over kept volumes", 3600, labels, {}, True),
            ("installation over restored volumes", 0, labels, {}, True),
            ("first installation with kubectl apply", 600, labels, {"cairn-meta": meta}, False),
            ("first installation with prepared claims", 3600, {}, {}, False),
        ):
            with self.subTest(situation):
                created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - age_seconds))
                claim = {"metadata": {"name": name, "creationTimestamp": created, "labels": claim_labels}}
                objects.update(persistentvolumeclaims={name: claim}, statefulsets=statefulsets)
                objects["secrets"].pop("cairn-master-key", None)
                setup = self.store.run_job(self.release, "Job", "setup")
                self.assertEqual(setup.returncode, int(is_refused), setup.stderr)
                self.assertEqual(f"the volume claim {name} exists" in setup.stderr, is_refused)
                self.assertEqual("cairn-master-key" not in objects["secrets"], is_refused)
                self.api.put_secret("cairn-master-key", {"master.key": b"0f" * 32})
                self.assertEqual(self.store.run_job(self.release, "Job", "setup").returncode, 0)

    def test_pods_trust_each_other_during_every_step_of_replacing_the_ca(self) -> None:
        self.store.install(self.release)
        old, new = self.api.secret("cairn-ca"), files_in(self.store.ca(f"cairn.{NAMESPACE}"))
        both = {"ca.crt": old["ca.crt"] + new["ca.crt"]}
        directory = self.directory()
        for step in (old | both, new | both, new):
            before = self.api.secret("cairn-gateway-tls")
            self.api.put_secret("cairn-ca", step)
            self.assertEqual(self.store.run_job(self.release, "CronJob", "renew").returncode, 0)
            after = self.api.secret("cairn-gateway-tls")
            self.assertEqual(after["ca.crt"], step["ca.crt"])
            for verifier, peer in ((before, after), (after, before)):
                (directory / "ca.crt").write_bytes(verifier["ca.crt"])
                (directory / "tls.crt").write_bytes(peer["tls.crt"])
                self.succeeds("openssl", "verify", "-CAfile", "ca.crt", "tls.crt", directory=directory)

    def test_setup_refuses_existing_root_keys_that_are_well_known_or_incomplete(self) -> None:
        for files, reason in (
            ({"user": b"admin", "password": b"minioadmin\n"}, "well-known secret key"),
            ({"user": b"admin"}, "has no entry password"),
        ):
            self.api.put_secret("own-root", files)
            setup = self.store.run_job(matrix()["existing-secrets"], "Job", "setup")
            self.assertEqual(setup.returncode, 1, setup.stderr)
            self.assertIn(reason, setup.stderr)

    def test_the_zone_is_the_label_of_the_node(self) -> None:
        self.store.install(self.release)
        similar = {"topology-kubernetes.io/zone": "wrong", "x.topology.kubernetes.io/zone": "wrong"}
        for labels, zone in ((similar | {"topology.kubernetes.io/zone": "east-1"}, "east-1"), (similar, "")):
            self.store.label_node(labels)
            pod = Pod(self.store, self.release, self.release.get("StatefulSet", "cairn-storage-main"))
            self.assertEqual(pod.invocation("zone").run().returncode, 0)
            self.assertEqual((pod.volumes["zone"] / "zone.toml").read_text(), f'[node]\nzone = "{zone}"\n')
