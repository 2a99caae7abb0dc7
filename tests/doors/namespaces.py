"""The three rules between namespaces of Kubernetes, and between a namespace and the administrator."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from api_server import ACCESSES, BUCKETS
from client import ANONYMOUS, Client
from controller import MISTAKE, nested_folders, running
from store import Store, deny, policy, unique
from visit import passes
from waiting import wait_until

# Half of what the specifications of `check_memory` take when they are parsed.
GROWTH_MAX = 24 << 20
WRITE = [{"name": "photos", "access": "write"}]


def is_slowed_down(client: Client, bucket: str) -> bool:
    return any(client.request("GET", bucket).reply().status == 503 for _ in range(100))


def warns(store: Store, *words: str) -> bool:
    """Runs `cairn admin`, and returns whether it warns of the controller."""
    command = [store.binary, "admin", *words]
    result = subprocess.run(command, env=store.environment(), capture_output=True, text=True, check=True)
    return "warning: the controller" in result.stderr


def check_lowered_share(store: Store) -> Iterator[str]:
    """A guest with the longest possible list in an invalid resource loses the right to write, and only that."""
    bucket = unique("photos")
    with running(store) as controller:

        def share(level: str) -> None:
            shares = [{"namespace": "guest", "access": level}]
            controller.apply(BUCKETS, "web/photos", {"bucketName": bucket, "shareWith": shares})

        share("write")
        entries = nested_folders({"name": "photos", "namespace": "web"}, 32)
        guest = store.client(controller.add_access("guest/app", entries))
        guest.request("PUT", f"{bucket}/file").send()
        controller.apply(ACCESSES, "guest/app", {"buckets": entries} | MISTAKE, "InvalidSpec")
        share("read")
        for method, is_allowed in ("GET", True), ("PUT", False), ("DELETE", False):
            if passes(guest.request(method, f"{bucket}/file").send) != is_allowed:
                yield f"the guest's {method} is {'denied' if is_allowed else 'allowed'}"


def check_restrictions(store: Store) -> Iterator[str]:
    """Limits, denials and a closed bucket of the administrator outlast each change of the resource."""
    bucket = unique("photos")
    with running(store, limits=",public=true") as controller:
        controller.apply(BUCKETS, "web/photos", {"bucketName": bucket})
        app = store.client(controller.add_access("web/app", WRITE))
        store.root.request("DELETE", bucket, {"publicAccessBlock": ""}).send()
        for key in "open", "seized":
            app.request("PUT", f"{bucket}/{key}").send()
        denial = deny("s3:GetObject", f"arn:aws:s3:::{bucket}/seized") | {"Principal": "*"}
        store.root.configure(bucket, "policy", policy(denial))
        store.admin("bucket", "quota", bucket, "--requests-per-second", "777")
        if not warns(store, "user", "quota", f"{controller.name}.web", "--objects", "2"):
            yield "`user quota` does not warn"

        public = {"bucketName": bucket, "publicRead": True, "quota": {"size": "1Gi"}}
        controller.apply(BUCKETS, "web/photos", public)
        stranger = store.client(ANONYMOUS)
        stranger.request("GET", f"{bucket}/open").send()
        if any(passes(client.request("GET", f"{bucket}/seized").send) for client in (app, stranger)):
            yield "the denial is gone"
        if passes(app.request("PUT", f"{bucket}/third").send):
            yield "the namespace's limit of objects is gone"
        if "777 requests/s" not in store.admin("bucket", "quota", bucket):
            yield "the bucket's rate is gone"

        store.admin("bucket", "private", bucket)
        controller.apply(BUCKETS, "web/photos", public, "Refused")
        if passes(stranger.request("GET", f"{bucket}/open").send):
            yield "the bucket is public again"
        if not warns(store, "revoke", app.call("sts:GetCallerIdentity").element("Arn"), bucket):
            yield "`revoke` does not warn"


def check_rate(store: Store) -> Iterator[str]:
    """The rate of a namespace slows down its accesses, and the guests of its bucket."""
    bucket = unique("photos")
    with running(store, limits=",requests-per-second=1") as controller:
        controller.apply(BUCKETS, "web/photos", {"bucketName": bucket, "shareWith": [{"namespace": "guest"}]})
        app = store.client(controller.add_access("web/app", WRITE))
        guest = store.client(controller.add_access("guest/app", [{"name": "photos", "namespace": "web"}]))
        wait_until(lambda: is_slowed_down(app, bucket), "the namespace is slowed down", timeout_seconds=20)
        if not is_slowed_down(guest, bucket):
            yield "a guest of its bucket is not slowed down"


def check_memory(store: Store) -> Iterator[str]:
    """Large resources of one namespace take no memory beyond its share, and changes cause no list."""
    with running(store) as controller:

        def peak_len() -> int:
            return (
                int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{controller.process.pid}/status").read_text())[1]) << 10
            )

        controller.apply(BUCKETS, "web/before", {"bucketName": unique("before")})
        before = peak_len()
        labels = {f"{number:x}": "" for number in range(70_000)}
        # Each is valid, except for its name, and takes about 1 MiB when it is parsed.
        spec = {"bucketName": "-", "cors": [{"allowedOrigins": ["a"] * 100, "allowedHeaders": ["a"] * 50}] * 100}
        for number in range(60):
            controller.api.apply(BUCKETS, f"greedy/large-{number}", spec, labels=labels if number < 5 else {})
        controller.apply(BUCKETS, "web/after", {"bucketName": unique("after")})
        if (growth := peak_len() - before) > GROWTH_MAX:
            yield f"the controller grows by {growth >> 20} MiB"
        if controller.api.list_count != 2:
            yield f"the controller has sent {controller.api.list_count} lists"
