"""The stores between which `backups` copies, their objects, and the timed steps."""

import contextlib
import math
import os
import random
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from cluster import Cluster, Shape, machines
from history import in_parallel
from s3 import BUCKET
from server import Server
from waiting import wait_until

CLUSTER = Shape(meta_nodes=3, nodes=3, profile="2+1")
SERVER = Shape(disks_per_node=1, profile="1+0")
WRITERS = 16
TIMEOUT_SECONDS = 3600
POLL_INTERVAL_SECONDS = 0.1
# These options spare rclone all requests and hashes that it can do without.
RCLONE_OPTIONS = (
    "--transfers=16 --checkers=16 --fast-list --use-server-modtime --s3-no-head --s3-no-check-bucket"
    " --s3-upload-cutoff=1G"
)


class Object(NamedTuple):
    key: str
    size: int
    generation: int = 0

    def content(self) -> bytes:
        """Returns random bytes, which neither compression nor deduplication makes smaller."""
        return random.Random(str(self)).randbytes(self.size)


def objects_of(counts: dict[int, int], scale: float) -> list[Object]:
    """Returns objects of the sizes in `counts`, which are mixed in the order of their keys."""
    sizes = [size for size, count in counts.items() for _ in range(math.ceil(count * scale))]
    random.Random(0).shuffle(sizes)
    return [Object(f"{number % 100:02}/{number:07}", size) for number, size in enumerate(sizes)]


def write(store: Cluster, objects: list[Object]) -> None:
    gateways = store.gateways()

    def put(one: Object) -> None:
        def is_stored() -> bool:
            responses.append(random.choice(gateways).request("PUT", one.key, content))
            return responses[-1].status == 200

        responses: list = []
        content = one.content()
        wait_until(is_stored, f"{one.key} is written", details=lambda: str(responses[-1]))

    in_parallel(put, objects, WRITERS)


def check(store: Cluster, objects: list[Object]) -> None:
    """Compares all keys and sizes, and the bytes of every hundredth object by size."""
    gateway = store.gateways()[0]
    differences = set(gateway.listing()) ^ {(one.key, one.size) for one in objects}
    assert not differences, f"{len(differences)} keys or sizes differ, such as {min(differences)}"
    for one in sorted(objects, key=lambda one: one.size)[::-100]:
        response = gateway.request("GET", one.key)
        assert response.content == one.content(), f"{one.key} differs: {response.status} {response.reason}"


def start(store: Cluster) -> None:
    """Starts all processes, and waits until they accept writes to the bucket."""
    store.start(store.names())
    store.wait_until_ready(store.names())
    gateway = store.gateways()[0]
    wait_until(lambda: gateway.request("PUT").status in (200, 409), "the bucket exists")
    wait_until(lambda: store.console(store.names("gateway")[0], "/-/writable"), "the store is writable")


@contextlib.contextmanager
def running(shape: Shape) -> Iterator[Cluster]:
    with machines(shape, Server if shape is SERVER else Cluster) as store:
        store.write_files()
        start(store)
        yield store


def name_destination(store: Cluster, destination: Cluster, **variables: str) -> None:
    """Gives the metadata nodes the settings of a backup to `destination`, from their next start on."""
    secret = destination.directory / "secret"
    secret.write_text(destination.secret_key)
    variables |= {
        # With a new URL, the store does not miss its mark.
        "CAIRN_BACKUP_DESTINATION": f"s3://{BUCKET}/{destination.directory.name}-backup",
        "CAIRN_BACKUP_ENDPOINT": f"http://{destination.gateways()[0].address}",
        "CAIRN_BACKUP_ACCESS_KEY": destination.access_key,
        "CAIRN_BACKUP_SECRET_KEY_FILE": str(secret),
    }
    store.variables = dict.fromkeys(store.names("meta"), variables)


def begin_backup(store: Cluster, destination: Cluster, **variables: str) -> None:
    """Restarts the metadata nodes with a new destination. Returns once there is a leader, which starts a backup."""
    name_destination(store, destination, **variables)
    store.kill(store.names("meta"))
    store.start(store.names("meta"))
    store.leader(0)


def wait_for_point(store: Cluster, destination: Cluster) -> None:
    """Waits until the destination has a point, which is the last file of a backup."""
    gateway = destination.gateways()[0]
    # This delimiter keeps the listing short: it folds the folders `packs/`, `volumes/` and `points/`.
    query = "?delimiter=s%2F"
    wait_for_work(store, lambda: b"/points/" in gateway.request("GET", query=query).content, "the backup is complete")


def wait_for_work(store: Cluster, condition: Callable[[], object], description: str) -> None:
    """Waits for long work, but fails if a process ends. Looks for a failed backup once a minute."""
    for _ in range(TIMEOUT_SECONDS // 60):
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            if condition():
                return
            for name in store.names():
                assert store.is_running(name), f"{name} has ended:\n{store.log(name).read_text()[-1500:]}"
            time.sleep(POLL_INTERVAL_SECONDS)
        status = store.admin("status", exit_codes=(0, 2))
        failure = (status.get("full_backup") or {}).get("error")
        assert not failure, f"the backup fails: {failure}"
        print(f"    still waiting until {description}; {status['problems']}", flush=True)
    raise TimeoutError(f"timed out waiting until {description}")


@contextlib.contextmanager
def replacement(source: Cluster, destination: Cluster, **variables: str) -> Iterator[Cluster]:
    """Yields empty machines like those of `source`, with its master key and the settings of its backup."""
    with machines(source.shape) as store:
        store.master_key.touch(0o600)
        store.master_key.write_bytes(source.master_key.read_bytes())
        store.write_files()
        name_destination(store, destination, **variables)
        yield store


def finish_restore(store: Cluster, sample: Object) -> None:
    """Starts the cluster after `cairn restore`, and waits until it serves an object."""
    store.start(store.names())
    wait_for_work(store, lambda: store.console(store.names("gateway")[0], "/-/ready"), "the objects are back")
    wait_until(lambda: store.gateways()[0].request("HEAD", sample.key).status == 200, "an object is served")


def rclone_sync(source: Cluster, target: Cluster) -> None:
    remotes = [
        f":s3,provider=Minio,endpoint='http://{store.gateways()[0].address}'"
        f",access_key_id={store.access_key},secret_access_key={store.secret_key}:{BUCKET}"
        for store in (source, target)
    ]
    command = ["rclone", "sync", "--config=/dev/null", "--quiet", *RCLONE_OPTIONS.split(), *remotes]
    subprocess.run(command, env={"PATH": os.environ["PATH"], "HOME": str(target.directory)}, check=True)
