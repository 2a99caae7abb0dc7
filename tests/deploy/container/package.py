#!/usr/bin/env python3
"""Tests of the Debian package and the tar archive of `make package`. Needs root. Part of `make package-test`.

The package is installed in a temporary copy of a minimal Debian, which is then booted in a container.
"""

import json
import shutil
import tempfile
import unittest
from pathlib import Path

from harness import S3, Container, run, serve_from_empty_directory, temporary_directory
from links import dead_links
from paths import REPOSITORY

OUTPUT = REPOSITORY / "target/package"
KEYS_FILE = "/etc/cairn/root-keys.env"
CONFIG_FILE = "/etc/cairn/cairn.toml"
ROLE_UNITS = ("cairn-meta.service", "cairn-storage.service", "cairn-gateway.service")


class TarArchive(unittest.TestCase):
    def test_unpacked_archive_serves_from_an_empty_directory(self) -> None:
        [archive] = OUTPUT.glob("*.tar.gz")
        prefix = temporary_directory(self)
        run("tar", "--extract", "--strip-components=1", "--file", archive, "--directory", prefix)
        manual = [f"doc/cairn/manual/{page}" for page in ("README.md", "start/install.md", "reference/settings.md")]
        manual += [f"doc/cairn/html/{name}" for name in ("index.html", "start/install.html", "THIRD-PARTY-NOTICES")]
        files = [f"cairn/{name}" for name in ("alerts.yaml", "dashboard.json", "load-balancers/haproxy.cfg")]
        self.assertGreaterEqual(int((prefix / "share/cairn/metadata-format").read_text()), 11)
        for path in ("man/man1/cairn.1.gz", "bash-completion/completions/cairn", "doc/cairn/LICENSE", *manual, *files):
            self.assertGreater((prefix / "share" / path).stat().st_size, 0)
        self.assertEqual(dead_links(prefix / "share/doc/cairn"), [])
        serve_from_empty_directory(self, prefix / "bin/cairn")


