"""An installation of the chart, and the base class of the tests that share one."""

import base64
import json
import re
import socket
import sys
import tempfile
import unittest
import urllib.request
from pathlib import Path
from typing import Any, ClassVar

import boto3
import load
from botocore.config import Config
from commands import TIMEOUT_SECONDS, attempt, run, wait_until
from paths import REPOSITORY

CHART = REPOSITORY / "helm/cairn"
MANUAL = REPOSITORY / "docs/operate/kubernetes.md"
NAME = "cairn"
SERVERS = "app.kubernetes.io/component in (meta,storage,gateway,dev)"
# The volumes are on the disk of the machine, however full that is.
TOLERATED_FINDINGS = {"degraded-blobs", "disk-nearly-full"}
# Large enough to be stored on the storage nodes.
CONTENT = bytes(range(256)) * 4096
Object = dict[str, Any]


class Release:
    """The release `cairn` in a new namespace that enforces the Pod Security Standard "restricted"."""

    def __init__(self, namespace: str) -> None:
        self.namespace = namespace
        self.values: Object = {}
        self.directory = tempfile.TemporaryDirectory()
        run("kubectl", "create", "namespace", namespace)
        levels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")]
        run("kubectl", "label", "namespace", namespace, *levels)

    def kubectl(self, *arguments: str | Path, stdin: str = "") -> str:
        return run("kubectl", "--namespace", self.namespace, *arguments, stdin=stdin)

    def get(self, *arguments: str) -> Object:
        return json.loads(self.kubectl("get", *arguments, "--output=json"))

    def helm_command(self, *arguments: str | Path) -> list[str | Path]:
        return ["helm", "--namespace", self.namespace, *arguments]

    def helm(self, *arguments: str | Path, stdin: str = "") -> str:
        return run(*self.helm_command(*arguments, f"--timeout={TIMEOUT_SECONDS}s"), stdin=stdin)

    def install(self, **values: Any) -> None:
        self.deploy("install", values)

    def upgrade(self, **changes: Any) -> None:
        """Replaces top-level values, and keeps the others."""
        self.deploy("upgrade", self.values | changes)

    def deploy(self, verb: str, values: Object, chart: Path = CHART) -> None:
        self.helm(verb, NAME, chart, "--wait", "--values=-", stdin=json.dumps(values))
        self.values = values
        self.wait_for_pods()

    def refused_upgrade(self, **changes: Any) -> str:
        """Returns the output of an upgrade that must fail."""
        command = self.helm_command("upgrade", NAME, CHART, "--values=-")
        done = attempt(*command, stdin=json.dumps(self.values | changes))
        assert done.returncode != 0, f"the upgrade with {changes} was not refused"
        return done.stdout + done.stderr

    def uninstall(self) -> None:
        self.helm("uninstall", NAME, "--wait")
        wait_until(lambda: not self.pods(), "the pods have stopped")

    def remove(self) -> None:
        """Ends all pods at once, and deletes the namespace."""
        attempt(*self.helm_command("uninstall", NAME))
        self.kubectl("delete", "pods", "--all", "--now", "--wait=false")
        self.kubectl("delete", "namespace", self.namespace, "--wait=false", "--ignore-not-found")
        self.directory.cleanup()

    def shell(self, *lines: str) -> str:
        """Runs commands of the manual, which assume that the namespace of the release is the current one."""
        preamble = [
            f"cd {self.directory.name}",
            'cp "$KUBECONFIG" kubeconfig',
            "export KUBECONFIG=$PWD/kubeconfig",
            f"kubectl config set-context --current --namespace {self.namespace} >/dev/null",
        ]
        return run("bash", "-e", "-o", "pipefail", "-c", "\n".join([*preamble, *lines]))

    def pods(self, selector: str = SERVERS) -> dict[str, Object]:
        return {pod["metadata"]["name"]: pod for pod in self.get("pods", "--selector", selector)["items"]}

    def processes(self) -> dict[str, str]:
        """Returns the id of the container of each server pod, which changes with any kind of restart."""
        return {name: pod["status"]["containerStatuses"][0]["containerID"] for name, pod in self.pods().items()}

    def lasting_state(self) -> Object:
        """Returns the commands, the generated Secrets and the volume claims, which an upgrade must not change."""

        def by_name(*arguments: str) -> dict[str, Object]:
            return {item["metadata"]["name"]: item for item in self.get(*arguments)["items"]}

        pods = {name: item["spec"]["template"]["spec"] for name, item in by_name("statefulsets,deployments").items()}
        commands = {name: pod["containers"][0]["command"] for name, pod in pods.items()}
        return {
            # In the previous release's chart, a script precedes the storage node.
            "commands": {name: command[command.index("cairn") :] for name, command in commands.items()},
            "secrets": {name: item["data"] for name, item in by_name("secrets", "--selector=owner!=helm").items()},
            "claims": {name: (item["metadata"]["uid"], item["spec"]) for name, item in by_name("pvc").items()},
        }

    def wait_for_pods(self) -> None:
        """Waits until all wanted pods are ready, all others have gone, and the Service leads to one."""

        def is_settled() -> bool:
            workloads = self.get("statefulsets,deployments", "--selector", SERVERS)["items"]
            wanted = sum(item["spec"]["replicas"] for item in workloads)
            pods = self.pods().values()
            return len(pods) == wanted and all(map(is_ready, pods))

        wait_until(is_settled, "the pods are ready")
        address = self.get("service", NAME)["spec"]["clusterIP"]
        wait_until(lambda: accepts_connections(address, 9000), "kube-proxy knows the ready pods")

    def secret(self, name: str) -> dict[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self.get("secret", name)["data"].items()}

    def s3(self, *keys: str) -> Any:
        """Returns a client of the Service with an access key and its secret, by default those of the root user."""
        root = {} if keys else self.secret(f"{NAME}-root")
        address = self.get("service", NAME)["spec"]["clusterIP"]
        return load.client(f"http://{address}:9000", *(keys or (root["access-key"], root["secret-key"])))

    def iam(self) -> Any:
        """Returns a client of the Service's IAM API, as the root user."""
        root = self.secret(f"{NAME}-root")
        session = boto3.session.Session(root["access-key"], root["secret-key"], region_name="us-east-1")
        return session.client("iam", endpoint_url=self.s3().meta.endpoint_url, config=Config(proxies={}))

    def admin_command(self, *arguments: str) -> list[str]:
        pod = f"{NAME}-dev-0" if "dev" in self.values else f"deployment/{NAME}-gateway"
        return ["kubectl", "--namespace", self.namespace, "exec", pod, "--", "cairn", "admin", *arguments]

    def status(self) -> Object:
        """Returns the result of `cairn admin status`, or an empty one if the command could not get it."""
        return json.loads(attempt(*self.admin_command("status", "--json")).stdout or "{}")

    def healthy_status(self) -> Object:
        """Waits until all nodes are up and the status has no problem, and returns it.

        Objects that were written while a storage pod was stopped may lack its shard until repair is done.
        """

        def is_healthy(status: Object) -> bool:
            if not status or any(node["state"] != "up" for node in status["nodes"]):
                return False
            return {finding["kind"] for finding in status["findings"]} <= TOLERATED_FINDINGS

        return wait_until(lambda: is_healthy(status := self.status()) and status, "the cluster is healthy")

    def metric(self, name: str) -> dict[str, float]:
        """Returns the value of a metric without labels in each server pod."""
        values = {}
        headers = {"Authorization": f"Bearer {self.secret(f'{NAME}-metrics')['token']}"}
        for pod_name, pod in self.pods().items():
            request = urllib.request.Request(f"http://{pod['status']['podIP']}:9001/metrics", headers=headers)
            with urllib.request.urlopen(request, timeout=60) as response:
                [value] = re.findall(rf"^{name}\S* (\S+)$", response.read().decode(), re.MULTILINE)
            values[pod_name] = float(value)
        return values

    def diagnosis(self) -> str:
        """Returns the state of the pods, the latest warnings of Kubernetes and of the pods, and the status."""
        kubectl = ("kubectl", "--namespace", self.namespace)
        commands = [
            (*kubectl, "get", "pods", "--output=wide"),
            (*kubectl, "get", "events", "--field-selector=type=Warning,reason!=Unhealthy"),
            (*kubectl, "logs", "--selector=app.kubernetes.io/name", "--all-containers", "--prefix", "--tail=30"),
            self.admin_command("status"),
        ]
        output = "\n".join(done.stdout + done.stderr for done in (attempt(*command) for command in commands))
        return "\n".join(line for line in output.splitlines() if '"level":"INFO"' not in line)


