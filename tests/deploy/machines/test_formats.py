"""Checks which packages `cairn-cluster` installs over which releases. Needs no machines."""

import itertools
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]
PARTS = REPOSITORY / "deploy/package/cluster/parts"
CONTROL = (
    "Package: cairn\nVersion: 9\nArchitecture: all\nMaintainer: Nobody <nobody@cairn.invalid>\nDescription: Cairn\n"
)


def write_release(prefix: Path, metadata_format: int, *, states_format: bool = True) -> None:
    """Writes those files of a package that show its format."""
    files = {"bin/cairn": ""}
    if metadata_format >= 11:
        files["share/cairn/cluster/remote.sh"] = ""
    if states_format:
        files["share/cairn/metadata-format"] = f"{metadata_format}\n"
    for name, text in files.items():
        (prefix / name).parent.mkdir(parents=True, exist_ok=True)
        (prefix / name).write_text(text)
    (prefix / "bin/cairn").chmod(0o755)


def shell(script: str, directory: Path) -> subprocess.CompletedProcess[str]:
    command = ["bash", "-euo", "pipefail", "-c", script]
    return subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)


class Formats(unittest.TestCase):
    def directory(self) -> Path:
        return Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_package_is_refused_exactly_if_its_format_is_below_the_installed_one(self) -> None:
        releases = [(10, False), (11, False), (11, True), (12, True)]
        builds = {
            "deb": "mkdir -m 755 new/DEBIAN; cp control new/DEBIAN; dpkg-deb -Znone --build new package",
            "tar": "tar -czf package -C new usr",
        }
        for installed, new, kind in itertools.product(releases, releases, builds):
            with self.subTest(installed=installed, new=new, kind=kind):
                home = self.directory()
                write_release(home / "installed", installed[0], states_format=installed[1])
                write_release(home / "new/usr", new[0], states_format=new[1])
                (home / "control").write_text(CONTROL)
                script = f"""
                    {builds[kind]}
                    . {PARTS}/remote.sh :
                    PATH=$PWD/installed/bin:$PATH
                    refuse_downgrade {kind} package files
                """
                result = shell(script, home)
                is_downgrade = new[0] < installed[0]
                self.assertEqual(result.returncode, int(is_downgrade), result.stderr)
                self.assertEqual(f"cannot read metadata of format {installed[0]}" in result.stderr, is_downgrade)

    def test_rolling_upgrade_installs_nothing_if_a_machine_has_too_old_a_release(self) -> None:
        for formats, expected in (("11 11", "one\ntwo\n"), ("11 0", "")):
            script = f"""
                for part in machines packages rolling; do . {PARTS}/$part.sh; done
                oldest_rolling_format=11 formats=({formats})
                fail() {{ exit 1; }}
                survey_machines() {{
                    machines=(one two)
                    facts=(["one format"]=${{formats[0]}} ["two format"]=${{formats[1]}})
                }}
                choose_package() {{ :; }}
                send_package() {{ echo "$1"; }}
                await_all_machines() {{ exit 0; }}
                upgrade cluster
            """
            result = shell(script, self.directory())
            self.assertEqual(result.stdout, expected, result.stderr)
            self.assertEqual("two: its release cannot run beside this one" in result.stderr, not expected)

    def test_older_package_is_taken_only_if_it_is_named(self) -> None:
        home = self.directory()
        (home / "cairn_0.1.0_amd64.deb").touch()
        for given, is_refused in (("", True), ("cairn_0.1.0_amd64.deb", False)):
            script = f"""
                . {PARTS}/packages.sh
                problem() {{ echo "$1"; }}
                prefix=. ; declare -A facts=(["one installed"]=deb ["one architecture"]=x86_64 ["one version"]=0.2.0)
                choose_package one '{given}'
            """
            result = shell(script, home)
            self.assertEqual("is older than its release 0.2.0" in result.stdout, is_refused, result.stderr)

    def test_oldest_format_for_a_rolling_upgrade_is_that_of_the_previous_release(self) -> None:
        script = (PARTS.parent / "cairn-cluster").read_text()
        releases = (REPOSITORY / "tests/harness/released_commits.py").read_text()
        [expected] = re.findall(r"(?m)^LATEST = .*metadata_format=(\d+)", releases)
        self.assertIn(f"\noldest_rolling_format={expected}\n", script)
