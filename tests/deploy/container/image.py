#!/usr/bin/env python3
"""Tests of the container image that `make image` has built. Needs root. Part of `make image-test`."""

import io
import json
import tarfile
import unittest
import zlib
from pathlib import Path
from urllib.parse import urlsplit

from harness import CONTAINER_ADDRESS, HERE, S3, Container, run, temporary_directory
from links import dead_links
from paths import IMAGE

MAX_COMPRESSED_BYTES = 50_000_000
# The image has no account with this id. OpenShift assigns such ids.
UNKNOWN_USER = "--user=1000650000"


def image_config() -> dict:
    with tarfile.open(IMAGE) as archive:
        [manifest] = json.load(archive.extractfile("manifest.json"))
        return json.load(archive.extractfile(manifest["Config"]))


def image_files() -> dict[str, bytes]:
    """Returns the content of all regular files in the image, by absolute path."""
    files = {}
    with tarfile.open(IMAGE) as archive:
        [manifest] = json.load(archive.extractfile("manifest.json"))
        for name in manifest["Layers"]:
            with tarfile.open(fileobj=io.BytesIO(archive.extractfile(name).read())) as layer:
                regular = [entry for entry in layer if entry.isfile() or entry.islnk()]
                files |= {f"/{entry.name}": layer.extractfile(entry).read() for entry in regular}
    return files


