"""The servers of a release on other processors than this machine's."""

import base64
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cbor2
import numpy as np
import objects
from dev_server import DevServer
from load import client
from local_cluster import LocalCluster
from loopback import HTTP
from machines import ARM64_ROOT, HOST, NEHALEM, NEOVERSE, Machine
from paths import CACHE, REPOSITORY
from waiting import wait_until

CORES = len(os.sched_getaffinity(0))
TIMEOUT_SECONDS = 120


def run(*command: object, **variables: object) -> None:
    environment = os.environ | {name: str(value) for name, value in variables.items()}
    subprocess.run([str(word) for word in command], env=environment, check=True)


def has_reconstructed(console: str) -> bool:
    with HTTP.open(f"http://{console}/metrics", timeout=TIMEOUT_SECONDS) as response:
        return bool(re.search(r"(?m)^cairn_engine_degraded_reads_total\S* [1-9]", response.read().decode()))


class Case(unittest.TestCase):
    def setUp(self) -> None:
        # /tmp may be in memory, where the server uses no direct I/O.
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="platforms-", dir=CACHE)))


class Start(Case):
    def check(self, machine: Machine, kernels: str) -> None:
        with DevServer(self.home, binary=machine.server(self.home)) as server:
            self.assertRegex(server.log(), f"selected kernels {kernels}")
            self.assertIn("/libc-2.28.so", Path(f"/proc/{server.process.pid}/maps").read_text())
            self.assertEqual(server.stop(), 0)

    def test_nehalem_logs_its_kernels_and_runs_on_old_glibc(self) -> None:
        self.check(NEHALEM, r"erasure=ssse3 md5=sse4.2 reductions=sse2 crc=software\S* sha=software aes=software")

    def test_arm64_logs_its_kernels_and_runs_on_old_glibc(self) -> None:
        self.check(NEOVERSE, r"erasure=neon md5=neon reductions=neon crc=aarch64-neon\S* sha=hardware aes=hardware")

    def test_processor_below_v2_is_refused(self) -> None:
        for model in ("qemu64", "core2duo"):
            server = DevServer(self.home / model, binary=Machine("x86_64", model).server(self.home))
            with self.assertRaisesRegex(AssertionError, "(?s)exited with 1 .*needs x86-64-v2"), server:
                pass


class Exchange(Case):
    """Each of two machines reads what the other has written, with two of six disks missing."""

    def check(self, one: Machine, other: Machine) -> None:
        for home, writer, reader in ((self.home / "there", one, other), (self.home / "back", other, one)):
            server = DevServer(home, disks=6, variables=objects.VARIABLES, binary=writer.server(self.home))
            s3 = client(server.endpoint, server.access_key, server.secret_key)
            with server:
                objects.write(s3)
                subprocess.check_output([server.binary, "admin", "repair", "pause"], env=server.environment())
            # The writer was killed, so the reader also recovers its logs.
            for disk in ("disk-1", "disk-2"):
                shutil.rmtree(home / disk)
            server.binary = reader.server(self.home)
            with server:
                objects.verify(s3)
                self.assertTrue(has_reconstructed(server.console))
                self.assertEqual(server.stop(), 0)

    def check_pages(self, machine: Machine) -> None:
        # QEMU ignores the page size for a program whose segments are not aligned to it.
        command = [machine.server(self.home), "--version"]
        shown = subprocess.check_output(command, env={"QEMU_SET_ENV": "LD_SHOW_AUXV=1"}, text=True)
        self.assertRegex(shown, rf"AT_PAGESZ: +{machine.page_len}\n")
        self.check(machine, HOST)

    def test_arm64_and_nehalem(self) -> None:
        self.check(NEOVERSE, NEHALEM)

    def test_arm64_with_sha3_instructions_and_host(self) -> None:
        # CRCs have a kernel of their own there. Pointer authentication is very slow in QEMU.
        self.check(Machine("aarch64", "max,pauth=off,sve=off"), HOST)

    def test_arm64_cortex_a53_with_pages_of_16_kib_and_host(self) -> None:
        self.check_pages(Machine("aarch64", "cortex-a53", 16 * 1024))

    def test_arm64_cortex_a72_with_pages_of_64_kib_and_host(self) -> None:
        self.check_pages(Machine("aarch64", "cortex-a72", 64 * 1024))


