"""The rendered commands, variables, files and probes, with the real binary."""

import json
import re

from cases import Case
from fake_api import self_signed
from processes import Namespace, Pod, files_in
from releases import VALUES, Release, matrix, render


class Servers(Case):
    def install(self, release: Release) -> Namespace:
        """Installs a release, with the Secrets that its user or cert-manager would create."""
        namespace = self.namespace()
        api, https = namespace.api, namespace.new_directory()
        self_signed(https)
        api.put_secret("own-s3", files_in(https))
        sites = namespace.new_directory()
        self_signed(sites, "DNS:*.sites.example.com")
        api.put_secret("own-website", files_in(sites))
        api.put_secret("own-vault", files_in(https) | {"token": b"a-token"})
        api.put_secret("own-tier", files_in(https) | {"secret-key": b"a-long-secret"})
        api.put_secret("own-backup", files_in(https) | {"secret-key": b"a-long-secret"})
        api.put_secret("own-hook", files_in(https) | {"token": b"a-token"})
        api.put_secret("own-alerts", {"password": b"a-long-secret", "url": b"http://127.0.0.1:1/secret"})
        api.put_secret("own-broker", {"password": b"a-long-secret"})
        api.put_secret("own-site", {"secret-key": b"a-long-secret"})
        api.put_secret("own-provider", files_in(https) | {"password": b"a-long-secret"})
        api.put_secret("own-directory", files_in(https) | {"password": b"a-long-secret"})
        api.put_secret("own-root", {"user": b"admin", "password": b"a-long-secret"})
        api.put_secret("own-storage-keys", {"access-key": b"cairn-storage", "secret-key": b"another-secret"})
        api.put_secret("own-master-key", {"master.key": b"0123456789abcdef" * 4})
        api.put_secret("own-metrics", {"token": b"a-token"})
        api.put_secret("own-provisioning", {"provisioning.yaml": b"buckets: [photos]"})
        api.put_secret("own-ca", files_in(namespace.ca("own")))
        for role in ("meta", "storage", "gateway"):
            api.put_secret(f"own-{role}", namespace.certificate(f"cairn://own/{role}/cairn-*"))
        for spec in (item["spec"] for item in release.of_kind("Certificate")):
            api.put_secret(
                spec["secretName"], namespace.certificate(*spec["uris"]) if "uris" in spec else files_in(https)
            )
        namespace.install(release)
        return namespace

    def test_every_server_starts_and_answers_its_probes(self) -> None:
        for name, release in matrix().items():
            namespace = self.install(release)
            for workload in release.of_kind("StatefulSet", "Deployment"):
                # The tests in controller/ start that process, with a real API server.
                if workload["metadata"]["name"] == "cairn-controller":
                    continue
                with (
                    self.subTest(values=name, pod=workload["metadata"]["name"]),
                    Pod(namespace, release, workload).serve() as server,
                ):
                    server.wait_for("startupProbe", "live")
                    server.wait_for("readinessProbe", "ready" if name.startswith("dev") else "no-cluster")
                    server.wait_for("livenessProbe", "live")
                    self.assertIn("bearer token", server.execute("curl", "-s", "127.0.0.1:9001/metrics").stdout)
                    self.assertNotIn("ignored an environment variable", server.log.read_text())
                    self.assertNotIn("`cairn recover`", server.log.read_text())
                    if lifecycle := server.container.get("lifecycle"):
                        stop = server.execute(*lifecycle["preStop"]["exec"]["command"])
                        self.assertEqual(stop.returncode, 0, stop.stderr)

    def test_storage_pod_takes_a_new_volume_in_place_of_a_lost_one(self) -> None:
        release = matrix()["defaults"]
        namespace = self.install(release)
        storage = release.get("StatefulSet", "cairn-storage-main")
        with Pod(namespace, release, storage).serve() as server:
            server.wait_for("startupProbe", "live")
            self.assertRegex(server.log.read_text(), r"replace_lost_if_new\W+true")

    def test_one_pod_is_restored_from_its_claim_with_its_own_master_key(self) -> None:
        release = matrix()["dev-backup"]
        namespace = self.install(release)
        old = Pod(namespace, release, release.get("StatefulSet", "cairn-dev"))
        (old.volumes["backup-claim"] / "lost+found").mkdir()
        with old.serve() as server:
            server.wait_for("readinessProbe", "ready")
            for command in (("bucket", "create", "kept"), ("backup", "now", "--wait")):
                done = server.execute("cairn", "admin", *command)
                self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        namespace.api.put_secret("old-key", {"master.key": (old.volumes["data"] / "master.key").read_bytes()})

        [values] = [path for path in VALUES if path.stem == "dev-backup"]
        release = render(values, "--set=masterKey.existingSecret=old-key,backup.restorePoint=latest")
        new = Pod(namespace, release, release.get("StatefulSet", "cairn-dev"))
        new.volumes["backup-claim"] = old.volumes["backup-claim"]
        with new.serve() as server:
            server.wait_for("readinessProbe", "ready")
            listed = json.loads(server.execute("cairn", "admin", "bucket", "list", "--json").stdout)
            self.assertEqual([bucket["name"] for bucket in listed], ["kept"])

    def test_provisioned_website_is_served_with_the_certificate_of_its_secret(self) -> None:
        release, host = matrix()["dev-websites"], "old.sites.example.com"
        with Pod(self.install(release), release, release.get("StatefulSet", "cairn-dev")).serve() as server:
            server.wait_for("readinessProbe", "ready")
            for scheme, port in (("http", 9003), ("https", 9004)):
                reply = server.execute("curl", "-sSik", "--connect-to", f"::127.0.0.1:{port}", f"{scheme}://{host}/a")
                self.assertIn(f"{scheme}://www.example.org/a", reply.stdout, reply.stderr)

    def test_helm_test_passes_against_a_provisioned_server_and_fails_with_wrong_keys(self) -> None:
        for name, scheme, buckets in (("dev", "http", ["logs", "photos"]), ("dev-in-memory", "https", [])):
            release = matrix()[name]
            namespace = self.install(release)
            client = Pod(namespace, release, release.get("Pod", "cairn-test")).invocation("test")
            command = [re.sub(r"//[^:]+", "//127.0.0.1", word) for word in client.command]
            with (
                self.subTest(values=name),
                Pod(namespace, release, release.get("StatefulSet", "cairn-dev")).serve() as server,
            ):
                server.wait_for("readinessProbe", "ready")
                passed = server.execute(
                    "env", *(f"{key}={value}" for key, value in client.environment.items()), *command
                )
                self.assertEqual(
                    passed.stdout,
                    f"passed: put, get, list and delete through {scheme}://127.0.0.1:9000\n",
                    passed.stderr,
                )
                listed = json.loads(server.execute("cairn", "admin", "bucket", "list", "--json").stdout)
                self.assertEqual([bucket["name"] for bucket in listed], buckets)
                # The admin API as it is used through an Ingress.
                keys = "{CAIRN_ROOT_ACCESS_KEY}:{CAIRN_ROOT_SECRET_KEY}".format_map(client.environment)
                signed = ["--aws-sigv4", f"aws:amz:{client.environment['CAIRN_S3_REGION']}:cairn-admin", "--user", keys]
                signed += ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "-H", "Host: console.example.com"]
                status = server.execute("curl", "-s", *signed, "http://127.0.0.1:9001/admin/v1/status")
                self.assertIn('"findings"', status.stdout)
                page = server.execute("curl", "-sfk", f"{scheme}://127.0.0.1:9001/sign-in")
                self.assertIn("Secret key", page.stdout)
                failed = server.execute("env", "CAIRN_ROOT_SECRET_KEY=another-secret", *command)
                self.assertEqual(failed.returncode, 1)
                self.assertIn("SignatureDoesNotMatch", failed.stderr)
