"""Locations of the checkout, of the cache, and of the server under test."""

import os
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
CACHE = Path(os.environ.get("CAIRN_CACHE") or Path.home() / ".cache/cairn").resolve()
TARGET = Path(os.environ.get("CARGO_TARGET_DIR") or REPOSITORY / "target").resolve()
# Directory of the programs that Cargo has built. Suites and benchmarks take the release build by default.
BUILT = TARGET / ("debug" if os.environ.get("BUILD_PROFILE") == "quick" else "release")
BINARY = Path(os.environ.get("CAIRN_BIN") or BUILT / "cairn").resolve()
IMAGE = Path(os.environ.get("CAIRN_IMAGE") or REPOSITORY / "target/image/cairn.tar.gz")

# Child processes use the same locations, even with another working directory or home.
os.environ |= {"CAIRN_BIN": str(BINARY), "CAIRN_CACHE": str(CACHE)}
