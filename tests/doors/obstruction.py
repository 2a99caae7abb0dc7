"""What a user with the right to keys and tags can do to stand in the way of a revocation."""

import re

from store import allow, iam_arn, policy, unique
from visit import Visit, naming

# Each letter has two bytes.
LONG_POLICY = policy(allow("s3:GetObject", f"arn:aws:s3:::a/{'ü' * 16_000}"))
# Letter of four bytes.
WIDE = "\U00010400"


def obstruct(visit: Visit) -> None:
    """Lets the user remove all tags, and fill the user's record to its last byte."""
    if not visit.own_keys:
        return
    rights = allow("iam:CreateAccessKey iam:TagUser iam:UntagUser", iam_arn("user", visit.name))
    visit.store.put_policy(visit.name, "own", rights)
    client = visit.store.client(visit.own_keys)
    for tag in re.findall("<Key>(.*?)</Key>", visit.root.call("iam:ListUserTags", UserName=visit.name).body.decode()):
        client.action("iam:UntagUser", UserName=visit.name, **{"TagKeys.member.1": tag}).reply()

    with naming("filling the record"):
        assert stores_tags(visit, {"last": ""})
        while stores(visit, "iam:CreateAccessKey", PolicyDocument=LONG_POLICY):
            pass
        for count in 32, 16, 8, 4, 2, 1:
            stores_tags(visit, {unique("tag"): WIDE * 256 for _ in range(count)})
        for length in 128, 64, 32:
            stores_tags(visit, {unique("tag"): WIDE * length})
        value = ""
        for length in 128, 64, 32, 16, 8, 4, 2, 1:
            if stores_tags(visit, {"last": value + "x" * length}):
                value += "x" * length


def stores(visit: Visit, action: str, **parameters: str) -> bool:
    """Makes a call as the user, and returns whether it stays within the limits."""
    reply = visit.store.client(visit.own_keys).action(action, UserName=visit.name, **parameters).reply()
    if reply.status == 409:
        return False
    reply.require()
    return True


def stores_tags(visit: Visit, tags: dict[str, str]) -> bool:
    parameters = {}
    for number, (key, value) in enumerate(tags.items(), 1):
        parameters |= {f"Tags.member.{number}.Key": key, f"Tags.member.{number}.Value": value}
    return stores(visit, "iam:TagUser", **parameters)
