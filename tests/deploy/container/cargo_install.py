#!/usr/bin/env python3
"""Tests of `cargo install --git` with the last commit of this checkout. Part of `make package-test`.

`FullBuild` compiles the server and RocksDB from nothing, so it runs only with `make package-test CARGO_INSTALL=1`.
"""

import os
import shutil
import subprocess
import unittest
from pathlib import Path

from harness import run, serve_from_empty_directory, temporary_directory
from paths import REPOSITORY


def cargo_install(test: unittest.TestCase, **variables: str) -> tuple[subprocess.CompletedProcess, Path]:
    """Installs from this checkout, in an empty directory. Returns the result and the path of the binary."""
    directory = temporary_directory(test)
    # Users do not have the build cache and the prebuilt RocksDB of .ci/environment.
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("CAIRN_", "ROCKSDB_"))}
    environment |= {"CARGO_TARGET_DIR": str(directory / "target"), "CARGO_INSTALL_ROOT": str(directory)}
    # Outside the checkout, rustup would select its default toolchain, and there may be none.
    toolchain = Path(run("rustc", "--print", "sysroot", cwd=REPOSITORY).strip()) / "bin"
    environment |= {"RUSTC": str(toolchain / "rustc"), **variables}
    command = [toolchain / "cargo", "install", "--locked", "--git", REPOSITORY.as_uri(), "cairn-server"]
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    return done, directory / "bin/cairn"


class MissingTools(unittest.TestCase):
    def test_build_stops_early_and_names_the_packages_to_install(self) -> None:
        # Rust itself needs a C compiler for linking, so only these programs are left in the path.
        tools = temporary_directory(self)
        for name in ("ar", "as", "cc", "git", "ld"):
            (tools / name).symlink_to(shutil.which(name))

        done, _ = cargo_install(self, PATH=str(tools), LIBCLANG_PATH=str(tools))

        self.assertNotEqual(done.returncode, 0)
        for text in ("needs a C++ compiler", "needs libclang", "apt-get install g++ libclang-dev"):
            self.assertIn(text, done.stderr)
        self.assertNotIn("Compiling librocksdb-sys", done.stderr)
        # Cargo prints warnings if the repository has invalid manifests or several packages with one name.
        self.assertNotRegex(done.stderr, r"warning: (?!build failed)")


class FullBuild(unittest.TestCase):
    def test_installed_binary_serves_from_an_empty_directory(self) -> None:
        done, binary = cargo_install(self)
        self.assertEqual(done.returncode, 0, done.stderr[-5000:])
        serve_from_empty_directory(self, binary)


if __name__ == "__main__":
    unittest.main(verbosity=2)
