"""The names that users choose stay text where the operator reads or types them."""

import json
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

from client import Browser, Keys
from store import Outside, Store, allow, unique
from waiting import wait_until

START = "hostile"
# Clears the screen in two ways, reverses the text, and begins a line.
HOSTILE = f"{START}\x1b[2J\x9b2J\u202e\nforged"
RAW = re.compile("[\x1b\x9b\u202e]|^forged", re.MULTILINE)


def raw_characters(place: str, text: str) -> Iterator[str]:
    assert START in text, f"{place} does not show the name"
    if found := RAW.search(text):
        yield f"{place} has {found[0]!r} from a user's name"


def check_names(home: Path, outside: Outside) -> Iterator[str]:
    with Store(home, outside, CAIRN_AUDIT_FILE=home / "audit") as store:
        yield from check_audit_log(store)
        yield from check_options(store)
        yield from check_proposed_commands(store)
        yield from check_namesake_of_root(store)


def check_audit_log(store: Store) -> Iterator[str]:
    tenant = store.add_account("acme")
    tenant.request("PUT", "files").send()
    tenant.request("GET", f"files/{HOSTILE}").reply()
    tenant.request("GET", "files", {"list-type": HOSTILE}).reply()
    audit = store.home / "audit"
    wait_until(lambda: audit.read_text().count(START) >= 3, "the requests are in the audit log", timeout_seconds=30)
    yield from raw_characters("the audit log", audit.read_text())


def check_options(store: Store) -> Iterator[str]:
    """A new name may look like an option, as on AWS and MinIO. The operator can still name it, after `--`."""
    name = unique("administrator")
    client = store.client(store.add_minio_user(name))
    store.put_policy(name, "rights", allow("*"), allow("admin:*"))
    store.root.call("iam:CreateUser", UserName="renamed")
    browser = Browser(store.console, client.keys)
    secret = {"secretKey": "a-chosen-secret"}
    doors = {
        "IAM": lambda new: client.action("iam:CreateUser", UserName=new),
        "a renaming": lambda new: client.action("iam:UpdateUser", UserName="renamed", NewUserName=new),
        "MinIO's user": lambda new: client.minio("PUT", "add-user", {"accessKey": new}, secret),
        "MinIO's key": lambda new: client.minio("PUT", "add-service-account", None, secret | {"accessKey": new}),
        "the console": lambda new: browser.post("add-person", {}, name=new),
    }
    for door, request in doors.items():
        if request(unique("--help")).reply().status >= 400:
            yield f"{door} refuses a name that begins with a hyphen"
    for door in ("MinIO's key", "MinIO's user", "the console"):
        for new in ("--help", "-help", "--version"):
            if doors[door](new).reply().status < 400:
                yield f"{door} accepts the name {new}, whose deletion would only print the help"
    keys = Keys("--json", secret["secretKey"])
    doors["MinIO's key"](keys.access).send()
    store.client(keys).call("sts:GetCallerIdentity")
    store.admin("access-key", "delete", "--", keys.access)
    if store.client(keys).action("sts:GetCallerIdentity").reply().status < 400:
        yield "a key that looks like an option outlasts its deletion"


def check_proposed_commands(store: Store) -> Iterator[str]:
    """A pasted command acts on a user whose name looks like an option."""
    bucket = unique("proposed")
    store.root.request("PUT", bucket).send()
    created = store.admin("user", "create", "--", "-x")
    (grant,) = re.findall("cairn admin (grant .*) BUCKET", created)
    store.admin(*shlex.split(grant), bucket)
    if bucket not in store.admin("access", "--user=-x"):
        yield f"the proposed command `{grant}` has granted nothing"


def check_namesake_of_root(store: Store) -> Iterator[str]:
    store.client(store.add_user("root")).call("sts:GetCallerIdentity")
    users = [row["name"] for row in json.loads(store.admin("top", "--json"))["users"]]
    if not {"root", "user/root"} <= set(users):
        yield f"`top` has one row for the root user and a user of that name: {users}"
