"""Releases with other values: the user's own Secrets, a single pod, and the matrix of tests/deploy/helm/values."""

import hashlib
import json
import re
import secrets
import tempfile
import unittest
from pathlib import Path

from commands import create, run, wait_until
from paths import BINARY
from release import (
    CHART,
    NAME,
    TOLERATED_FINDINGS,
    Object,
    Release,
    ReleaseTest,
    assert_stored,
    buckets,
    documented,
    store,
)
from sized_volumes import sized_volume

ROOT_KEYS = ("own-root-key", "secret-of-the-root-user")
USER_KEYS = ("app-key", "secret-of-the-app")
PROVISIONING = {
    "users": [{"id": "app", "access_key": USER_KEYS[0], "secret_key": USER_KEYS[1]}],
    "buckets": [{"name": "photos", "owner": "app"}],
}


class ExistingSecrets(ReleaseTest):
    @classmethod
    def prepare(cls) -> Object:
        def create_secret(name: str, **entries: str) -> None:
            literals = [f"--from-literal={key}={value}" for key, value in entries.items()]
            cls.release.kubectl("create", "secret", "generic", name, *literals)

        create_secret("own-root", user=ROOT_KEYS[0], password=ROOT_KEYS[1])
        storage_secret = hashlib.sha256(f"cairn-storage:{ROOT_KEYS[1]}".encode()).hexdigest()
        create_secret("own-storage-keys", **{"access-key": "cairn-storage", "secret-key": storage_secret})
        create_secret("own-master-key", keys=secrets.token_hex(32))
        create_secret("own-provisioning", **{"provisioning.yaml": json.dumps(PROVISIONING)})
        certificates = {role: f"own-{role}" for role in ("meta", "storage", "gateway")}
        with tempfile.TemporaryDirectory() as ca:
            run(BINARY, "admin", "ca", "init", "--directory", ca)
            for role, secret in certificates.items():
                files = f"{ca}/{secret}"
                run(BINARY, "admin", "ca", "issue", "--directory", ca, "--role", role, "--node=cairn-*", "--out", files)
                cls.release.kubectl("create", "secret", "generic", secret, "--from-file", files)
        return {
            "rootKeys": {
                "existingSecret": "own-root",
                "accessKeyEntry": "user",
                "secretKeyEntry": "password",
                "existingStorageSecret": "own-storage-keys",
            },
            "masterKey": {"existingSecret": "own-master-key", "entry": "keys"},
            "provisioning": {"existingSecret": "own-provisioning"},
            "tls": {"mode": "existing", "existing": certificates},
        }

    def test_release_uses_them_and_creates_no_secret(self) -> None:
        self.assertIn("passed", self.release.helm("test", NAME, "--logs"))
        store(self.release.s3(*ROOT_KEYS), "own")
        wait_until(lambda: buckets(self.release.s3(*USER_KEYS)) == {"photos"}, "the bucket exists")

        names = self.release.kubectl("get", "secrets", "--selector=owner!=helm", "--output=name").split()
        self.assertEqual([name for name in names if not name.startswith("secret/own-")], [])

    def test_rotation_refuses_what_another_tool_provides(self) -> None:
        def refusal(rotated: str) -> str:
            return self.release.shell(f"! cairn admin rotate {rotated} --kubernetes {NAME} 2>&1")

        mark = "app.kubernetes.io/managed-by"
        self.release.kubectl("label", "secret", "own-master-key", f"{mark}=Helm")
        self.addCleanup(self.release.kubectl, "label", "secret", "own-master-key", f"{mark}-")
        before = self.release.secret("own-master-key")

        self.assertIn("would undo the rotation", refusal("master-key"))
        self.assertIn("no built-in CA", refusal("authority"))
        self.assertEqual(self.release.secret("own-master-key"), before)

    def test_lost_volumes_are_replaced_as_documented(self) -> None:
        def ids(status: Object) -> dict[str, int]:
            return {node["name"]: node["id"] for node in status["nodes"] if node["state"] == "up"}

        s3, before = self.release.s3(*ROOT_KEYS), ids(self.release.status())
        store(s3, "lost-volumes")

        # The cluster's other volumes are directories that are older than the pod, which takes none as a replacement.
        claim = "drive-0-cairn-storage-main-2"
        size = self.release.get("pvc", claim)["spec"]["resources"]["requests"]["storage"]
        node = self.release.get("pod", "cairn-storage-main-2")["spec"]["nodeName"]
        self.enterClassContext(sized_volume(self.release.namespace, claim, size, node))
        self.release.shell(*documented("A lost volume"))
        self.release.kubectl("delete", "pvc/data-cairn-meta-0", "pod/cairn-meta-0", "--wait=false")

        def are_replaced() -> bool:
            status = self.release.status()
            renewed = {name for name, _ in ids(status).items() - before.items()} if status else set()
            kinds = {finding["kind"] for finding in status.get("findings", [])}
            return renewed == {"cairn-meta-0", "cairn-storage-main-2"} and kinds <= {
                "disk-replaced",
                *TOLERATED_FINDINGS,
            }

        wait_until(are_replaced, "both pods have joined with new volumes")
        run(*self.release.admin_command("repair", "--wait", "--timeout=5m"))
        assert_stored(s3, "lost-volumes")


