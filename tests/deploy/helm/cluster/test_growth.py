"""Updates and growth of a release with two storage groups."""

import json
import sys

from commands import attempt, run, wait_until
from load import Load
from release import CHART, NAME, Object, ReleaseTest, assert_stored, store


def groups(first: int, second: int) -> Object:
    """Returns the values of two storage groups with these numbers of replicas."""
    in_zone = {"zone": "rack-b", "nodeSelector": {"topology.kubernetes.io/zone": "zone-4"}}
    return {
        "groups": [
            {"name": "a", "replicas": first, "drives": 1, "size": "10Gi"},
            {"name": "b", "replicas": second, "drives": 2, "size": "10Gi", **in_zone},
        ]
    }


class Growth(ReleaseTest):
    @classmethod
    def prepare(cls) -> Object:
        return {"storage": groups(3, 1)}

    def test_rolling_update_of_all_pods_fails_no_request(self) -> None:
        before, s3 = self.release.processes(), self.release.s3()
        s3.create_bucket(Bucket="rolling")

        with Load(s3, "rolling", pause_seconds=0.1) as load:
            load.wait_for_requests(50)
            self.release.upgrade(common={"podAnnotations": {"example.com/revision": "2"}})
            load.wait_for_requests(50)

        print(f"{load} ... ", end="", file=sys.stderr)
        load.assert_nothing_failed()
        load.assert_nothing_lost()
        self.assertFalse(set(self.release.processes().values()) & set(before.values()))
        self.release.healthy_status()
        events = self.release.get("events", "--field-selector=reason=FailedPreStopHook")["items"]
        self.assertEqual([event["involvedObject"]["name"] for event in events], [])

    def test_scaling_up_adds_disks_and_voters_and_restarts_nothing(self) -> None:
        before, s3 = self.release.processes(), self.release.s3()
        store(s3, "scaling")

        self.release.upgrade(storage=groups(4, 2), meta={"replicas": 5})

        status = self.release.healthy_status()
        self.assertEqual({len(group["voters"]) for group in status["groups"]}, {5})
        self.assertEqual([disk["state"] for disk in status["disks"]], ["in service"] * 8)
        self.assertEqual({node["zone"] for node in status["nodes"] if "storage-b" in node["name"]}, {"rack-b"})
        self.assertLessEqual(before.items(), self.release.processes().items())
        assert_stored(s3, "scaling")

        revision = json.loads(run(*self.release.helm_command("status", NAME, "--output=json")))["version"]
        rollback = attempt(*self.release.helm_command("rollback", NAME))
        self.assertNotEqual(rollback.returncode, 0)
        self.assertIn("would shrink", self.release.kubectl("logs", "job/cairn-setup"))
        self.assertEqual(len(self.release.pods()), 13)
        # Helm leaves a refused rollback pending, and accepts no upgrade until another rollback has succeeded.
        self.release.helm("rollback", NAME, str(revision))
        self.release.upgrade()

    def test_shrinking_drains_the_last_pod_whose_volume_must_not_come_back(self) -> None:
        first, second = (group["replicas"] for group in self.release.values["storage"]["groups"])
        self.release.upgrade(storage=groups(first + 1, second))
        self.release.healthy_status()
        s3, pod = self.release.s3(), f"cairn-storage-a-{first}"
        store(s3, "shrinking")

        self.release.upgrade(storage=groups(first, second))

        self.assertNotIn(pod, [node["name"] for node in self.release.healthy_status()["nodes"]])
        run(*self.release.admin_command("repair", "--wait", "--timeout=5m"))
        assert_stored(s3, "shrinking")
        self.assertIn(f"drive-*-{pod} are left", self.output_of_failed_hook({"storage": groups(first + 1, second)}))
        self.release.kubectl("delete", "pvc", f"drive-0-{pod}")

    def test_upgrades_that_would_lose_data_are_refused(self) -> None:
        before = self.release.processes()
        first, second = self.release.values["storage"]["groups"]
        changed = {"groups": [first | {"drives": 2}, second]}
        reason = "volumes of cairn-storage-a would change"
        self.assertIn(reason, self.release.refused_upgrade(storage=changed))
        self.assertIn(reason, self.output_of_failed_hook({"storage": changed}))
        # The pods of a new group start only after the hook, so they cannot take the data.
        renamed = {"groups": [first | {"name": "c", "replicas": 4}]}
        self.assertIn("cannot drain, because", self.output_of_failed_hook({"storage": renamed}))
        self.assertEqual(self.release.processes(), before)

    def output_of_failed_hook(self, changes: Object) -> str:
        """Runs the setup hook from templates that were rendered without a cluster, as Argo CD does."""
        command = self.release.helm_command("template", NAME, CHART, "--show-only=templates/setup.yaml", "--values=-")
        hook = run(*command, stdin=json.dumps(self.release.values | changes))
        self.release.kubectl("create", "--filename=-", stdin=hook)
        try:
            job = wait_until(lambda: self.release.get("job/cairn-setup")["status"].get("conditions"), "the hook ends")
            self.assertIn("BackoffLimitExceeded", [condition["reason"] for condition in job])
            return self.release.kubectl("logs", "job/cairn-setup")
        finally:
            self.release.kubectl("delete", "--cascade=foreground", "--filename=-", stdin=hook)
