"""Checks that a binary opens a copy of a folder's data, serves all of it, can change it, and restores its backup."""

import argparse
import contextlib
import hashlib
import json
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "harness"))

import interface
import webhook
from botocore.client import BaseClient
from fixed_cluster import FixedCluster
from store import (
    CUSTOMER_KEY,
    CUSTOMER_OBJECT,
    EXPIRING_BUCKET,
    HISTORY_BUCKET,
    LARGE_BUCKET,
    RULES_BUCKET,
    Cluster,
    Json,
    ProductionServer,
    Server,
    Store,
    answer,
    callers,
    describe_access_keys,
    describe_buckets,
    describe_identities,
    describe_page,
    describe_reports,
    describe_versions,
    remote_server,
    reserved,
)
from waiting import WaitFailed, wait_until

# Keys of the unfinished uploads that were created without a checksum algorithm.
UPLOADS_WITHOUT_ALGORITHM = ("unfinished", "open-plain")
# Release whose manifest has the versions in the order of their writes, not in that of a listing.
UNORDERED_RELEASE = "7e8c088"
BACKGROUND_TIMEOUT_SECONDS = 60
# With the default, a store would delete the recorded points a few days after their recording, while they are checked.
BACKUP_RETENTION = "36500d"
RESTORED_LAYOUT = ["--meta=1", "--storage=2", "--gateways=1", "--profile=1+1", "--no-tls"]


def corrected(value: Any, field: str = "") -> Any:
    """Returns a recorded answer as Cairn gives it today. README.md lists the corrections."""
    if isinstance(value, dict):
        if "ObjectParts" in value:
            return corrected_attributes(value)
        if value.get("StorageClass") == "GLACIER":
            value = value | {"Restore": 'ongoing-request="false"'}
        # A header's time is recorded only if it differs from the listing's, which it did by the milliseconds.
        if "head" in value and value["head"].get("LastModified") == corrected(value["modified"], "modified"):
            value = value | {"head": without(value["head"], "LastModified")}
        if "upload" in value and value["key"] in UPLOADS_WITHOUT_ALGORITHM:
            value = value | {"parts": [without(part, "ChecksumCRC32") for part in value["parts"]]}
        return {name: corrected(item, name) for name, item in without(value, "DisplayName").items()}
    if isinstance(value, list):
        return [corrected(item) for item in value]
    if field in ("created", "modified", "LastModified"):
        return re.sub(r"\.\d+", "", value)
    return value


def corrected_attributes(attributes: Json) -> Json:
    """Returns a recorded answer of GetObjectAttributes for a multipart object as Cairn gives it today."""
    checksum = attributes.get("Checksum", {})
    if checksum.get("ChecksumType") == "COMPOSITE":
        return attributes | {"Checksum": {name: value.split("-")[0] for name, value in checksum.items()}}
    return attributes | {"ObjectParts": {"TotalPartsCount": attributes["ObjectParts"]["TotalPartsCount"]}}


def without(fields: Json, *names: str) -> Json:
    return {name: value for name, value in fields.items() if name not in names}


def by_version(buckets: Json, release: Path) -> Json:
    """Replaces each list of versions with a dictionary, so that a difference names its version."""
    return {
        name: bucket | {"versions": rows, "order": None if release.name == UNORDERED_RELEASE else list(rows)}
        for name, bucket in buckets.items()
        for rows in [{f"{row['key']}@{row['version']}": row for row in bucket["versions"]}]
    }


def differences(expected: Any, found: Any, path: str = "") -> Iterator[str]:
    if isinstance(expected, dict) and isinstance(found, dict):
        for name in sorted({*expected, *found}):
            yield from differences(expected.get(name), found.get(name), f"{path}/{name}")
    elif expected != found:
        yield f"{path}: expected {expected!r:.300}, found {found!r:.300}"


