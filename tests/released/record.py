"""Creates a folder of recorded data: fills a store with the binary of a release, and packs its directories."""

import argparse
import hashlib
import json
import secrets
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "harness"))

from botocore.client import BaseClient
from fixed_cluster import FixedCluster
from store import Json, ProductionServer, Store, answer, describe_buckets, describe_reports, remote_server
from waiting import wait_until

ROOT = {"access_key": "fixtureroot", "secret_key": "fixture-root-secret"}
USER = {"id": "writer", "access_key": "FIXTUREWRITER0000001", "secret_key": "fixture-writer-secret"}
BUCKET = "versions"


def body(size: int) -> bytes:
    """Returns bytes that compress well. The period is prime, so that a misplaced cell changes the content."""
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def must(store: Store, *arguments: str | Path) -> None:
    result = store.run(*arguments)
    assert result.returncode == 0, f"{arguments}: {result.stdout}{result.stderr}"


def fill(store: Store, scratch: Path) -> Json:
    """Stores what every release can store, and returns the fields of the manifest that follow from that."""
    users = scratch / "users.toml"
    users.write_text("[[user]]\n" + "".join(f'{name} = "{value}"\n' for name, value in USER.items()))
    must(store, "admin", "provision", users)
    writer = store.client(USER)
    wait_until(lambda: "error" not in answer(writer.list_buckets), "the user's key works")
    writer.create_bucket(Bucket="owned")
    writer.put_object(Bucket="owned", Key="é +&", Body=body(20_001))
    s3 = store.client(ROOT)
    s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
    for size in (0, 100, 16_384, 70_000):
        s3.put_object(Bucket=BUCKET, Key="key", Body=body(size), Tagging="n=1", Metadata={"size": str(size)})
    s3.delete_object(Bucket=BUCKET, Key="key")
    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": "2099-01-01T00:00:00Z"}
    s3.put_object(Bucket=BUCKET, Key="locked", Body=body(17_000), **lock)
    upload, part = begin_upload(s3, "parts")
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    upload, _ = begin_upload(s3, "unfinished")
    may = [
        ["writer", "get_object", {"Bucket": "owned", "Key": "é +&"}, "ok"],
        ["writer", "get_object", {"Bucket": BUCKET, "Key": "locked"}, "AccessDenied"],
    ]
    completed = {upload["UploadId"]: hashlib.md5(body(20_000)).hexdigest()}
    return {"root": ROOT, "users": [USER], "may": may, "completed": completed}