class Archive(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.config = image_config()
        cls.files = image_files()

    def test_compressed_size_is_within_the_limit(self) -> None:
        self.assertLessEqual(IMAGE.stat().st_size, MAX_COMPRESSED_BYTES)

    def test_configuration_declares_command_ports_volume_and_health_check(self) -> None:
        config = self.config["config"]
        self.assertEqual(config["Entrypoint"], ["/usr/bin/cairn"])
        self.assertEqual(config["Cmd"], ["dev"])
        self.assertEqual(set(config["ExposedPorts"]), {"9000/tcp", "9001/tcp"})
        self.assertEqual(set(config["Volumes"]), {"/data"})
        self.assertEqual(config["Healthcheck"]["Test"], ["CMD", "/usr/bin/cairn", "healthcheck"])

    def test_binary_is_stripped_and_linked_to_its_debug_symbols(self) -> None:
        directory = temporary_directory(self)
        binary, link, symbols = directory / "cairn", directory / "link", IMAGE.with_name("cairn.debug")
        binary.write_bytes(self.files["/usr/bin/cairn"])
        self.assertNotRegex(run("readelf", "--wide", "--sections", binary), r"\.symtab|\.debug_line")
        self.assertIn(".symtab", run("readelf", "--wide", "--sections", symbols))
        # A debug link consists of the name of the file and its CRC-32.
        run("objcopy", f"--dump-section=.gnu_debuglink={link}", binary)
        self.assertTrue(link.read_bytes().startswith(b"cairn.debug\0"))
        self.assertEqual(int.from_bytes(link.read_bytes()[-4:], "little"), zlib.crc32(symbols.read_bytes()))

    def test_packages_are_recorded_with_version_and_licence(self) -> None:
        records = {Path(path).name: text for path, text in self.files.items() if "/dpkg/status.d/" in path}
        self.assertLessEqual({"bash", "busybox", "ca-certificates", "curl", "libc6", "libgcc-s1"}, set(records))
        for package, record in records.items():
            self.assertIn(b"\nVersion: ", record)
            self.assertTrue(self.files.get(f"/usr/share/doc/{package}/copyright"), package)
        self.assertIn(b"Apache License", self.files["/usr/share/doc/cairn/LICENSE"])
        self.assertIn("/usr/share/doc/cairn/manual/start/install.md", self.files)
        self.assertIn("/usr/share/doc/cairn/html/index.html", self.files)
        self.assertIn(b"Licence file of librocksdb-sys", self.files["/usr/share/doc/cairn/THIRD-PARTY-NOTICES"])

    def test_manual_has_no_dead_link(self) -> None:
        root, manual = temporary_directory(self), "usr/share/doc/cairn/"
        for path, content in self.files.items():
            if path.startswith(f"/{manual}"):
                (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
                (root / path[1:]).write_bytes(content)
        self.assertEqual(dead_links(root / manual), [])

    def test_package_mirrors_of_the_build_machine_are_not_named(self) -> None:
        urls = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Origin: Debian").split()
        contents = self.files | {"configuration": json.dumps(self.config).encode()}
        for host in {urlsplit(url).hostname for url in urls} - {None, "localhost", "127.0.0.1"}:
            self.assertEqual([path for path, content in contents.items() if host.encode() in content], [])


class Running(unittest.TestCase):
    def start(self, *arguments: str) -> Container:
        container = Container(self, *arguments)
        container.wait_until_ready()
        return container

    def init_directory(self, scripts: dict[str, str], target: str = "/docker-entrypoint-init.d") -> str:
        """Returns the argument of `launch` that mounts the given init scripts."""
        directory = temporary_directory(self)
        directory.chmod(0o755)
        for name, script in scripts.items():
            (directory / name).write_text(script)
            (directory / name).chmod(0o755)
        return f"--volume={directory}:{target}:ro"

    def test_serves_without_arguments_on_the_address_of_the_container(self) -> None:
        container = self.start()
        container.s3.put_and_get()
        S3(container.console_port).succeed("GET", "/-/ready")
        self.assertIn(f"API: http://{CONTAINER_ADDRESS}:9000", container.output())

    def test_logs_go_to_stdout(self) -> None:
        container = self.start()
        self.assertIn("read the configuration", container.output())
        self.assertNotIn("read the configuration", container.output("stderr"))

    def test_server_is_process_1_and_stops_at_sigterm(self) -> None:
        container = self.start()
        self.assertEqual(container.shell("readlink /proc/1/exe"), "/usr/bin/cairn\n")
        self.assertEqual(container.stop(), 0)

    def test_serves_as_any_user_with_a_read_only_root(self) -> None:
        container = self.start(UNKNOWN_USER, "--read-only")
        self.assertFalse(container.succeeds("touch", "/tmp/file"))
        container.s3.put_and_get(20 * 1024 * 1024)
        container.shell("cairn healthcheck; cairn admin status")

    def test_volume_survives_a_restart(self) -> None:
        volume = f"--volume={temporary_directory(self)}:/data"
        first = self.start(volume)
        content = first.s3.put_and_get()
        self.assertEqual(first.stop(), 0)
        self.start(volume).s3.assert_stored(content)

    def test_in_memory_stores_more_than_fits_into_shared_memory(self) -> None:
        container = self.start(UNKNOWN_USER, "--read-only", "--", "dev", "--in-memory")
        self.assertEqual(container.shell("df -m /dev/shm").split()[-5], "64")
        container.s3.put_and_get(80 * 1024 * 1024)
        self.assertEqual(container.shell("ls -A /data"), "")

    def test_health_checks_pass_inside_the_container(self) -> None:
        container = self.start("--env=MINIO_ROOT_USER=someone", "--env=MINIO_ROOT_PASSWORD=their-secret")
        self.assertTrue(container.succeeds(*image_config()["config"]["Healthcheck"]["Test"][1:]))
        container.shell("curl -f http://localhost:9000/minio/health/live")
        container.shell("curl -f http://localhost:9001/rustfs/console/health")
        self.assertTrue(container.succeeds("mc", "ready", "local"))
        container.shell("mc alias set own http://localhost:9000 minioadmin minioadmin && mc --insecure ready own")
        self.assertFalse(container.succeeds("mc", "mb", "local/bucket"))
        container.shell("wget -q --spider http://localhost:9000/health")
        container.shell("timeout 5s bash -c ':> /dev/tcp/127.0.0.1/9000'")

    def test_health_check_finds_a_moved_console_of_a_server_that_a_shell_started(self) -> None:
        container = self.start("--entrypoint=sh", "--", "-c", "minio server /data --console-address :9090 & wait")
        self.assertTrue(container.succeeds("cairn", "healthcheck"))

    def test_health_check_fails_without_a_server(self) -> None:
        container = Container(self, "--entrypoint=sleep", "--", "600")
        self.assertTrue(container.succeeds("cairn", "--version"))
        self.assertFalse(container.succeeds("cairn", "healthcheck"))

    def test_curl_supports_https_and_has_certificates(self) -> None:
        script = "curl --version; grep -c 'BEGIN CERTIFICATE' /etc/ssl/certs/ca-certificates.crt"
        output = run(HERE / "launch", "--entrypoint=sh", "--", "-ec", script).split()
        self.assertIn("https", output)
        self.assertGreater(int(output[-1]), 100)

    def test_init_scripts_run_in_order_before_the_server_is_ready(self) -> None:
        put = (
            'curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY"'
            " -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -X PUT"
        )
        scripts = {
            "1-bucket.sh": f'#!/bin/sh\n{put} "$AWS_ENDPOINT_URL/bucket"\n',
            "2-object.sh": f'#!/usr/bin/env bash\n[[ $BASH ]] && {put} -d seed "$AWS_ENDPOINT_URL/bucket/object"\n',
        }
        self.start(UNKNOWN_USER, "--read-only", self.init_directory(scripts)).s3.assert_stored(b"seed")

    def test_scripts_of_localstack_create_buckets_and_may_fail(self) -> None:
        scripts = {
            "1-queue.sh": "awslocal sqs create-queue --queue-name jobs",
            "2-buckets.sh": "awslocal s3 mb s3://one && awslocal s3 mb s3://one/ &&"
            " awslocal --region eu-west-1 s3api create-bucket --bucket two",
        }
        container = self.start(self.init_directory(scripts, "/etc/localstack/init/ready.d"))
        for bucket in ("/one", "/two"):
            container.s3.succeed("GET", bucket)
        self.assertRegex(container.output(), "WARN.*1-queue.sh")

    def test_failing_init_script_stops_the_container(self) -> None:
        container = Container(self, self.init_directory({"broken.sh": "#!/bin/sh\nexit 3\n"}))
        self.assertEqual(container.exit_code(), 1)
        self.assertIn("broken.sh", container.output("stderr"))

    def test_shell_entrypoints_of_compose_files_work(self) -> None:
        for script, keys in [
            ("mkdir -p /data/x && minio server /data", "minioadmin:minioadmin"),
            ("mkdir -p /data/uploads && /usr/bin/rustfs /data", "rustfsadmin:rustfsadmin"),
        ]:
            with self.subTest(script):
                container = self.start("--entrypoint=sh", "--", "-c", script)
                S3(container.port, keys).put_and_get()
                self.assertEqual(container.stop(), 0)

    def test_server_sends_nothing_to_other_machines(self) -> None:
        container = self.start()
        container.s3.put_and_get()
        # Before the kernel sends a packet to another machine, it adds that machine to the ARP table.
        self.assertEqual(container.shell("cat /proc/net/arp").splitlines()[1:], [])
        # Looking up a host name would send UDP packets.
        names, values = (line.split() for line in container.shell("grep ^Udp: /proc/net/snmp").splitlines())
        self.assertEqual(values[names.index("OutDatagrams")], "0")


if __name__ == "__main__":
    unittest.main(verbosity=2)