def recorded_part(recorded: Any, found: Any) -> Any:
    """Returns the part of `found` that `recorded` has, because a later release may report more."""
    if isinstance(recorded, dict) and isinstance(found, dict):
        return {name: recorded_part(value, found.get(name)) for name, value in recorded.items()}
    if isinstance(recorded, list) and isinstance(found, list):
        rows = (recorded_part(row, other) for row in recorded for other in found if recorded_part(row, other) == row)
        return list(rows)
    return found


def lasting_differences(expected: Any, read: Callable[[], Any], path: str) -> Iterator[str]:
    """Returns the differences that background work does not remove in time."""
    with contextlib.suppress(WaitFailed):
        wait_until(lambda: read() == expected, path, timeout_seconds=BACKGROUND_TIMEOUT_SECONDS, interval_seconds=0.1)
        return
    yield from differences(expected, read(), path)


def check_permissions(server: Store, manifest: Json) -> Iterator[str]:
    clients = callers(server, manifest)
    for user, call, recorded, expected in manifest["may"]:
        arguments = dict(recorded)
        # "@" stands for the only version of the key.
        if arguments.get("VersionId") == "@":
            versions = manifest["buckets"][arguments["Bucket"]]["versions"]
            arguments["VersionId"] = next(row["version"] for row in versions if row["key"] == arguments["Key"])
        response = answer(getattr(clients[user], call), **arguments)
        found = response.get("error", "ok")
        # A successful call is recorded as "ok", or as some fields of its response.
        if found == "ok" and isinstance(expected, dict):
            found = {name: response.get(name) for name in expected}
        yield from differences(expected, found, f"{user} {call} {arguments}")


def check_new_object(s3: BaseClient) -> Iterator[str]:
    """Writes an object with a storage class and default encryption, which need the current metadata format."""
    target, body = {"Bucket": "new", "Key": "object"}, b"n" * 100_000
    s3.create_bucket(Bucket="new")
    s3.put_object(**target, Body=body, StorageClass="STANDARD_IA")
    read = s3.get_object(**target)
    yield from differences(("STANDARD_IA", body), (read.get("StorageClass"), read["Body"].read()), "new object")
    yield from differences("AES256", read.get("ServerSideEncryption"), "encryption of the new object")
    s3.delete_object(**target)
    s3.delete_bucket(Bucket="new")


def check_completion_of_uploads(s3: BaseClient, buckets: Json, md5_by_upload: dict[str, str]) -> Iterator[str]:
    for name, bucket in buckets.items():
        for upload in bucket["uploads"]:
            target = {"Bucket": name, "Key": upload["key"]}
            parts = [without(part, "LastModified", "Size") for part in upload["parts"]]
            s3.complete_multipart_upload(**target, UploadId=upload["upload"], MultipartUpload={"Parts": parts})
            size = sum(part["Size"] for part in upload["parts"])
            content = s3.get_object(**target)["Body"].read()
            yield from differences(size, len(content), f"completed {target}")
            if md5 := md5_by_upload.get(upload["upload"]):
                yield from differences(md5, hashlib.md5(content).hexdigest(), f"MD5 of the completed {target}")


def check_encrypted_copies(s3: BaseClient, buckets: Json) -> Iterator[str]:
    """Copies one version of each size to an encrypted object."""
    target = {"Bucket": "encrypted", "Key": "copy"}
    s3.create_bucket(Bucket="encrypted")
    rows = ((name, row) for name in buckets if name != LARGE_BUCKET for row in buckets[name]["versions"].values())
    for name, row in {row["size"]: (name, row) for name, row in rows if "md5" in row}.values():
        source = {"Bucket": name, "Key": row["key"], "VersionId": row["version"]}
        key = {f"CopySource{field}": value for field, value in CUSTOMER_KEY.items() if row["key"] == CUSTOMER_OBJECT}
        s3.copy_object(**target, CopySource=source, **key, ServerSideEncryption="aws:kms")
        read = s3.get_object(**target)
        found = (read.get("ServerSideEncryption"), hashlib.md5(read["Body"].read()).hexdigest())
        yield from differences(("aws:kms", row["md5"]), found, f"copy of {source}")