class Dev(ReleaseTest):
    @classmethod
    def prepare(cls) -> Object:
        return {"dev": {"enabled": True}, "provisioning": PROVISIONING}

    def test_one_pod_keeps_its_data_until_that_is_deleted_as_documented(self) -> None:
        self.assertEqual(list(self.release.pods()), ["cairn-dev-0"])
        self.assertIn("passed", self.release.helm("test", NAME, "--logs"))
        s3 = self.release.s3(*USER_KEYS)
        store(s3, "before-restart")

        self.release.kubectl("delete", "pod", "cairn-dev-0")
        self.release.wait_for_pods()

        self.assertEqual(buckets(s3), {"photos", "before-restart"})
        assert_stored(s3, "before-restart")
        self.assertNotIn("`cairn recover`", self.release.kubectl("logs", "cairn-dev-0"))

        self.release.uninstall()
        self.release.shell(*documented("Uninstall"))
        self.assertEqual(self.release.get("pods,jobs,pvc,secrets,roles,networkpolicies")["items"], [])


class Matrix(unittest.TestCase):
    def test_api_server_accepts_all_objects_without_a_warning(self) -> None:
        release = Release("matrix")
        self.addCleanup(release.remove)
        # The API server requires that the classes exist which a pod names.
        run("kubectl", "create", "priorityclass", "important")
        create(
            {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "sandbox"}, "handler": "runc"}
        )
        # The controller gets rights in the namespaces that it serves. An earlier test may still be deleting them.
        for namespace in ("web", "analytics"):
            run("kubectl", "delete", "namespace", namespace, "--ignore-not-found")
            run("kubectl", "create", "namespace", namespace)
            self.addCleanup(run, "kubectl", "delete", "namespace", namespace)
        # Objects of operators, such as cert-manager, are left out, because their definitions are not installed.
        known = run("kubectl", "api-versions").split()
        files = sorted((Path(__file__).parents[1] / "values").glob("*.yaml"))
        self.assertTrue(files)
        for file in files:
            with self.subTest(file.name):
                rendered = run(*release.helm_command("template", NAME, CHART, "--values", file))
                documents = re.split(r"^---$", rendered, flags=re.MULTILINE)
                versions = (re.search(r"^apiVersion: (\S+)", document, re.MULTILINE) for document in documents)
                objects = [found.string for found in versions if found and found[1] in known]
                # A pod is admitted only if its service account exists.
                accounts = [text for text in objects if "\nkind: ServiceAccount\n" in text]
                release.kubectl("apply", "--server-side", "--filename=-", stdin="\n---\n".join(accounts))
                options = ("--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename=-")
                run("kubectl", "apply", "--server-side", *options, stdin="\n---\n".join(objects))
