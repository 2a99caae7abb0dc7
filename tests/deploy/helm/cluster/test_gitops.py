"""Installations and upgrades without `lookup`, as with Argo CD and `kubectl apply`."""

import recipes
from release import Object, ReleaseTest, assert_stored, store
from syncing import SyncedRelease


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