def check_expiration(s3: BaseClient) -> Iterator[str]:
    """Expires versions, delete markers and uploads that were stored before the schedule of keys existed."""
    tagged = {"Filter": {"Tag": {"Key": "age", "Value": "old"}}, "Expiration": {"Days": 1}}
    leftovers = {
        "Filter": {},
        "Expiration": {"ExpiredObjectDeleteMarker": True},
        "NoncurrentVersionExpiration": {"NoncurrentDays": 1},
        "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1},
    }
    rules = [rule | {"Status": "Enabled"} for rule in (tagged, leftovers)]
    s3.put_bucket_lifecycle_configuration(Bucket=EXPIRING_BUCKET, LifecycleConfiguration={"Rules": rules})
    yield from check_only_untagged_remains(s3, EXPIRING_BUCKET)


def check_recorded_rules(s3: BaseClient) -> Iterator[str]:
    s3.put_object_tagging(Bucket=RULES_BUCKET, Key="to-tag", Tagging={"TagSet": [{"Key": "age", "Value": "old"}]})
    yield from check_only_untagged_remains(s3, RULES_BUCKET)


def check_only_untagged_remains(s3: BaseClient, bucket: str) -> Iterator[str]:
    def remaining() -> list[str]:
        listed = s3.list_object_versions(Bucket=bucket) | s3.list_multipart_uploads(Bucket=bucket)
        return [row["Key"] for kind in ("Versions", "DeleteMarkers", "Uploads") for row in listed.get(kind, [])]

    yield from lasting_differences(["untagged"], remaining, "after the expiration")


def check_replication(s3: BaseClient) -> Iterator[str]:
    """Replicates versions whose ids count commits, together with a new one whose id has a time."""

    def history(bucket: str) -> Json:
        fields = ("version", "latest", "modified", "etag", "md5", "tags")
        rows = [[row.get(field) for field in fields] for row in describe_versions(s3, bucket)]
        # The oldest one is the null version, whose replica has an id.
        return dict(enumerate(rows[:-1] + [row[1:] for row in rows[-1:]]))

    enabled = {"Status": "Enabled"}
    rule = enabled | {"Priority": 1, "Filter": {}, "Destination": {"Bucket": "arn:aws:s3:::replicas"}}
    rule |= {"DeleteMarkerReplication": enabled, "ExistingObjectReplication": enabled}
    s3.create_bucket(Bucket="replicas")
    s3.put_bucket_versioning(Bucket="replicas", VersioningConfiguration=enabled)
    configuration = {"Role": "arn:aws:iam::000000000000:role/replication", "Rules": [rule]}
    s3.put_bucket_replication(Bucket=HISTORY_BUCKET, ReplicationConfiguration=configuration)
    yield from lasting_differences(history(HISTORY_BUCKET), lambda: history("replicas"), "replicas")


def check_recorded_replication(s3: BaseClient, buckets: Json) -> Iterator[str]:
    """Writes an object to each bucket with a recorded replication rule, and reads its replica."""
    for name, bucket in buckets.items():
        configuration = bucket["settings"].get("get_bucket_replication", {}).get("ReplicationConfiguration", {})
        for rule in configuration.get("Rules", []):
            etag = s3.put_object(Bucket=name, Key="later", Body=b"l" * 50_000)["ETag"]
            replica = {"Bucket": rule["Destination"]["Bucket"].rpartition(":")[2], "Key": "later"}
            yield from lasting_differences(
                etag, lambda replica=replica: answer(s3.head_object, **replica).get("ETag"), f"replica in {replica}"
            )


