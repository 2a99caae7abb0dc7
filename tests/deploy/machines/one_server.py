"""Follows docs/operate/one-server.md and docs/operate/emergencies.md with the Debian package.

Each test continues where the previous one has ended.
"""

import json
import unittest

from harness import run
from machine_test import OTHER_DIRECTORY, MachineTest
from network import isolate
from pages import DOCS, code_blocks
from waiting import wait_until

SETUP = "one-server.md"
EMERGENCIES = "emergencies.md"
CLIENT = """. /etc/cairn/root-keys.env
export AWS_ACCESS_KEY_ID=$CAIRN_ROOT_ACCESS_KEY AWS_SECRET_ACCESS_KEY=$CAIRN_ROOT_SECRET_KEY
aws --region us-east-1 --endpoint-url http://127.0.0.1:9000 s3"""
SUDO = 'sudo() { if [ "$1" = -u ]; then runuser -u "$2" -- "${@:3}"; else "$@"; fi; }\n'
TRUST = "export AWS_CA_BUNDLE=/etc/cairn/certificate.pem\n"
WAIT = "timeout 60 sh -c 'until cairn healthcheck; do sleep 0.2; done'"


def block(page: str, text: str, heading: str | None = None, language: str = "sh") -> str:
    """Returns the only code block of a page or section that contains `text`."""
    blocks = code_blocks(DOCS / "operate" / page, heading)
    [found] = [one.text for one in blocks if one.language == language and text in one.text]
    return found


