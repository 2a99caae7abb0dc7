"""Compiles programs of the previous release like the quick build, with the dependencies that it has already compiled."""

import json
import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from paths import REPOSITORY
from released_commits import Release, extract


def server(release: Release) -> Path:
    """Returns the server of a release, and compiles it if necessary."""
    binary = release.directory / "cairn"
    if not binary.exists():
        compile_program(extract_source(release), ["build", "--bin", "cairn"], binary)
    return binary


def extract_source(release: Release) -> Path:
    """Returns a directory with the unchanged files of a release. It stays, because an S3 test reads from it."""
    source = release.directory / "source"
    extract(release.commit, source)
    return source


def compile_program(source: Path, arguments: list[str], destination: Path) -> None:
    """Runs a command of Cargo that builds one program from `source`, and stores the program as `destination`."""
    print(f"compiling {destination}; later runs reuse it", flush=True)
    # Cargo hashes the path of the wrapper into the file names of a workspace's own crates. With a copy of the
    # wrapper, the crates of the release therefore replace none of the checkout.
    scripts = shutil.copytree(REPOSITORY / ".ci", source.with_name("ci"), dirs_exist_ok=True)
    variables = {"BUILD_PROFILE": "quick", "RUSTC_WORKSPACE_WRAPPER": str(scripts / "rustc-wrapper")}
    # The prebuilt RocksDB saves 40 CPU-minutes, but fits only the bindings of its own version.
    fits_rocksdb = locked_versions(source)["librocksdb-sys"] == locked_versions(REPOSITORY)["librocksdb-sys"]
    # Only the intermediate files are shared. The target directory gets the programs, so it must be another one.
    script = '. .ci/environment && export CARGO_BUILD_BUILD_DIR="$CARGO_TARGET_DIR" && '
    script += 'exec "$@"' if fits_rocksdb else 'exec env --unset=ROCKSDB_LIB_DIR --unset=ROCKSDB_STATIC "$@"'
    cargo = ["cargo", *arguments, "--locked", "--workspace", "--message-format=json-render-diagnostics"]
    cargo += [f"--manifest-path={source / 'Cargo.toml'}", f"--target-dir={source / 'target'}"]
    cargo += [f"--config={setting}" for setting in quick_profile(source)]
    result = subprocess.run(
        ["sh", "-c", script, "sh", *cargo],
        cwd=REPOSITORY,
        env=os.environ | variables | {"CARGO_INCREMENTAL": "0"},
        stdout=subprocess.PIPE,
        check=False,
    )
    if result.returncode:
        sys.exit(f"upgrade test: failed to compile {destination}")
    messages = map(json.loads, result.stdout.splitlines())
    (program,) = (message["executable"] for message in messages if message.get("executable"))
    # An interrupted copy must not count as the program.
    shutil.copy(program, destination.with_name("incomplete")).rename(destination)


def locked_versions(checkout: Path) -> dict[str, str]:
    packages = tomllib.loads((checkout / "Cargo.lock").read_text())["package"]
    return {package["name"]: package["version"] for package in packages}


def quick_profile(source: Path) -> list[str]:
    """Returns the settings of the checkout's quick build, without those of packages that `source` does not use."""
    profile = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["profile"]["dev"]
    used = locked_versions(source)
    tables = {f"profile.dev.package.{name}": table for name, table in profile.pop("package").items() if name in used}
    tables["profile.dev"] = profile
    return [f"{name}.{key}={json.dumps(value)}" for name, table in tables.items() for key, value in table.items()]