def documented(heading: str, language: str = "sh", page: Path = MANUAL) -> list[str]:
    """Returns the lines of the first example in this language under a heading of the manual."""
    return re.search(rf"# {heading}\n.*?```{language}\n(.*?)```", page.read_text(), re.DOTALL)[1].splitlines()


def is_ready(pod: Object) -> bool:
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


def accepts_connections(address: str, port: int) -> bool:
    with socket.socket() as connection:
        connection.settimeout(2)
        return connection.connect_ex((address, port)) == 0


def store(s3: Any, bucket: str) -> None:
    """Creates a bucket with one object."""
    s3.create_bucket(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="object", Body=CONTENT)


def assert_stored(s3: Any, bucket: str) -> None:
    assert s3.get_object(Bucket=bucket, Key="object")["Body"].read() == CONTENT, "the object has different content"


def buckets(s3: Any) -> set[str]:
    """Returns the names of a user's buckets, or none if the access key is not known."""
    try:
        return {bucket["Name"] for bucket in s3.list_buckets()["Buckets"]}
    except s3.exceptions.ClientError as error:
        if error.response["Error"]["Code"] != "InvalidAccessKeyId":
            raise
        return set()


class ReleaseTest(unittest.TestCase):
    """Tests that share a release. Each leaves it working, and none depends on another."""

    release_type: ClassVar[type[Release]] = Release
    release: ClassVar[Release]

    @classmethod
    def prepare(cls) -> Object:
        """Creates what must exist before the installation, and returns the values."""
        return {}

    @classmethod
    def install(cls) -> None:
        cls.release.deploy("install", cls.prepare())

    @classmethod
    def setUpClass(cls) -> None:
        cls.release = cls.release_type(cls.__name__.lower())
        cls.addClassCleanup(cls.release.remove)
        try:
            cls.install()
        except AssertionError:
            print(cls.release.diagnosis(), file=sys.stderr)
            raise

    def run(self, result: unittest.TestResult) -> None:
        before = len(result.failures) + len(result.errors)
        super().run(result)
        if len(result.failures) + len(result.errors) > before:
            print(self.release.diagnosis(), file=sys.stderr)
