"""Backups and cold tiers in the buckets of a MinIO."""

import os
import subprocess
import tempfile
import unittest
import uuid
from pathlib import Path

from dev_server import DevServer
from harness import HOST, PASSWORD, USER, aws_client
from servers import DUAL_HOST, Minio, Proxy, silent_first_address
from waiting import wait_until

# Long enough for a multipart upload.
BODY = os.urandom(9 << 20)


class Buckets(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        scratch = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.minio, cls.proxy = (cls.enterClassContext(server(scratch)) for server in (Minio, Proxy))

    def setUp(self) -> None:
        self.bucket = str(uuid.uuid4())
        self.minio.s3.create_bucket(Bucket=self.bucket, ObjectLockEnabledForBucket=True)
        lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
        self.minio.s3.put_object_lock_configuration(Bucket=self.bucket, ObjectLockConfiguration=lock)

    def start(self, **changes: object) -> None:
        settings = {"endpoint": self.minio.endpoint, "ca_file": self.minio.certificate, "access_key": USER}
        settings |= {"secret_key_file": self.minio.write("secret", PASSWORD)} | changes
        variables = {"CAIRN_BACKUP_RETENTION": "1s"}
        for section, place in (("BACKUP", "DESTINATION"), ("TIERS_COLD", "URL")):
            variables[f"CAIRN_{section}_{place}"] = f"s3://{self.bucket}/{section}"
            variables |= {f"CAIRN_{section}_{key.upper()}": value for key, value in settings.items()}
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cairn = self.enterContext(DevServer(home, variables=variables))

    def admin(self, *arguments: str) -> None:
        options = {"env": self.cairn.environment(), "capture_output": True, "text": True, "timeout": 90}
        result = subprocess.run([self.cairn.binary, "admin", *arguments], check=False, **options)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def assert_works(self) -> None:
        def is_archived() -> bool:
            return self.minio.s3.list_objects_v2(Bucket=self.bucket, Prefix="TIERS_COLD")["KeyCount"] > 0

        self.admin("backup", "now", "--wait")
        self.admin("storage-class", "set", "GLACIER", "--tier", "cold")
        s3 = aws_client("s3", int(self.cairn.address.rpartition(":")[2]), self.cairn.access_key, self.cairn.secret_key)
        s3.create_bucket(Bucket="data")
        s3.put_object(Bucket="data", Key="old", Body=BODY, StorageClass="GLACIER")
        wait_until(is_archived, "the tier has the object", interval_seconds=0.5, details=self.cairn.log)
        self.assertNotIn(PASSWORD, self.cairn.log())

    def assert_fails(self, reason: str) -> None:
        self.assertRaisesRegex(AssertionError, reason, self.admin, "backup", "now", "--wait")

    def test_locked_bucket_with_a_self_signed_certificate(self) -> None:
        self.start()
        self.assert_works()

    def test_session_token_through_a_proxy_with_a_silent_address(self) -> None:
        self.enterContext(silent_first_address(self.proxy.port))
        keys = self.minio.sts.assume_role(RoleArn="arn:aws:iam::0:role/any", RoleSessionName="test")["Credentials"]
        profile = f"""
            [default]
            aws_access_key_id = {keys["AccessKeyId"]}
            aws_secret_access_key = {keys["SecretAccessKey"]}
            aws_session_token = {keys["SessionToken"]}
            """
        self.start(
            access_key=None,
            secret_key_file=None,
            credentials_file=self.minio.write("credentials", profile),
            proxy=f"http://{DUAL_HOST}:{self.proxy.port}",
            proxy_login_file=self.proxy.write("login", f"{USER}:{PASSWORD}\n"),
        )
        self.assert_works()

    def test_errors_have_the_message_of_the_other_side(self) -> None:
        for settings, reason in [
            ({"region": "elsewhere"}, "expecting 'us-east-1'"),
            ({"proxy": f"http://{HOST}:{self.proxy.port}"}, "407 Proxy Authentication Required"),
            ({"endpoint": self.minio.endpoint.replace(HOST, "localhost")}, "not valid for name"),
        ]:
            with self.subTest(reason):
                self.start(**settings)
                self.assert_fails(reason)

    def test_versioned_bucket_shrinks_unless_a_rule_expires_old_versions(self) -> None:
        def versions() -> set[str]:
            self.admin("backup", "now", "--wait")
            listed = self.minio.s3.list_object_versions(Bucket=self.bucket)
            return {version["VersionId"] for version in listed.get("Versions", [])}

        def markers() -> int:
            self.admin("backup", "now", "--wait")
            return len(self.minio.s3.list_object_versions(Bucket=self.bucket).get("DeleteMarkers", []))

        for prefix, shrinks in [("other", True), ("BACKUP", False)]:
            self.bucket = str(uuid.uuid4())
            self.minio.s3.create_bucket(Bucket=self.bucket)
            self.minio.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})
            rule = {
                "Status": "Enabled",
                "Filter": {"Prefix": prefix},
                "NoncurrentVersionExpiration": {"NoncurrentDays": 1},
            }
            self.minio.s3.put_bucket_lifecycle_configuration(
                Bucket=self.bucket, LifecycleConfiguration={"Rules": [rule]}
            )
            self.start()
            first = versions()
            if shrinks:
                wait_until(lambda first=first: first - versions(), "old versions are deleted", interval_seconds=1)
            else:
                wait_until(lambda: markers() > 1, "old backups are deleted", interval_seconds=1)
                self.assertLessEqual(first, versions())
