"""Upgrades from the chart and the image of the previous release, with volumes that differ from the defaults."""

import json
import sys
from pathlib import Path

import released_chart
from commands import create, run
from load import Load
from nodes import STORAGE_CLASS
from paths import BINARY
from release import CHART, MANUAL, NAME, Object, ReleaseTest, assert_stored, documented, store
from released_commits import LATEST
from syncing import SyncedRelease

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


class PreviousReleaseTest(ReleaseTest):
    """Tests of an installation of the previous release."""

    @classmethod
    def install(cls) -> None:
        values = cls.prepare()
        chart = released_chart.extract(Path(cls.release.directory.name))
        cls.release.deploy("install", values | {"image": {"tag": LATEST.commit}}, chart)
        # Upgrades with these values take the chart's default image, which is the current one.
        cls.release.values = values

    def with_added_secrets(self, state: Object) -> Object:
        """Returns a lasting state from before the upgrade, with the Secrets that the upgrade has added.

        That of the provisioning follows from the values, which now have further empty lists.
        """
        secrets = self.release.lasting_state()["secrets"]
        added = {name: secrets[name] for name in ("cairn-metrics", "cairn-provisioning", "cairn-storage-keys")}
        return state | {"secrets": state["secrets"] | added}

    def assert_upgraded(self) -> None:
        """Checks that all pods run the current release, after orderly stops and without a crash, and are healthy."""
        containers = [pod["status"]["containerStatuses"][0] for pod in self.release.pods().values()]
        self.assertEqual({(one["image"], one["restartCount"]) for one in containers}, {("localhost/cairn:latest", 0)})
        events = self.release.get("events", "--field-selector=reason=FailedPreStopHook")["items"]
        self.assertEqual([event["involvedObject"]["name"] for event in events], [])
        status = self.release.healthy_status()
        self.assertEqual({node["release"] for node in status["nodes"]}, {run(BINARY, "--version").split()[1]})


class Upgrade(PreviousReleaseTest):
    @classmethod
    def prepare(cls) -> Object:
        return GLOBAL_CLASS | {"meta": {"storageClass": "-"}, "storage": {"storageClass": "-", "size": "10Gi"}}

    def sizes(self) -> set[str]:
        """Returns the sizes of the storage's claims."""
        claims = self.release.get("pvc", "--selector=app.kubernetes.io/component=storage")["items"]
        return {claim["spec"]["resources"]["requests"]["storage"] for claim in claims}

    def upgrade_under_load(self) -> None:
        """Upgrades chart and image as the manual describes, and checks that no request fails and no write is lost."""
        create_deployer()
        options = ("--wait", "--reset-then-reuse-values", "--set=image.tag=latest", f"--kube-as-user={DEPLOYER}")
        with Load(self.release.s3(), "upgraded", pause_seconds=0.1) as load:
            load.wait_for_requests(50)
            self.release.helm("upgrade", NAME, CHART, *options)
            self.release.wait_for_pods()
            load.wait_for_requests(50)

        print(f"{load} ... ", end="", file=sys.stderr)
        load.assert_nothing_failed()
        load.assert_nothing_lost()

    def test_no_request_fails_and_volumes_stay_until_a_value_enlarges_them(self) -> None:
        store(self.release.s3(), "upgraded")
        state = self.release.lasting_state()
        uid = self.release.get("statefulset", STORAGE)["metadata"]["uid"]

        self.upgrade_under_load()
        self.assert_upgraded()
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


class SyncedUpgrade(PreviousReleaseTest):
    release_type = SyncedRelease

    @classmethod
    def prepare(cls) -> Object:
        return {"storage": {"size": "10Gi"}}

    def apply(self, values: Object) -> None:
        """Runs the manual's commands for `kubectl apply`."""
        self.release.shell(
            f"mkdir -p current && cd current && ln -sfn {CHART.parent} helm",
            f"echo '{json.dumps(values)}' > values.yaml",
            *documented("kubectl apply", page=MANUAL.with_name("kubernetes-gitops.md")),
        )

    def test_the_current_chart_names_the_size_and_then_keeps_commands_keys_and_volumes(self) -> None:
        store(self.release.s3(), "synced")
        state, processes = self.release.lasting_state(), self.release.processes()

        with self.assertRaisesRegex(AssertionError, "Set storage.size to 10Gi"):
            self.release.upgrade(storage={})
        with self.assertRaisesRegex(AssertionError, "Set storage.size to 10Gi"):
            self.apply({})
        self.assertEqual((self.release.lasting_state(), self.release.processes()), (state, processes))

        self.apply({"storage": {"size": "10Gi"}})
        hook = "job,configmap,serviceaccount,role,rolebinding,networkpolicy"
        self.release.kubectl("delete", hook, "cairn-setup")
        self.release.upgrade(storage={"size": "10Gi"})

        self.assertEqual(self.release.lasting_state(), self.with_added_secrets(state))
        self.assert_upgraded()
        assert_stored(self.release.s3(), "synced")
