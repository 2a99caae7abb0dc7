#!/usr/bin/env python3
"""Tests of the files that `make release` has built. Needs root. Part of `make release-test`."""

import json
import os
import re
import shutil
import subprocess
import unittest
from pathlib import Path
from unittest import mock

from harness import S3, Container, Process, run, temporary_directory
from loopback import free_port
from paths import REPOSITORY
from tools import find, helm, unpack

DIST = REPOSITORY / "target/dist"
# Names of the architectures in Linux, and in Debian and images.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
VERSION_LINE, VERSION, COMMIT = re.match(r"(cairn (\S+) \((.+)\))", (DIST / "VERSION").read_text()).groups()
INDEX = f"oci-archive:{DIST}/cairn-{VERSION}-image.tar"


def emulator(machine: str) -> str | None:
    """Returns the path of QEMU for an architecture, unless it is that of this machine."""
    return None if machine == os.uname().machine else f"/usr/bin/qemu-{machine}-static"


class Files(unittest.TestCase):
    def test_checksums_cover_all_files(self) -> None:
        checked = run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=DIST).splitlines()
        self.assertCountEqual([line.split(":")[0] for line in checked], set(os.listdir(DIST)) - {"SHA256SUMS"})

    def test_dependencies_are_listed_with_their_licences(self) -> None:
        rows = [line.split("\t") for line in (DIST / "DEPENDENCIES.tsv").read_text().splitlines()]
        licences = {name: licence for name, _, licence in rows}
        self.assertLessEqual({"RocksDB", "openraft", "reed-solomon-erasure"}, set(licences))
        self.assertEqual(licences["tokio"], "MIT")
        self.assertNotIn("proptest", licences)

    def test_archive_and_package_contain_the_server_of_their_architecture(self) -> None:
        for machine, architecture in ARCHITECTURES.items():
            with self.subTest(machine):
                root = temporary_directory(self)
                run("tar", "-xf", DIST / f"cairn-{VERSION}-linux-{machine}.tar.gz", "--strip-components=1", cwd=root)
                run("dpkg-deb", "--extract", DIST / f"cairn_{VERSION}_{architecture}.deb", root)
                run("cmp", root / "bin/cairn", root / "usr/bin/cairn")
                prefix = [qemu, "-L", f"/usr/{machine}-linux-gnu"] if (qemu := emulator(machine)) else []
                self.assertEqual(run(*prefix, root / "bin/cairn", "--version").strip(), VERSION_LINE)
                run("tar", "-xf", DIST / f"cairn-debug-{VERSION}-{machine}.tar.gz", cwd=root)
                self.assertIn(".symtab", run("readelf", "--sections", root / "cairn.debug"))

    def test_packages_have_the_dependencies_and_compression_of_old_distributions(self) -> None:
        for architecture in ARCHITECTURES.values():
            with self.subTest(architecture):
                package = DIST / f"cairn_{VERSION}_{architecture}.deb"
                fields = run("dpkg-deb", "--show", "--showformat=${Version} ${Architecture} ${Depends}", package)
                glibc = re.search(r">= ([\d.]+)", fields)[1]
                self.assertEqual(fields, f"{VERSION} {architecture} adduser, libc6 (>= {glibc}), libgcc-s1 | libgcc1")
                run("dpkg", "--compare-versions", glibc, "le", "2.28")
                self.assertEqual(run("ar", "t", package).split(), ["debian-binary", "control.tar.xz", "data.tar.xz"])
                run("lintian", "--allow-root", "--fail-on=error,warning", package)

    def test_chart_uses_the_image_of_the_release_on_any_architecture(self) -> None:
        objects = run(helm(), "template", "cairn", DIST / f"cairn-{VERSION}.tgz", "--kube-version=1.34.0")
        self.assertEqual(set(re.findall(r'\bimage: "?([^"\s]+)', objects)), {f"localhost/cairn:{VERSION}"})
        self.assertNotIn("kubernetes.io/arch", objects)

    def test_workflows_pass_actionlint(self) -> None:
        run(find("actionlint", "actionlint"), *sorted(REPOSITORY.glob(".github/workflows/*.yaml")))


