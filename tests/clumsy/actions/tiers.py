"""A cold tier that fails, is removed or loses an object, and an archived object that is deleted by mistake."""

import contextlib
import json
import time
from collections.abc import Iterator

from archives import read_back, request_restore
from claims import find_unannounced
from client import BUCKET
from key_model import ARCHIVE_PREFIX, Write, read
from owner import Owner, action
from play import NOTICE_SECONDS, RECOVERY_SECONDS
from violation import Violation, expect_refusal

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
LOCK = b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>%s</ObjectLockConfiguration>"
RETENTION = b"<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
EXPIRY = (
    b"<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter></Filter><NoncurrentVersionExpiration>"
    b"<NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"
)


def has_working_tier(owner: Owner) -> bool:
    return bool(owner.tier) and not owner.mistakes and owner.status().is_healthy


@contextlib.contextmanager
def new_object(owner: Owner) -> Iterator[tuple[str, bytes]]:
    """Stores an object for the tier, and deletes it after the block. So older copies of the store never lack one."""
    key, content = f"{ARCHIVE_PREFIX}new-{next(owner.numbers)}", owner.random.randbytes(40_000)
    owner.put(key, content, "GLACIER")
    yield key, content
    owner.put(key, None)


def await_archiving(owner: Owner, key: str) -> None:
    fault = f"{key} is not archived"
    owner.expect(lambda _: read(owner.client(), key).status == 403, "archived", fault, RECOVERY_SECONDS)


def expect_content(owner: Owner, key: str, content: bytes) -> None:
    owner.shell.record(f"aws s3api restore-object --bucket {BUCKET} --key {key} --restore-request Days=1")
    if (response := read_back(owner.client(), key)).content != content:
        raise Violation("archived", f"{key} does not come back: {response}\nstatus: {owner.status()}")


def back_up(owner: Owner) -> int | None:
    """Returns the number of a new point, or None if there is none."""
    if not owner.backup:
        return None
    result = owner.machine.admin("backup", "now", "--wait", "--json")
    return None if result.returncode else json.loads(result.stdout)["restorable_ms"]


@action(4, when=has_working_tier)
def stop_the_tier(owner: Owner) -> None:
    owner.tier.kill()
    with new_object(owner) as (key, content):
        with owner.stopped(0.3):
            pass
        owner.expect(lambda status: status.reports({"tier-failing"}), "unnoticed", "the cold tier is dead")
        fault = "no alert reports the dead tier"
        owner.expect(lambda _: not find_unannounced(owner, {"tier-failing"}), "announced", fault, 2 * NOTICE_SECONDS)
        if owner.machine.admin("fsck").returncode != 2:
            raise Violation("unnoticed", "`cairn admin fsck` passes without the cold tier")
        if owner.status().reports({"unreadable-versions"}):
            raise Violation("false-alarm", "the objects in a tier that is away count as lost")
        owner.expect_report(lambda report: report.reports({"tier-failing"}), "the tier")
        owner.tier.start()
        await_archiving(owner, key)
        expect_content(owner, key, content)


@action(2, when=has_working_tier)
def start_without_the_tier_and_remove_it(owner: Owner) -> None:
    with new_object(owner) as (key, content):
        await_archiving(owner, key)
        places = owner.machine.configuration.places
        pins = {name: value for name, value in places.items() if name.startswith("CAIRN_TIERS_")}
        owner.machine.stop()
        for name in pins:
            del places[name], owner.machine.server.variables[name]
        owner.start()
        owner.expect(lambda status: status.reports({"tier-missing"}), "unnoticed", "the cold tier is not used")
        owner.must("storage-class", "unset", "GLACIER")
        # With a yes, a restored or copied store may leave the tier to its original.
        for change in (("unset", "tiers.cold", "--yes"), ("set", f"tiers.cold.url=s3://{BUCKET}/empty")):
            result = owner.machine.admin("config", *change, "--force")
            expect_refusal(result, "tier cold", "archived", f"`config {change[0]}` cuts off the objects in the tier")
        owner.machine.stop()
        places.update(pins)
        owner.start()
        owner.must("storage-class", "set", "GLACIER", "--tier", "cold", "--yes")
        expect_content(owner, key, content)


@action(2, when=has_working_tier)
def mistype_the_url_of_the_tier(owner: Owner) -> None:
    places = owner.machine.configuration.places
    url = places["CAIRN_TIERS_COLD_URL"]
    owner.provoked.add("place-missing")
    with new_object(owner) as (key, content):
        await_archiving(owner, key)
        owner.machine.stop()
        places["CAIRN_TIERS_COLD_URL"] = f"s3://{BUCKET}/mistyped"
        owner.start()
        fault = "the status does not name the former url of the tier"
        owner.expect(lambda status: any(url in one["message"] for one in status.findings), "unnoticed", fault)
        owner.machine.stop()
        places["CAIRN_TIERS_COLD_URL"] = url
        owner.start()
        expect_content(owner, key, content)


