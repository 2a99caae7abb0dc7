"""Builds earlier releases from the history of this repository."""

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from paths import CACHE, REPOSITORY

# The oldest release from which a cluster can be upgraded, and the newest one.
FIRST = "7e8c088"
LATEST = "3ae1e2a"


def rocksdb_version(checkout: Path) -> str:
    packages = tomllib.loads((checkout / "Cargo.lock").read_text())["package"]
    return next(package["version"] for package in packages if package["name"] == "librocksdb-sys")


def build(commit: str) -> Path:
    """Returns the binary of a release, and builds it if necessary. Sources and other output are removed afterwards."""
    directory = CACHE / f"release-{commit}"
    binary = directory / "cairn"
    if binary.exists():
        return binary
    git = ["git", "-C", str(REPOSITORY)]
    if subprocess.run([*git, "cat-file", "-e", f"{commit}^{{commit}}"], capture_output=True, check=False).returncode:
        sys.exit(
            f"upgrade test: commit {commit} is not in this checkout: "
            "run `git fetch --unshallow`, or clone the repository with its whole history"
        )
    print(f"building {commit} in {directory}; later runs reuse it", flush=True)
    source, target = directory / "source", directory / "target"
    source.mkdir(parents=True, exist_ok=True)
    archive = subprocess.run([*git, "archive", commit], stdout=subprocess.PIPE, check=True).stdout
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
    (target / "release" / "cairn").rename(binary)
    shutil.rmtree(source)
    shutil.rmtree(target)
    return binary
