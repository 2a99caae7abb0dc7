"""Builds the oldest release from which a cluster can be upgraded, from the history of this repository."""

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from paths import CACHE, REPOSITORY

COMMIT = "7e8c088"
DIRECTORY = CACHE / f"release-{COMMIT}"
BINARY = DIRECTORY / "cairn"


def rocksdb_version(checkout: Path) -> str:
    packages = tomllib.loads((checkout / "Cargo.lock").read_text())["package"]
    return next(package["version"] for package in packages if package["name"] == "librocksdb-sys")


def build() -> None:
    """Builds `BINARY`, unless it exists. The sources and the other output of the build are removed afterwards."""
    if BINARY.exists():
        return
    git = ["git", "-C", str(REPOSITORY)]
    if subprocess.run([*git, "cat-file", "-e", f"{COMMIT}^{{commit}}"], capture_output=True, check=False).returncode:
        sys.exit(
            f"upgrade test: commit {COMMIT} is not in this checkout: "
            "run `git fetch --unshallow`, or clone the repository with its whole history"
        )
    print(f"building {COMMIT} in {DIRECTORY}; later runs reuse it", flush=True)
    source, target = DIRECTORY / "source", DIRECTORY / "target"
    source.mkdir(parents=True, exist_ok=True)
    archive = subprocess.run([*git, "archive", COMMIT], stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
    # Only the dependencies and the erasure code are optimized, which shortens the build a lot.
    settings = ["profile.release.debug=false"]
    for crate in (source / "crates").iterdir():
        if crate.is_dir():
            settings.append(f"profile.release.package.cairn-{crate.name}.opt-level={int(crate.name == 'erasure')}")
    environment = os.environ | {"CARGO_TARGET_DIR": str(target), "RUSTC_WORKSPACE_WRAPPER": ""}
    # The prebuilt RocksDB saves 40 CPU-minutes, but fits only the bindings of its own version.
    if rocksdb_version(source) != rocksdb_version(REPOSITORY):
        environment = {name: value for name, value in environment.items() if not name.startswith("ROCKSDB_")}
    cargo = ["cargo", "build", "--locked", "--release", "--workspace", "--bin", "cairn"]
    cargo += [f"--config={setting}" for setting in settings]
    subprocess.run(
        ["sh", "-c", '. .ci/environment && exec "$@"', "sh", *cargo], cwd=source, env=environment, check=True
    )
    (target / "release" / "cairn").rename(BINARY)
    shutil.rmtree(source)
    shutil.rmtree(target)