def check_archived(server: Store, manifest: Json) -> Iterator[str]:
    """Reads the objects of a cold tier. Those that were given up must not count as a loss."""
    s3 = server.client(manifest["root"])
    for target, md5 in manifest["archived"]:
        s3.restore_object(**target, RestoreRequest={"Days": 1})
        yield from lasting_differences(None, lambda t=target: answer(s3.get_object, **t).get("error"), f"{target}")
        yield from differences(md5, hashlib.md5(s3.get_object(**target)["Body"].read()).hexdigest(), f"{target}")
    fsck = server.run("admin", "fsck")
    yield from differences(0, fsck.returncode, f"exit code of fsck: {fsck.stdout}{fsck.stderr}")
    yield from (f"fsck does not list {key}" for key in manifest["given_up"] if key not in fsck.stdout)


def check_interface(server: Server, s3: BaseClient, recorded: Json) -> Iterator[str]:
    # The recorded entries of a feed expire after a day.
    for bucket in recorded["changes"]:
        s3.put_object(Bucket=bucket, Key="change", Body=b"c")
    yield from interface.missing_flags(server, recorded["flags"])
    # Some fields and metrics appear only after the first report of a background task.
    yield from lasting_differences([], lambda: interface.missing_output(server, recorded), "missing output")


def check_end_of_grants(server: Store, manifest: Json) -> Iterator[str]:
    """Deletes the inline policies of each user who has only a grant there, as a script for leavers does."""
    iam = server.client(manifest["root"], "iam")
    for user, granted in manifest.get("granted", {}).items():
        names = iam.list_user_policies(UserName=user)["PolicyNames"]
        yield from differences(["cairn-grants"], names, f"inline policies of {user}")
        for name in names:
            iam.delete_user_policy(UserName=user, PolicyName=name)
        found = answer(callers(server, manifest)[user].get_object, **granted).get("error")
        yield from differences("AccessDenied", found, f"read by {user} without a policy")


def check_user_policies(server: Store, manifest: Json) -> Iterator[str]:
    """Gives a policy to each user that was stored before identity policies existed."""
    iam = server.client(manifest["root"], "iam")
    denial = json.dumps({"Version": "2012-10-17", "Statement": {"Effect": "Deny", "Action": "s3:*", "Resource": "*"}})
    for user in (user for user in manifest["users"] if not user.get("suspended")):
        iam.put_user_policy(UserName=user["id"], PolicyName="denial", PolicyDocument=denial)
        found = answer(server.client(user).list_buckets).get("error")
        yield from differences("AccessDenied", found, f"policy of {user['id']}")


def check_contents(server: Store, manifest: Json, release: Path, stage: str) -> Iterator[str]:
    """Compares everything that is stored with the manifest, and leaves it unchanged."""
    state = server.report("status")["format"]
    yield from differences(state["supported"], state["active"], f"{stage}: metadata format")
    expected = by_version(corrected(manifest["buckets"]), release)
    yield from (f"{stage}: {difference}" for difference in check_permissions(server, manifest))
    yield from differences(expected, by_version(describe_buckets(server, manifest), release), stage)
    yield from differences(manifest.get("identities", {}), describe_identities(server, manifest), stage)
    yield from differences(manifest.get("access_keys", {}), describe_access_keys(server, manifest), stage)
    reports = manifest.get("reports", {})
    yield from differences(reports, recorded_part(reports, describe_reports(server, reports)), stage)
    for url, page in manifest.get("pages", {}).items():
        yield from differences(page, describe_page(server, url), f"{stage}/{url}")
    yield from check_new_object(server.client(manifest["root"]))


