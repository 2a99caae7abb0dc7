"""The life of a release that was installed with the default values."""

import contextlib
import json
import os
import re
import signal
import subprocess
from tempfile import TemporaryFile

from commands import attempt, run, wait_until
from load import Load, client
from network_policies import denied_connections
from release import NAME, SERVERS, ReleaseTest, assert_stored, buckets, documented, store

EXPIRY = "cairn_rpc_certificate_expiry_time_seconds"
GATEWAYS = "app.kubernetes.io/component=gateway"


class Defaults(ReleaseTest):
    def test_a_new_release_is_healthy_and_has_the_zones_of_its_nodes(self) -> None:
        store(self.release.s3(), "new")
        assert_stored(self.release.s3(), "new")

        status, pods = self.release.healthy_status(), self.release.pods()
        zones = {node["name"]: node["zone"] for node in status["nodes"] if node["role"] == "storage"}
        self.assertEqual(zones, {name: pods[name]["spec"]["nodeName"].replace("node", "zone") for name in zones})
        self.assertEqual(len(set(zones.values())), 4)
        self.assertEqual([pool["profile"] for pool in status["pools"]], ["2+2"])
        self.assertEqual({len(group["voters"]) for group in status["groups"]}, {3})
        self.assertEqual({pod["status"]["containerStatuses"][0]["restartCount"] for pod in pods.values()}, {0})

    def test_commands_of_the_notes_work_as_printed(self) -> None:
        notes = run(*self.release.helm_command("get", "notes", NAME))
        script = "\n".join(re.findall(r"^ +((?:kubectl|helm|export|aws|until) .*)", notes, re.MULTILINE))

        # The commands leave a port forward behind, which ends with their process group.
        with TemporaryFile("w+") as log:
            shell = subprocess.Popen(["bash", "-ec", script], stdout=log, stderr=log, start_new_session=True)
            self.addCleanup(kill_group, shell.pid)
            exit_code = shell.wait()
            log.seek(0)
            output = log.read()

        self.assertEqual(exit_code, 0, output)
        self.assertIn("passed: put, get, list and delete", output)
        self.assertIn(self.release.secret("cairn-master-key")["master.key"], output)
        self.assertIn("first-bucket", buckets(self.release.s3()))

    def test_provisioning_changes_without_a_restart(self) -> None:
        before = self.release.processes()
        user = {"id": "app", "access_key": "app-key", "secret_key": "secret-of-the-app"}
        photos = {"name": "photos", "owner": "app"}
        s3 = self.release.s3(user["access_key"], user["secret_key"])

        self.release.upgrade(provisioning={"users": [user], "buckets": [photos]})
        wait_until(lambda: buckets(s3) == {"photos"}, "the bucket exists")
        self.release.upgrade(provisioning={"users": [user], "buckets": [photos | {"versioning": True}]})
        wait_until(lambda: s3.get_bucket_versioning(Bucket="photos").get("Status") == "Enabled", "versioning is on")

        self.assertEqual(self.release.processes(), before)

    def test_repeated_upgrade_changes_no_secret_and_restarts_nothing(self) -> None:
        before = self.release.lasting_state(), self.release.processes()
        self.release.upgrade()
        self.assertEqual((self.release.lasting_state(), self.release.processes()), before)

    def test_deleted_pods_return_under_new_addresses(self) -> None:
        s3 = self.release.s3()
        store(s3, "deleted-pods")
        cases = {
            "one of each kind, in order": ["cairn-meta-0", "cairn-storage-main-0"],
            "all at once, without time to stop": ["--selector", SERVERS, "--now"],
        }
        for description, arguments in cases.items():
            with self.subTest(description):
                before = self.release.pods()["cairn-meta-0"]["status"]["podIP"]
                self.release.kubectl("delete", "pods", *arguments)
                self.release.wait_for_pods()

                self.assertNotEqual(self.release.pods()["cairn-meta-0"]["status"]["podIP"], before)
                self.assertEqual(len(self.release.healthy_status()["nodes"]), 7)
                assert_stored(s3, "deleted-pods")

    def test_disruption_budgets_refuse_a_second_eviction(self) -> None:
        def evict(pod: str) -> subprocess.CompletedProcess[str]:
            path = f"/api/v1/namespaces/{self.release.namespace}/pods/{pod}/eviction"
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
            return attempt("kubectl", "create", "--raw", path, "--filename=-", stdin=json.dumps(eviction))

        # As during a drain, the evicted pods have nowhere to go.
        run("kubectl", "cordon", "--selector=kubernetes.io/hostname")
        self.addCleanup(self.release.wait_for_pods)
        self.addCleanup(run, "kubectl", "uncordon", "--selector=kubernetes.io/hostname")
        evicted = []
        for role in ("meta", "storage", "gateway"):
            first, second, *_ = self.release.pods(f"app.kubernetes.io/component={role}")
            wait_until(lambda pod=first: evict(pod).returncode == 0, f"{first} may be evicted")
            self.assertIn("disruption budget", evict(second).stderr)
            evicted.append(first)

        def have_stopped() -> bool:
            return all(
                pod["status"]["phase"] == "Pending" for name, pod in self.release.pods().items() if name in evicted
            )

        wait_until(have_stopped, "the evicted pods have stopped")
        store(self.release.s3(), "evicted")
        assert_stored(self.release.s3(), "evicted")

    def test_network_policies_keep_out_strangers_and_nobody_else(self) -> None:
        pods = self.release.pods()
        meta = pods["cairn-meta-0"]
        container = {key: meta["spec"]["containers"][0][key] for key in ("name", "image", "securityContext")}
        container |= {"command": ["sleep", "infinity"], "imagePullPolicy": "Never"}
        spec = {"containers": [container], "securityContext": meta["spec"]["securityContext"]}
        metadata = {"name": "stranger", "labels": {"app.kubernetes.io/name": "prometheus"}}
        stranger = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        run("kubectl", "create", "--namespace=default", "--filename=-", stdin=json.dumps(stranger))
        self.addCleanup(run, "kubectl", "delete", "pod", "stranger", "--now", "--wait=false")

        def reaches(host: str, port: int) -> bool:
            return attempt("kubectl", "exec", "stranger", "--", "nc", "-w", "2", host, str(port)).returncode == 0

        wait_until(lambda: reaches(f"cairn.{self.release.namespace}", 9000), "the stranger reaches the S3 API")
        gateway, *_ = self.release.pods(GATEWAYS)
        closed = [("cairn-meta-0", 9101), ("cairn-meta-0", 9001), ("cairn-storage-main-0", 9201), (gateway, 9001)]
        for name, port in closed:
            self.assertFalse(reaches(pods[name]["status"]["podIP"], port), f"{name}:{port}")

        names = {pod["status"]["podIP"]: name for name, pod in pods.items()}
        denied = [
            (names[source], names.get(to, to), port) for source, to, port in denied_connections() if source in names
        ]
        self.assertEqual(denied, [])

    def test_top_and_trace_cover_all_gateways_under_the_network_policies(self) -> None:
        root = self.release.secret("cairn-root")
        gateways = self.release.pods(GATEWAYS)
        addresses = [f"http://{pod['status']['podIP']}:9000" for pod in gateways.values()]
        clients = [client(address, root["access-key"], root["secret-key"]) for address in addresses]
        clients[0].create_bucket(Bucket="traced")

        for entry in next(iter(gateways)), "cairn-meta-0":
            admin = ["kubectl", "--namespace", self.release.namespace, "exec", entry, "--", "cairn", "admin"]
            with self.subTest(entry):
                command = [*admin, "trace", "--bucket=traced", "--for=10s"]
                with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as trace:
                    while trace.poll() is None:
                        for number, s3 in enumerate(clients):
                            s3.put_object(Bucket="traced", Key=f"through-{number}")
                        with contextlib.suppress(subprocess.TimeoutExpired):
                            trace.wait(0.5)
                    self.assertEqual(set(re.findall(r"through-(\d)", trace.stdout.read())), {"0", "1"})

                top = json.loads(run(*admin, "top", "--once", "--json"))
                # Gateways that another test has deleted stay in this list for a while.
                self.assertEqual([name for name in gateways if name in json.dumps(top["missing"])], [])
                self.assertIn("traced", json.dumps(top))

    def test_renewed_certificates_are_loaded_without_a_restart(self) -> None:
        processes, expiry = self.release.processes(), self.release.metric(EXPIRY)
        s3 = self.release.s3()
        s3.create_bucket(Bucket="renewal")

        def all_are_renewed() -> bool:
            return all(seconds > expiry[pod] for pod, seconds in self.release.metric(EXPIRY).items())

        with Load(s3, "renewal", clients=2, pause_seconds=0.1) as load:
            self.release.kubectl("create", "job", "renew-now", "--from=cronjob/cairn-renew")
            wait_until(all_are_renewed, "all pods have new certificates")
            load.wait_for_requests(20)

        load.assert_nothing_failed()
        load.assert_nothing_lost()
        self.assertEqual(self.release.processes(), processes)

    def test_keys_and_certificates_rotate_as_documented_and_outlast_an_upgrade(self) -> None:
        def keys() -> set[str]:
            secrets = {"cairn-master-key": "master.key", "cairn-root": "secret-key", "cairn-ca": "ca.crt"}
            return {self.release.secret(name)[entry] for name, entry in secrets.items()}

        user = json.loads(run(*self.release.admin_command("user", "create", "--standalone", "sealed", "--json")))
        s3, old_root = self.release.s3(user["access_key"], user["secret_key"]), self.release.s3()
        store(s3, "rotation")
        before = keys()

        with Load(s3, "rotation", clients=2, pause_seconds=0.1) as load:
            for command in documented("Rotate keys and certificates"):
                self.release.shell(f"{command} --timeout 0s || [ $? -eq 2 ]", f"{command} --timeout 10m")

        load.assert_nothing_failed()
        load.assert_nothing_lost()
        self.release.wait_for_pods()
        self.assertFalse(keys() & before)
        self.assertEqual(set(self.release.secret("cairn-ca")), {"ca.crt", "ca.key"})
        self.assertEqual(buckets(old_root), set())
        self.release.s3().list_buckets()
        rotated = self.release.lasting_state(), self.release.processes()
        self.release.upgrade()
        self.assertEqual((self.release.lasting_state(), self.release.processes()), rotated)
        assert_stored(s3, "rotation")

    def test_uninstall_keeps_the_data_for_the_next_installation(self) -> None:
        store(self.release.s3(), "kept")
        cluster, root = self.release.healthy_status()["cluster"], self.release.secret("cairn-root")

        self.release.uninstall()
        self.release.install(**self.release.values)

        self.assertEqual(self.release.secret("cairn-root"), root)
        self.assertEqual(self.release.healthy_status()["cluster"], cluster)
        assert_stored(self.release.s3(), "kept")


def kill_group(leader: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)
