"""Runs the containers of a rendered release as processes, with their volumes in a temporary directory."""

import contextlib
import json
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from fake_api import TOKEN, FakeAPI
from paths import BINARY
from releases import Object, Release, pod_of
from waiting import wait_until

NODE = "machine-1"


def files_in(directory: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in directory.iterdir() if path.is_file()}


@dataclass(frozen=True)
class Invocation:
    """Command line and variables of a container."""

    command: list[str]
    environment: dict[str, str]

    def run(self) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command, env=self.environment, capture_output=True, text=True, check=False)


@dataclass(frozen=True)
class Server:
    """Process in namespaces of its own, in which it reaches no other server and sees no other process."""

    process: subprocess.Popen[bytes]
    container: Object
    environment: dict[str, str]
    log: Path

    def execute(self, *command: str) -> subprocess.CompletedProcess[str]:
        enter = ["nsenter", f"--target={self.process.pid}", "--user", "--net", "--mount", "--preserve-credentials"]
        enter.append(f"--pid=/proc/{self.process.pid}/ns/pid_for_children")
        return Invocation([*enter, *command], self.environment).run()

    def wait_for(self, probe: str, answer: str) -> None:
        """Repeats a probe of the container until the body of the response is `answer`."""
        request = self.container[probe]["httpGet"]
        [port] = [port["containerPort"] for port in self.container["ports"] if port["name"] == request["port"]]

        def body() -> str:
            return self.execute("curl", "-s", f"http://127.0.0.1:{port}{request['path']}").stdout

        wait_until(
            lambda: body() == f"{answer}\n",
            f"{probe} returns {answer}",
            process=self.process,
            details=lambda: f"{self.log.read_text()}it returns {body()!r}",
        )


class Namespace:
    """Stand-in for a namespace of Kubernetes, with one node."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.api = FakeAPI(self.new_directory())
        self.label_node({})
        self.programs = self.new_directory()
        (self.programs / "cairn").symlink_to(BINARY)

    def new_directory(self) -> Path:
        return Path(tempfile.mkdtemp(dir=self.directory))

    def label_node(self, labels: dict[str, str]) -> None:
        self.api.objects["nodes"][NODE] = {"metadata": {"name": NODE, "labels": labels}}

    def fake_cluster(self, nodes: list[str] | None, drain_code: int = 0) -> Path:
        """Replaces the commands that call a console. Returns the file that lists their arguments.

        The cluster has these nodes, or does not respond if `nodes` is None.
        """
        directory = self.new_directory()
        if nodes is not None:
            (directory / "nodes").write_text(json.dumps([{"name": name} for name in nodes], indent=2))
        program = self.programs / "cairn"
        program.unlink()
        program.write_text(
            f"""#!/bin/sh
            [ "$2" = --console-address ] || exec '{BINARY}' "$@"
            shift 3
            echo "$*" >>'{directory}/calls'
            case $2 in list) cat '{directory}/nodes' ;; drain) exit {drain_code} ;; esac
            """
        )
        program.chmod(0o755)
        return directory / "calls"

    def ca(self, cluster: str) -> Path:
        """Returns the directory of a CA for a cluster of this name."""
        directory = self.directory / f"ca-{cluster}"
        command = [BINARY, "admin", "ca", "init", "--directory", directory, "--name", cluster]
        subprocess.run(command, capture_output=True, check=True)
        return directory

    def certificate(self, uri: str) -> dict[str, bytes]:
        """Returns the files that cert-manager would write for a certificate with this name."""
        cluster, role, node = uri.removeprefix("cairn://").split("/")
        out = self.new_directory()
        command = [BINARY, "admin", "ca", "issue", "--directory", self.ca(cluster), "--role", role, "--node", node]
        subprocess.run([*command, "--out", out], capture_output=True, check=True)
        return files_in(out)

    def run_job(self, release: Release, kind: str, component: str) -> subprocess.CompletedProcess[str]:
        [job] = [item for item in release.of_kind(kind) if item["metadata"]["name"].endswith(f"-{component}")]
        return Pod(self, release, job).invocation(component).run()

    def install(self, release: Release) -> None:
        """Runs the setup hook, and stores the release's Secrets and StatefulSets."""
        setup = self.run_job(release, "Job", "setup")
        assert setup.returncode == 0, setup.stdout + setup.stderr
        for item in release.of_kind("Secret", "StatefulSet"):
            self.api.objects[f"{item['kind'].lower()}s"][item["metadata"]["name"]] = item


