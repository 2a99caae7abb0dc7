"""The charts of earlier releases, from the history of this repository."""

import subprocess
from pathlib import Path

from paths import REPOSITORY

# Its storage volumes had 10 GiB by default, and it ignored global.storageClass.
WITH_SMALL_VOLUMES = "3ae1e2a"
COMMITS = (WITH_SMALL_VOLUMES, "402f1a90")


def extract(directory: Path, commit: str = WITH_SMALL_VOLUMES) -> Path:
    """Writes the chart into a directory, and returns its path."""
    command = ["git", "-c", "safe.directory=*", "-C", str(REPOSITORY), "archive", commit, "helm/cairn"]
    archive = subprocess.run(command, capture_output=True, check=False)
    assert archive.returncode == 0, f"commit {commit} is missing: run `git fetch --unshallow`\n{archive.stderr!r}"
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
    return directory / "helm/cairn"
