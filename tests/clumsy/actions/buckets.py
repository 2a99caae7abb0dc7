"""Further buckets: one is deleted with its contents, one is shared for a while, and one comes from a file."""

import http.client
import json
from dataclasses import replace

from owner import Owner, action
from violation import Violation, expect_refusal

from actions.growth import perhaps_interrupt

BUCKET = "drafts"
SHARED_BUCKET = "handouts"
PROVISIONED_BUCKET = "reports"


@action(2, when=lambda owner: not owner.mistakes and owner.status().is_healthy)
def delete_a_bucket(owner: Owner) -> None:
    """The model shows that the other bucket loses nothing."""
    owner.must("bucket", "create", BUCKET, "--versioning")
    client = replace(owner.client(), bucket=BUCKET)
    writes = [client.request("PUT", f"draft-{number % 5}", b"draft") for number in range(12)]
    if any(write.is_success for write in writes):
        fault = "a bucket with objects is deleted without its confirmation"
        for careless, reason in (([], "is not empty"), (["--confirm", owner.client().bucket], "must repeat the name")):
            expect_refusal(owner.machine.admin("bucket", "delete", BUCKET, *careless), reason, "command", fault)
    command = ("bucket", "delete", BUCKET, "--confirm", BUCKET)
    if perhaps_interrupt(owner, *command):
        owner.recover()
        # This fails if the first attempt has finished.
        owner.machine.admin(*command)
    else:
        owner.must(*command)
    response = replace(owner.client(), bucket=BUCKET).request("HEAD")
    if response.status != 404:
        raise Violation("command", f"the deleted bucket responds with {response}")


def can_anybody_read(owner: Owner, key: str) -> bool:
    connection = http.client.HTTPConnection(owner.client().address, timeout=30)
    try:
        connection.request("GET", f"/{SHARED_BUCKET}/{key}")
        return connection.getresponse().status == 200
    finally:
        connection.close()


@action(1, when=lambda owner: not owner.mistakes and owner.status().is_healthy)
def share_a_folder_for_a_while(owner: Owner) -> None:
    """Types the folder without its slash, beside another whose name begins alike."""
    owner.must("bucket", "create", SHARED_BUCKET)
    client = replace(owner.client(), bucket=SHARED_BUCKET)
    keys = ("talk/slides", "talk-notes/draft")
    if all(client.request("PUT", key, b"text").is_success for key in keys):
        owner.must("bucket", "public", f"{SHARED_BUCKET}/talk", "--lift-block")
        if (readable := [key for key in keys if can_anybody_read(owner, key)]) != ["talk/slides"]:
            raise Violation("command", f"the folder talk was made public, and anybody can read {readable}")
        result = owner.machine.admin("bucket", "expire", f"{SHARED_BUCKET}/talk", "--days", "7", "--json")
        rule = json.loads(result.stdout or "{}")
        if (rule.get("folder"), rule.get("due_objects")) != ("talk/", 0):
            raise Violation("command", f"a rule for the new objects in talk/ gives {result.stdout}{result.stderr}")
        owner.must("bucket", "private", SHARED_BUCKET)
        if any(can_anybody_read(owner, key) for key in keys):
            raise Violation("command", "anybody can read a bucket that was made private")
    owner.must("bucket", "delete", SHARED_BUCKET, "--confirm", SHARED_BUCKET)


@action(1, when=lambda owner: not owner.mistakes and owner.status().is_healthy)
def turn_off_versioning_in_a_provisioning_file(owner: Owner) -> None:
    """The server starts with the file, and leaves the change to the command."""
    owner.must("bucket", "create", PROVISIONED_BUCKET, "--versioning")
    if replace(owner.client(), bucket=PROVISIONED_BUCKET).request("PUT", "report", b"text").is_success:
        file = owner.new_place("store").with_suffix(".yaml")
        owner.shell.run(f"echo 'buckets: [{{name: {PROVISIONED_BUCKET}, versioning: false}}]' > {file}")
        owner.machine.stop()
        if refusal := owner.machine.start_or_get_refusal("--provision", str(file)):
            raise Violation("start", f"a change that needs consent stops the start:\n{refusal}")
        kinds = {"provisioning-incomplete"}
        owner.expect(lambda status: status.reports(kinds), "undiagnosed", "nothing reports the change that is left out")
        fault = "versioning is suspended without consent"
        expect_refusal(owner.machine.admin("provision", file), "--yes", "command", fault)
        owner.must("provision", file, "--yes")
        owner.expect(lambda status: not status.reports(kinds), "false-alarm", "the warning outlasts the consent")
    owner.must("bucket", "delete", PROVISIONED_BUCKET, "--confirm", PROVISIONED_BUCKET)