class MixedCluster(Case):
    """Cluster in which the processes with an even number run on arm64, and the others on this machine."""

    def setUp(self) -> None:
        super().setUp()
        choice = 'case $1 in *[24]) shift 2; exec "$0" "$@" ;; *) shift; exec "$@" ;; esac'
        hook = shlex.join(["sh", "-c", choice, str(NEOVERSE.server(self.home))])
        cluster = LocalCluster(
            self.home / "cluster",
            "--storage=4",
            "--set=meta.election_timeout_ms=2000",
            binary=HOST.server(self.home),
            environment=os.environ | objects.VARIABLES | {"CLUSTER_EXEC": hook},
        )
        self.cluster = self.enterContext(cluster)
        self.keys = cluster.access_key, cluster.secret_key
        # The cluster accepts writes before a slow node has joined, but no encryption.
        wait_until(self.has_newest_format, "the newest metadata format is active", interval_seconds=0.5)

    def status(self) -> dict:
        command = self.cluster.admin_command("status", "--json")
        return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout)

    def has_newest_format(self) -> bool:
        formats = self.status()["format"]
        return bool(formats) and formats["active"] == formats["supported"]

    def replicas_agree(self) -> bool:
        hashes = ([replica["state_hash"] for replica in group["replicas"]] for group in self.status()["groups"])
        return all(len(group) == 3 and len(set(group)) == 1 for group in hashes)

    def check_reductions(self, endpoint: str, array: np.ndarray) -> None:
        body = {"interface_type": "s3", "url": f"{endpoint}/{objects.BUCKET}/array", "dtype": array.dtype.name}
        basic = base64.b64encode(":".join(self.keys).encode()).decode()
        headers = {"Authorization": f"Basic {basic}", "Content-Type": "application/json"}
        for operation in ("min", "max", "sum"):
            request = urllib.request.Request(f"{endpoint}/v2/{operation}", json.dumps(body).encode(), headers)
            with HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
                self.assertEqual(cbor2.loads(response.read())["bytes"], getattr(array, operation)().tobytes())
                self.assertGreater(int(response.headers["x-cairn-bytes-pushed-down"]), 0)

    def test_objects_reductions_and_metadata_are_the_same_on_all_nodes(self) -> None:
        for name in ("meta-2", "storage-2", "storage-4", "gateway-2"):
            self.assertIn("qemu", os.readlink(f"/proc/{self.cluster.process(name)['pid']}/exe"))
        host, arm64 = (client(endpoint, *self.keys) for endpoint in self.cluster.endpoints)
        objects.write(arm64)
        objects.verify(host)
        # Whole numbers, whose sum does not depend on the order of the additions.
        array = np.random.default_rng(1).integers(-(10**9), 10**9, 600_001).astype("<f8")
        host.put_object(Bucket=objects.BUCKET, Key="array", Body=array.tobytes(), ServerSideEncryption="AES256")
        for endpoint in self.cluster.endpoints:
            self.check_reductions(endpoint, array)
        wait_until(self.replicas_agree, "the replicas of each group have the same hash", interval_seconds=0.5)
        # Every quorum now needs the metadata node on arm64, and every shard comes from arm64.
        self.cluster.script("kill", "meta-1", "storage-1", "storage-3")
        for s3 in (host, arm64):
            self.assertTrue(s3.get_object(Bucket=objects.BUCKET, Key="array")["Body"].read() == array.tobytes())


class Conformance(Case):
    def check(self, machine: Machine) -> None:
        self.assertNotIn("CAIRN_TEST_ENDPOINT", os.environ, "the tests would use that server")
        # With the whole workspace, Cargo reuses the executable of `make conformance`. Under nextest, a hundred tests
        # would each start a server, which QEMU would have to translate again.
        selection = ["--release", "--workspace", "--test", "conformance"]
        run("cargo", "test", *selection, "--", "--test-threads", CORES + 1, CAIRN_BIN=machine.server(self.home))

    def test_arm64(self) -> None:
        self.check(NEOVERSE)

    def test_nehalem(self) -> None:
        self.check(NEHALEM)


class Released(Case):
    def check(self, machine: Machine) -> None:
        folder, server = REPOSITORY / "tests/released", machine.server(self.home)
        releases = [manifest.parent for manifest in sorted(folder.glob("*/manifest.json"))]
        self.assertTrue(releases)
        with ThreadPoolExecutor(CORES) as pool:
            runs = [pool.submit(run, sys.executable, "-B", folder / "check.py", server, path) for path in releases]
        for ended in runs:
            ended.result()

    def test_arm64(self) -> None:
        self.check(NEOVERSE)

    def test_nehalem(self) -> None:
        self.check(NEHALEM)


class UnitTests(Case):
    def test_arm64_kernels(self) -> None:
        target, prefix = "aarch64-unknown-linux-gnu", "CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU"
        runner = f"qemu-aarch64-static -cpu {NEOVERSE.model} -L {ARM64_ROOT}"
        variables = {f"{prefix}_LINKER": "aarch64-linux-gnu-gcc", f"{prefix}_RUNNER": runner}
        crates = [f"--package=cairn-{name}" for name in ("erasure", "hashes", "compute", "crypto")]
        run("cargo", "test", "--release", "--tests", "--no-fail-fast", "--target", target, *crates, **variables)
