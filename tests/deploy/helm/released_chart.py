"""The chart of the previous release, from the history of this repository."""

from pathlib import Path

import released_commits


def extract(directory: Path) -> Path:
    """Writes the chart into a directory, and returns its path."""
    released_commits.extract(released_commits.LATEST.commit, directory, "helm/cairn")
    return directory / "helm/cairn"
