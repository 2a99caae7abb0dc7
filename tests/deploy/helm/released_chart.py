"""The charts of earlier releases, from the history of this repository."""

from pathlib import Path

import released_commits

# Its storage volumes had 10 GiB by default, and it ignored global.storageClass.
WITH_SMALL_VOLUMES = "3ae1e2a"
COMMITS = (WITH_SMALL_VOLUMES, "402f1a90")


def extract(directory: Path, commit: str = WITH_SMALL_VOLUMES) -> Path:
    """Writes the chart into a directory, and returns its path."""
    released_commits.extract(commit, directory, "helm/cairn")
    return directory / "helm/cairn"
