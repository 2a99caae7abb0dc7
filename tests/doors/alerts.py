"""Rule 3 for alerts: the warnings that an account causes are summed up, and do not delay the message about a disk."""

import json
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

from client import Client
from store import Outside, Store, deny, policy, serving, unique
from waiting import WaitFailed, wait_until

# Factor by which the server's timers are faster.
SPEED = 20
# Number of messages after which further ones are ten minutes apart.
BURST_LEN = 6
# The inline policies of one user have room for this many mistakes.
MISTAKES_PER_USER = 8


def add_mistakes(tenant: Client, numbers: range) -> None:
    """Stores policies that each cause the warning `deny-ineffective`."""
    for number in numbers:
        user = f"user-{number // MISTAKES_PER_USER}"
        if number % MISTAKES_PER_USER == 0:
            tenant.call("iam:CreateUser", UserName=user)
        document = policy(deny("s3:DeleteObjects"))
        tenant.call("iam:PutUserPolicy", UserName=user, PolicyName=unique("typo"), PolicyDocument=document)


def add_failing_receiver(tenant: Client, url: str) -> None:
    """Causes the warning `consumer-failing`."""
    name = unique("failing")
    endpoint = {"Attributes.entry.1.key": "push-endpoint", "Attributes.entry.1.value": url}
    topic = tenant.call("sns:CreateTopic", Name=name, **endpoint).element("TopicArn")
    rule = f"<TopicConfiguration><Topic>{topic}</Topic><Event>s3:ObjectCreated:*</Event></TopicConfiguration>"
    document = f"<NotificationConfiguration>{rule}</NotificationConfiguration>".encode()
    tenant.request("PUT", name).send()
    tenant.request("PUT", name, {"notification": ""}, {"x-amz-skip-destination-validation": "true"}, document).send()
    tenant.request("PUT", f"{name}/file").send()


def check_alerts(home: Path, outside: Outside) -> Iterator[str]:
    with serving(Outside()) as chat:
        settings = {"CAIRN_ALERTS_WEBHOOKS_CHAT_URL": chat.url, "CAIRN_TEST_POLLING_DIVISOR": SPEED}
        with Store(home, outside, disks=4, **settings) as store:
            yield from crowd_out(store, lambda: [json.loads(line) for line in chat.events.splitlines()])


def crowd_out(store: Store, messages: Callable[[], list[dict]]) -> Iterator[str]:
    tenant = store.add_account("acme")
    for _ in range(3):
        add_failing_receiver(tenant, f"{store.outside.url}/v1/missing")
    # Each doubling is worth a message.
    count = 0
    while (known := len(messages())) < BURST_LEN:
        added = range(count, max(1, 2 * count))
        add_mistakes(tenant, added)
        count = added.stop
        wait_until(lambda: len(messages()) > known, "the warnings are reported", timeout_seconds=60)
    kinds = Counter(alert["kind"] for alert in messages()[-1]["active"])
    for kind in "deny-ineffective", "consumer-failing":
        if kinds[kind] != 1:
            yield f"{kinds[kind]} alerts of the kind {kind} are open"

    disk = store.home / "disk-2"
    disk.rename(store.home / "away")
    disk.mkdir()
    try:
        wait_until(
            lambda: any("Problem: Disk missing" in message["subject"] for message in messages()),
            "the disk is reported",
            timeout_seconds=8 * 60 / SPEED,
        )
    except WaitFailed:
        yield "the message about a pulled disk waits for its turn after warnings"