# With a backup, a deletion from the tier waits for the points.
@action(2, when=lambda owner: not owner.backup and has_working_tier(owner))
def lock_the_bucket_of_the_tier(owner: Owner) -> None:
    def configure(setting: str, content: bytes) -> None:
        assert owner.tier.client.request("PUT", content=content, subresource=setting).is_success

    owner.shell.comment("the tier's operator turns on Object Lock, and has no lifecycle rule")
    owner.tier.client.request("DELETE", subresource="lifecycle")
    configure("versioning", VERSIONING)
    configure("object-lock", LOCK % RETENTION)
    # A running server remembers the rules of the bucket for a while.
    with owner.stopped():
        pass
    with new_object(owner) as (key, _):
        await_archiving(owner, key)
    fault = "a lock keeps the space of a deleted object"
    owner.expect(lambda status: status.reports({"tier-keeps-space"}), "unnoticed", fault, RECOVERY_SECONDS)
    owner.shell.comment("the tier's operator ends the default retention, and adds a rule for noncurrent versions")
    configure("object-lock", LOCK % b"")
    configure("lifecycle", EXPIRY)


@action(6, ["backup"], when=has_working_tier)
def lose_an_object_in_the_tier(owner: Owner) -> None:
    before = set(owner.tier_objects())
    owner.must("storage-class", "unset", "GLACIER")
    with new_object(owner) as (key, content):
        point = back_up(owner)
        owner.must("storage-class", "set", "GLACIER", "--tier", "cold", "--yes")
        await_archiving(owner, key)
        (copy,) = (name for name in set(owner.tier_objects()) - before if "/mark-" not in name)
        stored = owner.tier.client.request("GET", copy).content
        spoil_and_notice(owner, key, copy, stored)
        owner.expect_report(lambda report: report.reports({"unreadable-versions"}), "the lost object")
        remedy = owner.random.choice(("put back", "give up", "restore" if point else "put back"))
        if remedy == "give up":
            owner.must("fsck", "--give-up", f"{BUCKET}/{key}", "--yes")
        elif remedy == "restore":
            owner.must("backup", "restore", f"{BUCKET}/{key}", "--point", point, "--overwrite")
            expect_content(owner, key, content)
        else:
            owner.shell.comment(f"the tier's operator puts {copy} back")
            assert owner.tier.client.request("PUT", copy, stored).is_success
            owner.machine.admin("fsck")
            expect_content(owner, key, content)
        fault = f"the loss of {key} is still reported after '{remedy}'"
        owner.expect(lambda status: not status.reports({"unreadable-versions"}), "recovery", fault)


def spoil_and_notice(owner: Owner, key: str, copy: str, stored: bytes) -> None:
    """Only a client's restore downloads a copy, and so finds other bytes of the same length."""
    damage = owner.random.choice(("deletes", "truncates", "overwrites"))
    owner.shell.comment(f"somebody {damage} {copy} in the tier")
    content = {"deletes": b"", "truncates": stored[:-1], "overwrites": stored[::-1]}[damage]
    assert owner.tier.client.request("PUT" if content else "DELETE", copy, content).is_success
    command = owner.random.choice((("fsck",), ("scrub", "start", "--wait"), None))
    if damage == "overwrites" or not command:
        request_restore(owner.client(), key)
    elif owner.machine.admin(*command).returncode != 2:
        raise Violation("unnoticed", f"`cairn admin {command[0]}` passes although the tier has lost {key}")
    owner.expect(lambda status: status.reports({"unreadable-versions"}), "unnoticed", f"the tier has lost {key}")
    affected = json.loads(owner.machine.admin("fsck", "--json").stdout)["affected"]
    if [row["key"] for row in affected if row.get("tier")] != [key]:
        raise Violation("unnoticed", f"the tier has lost {key}, but `cairn admin fsck` lists {affected}")


@action(4, ["backup"], when=lambda owner: owner.backup and has_working_tier(owner))
def delete_an_object_in_the_tier(owner: Owner) -> None:
    with new_object(owner) as (key, content):
        await_archiving(owner, key)
        if not (point := back_up(owner)):
            return
        owner.put(key, None)
        # Each start begins with a round of deletions in the tier.
        with owner.stopped():
            pass
        owner.recover()
        owner.must("backup", "restore", f"{BUCKET}/{key}", "--point", point)
        owner.model.last_write_time = time.time()
        owner.model.writes[key].append(Write(content, owner.model.last_write_time))
        expect_content(owner, key, content)
