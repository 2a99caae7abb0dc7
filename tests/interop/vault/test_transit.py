"""SSE-KMS with keys in a real Vault: `make vault-test`. One gateway writes, and another one reads."""

import os
import signal
import tempfile
import time
import unittest
from collections.abc import Callable
from pathlib import Path

import servers
from botocore.exceptions import ClientError
from waiting import wait_until

BUCKET = "vault"
BODY = os.urandom(200_000)


class Transit(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        scratch = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="vault-")))
        cls.vault = cls.enterClassContext(servers.vault(scratch))
        cls.cluster = cls.enterClassContext(servers.Cluster(scratch / "cluster", cls.vault))
        cls.writer, cls.reader = cls.cluster.clients()
        cls.writer.create_bucket(Bucket=BUCKET)

    def put(self, key: str, key_id: str = "invoices", body: bytes = BODY, **options: object) -> None:
        options |= {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": key_id}
        self.writer.put_object(Bucket=BUCKET, Key=key, Body=body, **options)

    def get(self, key: str) -> bytes:
        return self.reader.get_object(Bucket=BUCKET, Key=key)["Body"].read()

    def assert_fails(self, call: Callable[[], object], status: int, code: str) -> None:
        with self.assertRaises(ClientError) as raised:
            call()
        response = raised.exception.response
        self.assertEqual((response["ResponseMetadata"]["HTTPStatusCode"], response["Error"]["Code"]), (status, code))

    def assert_outage_loses_nothing(self, begin: Callable[[], None], end: Callable[[], None]) -> None:
        self.put("kept")
        begin()
        try:
            self.assert_fails(lambda: self.get("kept"), 503, "ServiceUnavailable")
            self.assert_fails(lambda: self.put("kept", body=b"other"), 503, "ServiceUnavailable")
            self.writer.put_object(Bucket=BUCKET, Key="sse-s3", Body=BODY)
            self.assertEqual(self.get("sse-s3"), BODY)
        finally:
            end()
        body = wait_until(lambda: self.get("kept"), "Vault is back", timeout_seconds=30, ignored=(ClientError,))
        self.assertEqual(body, BODY)

    def test_key_is_found_by_name_alias_and_arn(self) -> None:
        for key_id in ["invoices", "alias/invoices", "arn:aws:kms:us-east-1:123456789012:key/invoices"]:
            self.put(key_id, key_id, SSEKMSEncryptionContext="eyJhIjoiYiJ9")
            self.assertEqual(self.get(key_id), BODY)

    def test_unknown_key_is_rejected(self) -> None:
        self.assert_fails(lambda: self.put("unknown", "typo"), 400, "KMS.NotFoundException")
        self.assert_fails(lambda: self.get("unknown"), 404, "NoSuchKey")

    def test_sealed_vault_gives_503(self) -> None:
        self.assert_outage_loses_nothing(
            lambda: self.vault.shell("vault operator seal"),
            lambda: self.vault.shell(f"vault operator unseal {self.vault.unseal_key}"),
        )

    def test_hanging_vault_gives_503(self) -> None:
        send = self.vault.process.send_signal
        self.assert_outage_loses_nothing(lambda: send(signal.SIGSTOP), lambda: send(signal.SIGCONT))

    def test_revoked_token_gives_503_until_its_file_is_replaced(self) -> None:
        token = (self.vault.directory / "vault.token").read_text().strip()
        self.assert_outage_loses_nothing(
            lambda: self.vault.shell(f"vault token revoke {token}"),
            lambda: self.vault.shell("vault token create -policy=cairn -field=token > vault.token"),
        )
        logs = "".join(log.read_text() for log in (self.cluster.directory / "logs").iterdir())
        self.assertIn("permission denied", logs)
        self.assertNotIn(token, logs)

    def use_token(self, options: str) -> None:
        self.vault.shell(f"vault token create -policy=cairn {options} -field=token > next; mv next vault.token")

    def is_token(self, state: str) -> bool:
        return f"vault-token-{state}" in self.cluster.finding_kinds()

    def test_renewable_token_outlives_its_period(self) -> None:
        self.addCleanup(self.use_token, "")
        self.use_token("-period=8s")
        end = time.monotonic() + 12
        wait_until(lambda: self.put("renewed") or time.monotonic() > end, "the period has passed", timeout_seconds=30)
        self.assertEqual(self.get("renewed"), BODY)

    def test_token_that_cannot_be_renewed_is_reported_until_it_is_replaced(self) -> None:
        self.addCleanup(self.use_token, "")
        self.use_token("-ttl=40s -renewable=false")
        wait_until(lambda: self.is_token("expiring"), "the end is announced", timeout_seconds=60)
        wait_until(lambda: self.is_token("rejected"), "the end is a problem", timeout_seconds=30)
        self.use_token("")
        wait_until(lambda: not self.is_token("rejected"), "the new token is noticed")

    def test_objects_and_open_uploads_need_no_old_version_after_a_reseal(self) -> None:
        self.vault.shell("vault write -f transit/keys/rotated")
        self.put("rotated", "rotated", SSEKMSEncryptionContext="eyJhIjoiYiJ9")
        upload = {"Bucket": BUCKET, "Key": "upload"}
        created = self.writer.create_multipart_upload(**upload, ServerSideEncryption="aws:kms", SSEKMSKeyId="rotated")
        upload["UploadId"] = created["UploadId"]
        etag = self.writer.upload_part(**upload, PartNumber=1, Body=BODY)["ETag"]
        retire = "vault write transit/keys/rotated/config min_decryption_version="
        self.vault.shell(f"vault write -f transit/keys/rotated/rotate; {retire}2")
        self.assert_fails(lambda: self.get("rotated"), 400, "KMS.DisabledException")

        self.vault.shell(f"{retire}1")
        self.cluster.call(self.cluster.admin_command("key", "reseal", "rotated"))
        self.vault.shell(f"{retire}2")

        self.writer.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
        self.assertEqual([self.get("rotated"), self.get("upload")], [BODY, BODY])

    def test_other_key_of_the_same_name_gives_no_bytes(self) -> None:
        path = "transit/keys/replaced"
        self.vault.shell(f"vault write -f {path}; vault write {path}/config deletion_allowed=true")
        self.put("replaced", "replaced")
        self.vault.shell(f"vault delete {path}")
        self.assert_fails(lambda: self.get("replaced"), 400, "KMS.NotFoundException")
        self.vault.shell(f"vault write -f {path}")
        self.assert_fails(lambda: self.get("replaced"), 500, "InternalError")

    def test_vault_that_has_not_seen_a_rotation_gives_503(self) -> None:
        path, save = "transit/keys/lagging", "vault read -field=backup transit/backup/lagging >"
        self.vault.shell(f"vault write {path} exportable=true allow_plaintext_backup=true; {save} old")
        self.vault.shell(f"vault write -f {path}/rotate; {save} new")
        self.put("lagging", "lagging")
        self.vault.shell("vault write transit/restore/lagging force=true backup=@old")
        self.assert_fails(lambda: self.get("lagging"), 503, "ServiceUnavailable")
        self.vault.shell("vault write transit/restore/lagging force=true backup=@new")
        self.assertEqual(wait_until(lambda: self.get("lagging"), "the key is back", ignored=(ClientError,)), BODY)

    def test_bucket_key_saves_calls(self) -> None:
        def calls(is_enabled: bool) -> float:
            before = self.cluster.metric(self.cluster.running("gateway"), "cairn_vault_calls_total")
            for _ in range(20):
                self.put("counted", BucketKeyEnabled=is_enabled)
                self.assertEqual(self.get("counted"), BODY)
            return self.cluster.metric(self.cluster.running("gateway"), "cairn_vault_calls_total") - before

        self.assertEqual(calls(False), 40)
        # One call per gateway, and more if the caches expire meanwhile.
        self.assertLessEqual(calls(True), 5)
