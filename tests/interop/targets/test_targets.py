"""Notifications from a real Cairn to the real server of each type of target: `make targets-test`."""

import json
import signal
import tempfile
import unittest
import urllib.parse
import uuid
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import receivers
from botocore.exceptions import ClientError
from harness import PASSWORD, WRONG_PASSWORD, Cairn, Receiver
from waiting import wait_until

KEYS = ["a", "ab", "abc", "folder/with space+plus", "grüße/😀", "quote\"'\\u0000", "long" * 250]


class Scenarios:
    """Tests that every type must pass. The size of an object is the number of its change."""

    receiver_type: type[Receiver]

    @classmethod
    def setUpClass(cls) -> None:
        scratch = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="targets-")))
        cls.receiver = receiver = cls.enterClassContext(cls.receiver_type(scratch))
        changes = {"main": {}} | receiver.variants()
        changes |= {name: change for name, (change, _) in receiver.mistakes().items()}
        targets = {name: receiver.settings() | receiver.tls | change for name, change in changes.items()}
        cls.cairn = cls.enterClassContext(Cairn(scratch, targets))

    def tearDown(self) -> None:
        self.assertNotRegex(self.cairn.log(), f"{PASSWORD}|{WRONG_PASSWORD}|panicked|ERROR")

    def subscribe(self, target: str) -> str:
        """Returns a new bucket that notifies the target."""
        bucket = str(uuid.uuid4())
        self.cairn.s3.create_bucket(Bucket=bucket)
        arn = f"arn:cairn:sqs::{target}:{self.receiver.settings()['type']}"
        rules = {"QueueConfigurations": [{"QueueArn": arn, "Events": ["s3:ObjectCreated:*"]}]}
        self.cairn.s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration=rules)
        return bucket

    def assert_refused(self, target: str, reason: str) -> None:
        with self.assertRaises(ClientError) as raised:
            self.subscribe(target)
        error = raised.exception.response["Error"]
        self.assertEqual(error["Code"], "InvalidArgument")
        self.assertRegex(error["ArgumentValue1"], reason)
        self.assertNotRegex(str(error), f"{PASSWORD}|{WRONG_PASSWORD}")

    def write(self, bucket: str, sizes: range) -> None:
        def overwrite(key: str) -> None:
            for size in sizes:
                self.cairn.s3.put_object(Bucket=bucket, Key=key, Body=bytes(size))

        with ThreadPoolExecutor(len(KEYS)) as pool:
            list(pool.map(overwrite, KEYS))

    def documents(self) -> list[dict]:
        return [json.loads(message) for message in self.receiver.messages()]

    def assert_arrived(self, bucket: str, count: int, *, may_repeat: bool = False) -> None:
        def sizes_if_complete() -> dict[str, list[int]] | None:
            sizes = defaultdict(list)
            for event in (record["s3"] for document in self.documents() for record in document.get("Records", [])):
                if event["bucket"]["name"] == bucket:
                    sizes[urllib.parse.unquote_plus(event["object"]["key"])].append(event["object"]["size"])
            return sizes if all(count - 1 in sizes[key] for key in KEYS) else None

        arrived = wait_until(sizes_if_complete, "the last events arrive", timeout_seconds=120, interval_seconds=0.3)
        for sizes in arrived.values():
            self.assertEqual(list(dict.fromkeys(sizes)) if may_repeat else sizes, list(range(count)))

    def test_events_follow_the_test_message_once_and_in_order(self) -> None:
        for target in ["main", *self.receiver.variants()]:
            with self.subTest(target):
                bucket = self.subscribe(target)
                tests = [document["Event"] for document in self.documents() if document.get("Bucket") == bucket]
                self.assertEqual(tests, ["s3:TestEvent"])
                self.write(bucket, range(15))
                self.assert_arrived(bucket, 15)

    def test_audit_record_arrives(self) -> None:
        audited = Cairn(Path(self.enterContext(tempfile.TemporaryDirectory())), self.cairn.targets)
        audited.variables["CAIRN_AUDIT_TARGET"] = "main"
        with audited:
            request_id = audited.s3.list_buckets()["ResponseMetadata"]["RequestId"]
            wait_until(lambda: request_id in str(self.documents()), "the record arrives", timeout_seconds=60)

    def test_mistakes_are_reported_with_their_reason(self) -> None:
        for target, (_, reason) in self.receiver.mistakes().items():
            with self.subTest(target):
                self.assert_refused(target, reason)

    def test_killed_server_loses_no_event(self) -> None:
        bucket = self.subscribe("main")
        self.write(bucket, range(10))
        if not self.receiver.is_durable:
            self.assert_arrived(bucket, 10)
        self.receiver.kill()
        try:
            self.write(bucket, range(10, 30))
        finally:
            self.receiver.start()
        self.assert_arrived(bucket, 30, may_repeat=True)

    def test_server_that_hangs_and_dies_has_acknowledged_nothing(self) -> None:
        bucket = self.subscribe("main")
        self.receiver.signal(signal.SIGSTOP)
        try:
            self.write(bucket, range(10))
            self.assert_refused("main", "no reply|timed out|elapsed")
        finally:
            self.receiver.kill()
            self.receiver.start()
        self.assert_arrived(bucket, 10, may_repeat=True)


class Webhook(Scenarios, unittest.TestCase):
    receiver_type = receivers.Webhook


class Sqs(Scenarios, unittest.TestCase):
    receiver_type = receivers.Sqs


class Kafka(Scenarios, unittest.TestCase):
    receiver_type = receivers.Kafka

    def test_quota_delays_events_without_repeating_them(self) -> None:
        bucket = self.subscribe("main")
        self.receiver.set_quota(10_000)
        self.addCleanup(self.receiver.set_quota, 10**9)
        self.write(bucket, range(40))
        self.assert_arrived(bucket, 40)


class Nats(Scenarios, unittest.TestCase):
    receiver_type = receivers.Nats


class Amqp(Scenarios, unittest.TestCase):
    receiver_type = receivers.Amqp

    def test_alarm_is_reported_and_retries_open_no_connections(self) -> None:
        def counts() -> tuple[int, int]:
            threads = self.receiver.run("ps", "-Lo", "comm", str(self.cairn.process.pid))
            connections = self.receiver.run("rabbitmqctl", "list_connections", "state")
            return threads.count("lapin"), connections.count("blocked")

        bucket = self.subscribe("main")
        self.receiver.run("rabbitmqctl", "set_vm_memory_high_watermark", "absolute", "1")
        try:
            self.write(bucket, range(10))
            for _ in range(5):
                self.assert_refused("main", ".")
            self.assertLessEqual(max(counts()), 4)
            self.assert_refused("main", "low on memory")
        finally:
            self.receiver.run("rabbitmqctl", "set_vm_memory_high_watermark", "0.6")
        self.assert_arrived(bucket, 10, may_repeat=True)


class Mqtt(Scenarios, unittest.TestCase):
    receiver_type = receivers.Mqtt


class Redis(Scenarios, unittest.TestCase):
    receiver_type = receivers.Redis


class Postgresql(Scenarios, unittest.TestCase):
    receiver_type = receivers.Postgresql
