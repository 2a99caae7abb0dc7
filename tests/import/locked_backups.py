"""The backup in a bucket with Object Lock on the real servers of this suite, whose replies differ from those of AWS."""

import json
import os
import subprocess
from argparse import Namespace
from pathlib import Path

import sources
from client import MIB, Client
from destination import Cairn
from paths import BINARY
from waiting import wait_until

BUCKET, DAY_MS = "backups", 86_400_000
LOCKED_FOLDERS = ("/points/", "/volumes/", "/packs/")


class Store(Cairn):
    """Server whose backup goes to the bucket of `place`."""

    def __init__(self, name: str, place: Client, prefix: str) -> None:
        secret, key = Path("secret").resolve(), Path("master.key").resolve()
        secret.write_text(place.secret_key)
        variables = {
            "HOME": Path(name).resolve(),
            "CAIRN_CLUSTER_MASTER_KEY_FILE": key,
            "CAIRN_BACKUP_DESTINATION": f"s3://{BUCKET}/{prefix}",
            "CAIRN_BACKUP_ENDPOINT": place.url,
            "CAIRN_BACKUP_ACCESS_KEY": place.access_key,
            "CAIRN_BACKUP_SECRET_KEY_FILE": secret,
            "CAIRN_BACKUP_RETENTION": "2d",
        }
        super().__init__(name, subcommand="serve", variables=variables)

    def cairn(self, *arguments: str | Path, code: int = 0) -> str:
        result = subprocess.run(
            [BINARY, *arguments], env=self.environment(), capture_output=True, text=True, timeout=300, check=False
        )
        assert result.returncode == code, f"{arguments}: exit {result.returncode}: {result.stderr}{result.stdout}"
        return result.stdout

    def backup(self, line: str = "", code: int = 0) -> dict:
        return json.loads(self.cairn("admin", "backup", *line.split(), "--json", code=code))


def versions(place: Client, prefix: str) -> list[tuple[str, str, bool]]:
    """Returns the key and the id of each version, and whether it has content."""
    entries = (entry for of_key in place.history(BUCKET, prefix=prefix).values() for entry in of_key)
    return [(entry.key, entry.id, entry.size is not None) for entry in entries]


def attack(place: Client) -> None:
    """Deletes each version that can be deleted, and hides the others behind garbage and a delete marker."""
    for key, version, _ in versions(place, "attacked/"):
        place.send("DELETE", f"{BUCKET}/{key}", versionId=version).expect(204, 400, 403)
    survivors = {key for key, _, _ in versions(place, "attacked/")}
    assert all(any(folder in key for key in survivors) for folder in LOCKED_FOLDERS), survivors
    for key in survivors:
        place.document("PUT", f"{BUCKET}/{key}", "garbage")
        place.ok("DELETE", f"{BUCKET}/{key}")


def survive_an_attack(place: Client) -> None:
    body = os.urandom(9 * MIB)
    with Store("original", place, "attacked") as store:
        store.s3.ok("PUT", "files")
        store.s3.ok("PUT", "files/report", body)
        report = store.backup("verify --wait")
        point = report["restorable_ms"]
        assert report["locked_until_ms"] == point + 2 * DAY_MS, report
        assert not report["findings"], report
        attack(place)
        drill = store.backup(f"drill {point}")
        assert (drill["read"], drill["unreadable"]) == (1, 0), drill
        assert "somebody has tried to delete" in str(store.backup("now --wait")["findings"])

    restored = Store("restored", place, "attacked")
    assert "locked until" in restored.cairn("restore", "--list")
    restored.cairn("restore", "--point", str(point), *restored.arguments)
    with restored:
        assert restored.s3.ok("GET", "files/report").body == body


def free_the_space(place: Client) -> None:
    """The shortest lock lasts ten seconds."""
    store = Store("short-lived", place, "expiring")
    store.variables["CAIRN_BACKUP_RETENTION"] = "1s"
    with store:
        first = store.backup("now --wait")["restorable_ms"]

        def is_deleted() -> bool:
            store.backup("now --wait")
            return not any(key.endswith(f"/points/{first}") for key, _, _ in versions(place, "expiring/"))

        assert not is_deleted()
        wait_until(is_deleted, "the first point is deleted by version", interval_seconds=2)


def name_a_wrong_key(place: Client) -> None:
    store = Store("mistyped", place, "refused")
    Path("secret").write_text("not-the-secret")
    with store:
        wait_until(lambda: "refuses the backup's key" in str(store.backup(code=2)["findings"]), "the key is named")


def back_up_to(place: Client) -> None:
    place.ok("PUT", BUCKET, headers={"x-amz-bucket-object-lock-enabled": "true"})
    survive_an_attack(place)
    free_the_space(place)
    name_a_wrong_key(place)


def backup_to_minio(_: Namespace) -> None:
    """A locked backup in MinIO survives its own key, restores and expires."""
    with sources.minio(scanner="default") as place:
        back_up_to(place)


def backup_to_ceph(_: Namespace) -> None:
    """The same in Ceph."""
    with sources.ceph() as place:
        back_up_to(place)


SCENARIOS = [backup_to_minio, backup_to_ceph]
