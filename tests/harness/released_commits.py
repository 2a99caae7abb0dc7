"""The release with which tests compare the present build, and its files in the history of this repository."""

import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from paths import CACHE, REPOSITORY


@dataclass(frozen=True)
class Release:
    commit: str
    # Newest metadata format of the release: its `APPLY_VERSION`.
    metadata_format: int

    @property
    def directory(self) -> Path:
        """Directory that keeps the sources and programs of the release between runs."""
        return CACHE / f"release-{self.commit}"


LATEST = Release("a36d489c", metadata_format=11)


def extract(commit: str, directory: Path, *paths: str) -> None:
    """Writes these paths of a release, or all its files, into a directory."""
    # Some tests run as root in the checkout of another user.
    command = ["git", "-c", "safe.directory=*", "-C", str(REPOSITORY), "archive", commit, *paths]
    archive = subprocess.run(command, capture_output=True, check=False)
    if archive.returncode:
        sys.exit(
            f"{archive.stderr.decode()}cannot read release {commit}: "
            "run `git fetch --unshallow`, or clone the repository with its whole history"
        )
    directory.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
