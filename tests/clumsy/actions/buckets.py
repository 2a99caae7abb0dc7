"""A second bucket that is deleted with its contents, also with a kill in between."""

from dataclasses import replace

from owner import Owner, action
from violation import Violation, expect_refusal

from actions.growth import perhaps_interrupt

BUCKET = "drafts"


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
