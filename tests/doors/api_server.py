"""Mock of the Kubernetes API, for the requests of the controller. It checks no rule of the definitions."""

import contextlib
import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

BUCKETS, ACCESSES = "buckets", "bucketaccesses"
KINDS = {BUCKETS: "Bucket", ACCESSES: "BucketAccess"}
Object = dict[str, Any]


class ApiServer(ThreadingHTTPServer):
    """Resources are named `NAMESPACE/NAME`. A resource version is the number of events up to it."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.resources: dict[str, dict[str, Object]] = {BUCKETS: {}, ACCESSES: {}}
        self.secrets: dict[str, dict[str, str]] = {}
        # Plural and line of each event of a watch.
        self.events: list[tuple[str, bytes]] = []
        self.list_count = 0
        self.changed = threading.Condition()

    def apply(self, plural: str, path: str, spec: Object, **metadata: object) -> None:
        namespace, name = path.split("/")
        with self.changed:
            new = {"namespace": namespace, "name": name, "uid": f"uid-{len(self.events)}", "generation": 0}
            resource = self.resources[plural].setdefault(path, {"metadata": new | {"creationTimestamp": "2000"}})
            resource["spec"] = spec
            resource["metadata"] |= metadata | {"generation": resource["metadata"]["generation"] + 1}
            self.announce(plural, "MODIFIED" if resource["metadata"]["generation"] > 1 else "ADDED", resource)

    def delete(self, plural: str, path: str) -> None:
        with self.changed:
            self.announce(plural, "DELETED", self.resources[plural].pop(path))

    def condition(self, plural: str, path: str) -> Object:
        """Returns the condition Ready; an empty one unless it describes the current specification."""
        with self.changed:
            resource = self.resources[plural][path]
            status = resource.get("status", {})
            is_current = status.get("observedGeneration") == resource["metadata"]["generation"]
            return status["conditions"][0] if is_current else {}

    def announce(self, plural: str, kind: str, resource: Object) -> None:
        resource["metadata"]["resourceVersion"] = str(len(self.events) + 1)
        self.events.append((plural, json.dumps({"type": kind, "object": resource}).encode() + b"\n"))
        self.changed.notify_all()

    def respond(self, method: str, segments: list[str], body: Any) -> tuple[int, Object]:
        if method == "GET":
            self.list_count += 1
            plural, metadata = segments[-1], {"resourceVersion": str(len(self.events))}
            return 200, {
                "kind": f"{KINDS[plural]}List",
                "metadata": metadata,
                "items": [*self.resources[plural].values()],
            }
        if method == "PATCH":
            namespace, plural, name, _ = segments[-4:]
            version, status = (step["value"] for step in body)
            resource = self.resources[plural].get(f"{namespace}/{name}")
            if not resource or resource["metadata"]["resourceVersion"] != version:
                return 409, {}
            resource["status"] = status
            self.announce(plural, "MODIFIED", resource)
            return 200, resource
        if body["kind"] == "Secret":
            self.secrets["{namespace}/{name}".format_map(body["metadata"])] = body["stringData"]
        return 200, {"metadata": {"resourceVersion": "1"}}


class Handler(BaseHTTPRequestHandler):
    server: ApiServer

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        segments, query = url.path.split("/"), dict(parse_qsl(url.query))
        body = json.loads(self.rfile.read(int(self.headers.get("content-length", 0))) or "null")
        # The controller may be killed at any time.
        with contextlib.suppress(OSError):
            if "watch" in query:
                self.watch(segments[-1], int(query["resourceVersion"]), int(query["timeoutSeconds"]))
                return
            with self.server.changed:
                status, reply = self.server.respond(self.command, segments, body)
                text = json.dumps(reply).encode()
            self.send_response(status)
            self.send_header("content-length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

    do_PUT = do_POST = do_PATCH = do_GET

    def watch(self, plural: str, version: int, timeout_seconds: int) -> None:
        self.send_response(200)
        self.end_headers()
        deadline = time.monotonic() + timeout_seconds
        while time.monotonic() < deadline:
            with self.server.changed:
                if version == len(self.server.events):
                    self.server.changed.wait(deadline - time.monotonic())
                events = self.server.events[version:]
            version += len(events)
            self.wfile.writelines(line for kind, line in events if kind == plural)

    def log_message(self, *arguments: object) -> None:
        """Keeps the test's output free of requests."""
