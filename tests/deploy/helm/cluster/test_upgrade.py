"""Upgrades by Helm from the previous release's chart, with volumes that differ from the defaults."""

import json

from commands import create, run
from nodes import STORAGE_CLASS
from release import CHART, NAME, Object, ReleasedChartTest, assert_stored, store

STORAGE = "cairn-storage-main"
DEPLOYER = "deployer"
# Class that the existing volumes do not have.
GLOBAL_CLASS = {"global": {"storageClass": "ignored"}}


def allow_expansion(is_allowed: bool) -> None:
    run("kubectl", "patch", "storageclass", STORAGE_CLASS, "--patch", json.dumps({"allowVolumeExpansion": is_allowed}))


def create_deployer() -> None:
    """Creates a user who can neither delete a StatefulSet, nor change a claim, nor grant a right that it lacks."""
    read = ["get", "list", "watch"]
    write = [*read, "create", "update", "patch"]
    rules = [
        ([""], ["configmaps", "secrets", "serviceaccounts", "services"], [*write, "delete"]),
        ([""], ["nodes", "persistentvolumeclaims", "pods", "pods/log"], read),
        (["apps"], ["deployments", "replicasets", "statefulsets"], write),
        (["batch", "networking.k8s.io", "policy", "rbac.authorization.k8s.io"], ["*"], [*write, "delete"]),
    ]
    role = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": DEPLOYER}}
    create(role | {"rules": [dict(zip(("apiGroups", "resources", "verbs"), rule, strict=True)) for rule in rules]})
    run("kubectl", "create", "clusterrolebinding", DEPLOYER, f"--clusterrole={DEPLOYER}", f"--user={DEPLOYER}")


class Upgrade(ReleasedChartTest):
    @classmethod
    def prepare(cls) -> Object:
        return GLOBAL_CLASS | {"meta": {"storageClass": "-"}, "storage": {"storageClass": "-", "size": "10Gi"}}

    def sizes(self) -> set[str]:
        """Returns the sizes of the storage's claims."""
        claims = self.release.get("pvc", "--selector=app.kubernetes.io/component=storage")["items"]
        return {claim["spec"]["resources"]["requests"]["storage"] for claim in claims}

    def test_volumes_stay_until_a_value_enlarges_them_and_the_statefulset_always(self) -> None:
        store(self.release.s3(), "upgraded")
        state = self.release.lasting_state()
        uid = self.release.get("statefulset", STORAGE)["metadata"]["uid"]

        create_deployer()
        self.release.helm("upgrade", NAME, CHART, "--wait", "--reset-then-reuse-values", f"--kube-as-user={DEPLOYER}")
        state = self.with_added_secrets(state)
        self.assertEqual(self.release.lasting_state(), state)
        self.release.deploy("upgrade", GLOBAL_CLASS)
        self.assertEqual(self.release.lasting_state(), state)
        self.assertEqual(self.sizes(), {"10Gi"})
        self.assertIn("room for about 19 GiB", run(*self.release.helm_command("get", "notes", NAME)))

        # No driver enlarges the local volumes, so this shows only the requests.
        processes = self.release.processes()
        self.release.refused_upgrade(storage={"size": "2Ti"})
        self.assertIn("set allowVolumeExpansion", self.release.kubectl("logs", "job/cairn-setup"))
        self.assertEqual(self.release.lasting_state(), state)
        allow_expansion(True)
        self.addCleanup(allow_expansion, False)
        self.release.upgrade(storage={"size": "2Ti"})
        self.assertEqual(self.sizes(), {"2Ti"})

        # The local volumes have 1 TiB, so the claim of a further pod stays pending.
        self.release.helm("upgrade", NAME, CHART, "--reuse-values", "--set=storage.replicas=5")
        claim = self.release.get("pvc", f"drive-0-{STORAGE}-4")["spec"]
        self.assertEqual((claim["resources"]["requests"]["storage"], claim["storageClassName"]), ("2Ti", STORAGE_CLASS))
        self.release.upgrade()

        self.assertEqual(self.release.get("statefulset", STORAGE)["metadata"]["uid"], uid)
        self.assertEqual(self.release.processes(), processes)
        self.release.healthy_status()
        assert_stored(self.release.s3(), "upgraded")