class DebianPackage(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        [cls.package] = OUTPUT.glob("*.deb")
        cls.root = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        run("tar", "--extract", "--file", run(REPOSITORY / "deploy/container/base").strip(), "--directory", cls.root)
        shutil.copy(cls.package, cls.root / "cairn.deb")
        for path in ("etc/hosts", "etc/resolv.conf"):
            shutil.copy(f"/{path}", cls.root / path)
        install = "DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends"
        # The server must run before anything else is installed, which shows that its dependencies are complete.
        cls.chroot(f"apt-get update -qq; {install} /cairn.deb; cairn --version; {install} man-db systemd")
        # By default, the service listens only on loopback, where published ports do not arrive.
        cls.default_config = (cls.root / CONFIG_FILE[1:]).read_text()
        (cls.root / CONFIG_FILE[1:]).write_text(cls.default_config.replace("127.0.0.1:9000", "0.0.0.0:9000"))

    @classmethod
    def chroot(cls, script: str) -> str:
        """Runs a script in the Debian copy with the host's network. No process outlives the script."""
        isolation = ["--fork", "--pid", "--mount", "--uts", "--ipc", f"--root={cls.root}", "--wd=/"]
        script = f"mount -t proc proc /proc; export PATH=/usr/sbin:/usr/bin LC_ALL=C.UTF-8; {script}"
        return run("unshare", *isolation, "sh", "-ec", script)

    def boot(self) -> Container:
        """Boots the Debian copy. Changes to its files are discarded at the end of the test."""
        return Container(self, "--boot", self.root)

    def client(self, system: Container) -> S3:
        """Waits until the service is ready, and returns a client with the keys of the installation."""
        system.wait_for(lambda: system.succeeds("cairn", "healthcheck"), "the service is ready")
        keys = system.shell(f'. {KEYS_FILE}; printf %s "$CAIRN_ROOT_ACCESS_KEY:$CAIRN_ROOT_SECRET_KEY"')
        return S3(system.port, keys)

    def test_lintian_reports_no_errors_or_warnings(self) -> None:
        run("lintian", "--allow-root", "--fail-on=error,warning", self.package)

    def test_systemd_accepts_the_unit_files(self) -> None:
        units = " ".join(("cairn.service", "cairn-cluster.target", *ROLE_UNITS))
        self.assertEqual(self.chroot(f"systemd-analyze verify {units} 2>&1"), "")

    def test_roles_are_not_enabled_and_as_confined_as_the_single_server(self) -> None:
        units = self.root / "lib/systemd/system"
        single = (units / "cairn.service").read_text()
        confinement = single[single.index("CapabilityBoundingSet=") :]
        for unit in ROLE_UNITS:
            self.assertIn(confinement, (units / unit).read_text())
            self.assertEqual(self.chroot(f"systemctl is-enabled {unit} || :"), "disabled\n")

    def test_installation_on_a_machine_of_a_cluster_starts_no_single_server(self) -> None:
        system = self.boot()
        self.client(system)
        system.shell("dpkg --purge cairn; mkdir -p /etc/cairn/cluster; dpkg --install /cairn.deb")
        states = system.shell("systemctl is-active cairn || systemctl is-enabled cairn || :")
        self.assertEqual(states.split(), ["inactive", "disabled"])

    def test_man_pages_and_completions_are_usable(self) -> None:
        self.assertIn("--in-memory", self.chroot("man cairn-dev"))
        self.assertIn("cairn-cluster up", self.chroot("man cairn-cluster"))
        self.chroot("bash -c '. /usr/share/bash-completion/completions/cairn && complete -p cairn'")

    def test_service_starts_at_boot_with_its_own_keys(self) -> None:
        system = self.boot()
        self.client(system).put_and_get(20 * 1024 * 1024)
        for name in ("cairnadmin", "minioadmin"):
            self.assertEqual(S3(system.port, f"{name}:{name}").request("GET", "/")[0], 403)
        self.assertEqual(system.shell(f"stat -c '%U %a' {KEYS_FILE} /var/lib/cairn"), "root 600\ncairn 700\n")
        self.assertIn("apart from the disks", system.shell("cairn admin status"))
        self.assertNotRegex(system.shell("journalctl --unit cairn"), "WARN|ERROR")

    def test_service_is_confined_and_survives_a_reload(self) -> None:
        system = self.boot()
        s3 = self.client(system)
        pid = system.shell("systemctl show --value --property MainPID cairn").strip()
        self.assertRegex(system.shell(f"cat /proc/{pid}/status"), r"NoNewPrivs:\s1\nSeccomp:\s2")
        self.assertRegex(system.shell(f"cat /proc/{pid}/mounts"), r"(?m)^\S+ /usr \S+ ro,")
        system.shell("systemctl reload cairn")
        s3.put_and_get()
        self.assertEqual(system.shell("systemctl show --value --property MainPID cairn").strip(), pid)

    def test_upgrade_restarts_the_service_and_keeps_keys_and_configuration(self) -> None:
        system = self.boot()
        s3 = self.client(system)
        content = s3.put_and_get()
        pid = system.shell("systemctl show --property MainPID cairn")
        system.shell("dpkg --install /cairn.deb")
        self.assertEqual(self.client(system).keys, s3.keys)
        self.assertNotEqual(system.shell("systemctl show --property MainPID cairn"), pid)
        self.assertNotEqual(system.shell(f"cat {CONFIG_FILE}"), self.default_config)
        s3.assert_stored(content)

    def test_setup_replaces_the_unused_store_and_later_changes_only_what_differs(self) -> None:
        system = self.boot()
        self.client(system)
        summary = system.shell("mkdir -p /srv/a /srv/b /opt/c; cairn setup --yes /srv/a/cairn /srv/b/cairn")
        s3 = self.client(system)
        self.assertIn(f"Secret key: {s3.keys.partition(':')[2]}", summary)
        self.assertNotIn("empty-store", system.shell("cairn admin status --json"))
        self.assertIn("state_directory", system.shell(f"cat {CONFIG_FILE}"))
        self.assertIn("30d", system.shell("cairn admin config show backup.retention"))
        system.shell("cairn admin config set backup.retention=90d")
        content = s3.put_and_get()

        state = f"systemctl show --property MainPID cairn; cat {CONFIG_FILE}"
        before = system.shell(state)
        system.shell("cairn setup /srv/a/cairn /srv/b/cairn; cairn setup /srv/a/cairn /opt/c")
        system.shell("cairn admin disk remove /srv/a/cairn --wait --yes")
        self.assertEqual(system.shell(state), before)

        # The restart shows that the list of disks needs no file, and `cairn admin` follows the console.
        system.shell("cairn setup /srv/a/cairn /srv/b/cairn --console-address 127.0.0.1:9005")
        status = json.loads(system.shell("cairn admin status --json || [ $? -eq 2 ]"))
        directories = {directory["path"]: directory["is_present"] for directory in status["server"]["directories"]}
        self.assertEqual(directories, {"/srv/b/cairn": True, "/opt/c": True})
        self.assertIn("90d", system.shell("cairn admin config show backup.retention"))
        s3.assert_stored(content)

    def test_setup_refuses_mistakes_and_a_store_in_use_without_a_change(self) -> None:
        system = self.boot()
        s3 = self.client(system)
        state = f"systemctl show --property MainPID cairn; cat {CONFIG_FILE}; find /srv"

        def assert_refused(arguments: str, reason: str) -> None:
            before = system.shell(state)
            self.assertIn(reason, system.shell(f"if cairn setup {arguments} 2>&1; then exit 1; fi"))
            self.assertEqual(system.shell(state), before)

        system.shell("mkdir -p /srv/full/photos; mkdir -m 700 /srv/private")
        assert_refused("/srv/new /srv/full", "contains photos")
        assert_refused("/srv/typo/cairn", "does not exist")
        assert_refused("/srv/private/cairn", "may not enter")
        assert_refused("/srv/new /srv/other", "--yes")
        assert_refused("/tmp/cairn", "cannot keep data")
        assert_refused("/srv/new --address :9001", "different ports")
        content = s3.put_and_get()
        assert_refused("/srv/new", "may be in use")
        system.shell("cairn setup /var/lib/cairn")
        self.assertNotIn("state_directory", system.shell(f"cat {CONFIG_FILE}"))
        s3.assert_stored(content)

    def test_setup_installs_the_service_without_the_package(self) -> None:
        system = self.boot()
        self.client(system)
        system.shell("""
            install /usr/bin/cairn /usr/local/bin; dpkg --purge cairn; userdel cairn; rm -r /var/lib/cairn*
            umask 077; /usr/local/bin/cairn setup /srv/cairn --address :9000
        """)
        keys = system.shell(f'. {KEYS_FILE}; printf %s "$CAIRN_ROOT_ACCESS_KEY:$CAIRN_ROOT_SECRET_KEY"')
        S3(system.port, keys).put_and_get()
        self.assertIn("apart from the disks", system.shell("/usr/local/bin/cairn admin status"))
        self.assertEqual(system.shell("systemctl is-enabled cairn"), "enabled\n")

    def test_data_survives_removal_and_purge(self) -> None:
        system = self.boot()
        old = self.client(system)
        content = old.put_and_get()
        system.shell(f"cp {CONFIG_FILE} /edited.toml; dpkg --remove cairn; test -f {KEYS_FILE}")
        self.assertEqual(old.request("GET", "/")[0], 0)
        system.shell("dpkg --purge cairn; test ! -e /etc/cairn; dpkg --install /cairn.deb")

        new = self.client(system)
        self.assertNotEqual(new.keys, old.keys)
        # The default configuration accepts only connections from inside the container.
        self.assertEqual(new.request("GET", "/")[0], 0)
        system.shell(f"cp /edited.toml {CONFIG_FILE}; systemctl restart cairn")
        self.client(system).assert_stored(content)


if __name__ == "__main__":
    unittest.main(verbosity=2)