def check_changes(server: Store, manifest: Json, release: Path) -> Iterator[str]:
    """Changes what is stored. Afterwards, the server no longer matches the manifest."""
    s3 = server.client(manifest["root"])
    buckets = by_version(corrected(manifest["buckets"]), release)
    yield from check_completion_of_uploads(s3, without(buckets, EXPIRING_BUCKET), manifest.get("completed", {}))
    yield from check_encrypted_copies(s3, buckets)
    if EXPIRING_BUCKET in buckets:
        yield from check_expiration(s3)
    if RULES_BUCKET in buckets:
        yield from check_recorded_rules(s3)
    if HISTORY_BUCKET in buckets:
        yield from check_replication(s3)
    yield from check_recorded_replication(s3, buckets)
    if "archived" in manifest:
        yield from check_archived(server, manifest)
    if "webhook" in manifest:
        yield from webhook.missing_calls(server, manifest["webhook"])
    if "interface" in manifest:
        yield from check_interface(server, s3, manifest["interface"])
    yield from check_end_of_grants(server, manifest)
    yield from check_user_policies(server, manifest)


def check_restore(
    binary: Path, manifest: Json, release: Path, scratch: Path, name: str, *options: str
) -> Iterator[str]:
    """Restores a backup onto one empty directory, with only the master key of the original store."""
    place = manifest["remote"]["backup"] if "remote" in manifest else {"destination": scratch / manifest["backup"]}
    key_file = scratch / (manifest.get("serve") or manifest.get("cluster") or manifest["nodes"])["master_key_file"]
    disk = scratch / f"{name}-disk"
    disk.mkdir()
    server = ProductionServer(binary, scratch / f"{name}-home", [disk], manifest["root"], key_file)
    restore = server.restore(place, *options)
    if restore.returncode != 0:
        yield f"`cairn restore` of {name} exited with {restore.returncode}: {restore.stderr.strip()}"
        return
    with server:
        yield from check_contents(server, manifest, release, f"{name} backup")
        yield from differences(0, server.stop(), f"exit code on the {name} backup")


def check_released_points(binary: Path, manifest: Json, release: Path, scratch: Path) -> Iterator[str]:
    """Restores each recorded point, or else the newest one."""
    for number, point in manifest.get("points", {}).items():
        yield from check_restore(
            binary, without(manifest, "reports") | point, release, scratch, number, "--point", number
        )
    if "backup" in manifest and "points" not in manifest:
        yield from check_restore(binary, manifest, release, scratch, "released")


def newest_point(server: Store) -> str:
    return str(max(point["number"] for point in server.report("backup list")["points"]))


def backup_options(backup: Path) -> list[str]:
    """Returns the options of `deploy/local/cluster up` for a cluster with this backup."""
    return [f"--set=backup.destination={backup}", f"--set=backup.retention={BACKUP_RETENTION}"]


def check_restore_onto_cluster(binary: Path, manifest: Json, release: Path, scratch: Path) -> Iterator[str]:
    """Restores the newest backup onto a new cluster with another layout, and completes the open uploads there."""
    home = scratch / "restored-cluster"
    home.mkdir()
    shutil.copy(scratch / manifest["cluster"]["master_key_file"], home)
    layout = [*RESTORED_LAYOUT, *backup_options(scratch / manifest["backup"])]
    cluster = Cluster(binary, home, layout, manifest["root"])
    restore = cluster.run("restore", "--config", home / "config/meta-1.toml")
    if restore.returncode != 0:
        yield f"`cairn restore` onto a cluster exited with {restore.returncode}: {restore.stderr.strip()}"
        return
    with cluster:
        yield from differences(0, cluster.run("admin", "restore", "--wait").returncode, "exit code of the restore")
        yield from check_contents(cluster, manifest, release, "restored cluster")
        s3 = cluster.client(manifest["root"])
        yield from check_completion_of_uploads(s3, manifest["buckets"], manifest["completed"])