class ImageIndex(unittest.TestCase):
    def assert_configuration(self, image: str, architecture: str) -> None:
        options = [f"--override-arch={architecture}", "--tls-verify=false", "--config", "--raw"]
        document = json.loads(run("skopeo", "inspect", *options, image))
        self.assertEqual(document["architecture"], architecture)
        self.assertEqual(document["config"]["Healthcheck"]["Test"], ["CMD", "/usr/bin/cairn", "healthcheck"])
        self.assertEqual(document["config"]["Labels"]["org.opencontainers.image.revision"], COMMIT)

    def test_both_images_serve_an_object_and_are_healthy(self) -> None:
        for machine, architecture in ARCHITECTURES.items():
            archive = temporary_directory(self) / "image.tar"
            with self.subTest(machine), mock.patch.dict(os.environ, CAIRN_IMAGE=str(archive)):
                run("skopeo", "copy", f"--override-arch={architecture}", INDEX, f"docker-archive:{archive}")
                self.assert_configuration(f"docker-archive:{archive}", architecture)
                prefix, arguments = [], []
                if qemu := emulator(machine):
                    prefix = ["/qemu"]
                    arguments = [f"--volume={qemu}:/qemu:ro", "--entrypoint=/qemu", "/usr/bin/cairn", "dev"]
                container = Container(self, *arguments)
                container.wait_until_ready()
                container.s3.put_and_get()
                self.assertTrue(container.succeeds(*prefix, "/usr/bin/cairn", "healthcheck"))
                self.assertTrue(container.succeeds(*prefix, "/usr/bin/curl", "-f", "http://localhost:9001/-/ready"))
                self.assertEqual(container.stop(), 0)

    def test_push_to_a_registry_keeps_both_images_and_their_health_checks(self) -> None:
        directory, port = temporary_directory(self), free_port()
        storage = {"filesystem": {"rootdirectory": str(directory)}}
        config = directory / "config.json"
        config.write_text(json.dumps({"version": "0.1", "storage": storage, "http": {"addr": f"127.0.0.1:{port}"}}))
        registry = Process(self, unpack("usr/bin/docker-registry", "docker-registry"), "serve", config)
        registry.wait_for(lambda: S3(port).request("GET", "/v2/")[0] == 200, "the registry is ready")
        image = f"docker://127.0.0.1:{port}/cairn:{VERSION}"
        run("skopeo", "copy", "--all", "--format=v2s2", "--dest-tls-verify=false", INDEX, image)
        for architecture in ARCHITECTURES.values():
            self.assert_configuration(image, architecture)


class Refusals(unittest.TestCase):
    def setUp(self) -> None:
        self.binaries = temporary_directory(self)
        for machine in ARCHITECTURES:
            (self.binaries / machine).mkdir()
            name = f"cairn-{VERSION}-linux-{machine}"
            member = ["--strip-components=2", f"{name}/bin/cairn"]
            run("tar", "-xf", DIST / f"{name}.tar.gz", *member, cwd=self.binaries / machine)
        self.arm_binary: Path = self.binaries / "aarch64/cairn"

    def replace_in_binary(self, old: str, new: str) -> None:
        self.arm_binary.write_bytes(self.arm_binary.read_bytes().replace(old.encode(), new.encode()))

    def assert_refused(self, message: str, **variables: str) -> None:
        """Checks that the build fails, and leaves neither its own files nor those of an earlier run."""
        parent = temporary_directory(self)
        (parent / "dist").mkdir()
        environment = os.environ | variables | {"CAIRN_BINARIES": str(self.binaries)}
        command = [REPOSITORY / "deploy/release/build", parent]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        self.assertIn(message, done.stderr)
        self.assertEqual((done.returncode, os.listdir(parent)), (1, []))

    def test_missing_binary_is_refused(self) -> None:
        self.arm_binary.unlink()
        self.assert_refused("aarch64/cairn is missing")

    def test_binary_of_the_wrong_architecture_is_refused(self) -> None:
        shutil.copy(self.binaries / "x86_64/cairn", self.arm_binary)
        self.assert_refused("is a program for x86_64, not for aarch64")

    def test_binary_for_a_new_glibc_is_refused(self) -> None:
        self.replace_in_binary("GLIBC_2.17", "GLIBC_2.34")
        self.assert_refused("needs glibc 2.34")

    def test_binaries_of_different_commits_are_refused(self) -> None:
        self.replace_in_binary(COMMIT, "0" * len(COMMIT))
        self.assert_refused("different commits")

    def test_tag_of_another_version_is_refused(self) -> None:
        self.assert_refused("the tag is v0.0.0", CAIRN_TAG="v0.0.0")


if __name__ == "__main__":
    unittest.main(verbosity=2)
