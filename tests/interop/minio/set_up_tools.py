"""Replays the requests of tools that set up a MinIO, and returns what each tool concludes from the responses.

The tools are the Ansible collections dagoldfish.minio 0.2 and dubzland.minio 1.2, and the Terraform provider
aminueza/minio. None of them is run here.
"""

import json
from pathlib import Path

import decisions
from admin_bodies import READ, answer
from admin_calls import SECRET, connect
from servers import HTTP, PASSWORD, URL, USER, Answers, client, serve

ALL_BUCKETS = "arn:aws:s3:::*"


def grant(actions: str, *resources: str) -> dict:
    names = [f"s3:{action}" for action in actions.split()]
    return {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": names, "Resource": list(resources)}


def whole(bucket: str) -> tuple[str, str]:
    return f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"


# Statements by bucket. The first two have the actions and resources of the provider's `acl`.
BUCKET_POLICIES = {
    "public-read": [grant("ListAllMyBuckets ListBucket", ALL_BUCKETS), grant("GetObject", *whole("public-read"))],
    "public": [grant("GetObject PutObject HeadBucket ListAllMyBuckets ListenBucketNotification", *whole("public"))],
    "all-buckets": [grant("GetObject", ALL_BUCKETS)],
    "other-bucket": [grant("GetObject HeadBucket", *whole("public"))],
    "no-objects": [grant("GetObject HeadBucket", "arn:aws:s3:::no-objects")],
    "unknown-action": [grant("GetObject Fly", *whole("unknown-action"))],
}


def unsigned_status(path: str) -> int:
    # MinIO may close the connection after a denial, without notice.
    return HTTP.request("GET", URL + path, headers={"Connection": "close"}).status


def ansible(binary: Path) -> Answers:
    """The modules read the state, change what differs, and must find no difference in a second run."""
    with serve(binary):
        admin = connect(USER, PASSWORD)
        yield "dagoldfish: groups at first", json.loads(admin.group_list())
        admin.user_add("fresh", SECRET)
        admin.group_add("team", [])
        admin.policy_add("read", policy=json.loads(READ))
        yield "dagoldfish: policy is unchanged", json.loads(admin.policy_info("read")) == json.loads(READ)
        yield "dubzland: policy is unchanged", json.loads(admin.policy_list())["read"] == json.loads(READ)
        yield "dagoldfish: members of a new group", json.loads(admin.group_info("team")).get("members", [])
        for run in ("first", "second"):
            # This module looks for the word in the text of the response.
            yield f"dubzland: user has a policy, {run} run", "policyName" in admin.user_info("fresh")
            yield f"dubzland: listed policy, {run} run", json.loads(admin.user_list())["fresh"].get("policyName")
            entities = json.loads(admin.get_policy_entities(["fresh"], ["team"], []))
            for kind, name in (("user", "fresh"), ("group", "team")):
                bound = [mapping.get("policies", []) for mapping in entities.get(f"{kind}Mappings", [])]
                yield f"dagoldfish: policies of the {kind}, {run} run", bound
                if not bound:
                    admin.attach_policy(["read"], **{kind: name})
        yield "dagoldfish: status of a missing key", answer("GET info-service-account?accessKey=app")[0]
        admin.add_service_account(access_key="app", secret_key=SECRET, name="App", policy=json.loads(READ))
        key = json.loads(admin.get_service_account("app"))
        compared = [key.get(field) for field in ("name", "description", "expiration", "accountStatus")]
        yield "dagoldfish: terms of the key", [*compared, json.loads(key["policy"])]
        yield "dagoldfish: restart", admin.service_restart()


def terraform(binary: Path) -> Answers:
    with serve(binary):
        yield from terraform_keys()
        for bucket, statements in BUCKET_POLICIES.items():
            client().make_bucket(bucket)
            decisions.send(decisions.ROOT, f"PUT /{bucket}/file", "data")
            # A text from a template often begins with a line break.
            text = "\n" + json.dumps({"Version": "2012-10-17", "Statement": statements})
            status = decisions.send(decisions.ROOT, f"PUT /{bucket}?policy", text).status
            stored = json.loads(client().get_bucket_policy(bucket))["Statement"] if status < 300 else []
            actions = [sorted(statement["Action"]) for statement in stored]
            yield f"policy of {bucket}", [status, actions, unsigned_status(f"/{bucket}/file")]
        yield "unsigned list of buckets", unsigned_status("/")


def terraform_keys() -> Answers:
    """The provider sends one edit for each changed attribute, and compares the whole text of an error."""
    client().make_bucket("one")
    answer(f'PUT add-user?accessKey=owner sealed {{"secretKey": "{SECRET}", "status": "enabled"}}')
    answer("PUT set-user-or-group-policy?policyName=readwrite&userOrGroup=owner&isGroup=false")
    keys = f'"targetUser": "owner", "accessKey": "app", "secretKey": "{SECRET}"'
    refresh = "GET info-service-account?accessKey=app"
    for step, request in (
        ("create a key", f'PUT add-service-account sealed {{{keys}, "policy": $READ}}'),
        ("remove its policy", "POST update-service-account?accessKey=app sealed {}"),
        ("delete it elsewhere", "DELETE delete-service-account?accessKey=app"),
        ("create it again", f"PUT add-service-account sealed {{{keys}}}"),
        ("delete its user elsewhere", "DELETE remove-user?accessKey=owner"),
    ):
        yield step, [answer(request)[0], answer(refresh), decisions.send(("app", SECRET), "GET /one").status]
