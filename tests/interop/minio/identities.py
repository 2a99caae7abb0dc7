"""Imports the identities of a MinIO into Cairn, and compares the decisions for each of them."""

import collections
import contextlib
import functools
import json
import subprocess
import zipfile
from pathlib import Path

import decisions
import servers
from minio import MinioAdmin
from minio.credentials import StaticProvider
from paths import BINARY
from policies import GROUPS, KEYS, POLICIES, USERS
from servers import ADDRESS, PASSWORD, PROGRAMS, URL, USER, VARIABLES, Answers, serve
from waiting import wait_until

CONSOLE = "127.0.0.1:9201"
# This MinIO obeys policies with NotAction, but fails to export anything while it has one.
UNEXPORTABLE = [name for name, statements in POLICIES.items() if any("NotAction" in one for one in statements)]
# Requests whose decisions may differ, if the report has these words about a holder's policy.
ANNOUNCED = {
    "the list of buckets": {"list buckets"},
    "a missing object": {"get missing"},
    "the list of versions": {"list versions"},
    "lifecycle rules": {"put lifecycle"},
    "uploads and copies with tags": {"copy", "put with tags", "create upload with tags"},
    "a multipart upload with tags": {"create upload with tags"},
    "the action *": {"create bucket", "list other bucket", "get in other bucket", "put in other bucket"},
}


def secret(name: str) -> str:
    return f"hush/{name}+1"


def mc_admin(line: str) -> None:
    environment = {"HOME": str(Path.cwd()), "MC_HOST_old": f"http://{USER}:{PASSWORD}@{ADDRESS}"}
    subprocess.run([PROGRAMS / "mc", "admin", *line.split()], env=environment, check=True, stdout=subprocess.DEVNULL)


def put(call: str, body: str = "") -> None:
    """Makes a call of the admin API that needs no encryption, which is far faster than mc."""
    response = decisions.send(decisions.ROOT, f"PUT /minio/admin/v3/{call}", body)
    assert response.status == 200, (call, response.data)


def populate() -> None:
    admin = MinioAdmin(endpoint=ADDRESS, credentials=StaticProvider(USER, PASSWORD), secure=False)
    for name, statements in POLICIES.items():
        Path(name).write_text(json.dumps({"Version": "2012-10-17", "Statement": statements}))
        put(f"add-canned-policy?name={name}", Path(name).read_text())
    for name, policies in USERS.items():
        admin.user_add(name, secret(name))
        put(f"set-user-or-group-policy?policyName={','.join(policies)}&userOrGroup={name}&isGroup=false")
    for name, (policy, members) in GROUPS.items():
        put("update-group-members", json.dumps({"group": name, "members": members}))
        put(f"set-user-or-group-policy?policyName={policy}&userOrGroup={name}&isGroup=true")
    for name, (parent, policy) in KEYS.items():
        limit = f"--policy {policy}" if policy else ""
        mc_admin(f"user svcacct add old {parent or USER} --access-key {name} --secret-key {secret(name)} {limit}")
    for line in ("user disable old disabled", "group disable old alumni", "user svcacct disable old k-disabled"):
        mc_admin(line)


def complete_export() -> None:
    with zipfile.ZipFile("old-iam-info.zip") as export, zipfile.ZipFile("complete.zip", "w") as complete:
        for file in export.namelist():
            entries = json.loads(export.read(file))
            if file.endswith("/policies.json"):
                entries |= {name: json.loads(Path(name).read_text()) for name in UNEXPORTABLE}
            complete.writestr(file, json.dumps(entries))


def cairn(line: str) -> subprocess.CompletedProcess:
    environment = servers.KEYS | {"IMPORT_ACCESS_KEY": USER, "IMPORT_SECRET_KEY": PASSWORD}
    command = [BINARY, *line.split(), "--console-address", CONSOLE]
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def import_all(arguments: str, *outcomes: str) -> list[dict]:
    result = cairn(f"admin import identities --json {arguments}")
    assert result.returncode == 0, result
    assert "hush" not in result.stdout + result.stderr + Path("server.log").read_text()
    items = json.loads(result.stdout)["items"]
    assert {item["outcome"] for item in items} == set(outcomes), items
    return items


def user_of(name: str) -> str:
    return (KEYS[name][0] or USER) if name in KEYS else name


def decide_all() -> dict[str, set[str]]:
    ids = decisions.prepare()
    return {name: decisions.allowed((name, secret(name)), user_of(name), ids) for name in USERS | KEYS}


def announced(name: str, report: list[dict]) -> set[str]:
    user = user_of(name)
    held = {name, *USERS.get(user, []), *(policy for policy, members in GROUPS.values() if user in members)}
    text = "\n".join(change for item in report if item["name"] in held for change in item["changes"])
    lines = [line for line in text.splitlines() if line.startswith("differs:")]
    return set().union(*(requests for words, requests in ANNOUNCED.items() if any(words in line for line in lines)))


@functools.cache
def move() -> dict[Path, dict[str, set[str]]]:
    """Returns the allowed requests by server and access key, without the differences that the report names."""
    Path("cairn").mkdir()
    variables = VARIABLES | {"MINIO_CONSOLE_ADDRESS": CONSOLE}
    with serve(PROGRAMS / "minio"):
        populate()
        before = decide_all()
        for name in UNEXPORTABLE:
            put(f"add-canned-policy?name={name}", Path("freeze").read_text())
        mc_admin("cluster iam export old")
        complete_export()
        with contextlib.chdir("cairn"), serve(BINARY, variables=variables | {"MINIO_ADDRESS": "127.0.0.1:9200"}):
            wait_until(lambda: cairn("healthcheck").returncode == 0, "Cairn is ready")
            report = import_all(f"{URL} --dry-run", "created")
            assert import_all(URL, "created") == report
    with contextlib.chdir("cairn"), serve(BINARY, variables=variables):
        import_all(f"../old-iam-info.zip --root-user {USER}", "unchanged")
        report = import_all(f"../complete.zip --root-user {USER} --replace", "unchanged", "replaced")
        after = decide_all()
    # The only gains that may pass are for somebody who can list: 404 in place of 403, and the bucket's name.
    gains = {"get missing", "list buckets"}
    differing = {name: (before[name] ^ after[name]) & (before[name] | gains) for name in before}
    named = {name: differing[name] & announced(name, report) for name in before}
    counts = collections.Counter(request for requests in named.values() for request in requests)
    print(f"{len(before)} keys, {len(decisions.REQUESTS)} requests each; differences in the report: {dict(counts)}")
    return {PROGRAMS / "minio": {name: before[name] ^ named[name] for name in before}, BINARY: after}


def answers(binary: Path) -> Answers:
    for name, allowed in move()[binary].items():
        yield name, sorted(allowed)
