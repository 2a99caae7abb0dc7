"""Examples in the manual of the previous release. That release's `make manual-test` runs them with the present build."""

import os
import subprocess
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from differences import Difference, ListError
from pages import code_blocks
from released_commits import Release, extract

RUNNER = "tests/deploy/manual/run"
FILES = ("README.md", "docs", "tests/deploy/manual", "tests/harness")
AS_ROOT = [] if os.geteuid() == 0 else ["sudo", "--preserve-env", "env", f"PATH={os.environ['PATH']}"]


class OldManual:
    """Pages of a release, each of which is one test."""

    def __init__(self, release: Release, jobs: int) -> None:
        self.release = release
        self.jobs = jobs

    def names(self) -> list[str]:
        # The runner lists its pages in the error for an unknown page.
        output = self.call_runner("no such page", []).stdout
        return output.partition("the pages are ")[2].replace(",", " ").split()

    def run(self, names: Sequence[str], corrections: Sequence[Difference]) -> dict[str, str]:
        # Each page has its own network, so pages can run at the same time.
        with ThreadPoolExecutor(self.jobs) as pool:
            results = list(pool.map(lambda page: self.call_runner(page, corrections), names))
        return {page: result.stdout.strip() for page, result in zip(names, results, strict=True) if result.returncode}

    def call_runner(self, page: str, corrections: Sequence[Difference]) -> subprocess.CompletedProcess[str]:
        with tempfile.TemporaryDirectory(prefix="cairn-old-manual-") as directory:
            source = Path(directory)
            extract(self.release.commit, source, *FILES)
            for entry in corrections:
                correct(source, entry)
            command = [*AS_ROOT, source / RUNNER, page]
            return subprocess.run(
                command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace", check=False
            )


def correct(source: Path, entry: Difference) -> None:
    """Applies a correction to the files of a release. A rewording may change only sample output."""
    page = source / entry.file
    before = commands(page)
    entry.apply(source)
    if entry.kind == "reworded" and (not before or commands(page) != before):
        raise ListError(f"{entry} changes more than sample output, so it is no rewording")


def commands(page: Path) -> list[tuple[str, str]]:
    """Returns mark and text of all blocks that are not sample output; nothing for a file that is no page."""
    blocks = code_blocks(page) if page.suffix == ".md" and page.is_file() else []
    return [(block.mark, block.text) for block in blocks if block.language != "text"]