def begin_upload(s3: BaseClient, key: str) -> tuple[Json, Json]:
    """Creates an upload with one part. Returns the arguments that name each."""
    upload = {"Bucket": BUCKET, "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    return upload, {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=body(20_000))["ETag"]}


def cluster_nodes(host: str) -> Json:
    """Returns the field `nodes` of a manifest, for three metadata nodes and four storage nodes."""
    members = {f"meta-{number}": f"{host}:1910{number}" for number in (1, 2, 3)}
    processes: dict[str, dict[str, str]] = {}
    for name, address in members.items():
        processes[name] = {"CAIRN_NODE_ADDRESS": address, "CAIRN_META_DIRECTORY": f"{{home}}/{name}"}
        processes[name] |= {"CAIRN_POOL_PROFILE": "2+2", "CAIRN_META_DATA_GROUPS": "2"}
    for number in (1, 2, 3, 4):
        name = f"storage-{number}"
        processes[name] = {
            "CAIRN_NODE_ADDRESS": f"{host}:1920{number}",
            "CAIRN_STORAGE_DIRECTORIES": f"{{home}}/{name}",
        }
    processes["gateway-1"] = {}
    for name, variables in processes.items():
        variables["CAIRN_NODE_NAME"] = name
    shared = {
        "CAIRN_CLUSTER_MEMBERS": ",".join(f"{name}={address}" for name, address in members.items()),
        "CAIRN_MASTER_KEY": secrets.token_hex(32),
        "CAIRN_NODE_WORKER_THREADS": "1",
    }
    return {"host": host, "variables": shared, "processes": processes}


def record_cluster(binary: Path, scratch: Path, host: str) -> Json:
    """Fills a cluster, and stops it gracefully."""
    nodes = cluster_nodes(host)
    cluster = FixedCluster(binary, scratch, nodes, ROOT)
    # A build without optimization has large stack frames.
    cluster.variables["RUST_MIN_STACK"] = 32 * 2**20
    with cluster:
        manifest = fill(cluster, scratch) | {"nodes": nodes}
        manifest["buckets"] = describe_buckets(cluster, manifest)
        assert cluster.stop() == 0
    for bucket in manifest["buckets"].values():
        settings = bucket["settings"].items()
        bucket["settings"] = {call: reply for call, reply in settings if reply.get("error") != "NotImplemented"}
    return manifest


def record_metadata_backup(binary: Path, scratch: Path, host: str) -> Json:
    """Keeps the storage disks of a cluster, and a backup of its metadata alone. No release after a36d489c writes one."""
    nodes = cluster_nodes(host)
    (scratch / "backup").mkdir()
    cluster = FixedCluster(binary, scratch, nodes, ROOT)
    cluster.variables["CAIRN_BACKUP_URL"] = scratch / "backup"
    with cluster:
        manifest = fill(cluster, scratch) | {"nodes": nodes, "metadata_backup": "backup"}
        must(cluster, "admin", "backup", "now", "--wait")
        must(cluster, "admin", "key", "rotate", "default")
        for size in (100, 70_000):
            cluster.client(ROOT).put_object(Bucket=BUCKET, Key="only-in-the-log", Body=body(size))
        must(cluster, "admin", "backup", "verify", "--wait")
        manifest["buckets"] = describe_buckets(cluster, manifest)
        assert cluster.stop() == 0
    subprocess.run(["rm", "-r", *scratch.glob("meta-?")], check=True)
    return manifest


def use_remote(server: Store, remote: Store, manifest: Json) -> None:
    """Archives two objects, gives one of them up, and imports a bucket."""
    s3, outside = server.client(ROOT), remote.client(ROOT)
    for bucket in ("tier", "imported"):
        outside.create_bucket(Bucket=bucket)
    tier = {"url": "s3://tier/cairn", "endpoint": remote.endpoint} | ROOT
    must(server, "admin", "config", "set", *(f"tiers.cold.{name}={value}" for name, value in tier.items()))
    must(server, "admin", "storage-class", "set", "GLACIER", "--tier", "cold")
    s3.create_bucket(Bucket="archive")

    def archive(key: str) -> None:
        s3.put_object(Bucket="archive", Key=key, Body=body(30_000), StorageClass="GLACIER")
        wait_until(lambda: "error" in answer(s3.get_object, Bucket="archive", Key=key), f"{key} is archived")

    archive("given-up")
    for listed in outside.list_objects_v2(Bucket="tier")["Contents"]:
        if listed["Size"] >= 30_000:
            outside.delete_object(Bucket="tier", Key=listed["Key"])
    archive("kept")
    wait_until(lambda: server.run("admin", "fsck").returncode == 2, "the loss is noticed", interval_seconds=1)
    must(server, "admin", "fsck", "--give-up", "archive/given-up", "--yes")
    manifest["archived"] = [[{"Bucket": "archive", "Key": "kept"}, hashlib.md5(body(30_000)).hexdigest()]]
    manifest["given_up"] = ["given-up"]
    outside.put_object(Bucket="imported", Key="from-the-source", Body=body(18_000))
    server.variables |= {"IMPORT_ACCESS_KEY": ROOT["access_key"], "IMPORT_SECRET_KEY": ROOT["secret_key"]}
    must(server, "admin", "import", "start", remote.endpoint, "imported")
    must(server, "admin", "import", "status", "--wait")


def add_point(server: Store, manifest: Json) -> str:
    """Writes an object that no other history has, makes a point, and describes it. Returns its number."""
    count = len(manifest["points"])
    server.client(ROOT).put_object(Bucket=BUCKET, Key=f"point-{count + 1}", Body=body(18_000 + count))
    must(server, "admin", "backup", "now", "--wait")
    number = str(max(point["number"] for point in server.report("backup list")["points"]))
    manifest["points"][number] = {"buckets": describe_buckets(server, manifest)}
    return number


def record_histories(binary: Path, scratch: Path, host: str | None) -> Json:
    """Makes a backup with three histories: a fork from the first point, and a recovery after a new master key.

    With `host`, the backup is in a bucket with Object Lock, on a server that also has a tier and an import's source.
    """
    key_file = scratch / "master.key"
    key_file.write_text(secrets.token_hex(32) + "\n")
    manifest: Json = {"points": {}}
    with ExitStack() as stack:
        if host:
            manifest["remote"] = {"host": host, "port": 19000, "directory": "remote"}
            remote = stack.enter_context(remote_server(binary, scratch, manifest | {"root": ROOT}))
            remote.client(ROOT).create_bucket(Bucket="backup", ObjectLockEnabledForBucket=True)
            place = {"destination": "s3://backup/cairn", "endpoint": remote.endpoint} | ROOT
            manifest["remote"]["backup"] = place
        else:
            (scratch / "backup").mkdir()
            place = {"destination": str(scratch / "backup")}
            manifest |= {"backup": "backup"}

        def server_in(name: str, point: str | None = None) -> ProductionServer:
            disk = scratch / name / "data"
            disk.mkdir(parents=True)
            server = ProductionServer(binary, scratch / name / "home", [disk], ROOT, key_file)
            if point:
                restore = server.restore(place, "--point", point)
                assert restore.returncode == 0, restore.stderr
            return server

        with server_in("first") as server:
            manifest |= fill(server, scratch)
            if host:
                use_remote(server, remote, manifest)
            settings = (f"backup.{name}={value}" for name, value in place.items())
            must(server, "admin", "config", "set", "backup.retention=36500d", *settings)
            first = add_point(server, manifest)
            add_point(server, manifest)
        with server_in("fork", first) as server:
            must(server, "recover", "--real")
            add_point(server, manifest)
            must(server, "admin", "rotate", "master-key")
            rotated = add_point(server, manifest)
        with server_in("server", rotated) as server:
            must(server, "recover", "--real")
            add_point(server, manifest)
            manifest["buckets"] = describe_buckets(server, manifest)
            manifest["reports"] = describe_reports(server, ["storage-class list"])
    subprocess.run(["rm", "-r", scratch / "first", scratch / "fork"], check=True)
    paths = {"directories": ["server/data"], "home": "server/home", "master_key_file": key_file.name}
    return manifest | {"serve": paths}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    recorders = {"cluster": record_cluster, "histories": record_histories, "metadata": record_metadata_backup}
    parser.add_argument("kind", choices=recorders, help="what to record")
    parser.add_argument("binary", type=Path, help="cairn binary of the release")
    parser.add_argument("release", type=Path, help="new folder, named after the commit of the release")
    parser.add_argument("--host", help="loopback address that no other folder has, for a cluster or a remote server")
    arguments = parser.parse_args()
    if arguments.kind != "histories" and not arguments.host:
        parser.error("a cluster needs --host")
    with tempfile.TemporaryDirectory(prefix="released-") as scratch:
        manifest = recorders[arguments.kind](arguments.binary, Path(scratch), arguments.host)
        arguments.release.mkdir()
        leftovers = ["--exclude=./*.toml", "--exclude=./*-[0-9].log", "--exclude=server.log"]
        packing = ["tar", "--sparse", "--no-wildcards-match-slash", *leftovers, "-cJf"]
        subprocess.run([*packing, arguments.release / "data.tar.xz", "-C", scratch, "."], check=True)
    (arguments.release / "manifest.json").write_text(json.dumps(manifest, indent=1, sort_keys=True) + "\n")


if __name__ == "__main__":
    main()