def check_continued_backup(server: Store, manifest: Json, backup: Path | None) -> Iterator[str]:
    """Adds a point to the release's backup, and drills the newest old one.

    In a directory, which `backup` names, the point must build on the volumes that are there, and delete no other.
    """

    def files(pattern: str) -> set[Path]:
        return set(backup.glob(pattern)) if backup else set()

    released = {path.name for path in files("*/volumes/*")}
    released_bytes = sum(path.stat().st_size for path in files("*/packs/*"))
    released_points = files("*/points/*")
    result = server.run("admin", "backup", "verify", "--wait")
    yield from differences(0, result.returncode, f"exit code of a new backup: {result.stdout}{result.stderr}")
    packs = [path for path in files("*/packs/*") if path.name.split("-")[0] not in released]
    sent_bytes = sum(path.stat().st_size for path in packs)
    if backup and not 0 < sent_bytes < released_bytes / 2:
        yield f"a new backup has sent {sent_bytes} bytes to one of {released_bytes} bytes"
    if deleted := released_points - files("*/points/*"):
        yield f"a new backup has deleted {len(deleted)} of the release's points"
    newest = max(manifest.get("points") or (path.name for path in released_points))
    drill = server.run("admin", "backup", "drill", newest, "--json")
    report = json.loads(drill.stdout or "{}")
    if not report.get("read") or report["unreadable"]:
        yield f"the drill of the release's point has failed: {drill.stdout}{drill.stderr}"


def record_inodes(disks: list[Path]) -> None:
    """Makes unpacked directories look like the recorded disks. With other inodes they would be copies, and quiet."""
    for roster_file in (disk / "cairn-directories.json" for disk in disks):
        roster = json.loads(roster_file.read_text())
        for disk, listed in zip(disks, roster["directories"], strict=True):
            if "inode" in listed:
                listed["inode"] |= {"number": (disk / "disk/label").stat().st_ino, "birth": None}
                roster_file.write_text(json.dumps(roster))


def recorded_server(binary: Path, manifest: Json, release: Path, scratch: Path) -> Server:
    """Returns the kind of server that wrote the data in `scratch`, not yet started."""
    if paths := manifest.get("serve"):
        disks = [scratch / directory for directory in paths["directories"]]
        record_inodes(disks)
        key_file = scratch / paths["master_key_file"]
        return ProductionServer(binary, scratch / paths["home"], disks, manifest["root"], key_file)
    key_file = release / "master.key"
    master_key = key_file.read_text().strip() if key_file.exists() else None
    return Server(binary, scratch, sorted(scratch.iterdir()), manifest["root"], master_key)


def check_server(binary: Path, manifest: Json, release: Path, scratch: Path) -> Iterator[str]:
    """Starts the server twice: the second start reads what the first one has migrated."""
    server = recorded_server(binary, manifest, release, scratch)
    # Only for the checks of expiration: in short days, even a rule of 30,000 days would expire its objects.
    if EXPIRING_BUCKET in manifest["buckets"] or RULES_BUCKET in manifest["buckets"]:
        server.variables |= {"CAIRN_LIFECYCLE_DAY": "200ms", "CAIRN_TEST_SHORT_DAYS": "1"}
    backup = scratch / manifest["backup"] if "backup" in manifest else None
    yield from check_released_points(binary, manifest, release, scratch)
    if backup:
        server.variables |= {"CAIRN_BACKUP_DESTINATION": backup, "CAIRN_BACKUP_RETENTION": BACKUP_RETENTION}
    continued = None
    for start in ("first start", "second start"):
        with server:
            yield from check_contents(server, manifest, release, start)
            if start == "second start":
                yield from check_changes(server, manifest, release)
            elif backup or "points" in manifest:
                yield from check_continued_backup(server, manifest, backup)
                continued = newest_point(server)
            yield from differences(0, server.stop(), f"exit code after the {start}")
    if continued:
        restored = without(manifest, "reports")
        yield from check_restore(binary, restored, release, scratch, "continued", "--point", continued)


