"""Cases for MinIO's own APIs: the admin client of the SDK for Python, and the stream of events."""

import json
import subprocess
from collections.abc import Callable
from io import BytesIO
from pathlib import Path

from commands import VOLATILE
from minio import MinioAdmin
from minio.credentials import StaticProvider
from minio.error import MinioAdminException
from servers import ADDRESS, HTTP, PASSWORD, PROGRAMS, USER, Answers, client, serve
from waiting import wait_until

SECRET = "chosen-secret"


def policy(action: str, resources: int = 1) -> dict:
    statement = {"Effect": "Allow", "Action": [action]}
    if action.startswith("s3:"):
        statement["Resource"] = [f"arn:aws:s3:::one/{number:040}" for number in range(resources)]
    return {"Version": "2012-10-17", "Statement": [statement]}


# Each call is made by a user who has only the action at the start of its name.
CALLS: dict[str, Callable[[MinioAdmin], str]] = {
    "CreateUser": lambda admin: admin.user_add("alice", SECRET),
    "DisableUser": lambda admin: admin.user_disable("alice"),
    "EnableUser, disable": lambda admin: admin.user_disable("alice"),
    "ListUsers": lambda admin: admin.user_list(),
    "EnableUser": lambda admin: admin.user_enable("alice"),
    "CreatePolicy": lambda admin: admin.policy_add("read", policy=policy("s3:GetObject")),
    "CreatePolicy, long": lambda admin: admin.policy_add("long", policy=policy("s3:GetObject", 300)),
    "GetPolicy": lambda admin: admin.policy_info("read"),
    "ListUserPolicies": lambda admin: json.dumps(sorted(json.loads(admin.policy_list()))),
    "AttachUserOrGroupPolicy": lambda admin: admin.policy_set("read,readonly", user="alice"),
    "UpdatePolicyAssociation": lambda admin: admin.attach_policy(["writeonly"], user="alice"),
    "UpdatePolicyAssociation, again": lambda admin: admin.attach_policy(["writeonly"], user="alice"),
    "UpdatePolicyAssociation, detach": lambda admin: admin.detach_policy(["read"], user="alice"),
    "AttachUserOrGroupPolicy, attach": lambda admin: admin.attach_policy(["read"], user="alice"),
    "AttachUserOrGroupPolicy, replace": lambda admin: admin.policy_set("readwrite", user="alice"),
    "AddUserToGroup": lambda admin: admin.group_add("team", ["alice"]),
    "AttachUserOrGroupPolicy, group": lambda admin: admin.policy_set("read", group="team"),
    "GetUser": lambda admin: admin.user_info("alice"),
    "GetGroup": lambda admin: admin.group_info("team"),
    "ListGroups": lambda admin: admin.group_list(),
    "ListUserPolicies, entities": lambda admin: admin.get_policy_entities(["alice"], ["team"], ["read"]),
    "DisableGroup": lambda admin: admin.group_disable("team"),
    "EnableGroup": lambda admin: admin.group_disable("team"),
    "RemoveUserFromGroup": lambda admin: admin.group_remove("team", ["alice"]),
    "AddUserToGroup, remove": lambda admin: admin.group_remove("team", ["alice"]),
    "ListServiceAccounts": lambda admin: admin.list_service_account(USER),
    "UpdateServiceAccount": lambda admin: admin.update_service_account(access_key="own", name="Own"),
    "RemoveServiceAccount": lambda admin: admin.delete_service_account("tool"),
    "SetBucketQuota": lambda admin: admin.bucket_quota_set("one", 4096),
    "GetBucketQuota": lambda admin: str(json.loads(admin.bucket_quota_get("one"))["quota"]),
    "ServerInfo": lambda admin: str(json.loads(admin.info())["backend"]["onlineDisks"]),
    "DeleteUser": lambda admin: admin.user_remove("alice"),
}


def connect(user: str, password: str) -> MinioAdmin:
    return MinioAdmin(endpoint=ADDRESS, credentials=StaticProvider(user, password), secure=False, http_client=HTTP)


def essentials(fields: dict) -> dict:
    return {name: value for name, value in fields.items() if value and not VOLATILE.search(name)}


def python(binary: Path) -> Answers:
    with serve(binary):
        root, admin = connect(USER, PASSWORD), connect("admin", SECRET)
        client().make_bucket("one")
        root.user_add("admin", SECRET)
        root.policy_set("readonly", user="admin")
        root.add_service_account(access_key="tool", secret_key=SECRET)
        admin.add_service_account(access_key="own", secret_key=SECRET)
        for name, call in CALLS.items():
            root.policy_add("single", policy=policy(f"admin:{name.split(',')[0]}"))
            root.policy_set("single", user="admin")
            try:
                yield name, json.loads(call(admin) or "null", object_hook=essentials)
            except MinioAdminException as error:
                yield name, [error._code, json.loads(error._body)["Code"]]
        root.policy_set("long", user="admin")
        inherited = json.loads(json.loads(root.get_service_account("own"))["policy"])
        yield "response of several fragments", len(inherited["Statement"][0]["Resource"])
        padded = root.detach_policy(["long", *(f"{number:0400}" for number in range(90))], user="admin")
        yield "request of several fragments", json.loads(padded)["policiesDetached"]


def watch(binary: Path) -> Answers:
    environment = {"HOME": str(Path.cwd()), "MC_HOST_local": f"http://{USER}:{PASSWORD}@{ADDRESS}"}
    command = [PROGRAMS / "mc", "--json", "watch", "--prefix", "in", "--suffix", ".txt", "local/one"]
    output, s3 = Path("events"), client()

    def is_reported(key: str) -> bool:
        s3.put_object("one", key, BytesIO(b"data"), 4)
        return key in output.read_text()

    with serve(binary), output.open("w") as file:
        s3.make_bucket("one")
        with subprocess.Popen(command, env=environment, stdout=file) as process:
            try:
                wait_until(lambda: is_reported("in/probe.txt"), "mc watches", process=process)
                for key in ("in/é +.txt", "in a+b.txt", "in/other.jpg", "out/other.txt"):
                    s3.put_object("one", key, BytesIO(b"data"), 4)
                    s3.remove_object("one", key)
                wait_until(lambda: is_reported("in/last-probe.txt"), "mc has all events", process=process)
            finally:
                process.kill()
    events = [json.loads(line)["events"] for line in output.read_text().splitlines() if "probe" not in line]
    yield "mc watch", [essentials(event) for event in events]
