"""The real controller of Kubernetes, with a mock of the API server."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from api_server import ACCESSES, ApiServer, Object
from client import Keys
from store import Store, serving, unique
from waiting import wait_until

# Part of an access that the definition accepts, and the controller does not.
MISTAKE = {"secret": {"names": {"accessKey": "SAME", "secretKey": "SAME"}}}


@dataclass
class Controller:
    name: str
    api: ApiServer
    process: subprocess.Popen[bytes]
    log_file: Path

    def apply(self, plural: str, path: str, spec: Object, reason: str = "Ready") -> str:
        """Stores a resource, waits until its status has this reason, and returns the message."""
        self.api.apply(plural, path, spec)
        return self.wait(plural, path, reason)

    def wait(self, plural: str, path: str, reason: str) -> str:
        def message() -> str:
            condition = self.api.condition(plural, path)
            return condition["message"] if condition.get("reason") == reason else ""

        return wait_until(
            message,
            f"{path} has the reason {reason}",
            timeout_seconds=60,
            process=self.process,
            details=lambda: f"{self.log_file.read_text()}{self.api.condition(plural, path)}",
        )

    def add_access(self, path: str, entries: list[Object]) -> Keys:
        self.apply(ACCESSES, path, {"buckets": entries})
        secret = self.api.secrets[path]
        return Keys(secret["AWS_ACCESS_KEY_ID"], secret["AWS_SECRET_ACCESS_KEY"])


@contextmanager
def running(store: Store, *shared: str, limits: str = "") -> Iterator[Controller]:
    """Runs a controller for all namespaces. The namespace `web` may write in the root user's buckets `shared`."""
    name = unique("controller")
    log_file = store.home / f"{name}.log"
    keys = {"CAIRN_ROOT_ACCESS_KEY": store.access_key, "CAIRN_ROOT_SECRET_KEY": store.secret_key}
    with serving(ApiServer()) as api, log_file.open("wb") as log:
        command = [store.binary, "controller", f"--name={name}", "--cluster-id=doors", f"--api-server={api.url}"]
        command += [f"--console-address={store.console}", f"--endpoint={store.endpoint}"]
        command += [f"--namespace=*,any-name=true{limits}"]
        command += [f"--share={bucket}:web:write" for bucket in shared]
        with subprocess.Popen(command, env=keys, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process:
            try:
                yield Controller(name, api, process, log_file)
            finally:
                process.kill()


def nested_folders(entry: Object, count: int) -> list[Object]:
    """Returns entries for writing in a whole bucket, and in folders within each other."""
    return [entry | {"access": "write", "folder": "a/" * depth} for depth in range(count)]
