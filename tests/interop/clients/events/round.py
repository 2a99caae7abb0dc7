"""Workloads that set up notifications and replication as docs/use/events.md and docs/use/replication.md describe.

The arguments are the client and the folder of its installation. The server's remote `west` is the server itself.
"""

import json
import os
import queue
import re
import shutil
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import unquote_plus, urlsplit

import boto3
from manual import blocks, example, export_variables, shell, use_terraform
from waiting import wait_until

HOOK_URL = os.environ["CAIRN_EVENTS_TARGETS_HOOK_URL"]
PHOTO = {"Bucket": "photos", "Key": "my cat.jpg"}
# Shell function that directs the manual's `cairn admin` to the server under test.
ADMIN = """
export CAIRN_ROOT_ACCESS_KEY=$ACCESS_KEY CAIRN_ROOT_SECRET_KEY=$SECRET_KEY
cairn() { "$CAIRN_BIN" "$@" --console-address "${CONSOLE#http://}"; }
"""
messages: queue.Queue[dict] = queue.Queue()


class Webhook(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        messages.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()


def expect(name: str) -> dict:
    """Checks that the next message is this event for the photo."""
    message = messages.get(timeout=60)
    [record] = message["Records"]
    assert (record["eventName"], unquote_plus(record["s3"]["object"]["key"])) == (name, PHOTO["Key"]), message
    return message


def shape(value):
    """Replaces the values in a JSON document with their types."""
    if isinstance(value, dict):
        return {name: shape(member) for name, member in value.items()}
    return [shape(member) for member in value] if isinstance(value, list) else type(value)


def check_documented_rule() -> None:
    assert messages.get_nowait()["Event"] == "s3:TestEvent"
    s3.put_object(Bucket="photos", Key="unselected.txt")
    s3.put_object(**PHOTO)
    s3.delete_object(**PHOTO)
    assert shape(expect("ObjectCreated:Put")) == shape(json.loads(blocks("events.md", "json")[0]))
    expect("ObjectRemoved:Delete")


def check_no_rules() -> None:
    assert list(s3.get_bucket_notification_configuration(Bucket="photos")) == ["ResponseMetadata"]


def replicate_as_documented() -> None:
    for bucket in ("demo", "copy"):
        s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object(Bucket="demo", Key="existing")
    setup = example("replication.md", "west/demo")
    shell(ADMIN + setup.replace("west/demo", "west/copy"))
    check_replica("existing")


def check_replica(key: str) -> None:
    def head(bucket: str) -> tuple:
        found = s3.head_object(Bucket=bucket, Key=key)
        return found.get("ReplicationStatus"), found["VersionId"]

    wait_until(lambda: head("demo")[0] == "COMPLETED", f"{key} is replicated", timeout_seconds=60)
    assert head("copy") == ("REPLICA", head("demo")[1])


def boto3_round() -> None:
    shell(example("events.md", "put-bucket-notification-configuration"))
    check_documented_rule()
    for_topic, count = re.subn(r"https://\S+", HOOK_URL, example("events.md", "create-topic"))
    assert count == 1
    shell(for_topic)
    [topic] = boto3.client("sns").list_topics()["Topics"]
    rule = {"TopicArn": topic["TopicArn"], "Events": ["s3:ObjectCreated:*"]}
    s3.put_bucket_notification_configuration(Bucket="photos", NotificationConfiguration={"TopicConfigurations": [rule]})
    assert messages.get_nowait()["Event"] == "s3:TestEvent"
    s3.put_object(**PHOTO)
    assert list(expect("ObjectCreated:Put")) == ["Records"]

    replicate_as_documented()
    shell(ADMIN + example("replication.md", "compare demo --content"))


def mc_round(installation: Path) -> None:
    login = "//{ACCESS_KEY}:{SECRET_KEY}@".format_map(os.environ)
    os.environ.update(
        PATH=f"{installation / 'bin'}:{os.environ['PATH']}",
        MC_HOST_cairn=os.environ["ENDPOINT"].replace("//", login),
        MC_UPDATE="off",
    )
    add = "mc event add cairn/photos arn:cairn:sqs::hook:webhook --event put,delete --suffix .jpg"
    shell(add)
    shell(f"{add} --ignore-existing")
    check_documented_rule()
    shell("""mc event ls cairn/photos --json | grep '"suffix":".jpg"'""")
    shell(add.replace(" add ", " rm "))
    check_no_rules()

    shell("mc event add cairn/photos arn:minio:sqs::HOOK:webhook")
    s3.put_object(**PHOTO)
    s3.get_object(**PHOTO)
    expect("s3:ObjectCreated:Put")
    expect("s3:ObjectAccessed:Get")
    shell("mc event add cairn/photos arn:minio:sqs::HOOK:webhook --event ilm,replica")
    shell("mc event rm cairn/photos --force")
    check_no_rules()

    replicate_as_documented()
    shell("mc replicate export cairn/demo > rules.json")
    s3.delete_bucket_replication(Bucket="demo")
    shell("mc replicate import cairn/demo < rules.json")
    s3.put_object(Bucket="demo", Key="new")
    check_replica("new")


def terraform_round(installation: Path) -> None:
    use_terraform(installation)
    replicate_as_documented()
    s3.delete_bucket_replication(Bucket="demo")
    for name in ("notification.tf", "replication.tf"):
        shutil.copy(Path(__file__).with_name(name), ".")
    shell("terraform init; terraform apply; terraform plan -detailed-exitcode")
    check_documented_rule()
    s3.put_object(Bucket="demo", Key="new")
    check_replica("new")
    shell("terraform destroy -auto-approve")
    check_no_rules()


export_variables()
s3 = boto3.client("s3")
s3.create_bucket(Bucket="photos")
webhook = ThreadingHTTPServer(("127.0.0.1", urlsplit(HOOK_URL).port), Webhook)
threading.Thread(target=webhook.serve_forever, daemon=True).start()
{"boto3": boto3_round, "mc": mc_round, "terraform": terraform_round}[sys.argv[1]](*map(Path, sys.argv[2:]))
