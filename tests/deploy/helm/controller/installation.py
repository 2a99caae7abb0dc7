"""A release of the chart for an external store, whose controller runs as a process in place of the pod."""

import http.client
import json
import ssl
import subprocess
from typing import Any

from commands import run
from control_plane import API_PORT, ControlPlane
from dev_server import DevServer
from loopback import free_address
from paths import BINARY, REPOSITORY
from proxy import Proxy
from waiting import wait_until

NAMESPACE = "store"
Object = dict[str, Any]


def helm(release: str, controller: Object) -> str:
    """Installs or upgrades a release with these values under `controller`, and returns its notes."""
    values = {"rootKeys": {"existingSecret": "root"}, "controller": {"enabled": True} | controller}
    command = ["helm", "upgrade", "--install", release, REPOSITORY / "helm/cairn", "--values=-"]
    return run(*command, "--namespace", NAMESPACE, "--create-namespace", stdin=json.dumps(values))


def install_definitions() -> None:
    """Installs the release that owns the definitions. Its controller never runs."""
    helm("cairn", {"externalConsole": "cairn.invalid:9001", "endpoint": "http://cairn.invalid:9000"})
    run("kubectl", "wait", "--for=condition=Established", "--timeout=5m", "customresourcedefinitions", "--all")


class Installation:
    """Controller with the arguments and the service account of its Deployment, and a proxy on each side."""

    def __init__(self, name: str, api: ControlPlane, store: DevServer) -> None:
        self.name, self.api, self.store = name, api, store
        self.release = f"cairn-{name}"
        self.directory = api.directory / self.release
        self.directory.mkdir()
        (self.directory / "ca.crt").symlink_to(api.certificate)
        (self.directory / "log").touch()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(api.certificate, api.key)
        self.to_api = Proxy(
            api.address, lambda: http.client.HTTPSConnection(api.address, API_PORT, context=api.tls), tls
        )
        self.to_store = Proxy(api.address, lambda: http.client.HTTPConnection(store.console), tls)
        self.health_address = free_address()
        self.values: Object = {"name": name, "endpoint": store.endpoint, "caSecret": "ca"}
        self.values["externalConsole"] = f"https://{self.to_store.address}"
        self.arguments: list[str] = []
        self.process: subprocess.Popen[bytes] | None = None

    def deploy(self, **values: Any) -> None:
        """Changes values under `controller`, and replaces the process."""
        self.kill()
        self.values |= values
        helm(self.release, self.values)
        path = f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/{self.release}-controller"
        pod = self.api.call("GET", path)["spec"]["template"]["spec"]
        [container] = pod["containers"]
        arguments = [*container["command"][1:], *container["args"]]
        for mount in container["volumeMounts"]:
            arguments = [argument.replace(mount["mountPath"], str(self.directory)) for argument in arguments]
        self.arguments = [argument for argument in arguments if not argument.startswith("--health-address")]
        self.write_token(service_account_token(self.api, NAMESPACE, pod["serviceAccountName"]))
        self.start()

    def write_token(self, token: str) -> None:
        """Replaces the token at once, as a kubelet does."""
        (self.directory / "new-token").write_text(token)
        (self.directory / "new-token").replace(self.directory / "token")

    def start(self) -> None:
        command = [BINARY, *self.arguments, "--interval=200ms", f"--health-address={self.health_address}"]
        command += [f"--api-server=https://{self.to_api.address}", f"--service-account-directory={self.directory}"]
        keys = {"CAIRN_ROOT_ACCESS_KEY": self.store.access_key, "CAIRN_ROOT_SECRET_KEY": self.store.secret_key}
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen(command, env=keys, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def close(self) -> None:
        self.kill()
        self.to_api.close()
        self.to_store.close()

    def log(self) -> str:
        return (self.directory / "log").read_text()

    def wait_for_pass(self) -> None:
        """Waits until a whole pass has run after this call, whether it has succeeded or not."""
        start = len(self.to_store.calls)

        def has_begun_three() -> bool:
            return sum(call.begins_pass() for call in self.to_store.calls[start:]) >= 3

        wait_until(has_begun_three, "a pass has run", process=self.process, details=self.log)


def service_account_token(api: ControlPlane, namespace: str, name: str, *audiences: str) -> str:
    path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token"
    return api.call("POST", path, {"spec": {"audiences": audiences}})["status"]["token"]
