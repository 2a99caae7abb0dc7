"""S3 tests of the previous release, which start the present build as their server."""

import hashlib
import os
import re
import subprocess
from collections.abc import Sequence
from pathlib import Path

import old_release
from differences import Difference
from released_commits import Release

TIMEOUT_SECONDS = 1800


class OldS3Tests:
    """Tests in tests/conformance of a release, with the entries that the list has for them."""

    def __init__(self, release: Release, differences: Sequence[Difference], jobs: int) -> None:
        self.release = release
        self.differences = differences
        self.jobs = jobs

    def names(self) -> list[str]:
        listing = subprocess.check_output([executable(self.release, []), "--list"], text=True)
        return re.findall(r"(?m)^(\S+): test$", listing)

    def run(self, names: Sequence[str], corrections: Sequence[Difference]) -> dict[str, str]:
        if corrections:
            # With the corrections of the other tests, one executable serves all corrected tests.
            corrections = [entry for entry in self.differences if entry in corrections or not {*entry.tests} & {*names}]
        command = ["timeout", "--foreground", str(TIMEOUT_SECONDS), executable(self.release, corrections)]
        command += [f"--test-threads={self.jobs}", "--exact", *names]
        # With an endpoint, the tests would call another server.
        environment = {name: value for name, value in os.environ.items() if name != "CAIRN_TEST_ENDPOINT"}
        result = subprocess.run(command, env=environment, stdout=subprocess.PIPE, errors="replace", check=False)
        passed = set(re.findall(r"(?m)^test (\S+) (?:- should panic )?\.\.\. ok$", result.stdout))
        outputs = dict(re.findall(r"(?ms)^---- (\S+) stdout ----\n(.*?)(?=^---- \S+ stdout|^failures:)", result.stdout))
        unfinished = f"the test did not pass, and the executable ended with code {result.returncode}"
        return {name: outputs.get(name, unfinished).strip() for name in names if name not in passed}


def executable(release: Release, corrections: Sequence[Difference]) -> Path:
    """Returns the executable of the tests with these corrections, and compiles it if necessary."""
    changes = "".join(repr((entry.file, entry.old, entry.new)) for entry in corrections)
    path = release.directory / f"s3-tests-{hashlib.sha256(changes.encode()).hexdigest()[:16]}"
    if not path.exists():
        source = old_release.extract_source(release)
        for entry in corrections:
            entry.apply(source)
        # A file that has lost its correction has its old time again, so Cargo would miss the change.
        (source / "tests/conformance/src/lib.rs").touch()
        old_release.compile_program(source, ["test", "--no-run", "--test", "conformance"], path)
    return path
