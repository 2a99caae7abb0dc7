"""Checks that a folder's backup of the metadata alone gives the same from a bucket as from a directory."""

import argparse
import json
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "harness"))

from fixed_cluster import FixedCluster
from store import Json, Server, reserved


def restore(cluster: FixedCluster, place: str | Path, *options: str) -> Json:
    """Restores the first metadata node, and returns the report."""
    command = [cluster.binary, "admin", "restore-metadata", "--json", "--from-backup", place, *options]
    with reserved(cluster.nodes["host"]):
        result = subprocess.run(command, env=cluster.environment_of("meta-1"), capture_output=True, check=False)
    assert result.returncode == 0, result.stderr.decode()
    report: Json = json.loads(result.stdout)
    return report


def check(binary: Path, release: Path, scratch: Path) -> None:
    manifest = json.loads((release / "manifest.json").read_text())
    subprocess.run(["tar", "-xJf", release / "data.tar.xz", "-C", scratch], check=True)
    root, directory = manifest["root"], scratch / manifest["metadata_backup"]
    cluster = FixedCluster(binary, scratch, manifest["nodes"], root)
    expected = restore(cluster, directory, "--dry-run")

    with Server(binary, scratch / "remote", [scratch / "remote-disk"], root, None) as server:
        s3 = server.client(root)
        s3.create_bucket(Bucket="backups")
        files = {f"of/cairn/{path.relative_to(directory)}": path for path in directory.rglob("*") if path.is_file()}
        for key, path in files.items():
            s3.put_object(Bucket="backups", Key=key, Body=path.read_bytes())
        (scratch / "secret.key").write_text(root["secret_key"])
        cluster.variables |= {
            "CAIRN_BACKUP_ENDPOINT": server.endpoint,
            "CAIRN_BACKUP_ACCESS_KEY": root["access_key"],
            "CAIRN_BACKUP_SECRET_KEY_FILE": scratch / "secret.key",
        }
        restored = restore(cluster, "s3://backups/of/cairn/")
        assert restored == expected | {"is_dry_run": False}, (restored, expected)

        newest_rows = max(key for key in files if "/rows/" in key)
        s3.put_object(Bucket="backups", Key=newest_rows, Body=files[newest_rows].read_bytes()[:-1])
        older = restore(cluster, "s3://backups/of/cairn", "--dry-run")
        assert older["snapshot_ms"] < expected["snapshot_ms"], older
        assert older["last_indexes"] == expected["last_indexes"], older
        assert not older["losses"], older
        assert "used an older snapshot" in older["warnings"][0], older


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="cairn binary to check")
    parser.add_argument("release", type=Path, help="folder of a release")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="released-") as scratch:
        check(arguments.binary, arguments.release, Path(scratch))


if __name__ == "__main__":
    main()
