"""Base class of the tests of a cluster that was set up by the first section of the guide."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import guide
from load import Load, client
from machine_test import MachineTest
from paths import REPOSITORY
from webhook import Webhook

BUCKET = "first"
LARGE = 3 * 1024 * 1024
ADMIN = "cairn admin --cluster ~/my-cluster"
# The workstation plays the other S3 server of the guide.
BACKUP_SERVER = """
systemd-run --quiet --setenv CAIRN_S3_ADDRESS=0.0.0.0:9000 --setenv CAIRN_ROOT_ACCESS_KEY=BACKUPKEY \\
    --setenv CAIRN_ROOT_SECRET_KEY=BACKUPSECRET --setenv HOME="$HOME" /usr/local/bin/cairn dev ~/backups
timeout 60 sh -c 'until cairn healthcheck; do sleep 0.2; done'
AWS_ACCESS_KEY_ID=BACKUPKEY AWS_SECRET_ACCESS_KEY=BACKUPSECRET aws --region us-east-1 \\
    --endpoint-url http://127.0.0.1:9000 s3api create-bucket --bucket backups --object-lock-enabled-for-bucket
"""


class ClusterTest(MachineTest):
    @classmethod
    def set_up_cluster(cls, checkout: Path = REPOSITORY) -> None:
        """Installs the cluster on the first three machines, by the guide in `checkout`."""
        cls.setup = guide.after_build("".join(guide.commands("Three machines", checkout=checkout)), "make package")
        cls.summary = cls.operate(cls.setup.replace("sudo ", ""))

    @classmethod
    def protect_and_store(cls, checkout: Path = REPOSITORY) -> None:
        """Sets up the backup and the alerts, and stores a file, by the guide in `checkout`."""
        cls.webhook = cls.enterClassContext(Webhook(cls.network.address))
        [cls.protection] = guide.commands("Backup and alerts", checkout=checkout)
        cls.operate(BACKUP_SERVER)
        protection = cls.protection.replace("https://s3.example.com", "http://workstation:9000")
        cls.operate(protection.replace("https://ntfy.sh/YOUR-TOPIC", cls.webhook.url))
        cls.operate(*guide.commands("Store a file", checkout=checkout))
        cls.connect()

    @classmethod
    def connect(cls) -> None:
        """Creates a client of each of the three machines, with the root keys in the cluster's directory."""
        keys = cls.operate(". ~/my-cluster/root-keys.env; echo $CAIRN_ROOT_ACCESS_KEY $CAIRN_ROOT_SECRET_KEY").split()
        cls.s3 = [client(f"http://{machine.host.address}:9000", *keys) for machine in cls.three]

    def put(self, key: str) -> bytes:
        content = os.urandom(LARGE)
        self.s3[0].put_object(Bucket=BUCKET, Key=key, Body=content)
        return content

    def assert_stored(self, s3: Any, key: str, content: bytes) -> None:
        self.assertTrue(s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == content, f"{key} has other content")

    @contextmanager
    def load(self, clients: list[Any]) -> Iterator[Load]:
        """Runs clients during the block, and checks that no request fails and no write is lost."""
        with Load(clients, BUCKET, clients=6, pause_seconds=0.1) as load:
            load.wait_for_requests(30)
            yield load
            load.wait_for_requests(30)
        print(f"[{load}] ", end="", file=sys.stderr)
        load.assert_nothing_failed()
        load.assert_nothing_lost()
