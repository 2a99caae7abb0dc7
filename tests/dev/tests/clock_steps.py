"""`cairn dev` under a wrong system clock. Each test is started by `clock_steps.rs`."""

import contextlib
import datetime
import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from dev_server import DevServer
from loopback import HTTP
from waiting import wait_until
from wrong_clock import WrongClock

DAY = 86_400
YEAR = 365 * DAY
BLOB = bytes(100_000)
RULE = {"ID": "old", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 30}}


class ClockSteps(unittest.TestCase):
    """The server, its operator and its client share one clock."""

    def setUp(self):
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.clock = WrongClock(home / "offset")
        variables = self.clock.variables() | {"CAIRN_WORKERS_COLLECT_INTERVAL_MS": 200}
        self.server = DevServer(home, variables=variables)
        self.enterContext(mock.patch("botocore.auth.get_current_datetime", self.now))
        keys = {"aws_access_key_id": self.server.access_key, "aws_secret_access_key": self.server.secret_key}
        config = Config(region_name="us-east-1", retries={"total_max_attempts": 1}, proxies={})
        self.s3 = boto3.client("s3", endpoint_url=self.server.endpoint, config=config, **keys)

    def now(self):
        return datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=self.clock.offset_seconds)

    @contextlib.contextmanager
    def running(self, offset_seconds):
        self.clock.set(offset_seconds)
        with self.server:
            yield

    def admin(self, *arguments):
        command = [self.server.binary, "admin", "--json", *arguments]
        return subprocess.run(command, env=self.server.environment(), capture_output=True, text=True, check=False)

    def confirm(self):
        result = self.admin("clock", "confirm", self.now().date().isoformat())
        self.assertIs(json.loads(result.stdout or "{}").get("is_held"), False, result.stderr)

    def findings(self):
        findings = json.loads(self.admin("status").stdout or "{}").get("findings", [])
        return [finding["kind"] for finding in findings if finding["kind"].startswith("clock")]

    def wait_for_finding(self, kind):
        wait_until(lambda: self.findings() == [kind], f"the status shows {kind}", details=self.server.log)

    def lock(self, seconds):
        until = self.now() + datetime.timedelta(seconds=seconds)
        lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": until}
        return self.s3.put_object(Bucket="vault", Key="record", Body=BLOB, **lock)["VersionId"]

    def is_deleted(self, version):
        try:
            self.s3.delete_object(Bucket="vault", Key="record", VersionId=version)
        except ClientError as error:
            self.assertEqual(error.response["Error"]["Code"], "AccessDenied")
            return False
        return True

    def fill(self):
        """Stores an object that expires after 30 days. Returns a version that is locked for as long."""
        self.s3.create_bucket(Bucket="logs")
        self.s3.put_bucket_lifecycle_configuration(Bucket="logs", LifecycleConfiguration={"Rules": [RULE]})
        self.s3.put_object(Bucket="logs", Key="first", Body=BLOB)
        self.s3.create_bucket(Bucket="vault", ObjectLockEnabledForBucket=True)
        return self.lock(30 * DAY)

    def logs(self):
        return [entry["Key"] for entry in self.s3.list_objects_v2(Bucket="logs").get("Contents", [])]

    def has_upload(self):
        return "Uploads" in self.s3.list_multipart_uploads(Bucket="vault")

    def wait_for_lifecycle(self):
        """Waits until the worker has looked at all keys under their rule."""

        def evaluated():
            with HTTP.open(f"http://{self.server.console}/metrics") as page:
                lines = page.read().decode().splitlines()
            return sum(float(line.split()[1]) for line in lines if line.startswith("cairn_lifecycle_evaluated_keys"))

        for _ in range(2):
            before = evaluated()
            rule = RULE | {"ID": os.urandom(8).hex()}
            self.s3.put_bucket_lifecycle_configuration(Bucket="logs", LifecycleConfiguration={"Rules": [rule]})
            wait_until(lambda before=before: evaluated() > before, "the keys are evaluated")

    def test_year_ahead_destroys_nothing_until_it_is_confirmed(self):
        with self.running(0):
            version = self.fill()
            self.s3.create_multipart_upload(Bucket="vault", Key="forgotten")
            self.clock.set(YEAR)
            self.wait_for_finding("clock-stepped")
            self.assertFalse(self.is_deleted(version))
            self.wait_for_lifecycle()
            self.assertEqual(self.logs(), ["first"])
            right_date = datetime.datetime.now(datetime.UTC).date().isoformat()
            self.assertIn("another date", self.admin("clock", "confirm", right_date).stderr)
        with self.running(0):
            self.assertFalse(self.is_deleted(self.lock(DAY)))
            wait_until(lambda: not self.findings(), "the step has ended")
        with self.running(YEAR):
            self.assertFalse(self.is_deleted(version))
            self.wait_for_finding("clock-stepped")
            self.assertTrue(self.has_upload())
            self.confirm()
            self.assertTrue(self.is_deleted(version))
            wait_until(lambda: not self.logs(), "the object has expired")
        # The search for forgotten uploads runs at the start, and then each hour.
        with self.running(YEAR):
            wait_until(lambda: not self.has_upload(), "the new store has aborted the upload by default")

    def test_one_command_repairs_a_store_whose_clock_is_in_the_future(self):
        with self.running(YEAR):
            self.fill()
        with self.running(0):
            self.wait_for_finding("clock-stepped")
            self.assertEqual(self.admin("status").returncode, 2)
            self.confirm()
            self.assertFalse(self.is_deleted(self.lock(DAY)))
            dated = self.s3.head_object(Bucket="vault", Key="record")["LastModified"]
            self.assertLessEqual(dated, self.now())

    def test_store_that_was_filled_in_1970_keeps_objects_and_locks(self):
        with self.running(2 * DAY - int(self.now().timestamp())):
            version = self.fill()
        with self.running(0):
            self.wait_for_finding("clock-stepped")
            self.confirm()
            self.wait_for_lifecycle()
            self.assertEqual(self.logs(), ["first"])
            self.assertFalse(self.is_deleted(version))

    def test_server_that_was_off_serves_at_once_and_catches_up_by_itself(self):
        with self.running(0):
            self.fill()
            version = self.lock(300)
        with self.running(330):
            wait_until(lambda: self.is_deleted(version), "the lock has ended", timeout_seconds=120)
        with self.running(31 * DAY):
            self.s3.put_object(Bucket="logs", Key="second", Body=BLOB)
            self.assertEqual(self.s3.get_object(Bucket="logs", Key="first")["Body"].read(), BLOB)
            self.wait_for_finding("clock-catching-up")


if __name__ == "__main__":
    unittest.main()
