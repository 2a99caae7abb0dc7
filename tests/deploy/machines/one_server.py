"""Follows docs/operate/one-server.md with the Debian package. Each test continues where the previous one has ended."""

import json
import unittest

import guide
from harness import run
from machine_test import MachineTest
from network import isolate
from waiting import wait_until

PAGE = "one-server.md"
CLIENT = """. /etc/cairn/root-keys.env
export AWS_ACCESS_KEY_ID=$CAIRN_ROOT_ACCESS_KEY AWS_SECRET_ACCESS_KEY=$CAIRN_ROOT_SECRET_KEY
aws --region us-east-1 --endpoint-url http://127.0.0.1:9000 s3"""
SUDO = 'sudo() { if [ "$1" = -u ]; then runuser -u "$2" -- "${@:3}"; else "$@"; fi; }\n'
TRUST = "export AWS_CA_BUNDLE=/etc/cairn/certificate.pem\n"
WAIT = "timeout 60 sh -c 'until cairn healthcheck; do sleep 0.2; done'"


class OneServer(MachineTest):
    @classmethod
    def setUpClass(cls):
        cls.create_machines(3)
        cls.server = cls.three[0]
        cls.operate("mkdir -p ~/.local; tar -xf target/package/cairn-*.tar.gz --strip-components=1 -C ~/.local")
        for machine in cls.three:
            cls.operate(f"scp target/package/cairn_*.deb {machine.name}:cairn.deb")
            machine.shell(f"apt-get install -y ./cairn.deb; {WAIT}")
        cls.server.shell(guide.commands("Add a person", PAGE)[0])
        cls.server.shell(f"head -c 3M /dev/urandom >photo; {CLIENT} cp photo s3://photos/")

    def assert_photo(self, client=CLIENT):
        self.server.shell(f"{client} cp s3://photos/photo - | cmp - photo")

    def wait_until_safe(self):
        def is_safe():
            done = self.server.attempt("cairn admin status --json")
            return done.returncode == 0 and json.loads(done.stdout)["survives"]["disks"] == 1

        wait_until(
            is_safe,
            "a disk may fail",
            interval_seconds=1,
            details=lambda: self.server.attempt("cairn admin status").stdout,
        )

    def test_1_backup_is_restored_into_a_new_installation(self):
        self.server.shell(f"""
            install -d -o cairn /mnt/backup/cairn
            mkdir /etc/systemd/system/cairn.service.d
            printf '[Service]\\nReadWritePaths=/mnt\\n' >/etc/systemd/system/cairn.service.d/override.conf
            printf '[backup]\\nurl = "/mnt/backup/cairn"\\n' >>/etc/cairn/cairn.toml
            systemctl daemon-reload; systemctl restart cairn; {WAIT}
            cairn admin backup now --wait
            cp /var/lib/cairn-state/master.key .
            dpkg --purge cairn; rm -rf /var/lib/cairn /var/lib/cairn-state /etc/cairn
            apt-get install -y ./cairn.deb; {WAIT}
        """)
        restore = SUDO + guide.commands("Back up and restore", PAGE)[0]
        self.assertIn("as that user", self.server.attempt(restore.replace("sudo -u cairn", "")).stderr)
        self.server.shell(restore + WAIT)
        self.assert_photo()

    def test_2_disk_is_added_and_replaced(self):
        disk = "/mnt/cairn/disk1/cairn"
        create = f"install -d -o cairn -g cairn -m 700 {disk}"
        self.server.shell(f"{create}; cairn admin add-disk {disk}")
        self.wait_until_safe()
        self.server.shell(f"systemctl stop cairn; rm -r {disk}; systemctl start cairn; {WAIT}")
        self.assert_photo()
        self.server.shell(f"{create}; cairn admin replace-disk {disk}; cairn admin repair status --wait")
        self.wait_until_safe()

    def test_3_server_starts_without_a_directory_of_another_owner(self):
        self.server.shell(f"chown root: /mnt/cairn/disk1/cairn; systemctl restart cairn; {WAIT}")
        self.assert_photo()
        self.server.shell("chown cairn: /mnt/cairn/disk1/cairn")
        self.wait_until_safe()

    def test_4_card_works_over_https(self):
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

    def test_5_server_grows_into_a_cluster(self):
        forgetful = (
            "cairn-cluster init ~/other cairn1; cairn-cluster pack ~/other cairn1 | ssh cairn1 cairn-cluster join"
        )
        self.assertIn("add --keep-data", self.refusal(forgetful))
        self.operate(guide.commands("Grow into a cluster", PAGE)[0])
        self.assertNotEqual(self.server.attempt("systemctl start cairn").returncode, 0)
        wait_until(lambda: self.status()["survives"].get("nodes") == 1, "a machine may fail", interval_seconds=1)
        self.assert_photo(TRUST + CLIENT.replace("http:", "https:"))


if __name__ == "__main__":
    isolate()
    unittest.main(verbosity=2, failfast=True)
