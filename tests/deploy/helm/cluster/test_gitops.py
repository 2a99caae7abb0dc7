"""Installations and upgrades without `lookup`, as with Argo CD and `kubectl apply`."""

import json

import recipes
from release import CHART, MANUAL, Object, ReleasedChartTest, ReleaseTest, assert_stored, documented, store
from syncing import SyncedRelease

# Replaces all pods, as another image would.
ROLLING_UPDATE = {"common": {"podAnnotations": {"example.com/revision": "2"}}}


class SyncedRecipe(ReleaseTest):
    release_type = SyncedRelease

    @classmethod
    def prepare(cls) -> Object:
        return {key: value for key, value in recipes.values()["Argo CD"].items() if key != "image"}

    def test_another_sync_changes_nothing(self) -> None:
        store(self.release.s3(), "synced")
        before = self.release.lasting_state(), self.release.processes()

        self.release.upgrade()

        self.assertEqual((self.release.lasting_state(), self.release.processes()), before)
        assert_stored(self.release.s3(), "synced")


class SyncedUpgrade(ReleasedChartTest):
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
            self.release.upgrade(storage={}, **ROLLING_UPDATE)
        with self.assertRaisesRegex(AssertionError, "Set storage.size to 10Gi"):
            self.apply(ROLLING_UPDATE)
        self.assertEqual((self.release.lasting_state(), self.release.processes()), (state, processes))

        self.apply(ROLLING_UPDATE | {"storage": {"size": "10Gi"}})
        hook = "job,configmap,serviceaccount,role,rolebinding,networkpolicy"
        self.release.kubectl("delete", hook, "cairn-setup")
        self.release.upgrade(storage={"size": "10Gi"}, **ROLLING_UPDATE)

        self.assertEqual(self.release.lasting_state(), self.with_added_secrets(state))
        self.assertFalse(set(self.release.processes().values()) & set(processes.values()))
        self.release.healthy_status()
        assert_stored(self.release.s3(), "synced")


class SyncedPod(ReleaseTest):
    release_type = SyncedRelease

    @classmethod
    def prepare(cls) -> Object:
        return {"dev": {"enabled": True, "command": "dev"}}

    def test_serve_opens_the_store_of_dev(self) -> None:
        store(self.release.s3(), "synced")
        state = self.release.lasting_state()

        self.release.upgrade(dev={"enabled": True})
        self.assertEqual(self.release.lasting_state(), state | {"commands": {"cairn-dev": ["cairn", "serve"]}})
        assert_stored(self.release.s3(), "synced")