class Pod:
    """Last pod of a workload. Its containers share the volumes."""

    def __init__(self, namespace: Namespace, release: Release, workload: Object) -> None:
        self.namespace = namespace
        self.release = release
        self.spec = pod_of(workload)["spec"]
        suffix = workload["spec"]["replicas"] - 1 if workload["kind"] == "StatefulSet" else "7d4b9c8f6d-x2x9z"
        self.name = f"{workload['metadata']['name']}-{suffix}"
        claims = [claim["metadata"] for claim in workload["spec"].get("volumeClaimTemplates", [])]
        self.volumes = {volume["name"]: namespace.new_directory() for volume in self.spec["volumes"] + claims}
        for claim in claims:
            (self.volumes[claim["name"]] / "lost+found").mkdir()
        for volume in self.spec["volumes"]:
            for name, content in self.content(volume).items():
                file = self.volumes[volume["name"]] / name
                file.parent.mkdir(exist_ok=True)
                file.write_bytes(content)

    def content(self, volume: Object) -> dict[str, bytes]:
        match volume:
            case {"secret": {"secretName": name}}:
                return self.namespace.api.secret(name)
            case {"configMap": {"name": name}}:
                return {key: text.encode() for key, text in self.release.get("ConfigMap", name)["data"].items()}
            case {"projected": {"sources": [{"secret": _}, *_] as sources}}:
                api = self.namespace.api
                return {
                    item["path"]: api.secret(secret["name"])[item["key"]]
                    for secret in (source["secret"] for source in sources)
                    if secret["name"] in api.objects["secrets"] or not secret.get("optional")
                    for item in secret["items"]
                }
            case {"projected": _}:
                return {"token": TOKEN.encode(), "ca.crt": self.namespace.api.certificate}
            case {"csi": {"volumeAttributes": {"csi.cert-manager.io/uri-sans": uri}}}:
                return self.namespace.certificate(uri.replace("${POD_NAME}", self.name))
        return {}

    def value(self, source: Object) -> str:
        match source:
            case {"fieldRef": {"fieldPath": path}}:
                return {"metadata.name": self.name, "spec.nodeName": NODE}[path]
            case {"secretKeyRef": {"name": name, "optional": True}} if (
                name not in self.namespace.api.objects["secrets"]
            ):
                return ""
            case {"secretKeyRef": {"name": name, "key": key} as reference}:
                data = self.namespace.api.secret(name)
                return (data.get(key, b"") if reference.get("optional") else data[key]).decode()
        return self.release.get("ConfigMap", source["configMapKeyRef"]["name"])["data"][
            source["configMapKeyRef"]["key"]
        ]

    def container(self, name: str) -> Object:
        [found] = [
            item for item in self.spec.get("initContainers", []) + self.spec["containers"] if item["name"] == name
        ]
        return found

    def invocation(self, name: str) -> Invocation:
        container = self.container(name)
        mounts = {mount["mountPath"]: str(self.volumes[mount["name"]]) for mount in container["volumeMounts"]}
        environment = {
            "PATH": f"{self.namespace.programs}:{os.environ['PATH']}",
            "CAIRN_DEV_CONTAINER": "true",
            "KUBERNETES_SERVICE_HOST": "127.0.0.1",
            "KUBERNETES_SERVICE_PORT": str(self.namespace.api.server_port),
            "SERVICE_ACCOUNT_DIRECTORY": mounts.get("/var/run/secrets/kubernetes.io/serviceaccount", ""),
        }

        def expand(text: str) -> str:
            text = re.sub(r"\$\((\w+)\)", lambda match: environment[match[1]], text)
            return re.sub(rf"(?:^|(?<=,))({'|'.join(mounts)})(?=[/,]|$)", lambda match: mounts[match[1]], text)

        for variable in container["env"]:
            value = expand(variable["value"]) if "value" in variable else self.value(variable["valueFrom"])
            environment[variable["name"]] = value
        return Invocation([expand(word) for word in container["command"]], environment)

    @contextlib.contextmanager
    def serve(self) -> Iterator[Server]:
        """Runs the chart's init container, if the pod has it, and starts the server."""
        if "zone" in self.volumes:
            zone = self.invocation("zone").run()
            assert zone.returncode == 0, zone.stderr
        invocation = self.invocation("cairn")
        log = self.namespace.new_directory() / "log"
        script = 'ip link set lo up && echo isolated && exec "$@"'
        unshare = ["unshare", "--user", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"]
        command = [*unshare, "sh", "-c", script, "sh", *invocation.command]
        with log.open("wb") as output:
            process = subprocess.Popen(command, env=invocation.environment, stdout=output, stderr=output)
        try:
            # Until then, a probe would enter the network of this machine.
            wait_until(
                lambda: log.read_text().startswith("isolated"),
                "the namespaces exist",
                process=process,
                details=log.read_text,
            )
            yield Server(process, self.container("cairn"), invocation.environment, log)
        finally:
            process.kill()
            process.wait()