class OneServer(MachineTest):
    @classmethod
    def setUpClass(cls):
        cls.create_machines(3)
        cls.server = cls.three[0]
        cls.operate("mkdir -p ~/.local; tar -xf target/package/cairn-*.tar.gz --strip-components=1 -C ~/.local")
        for machine in cls.three:
            cls.operate(f"scp target/package/cairn_*.deb {machine.name}:cairn.deb")
            machine.shell(f"apt-get install -y ./cairn.deb; {WAIT}")
        cls.set_up_server()
        cls.server.shell("cairn admin bucket create photos")
        cls.server.shell(f"head -c 3M /dev/urandom >photo; {CLIENT} cp photo s3://photos/")

    @classmethod
    def set_up_server(cls):
        """Goes from the directories to the first verified backup. The container has no block devices to format."""
        cls.server.shell("mkdir /mnt/disk{1,2,3,4}")
        cls.follow(SETUP, "sudo cairn setup", "-m 700 /mnt/backup/cairn")
        cls.follow(SETUP, "config set backup.destination", "admin status", "admin backup verify")

    @classmethod
    def follow(cls, page, *texts):
        """Runs the commands of a page that contain these texts."""
        commands = "".join(block(page, text) for text in texts)
        # The directories share the container's file system, which needs a yes.
        cls.server.shell(SUDO + commands.replace("cairn setup ", "cairn setup --yes "))

    def recover(self, heading, options=""):
        """Runs the recovery of a section, with a yes to all questions."""
        commands = block(EMERGENCIES, "sudo cairn recover", heading)
        return self.server.shell(SUDO + commands.replace("cairn recover", f"cairn recover --yes --real {options}"))

    def assert_photo(self, client=CLIENT):
        self.server.shell(f"{client} cp s3://photos/photo - | cmp - photo")

    def wait_until_safe(self):
        def is_safe():
            done = self.server.attempt("cairn admin status --json")
            return done.returncode == 0 and json.loads(done.stdout)["survives"]["disks"] == 2

        wait_until(
            is_safe,
            "two disks may fail",
            interval_seconds=1,
            details=lambda: self.server.attempt("cairn admin status").stdout,
        )

    def assert_start_fails(self, message):
        """Checks that the service does not start, and that its log has the message that the page shows."""
        self.server.shell("systemctl start cairn")
        wait_until(lambda: message in self.server.shell("journalctl --unit cairn"), f"the log has {message!r}")
        self.server.shell("systemctl stop cairn; systemctl reset-failed")

    def test_1_backup_is_restored_into_a_new_installation(self):
        self.server.shell("""
            cairn admin backup now --wait
            install -m 600 /var/lib/cairn-state/master.key .
            dpkg --purge cairn; rm -rf /var/lib/cairn /var/lib/cairn-state /etc/cairn /mnt/disk?/cairn
            apt-get install -y ./cairn.deb
        """)
        self.follow(EMERGENCIES, "cairn setup --no-start")
        self.assertIn("needs root", self.server.attempt("runuser -u cairn -- cairn recover").stderr)
        self.assertIn("This is now the real store", self.recover("The machine is gone"))
        self.assertEqual(self.server.shell("find /mnt/disk?/cairn /var/lib/cairn-state/master.key ! -user cairn"), "")
        self.assert_photo()

    def test_2_disk_is_replaced(self):
        self.server.shell(f"systemctl stop cairn; rm -r /mnt/disk2/cairn; systemctl start cairn; {WAIT}")
        self.assert_photo()
        # The container has no disk to mount there.
        self.assertIn("add --new-disk", self.server.attempt("cairn recover --yes").stdout)
        self.recover("A disk died", "--new-disk /mnt/disk2/cairn")
        self.wait_until_safe()

    def test_3_server_starts_without_a_directory_of_another_owner(self):
        self.server.shell(f"chown root: /mnt/disk1/cairn; systemctl restart cairn; {WAIT}")
        self.assert_photo()
        self.server.shell("chown cairn: /mnt/disk1/cairn")
        self.wait_until_safe()

    def test_4_metadata_is_restored(self):
        self.server.shell("systemctl stop cairn; rm -r /mnt/disk?/cairn/meta")
        self.assert_start_fails("none of the directories holds its metadata")
        self.server.shell("systemctl start cairn")
        self.assertEqual(self.server.attempt("cairn recover").returncode, 2)
        self.recover("The server does not start")
        self.assert_photo()
        self.wait_until_safe()

    def test_5_master_key_is_put_back(self):
        self.server.shell("systemctl stop cairn; rm /var/lib/cairn-state/master.key")
        self.assert_start_fails("this server cannot decrypt")
        self.recover("The key is lost")
        self.assert_photo()

        self.server.shell("rm /var/lib/cairn-state/master.key")
        wait_until(lambda: self.status()["server"].get("master_key_error"), "the server misses its key file")
        self.server.shell("cairn recover --yes; cmp master.key /var/lib/cairn-state/master.key")

    def test_5_then_keys_are_rotated(self):
        keys = "cat /etc/cairn/root-keys.env; head -n 1 /var/lib/cairn-state/master.key"
        before = set(self.server.shell(keys).split())
        self.follow("master-key.md", "rotate master-key", "rotate root-keys")
        self.assertFalse(before & set(self.server.shell(keys).split()))
        self.assertEqual(self.server.shell("stat -c %U:%a /var/lib/cairn-state/master.key"), "cairn:600\n")
        self.server.shell(WAIT)
        self.assert_photo()

    def test_6_card_works_over_https(self):
        files = self.server.root / "etc/cairn"
        names = ["-subj", "/CN=cairn1", "-addext", "subjectAltName=DNS:localhost,DNS:cairn1,IP:127.0.0.1"]
        run(
            "openssl", "req", "-x509", "-nodes", *names, "-keyout", files / "key.pem", "-out", files / "certificate.pem"
        )
        card = self.server.shell(f"""
            chown cairn /etc/cairn/*.pem; sed -i 's/^#tls_/tls_/; s/127.0.0.1:9000/0.0.0.0:9000/' /etc/cairn/cairn.toml
            systemctl restart cairn; {WAIT}; cairn admin grant bob photos
        """)
        commands = card.split("AWS CLI:")[1].split("rclone:")[0]
        self.assertIn("photo", self.server.shell(TRUST + commands))

    def test_7_server_grows_into_a_cluster(self):
        self.operate(OTHER_DIRECTORY)
        forgetful = "cairn-cluster pack ~/other cairn1 | ssh cairn1 cairn-cluster join"
        self.assertIn("add --keep-data", self.refusal(forgetful))
        self.assertIn("add --keep-data", self.refusal("cairn-cluster up ~/my-cluster cairn1 cairn2 cairn3"))
        self.server.shell("cairn admin config unset backup.destination --yes")
        self.operate(block(SETUP, "--keep-data"))
        self.assertNotEqual(self.server.attempt("systemctl start cairn").returncode, 0)
        wait_until(lambda: self.status()["survives"].get("nodes") == 1, "a machine may fail", interval_seconds=1)
        self.assert_photo(TRUST + CLIENT.replace("http:", "https:"))


if __name__ == "__main__":
    isolate()
    unittest.main(verbosity=2, failfast=True)