def check_fixed_cluster(binary: Path, manifest: Json, release: Path, scratch: Path) -> Iterator[str]:
    """Restores each point onto a server, and opens the recorded nodes."""
    yield from check_released_points(binary, manifest, release, scratch)
    with FixedCluster(binary, scratch, manifest["nodes"], manifest["root"]) as cluster:

        def has_all_disks() -> bool:
            return all(disk["condition"] == "in" for disk in cluster.report("status")["disks"])

        wait_until(has_all_disks, "all disks are in", interval_seconds=0.5)
        yield from check_contents(cluster, manifest, release, "cluster")
        # Parity must not hide that a shard is no longer found.
        yield from differences(0, cluster.report("census")["under_replicated_versions"], "versions that lack a shard")
        if "points" in manifest:
            yield from check_continued_backup(cluster, manifest, None)
        yield from check_changes(cluster, manifest, release)


def check_metadata_backup(binary: Path, manifest: Json, release: Path, scratch: Path) -> Iterator[str]:
    """Restores a backup of the metadata alone beside the recorded disks, and backs up everything to the same place."""
    place = scratch / manifest["metadata_backup"]
    cluster = FixedCluster(binary, scratch, manifest["nodes"], manifest["root"])

    def restore(source: Path, *options: str, refusal: str = "") -> Iterator[str]:
        command: list[str | Path] = [binary, "admin", "restore-metadata", "--from-backup", source, *options]
        environment = cluster.environment_of("meta-1")
        result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        if result.returncode != int(bool(refusal)) or refusal not in result.stderr:
            yield f"restore from {source.name} with {options}: exit code {result.returncode}, {result.stderr}"

    damaged = shutil.copytree(place, scratch / "damaged")
    for segment in damaged.glob("*/*/log/*"):
        segment.write_bytes(segment.read_bytes()[:-1])
    own = next(damaged.iterdir())
    (damaged / ("f" * 32)).symlink_to(own)
    with reserved(manifest["nodes"]["host"]):
        yield from restore(damaged, refusal="--cluster-id")
        yield from restore(damaged, "--cluster-id", own.name, refusal="--accept-loss")
        yield from restore(damaged, "--cluster-id", own.name, "--accept-loss")
        yield from restore(place, "--history=1", refusal="--history 0 ")
        yield from restore(place)
    cluster.variables["CAIRN_BACKUP_DESTINATION"] = place
    with cluster:
        yield from check_contents(cluster, manifest, release, "restored cluster")
        for command in ("recover --real", "admin backup verify --wait"):
            result = cluster.run(*command.split())
            yield from differences(0, result.returncode, f"exit code of {command}: {result.stdout}{result.stderr}")


def check_cluster(binary: Path, manifest: Json, release: Path, scratch: Path) -> Iterator[str]:
    """Restores the backup onto a cluster, opens the recorded nodes, and restores their next backup onto a server."""
    yield from check_restore_onto_cluster(binary, manifest, release, scratch)
    backup = scratch / manifest["backup"]
    layout = [*manifest["cluster"]["layout"], *backup_options(backup)]
    with Cluster(binary, scratch, layout, manifest["root"]) as cluster:
        yield from check_contents(cluster, manifest, release, "cluster")
        yield from check_continued_backup(cluster, manifest, backup)
        yield from check_changes(cluster, manifest, release)
    yield from check_restore(binary, manifest, release, scratch, "continued")


def check(binary: Path, release: Path, scratch: Path) -> Iterator[str]:
    manifest = json.loads((release / "manifest.json").read_text())
    subprocess.run(["tar", "-xJf", release / "data.tar.xz", "-C", scratch], check=True)
    check_store = (
        check_cluster if "cluster" in manifest else check_fixed_cluster if "nodes" in manifest else check_server
    )
    if "metadata_backup" in manifest:
        check_store = check_metadata_backup
    with remote_server(binary, scratch, manifest) if "remote" in manifest else contextlib.nullcontext():
        yield from check_store(binary, manifest, release, scratch)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="cairn binary to check")
    parser.add_argument("release", type=Path, help="folder of a release")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="released-") as scratch:
        found = list(check(arguments.binary, arguments.release, Path(scratch)))
    print(*found[:50], f"{arguments.release.name}: {len(found)} differences", sep="\n")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
