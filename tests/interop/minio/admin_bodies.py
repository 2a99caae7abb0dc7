"""Sends the requests of admin_requests.txt, and returns the status and the whole body of each response.

A line `[STATE]` starts a new server with the bucket `one`. Any other line is `[as USER] METHOD CALL [sealed] [BODY]`.
A sealed body is encrypted. A comment tells repeated requests apart. In the order of a list of names, MinIO often
follows a hash table, so such lists are sorted.
"""

import collections
import json
import re
from datetime import UTC, datetime, timedelta
from io import BytesIO
from pathlib import Path

import decisions
from admin_calls import SECRET
from minio import crypto
from servers import PASSWORD, USER, Answers, client, serve
from urllib3 import HTTPResponse

HERE = Path(__file__).resolve().parent
TABLE = HERE.parents[2] / "crates/minio/src/admin/table.rs"
STATES = ("empty", "full", "failing")
REQUEST = re.compile(r"(?:as (\S+) )?([A-Z]+) (([^? ]+)\S*)( sealed)? ?(.*?)(?: # .*)?")
STATEMENT = {"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::one/*"]}
READ = json.dumps({"Version": "2012-10-17", "Statement": [STATEMENT]})
SOON = f"{datetime.now(UTC) + timedelta(days=30):%Y-%m-%dT%H:%M:%SZ}"
RECENT_TIME = re.compile(r"2\d{3}-\d\d-\d\dT[\d:.]+Z")
IDS = {"RequestId", "HostId", "deploymentID", "uuid"}
# Fields of `info` that depend on the machine and the moment. MinIO counts only in the background.
MEASURED = re.compile(r".*\.(count|size|uptime|drives\.(endpoint|path|\w+space))")


def sections() -> dict[str, list[str]]:
    _, *parts = re.split(r"(?m)^\[(.+)\]$", (HERE / "admin_requests.txt").read_text())
    return {name: text.split("\n")[1:] for name, text in zip(parts[::2], parts[1::2], strict=True)}


def check_coverage() -> None:
    """Fails unless each call that Cairn serves has a request in each state."""
    served = set(re.findall(r'(GET|PUT|POST|DELETE) "([^"]+)"', TABLE.read_text()))
    assert served, f"{TABLE} has no calls"
    for state in STATES:
        sent = {REQUEST.fullmatch(line).group(2, 4) for line in sections()[state] if line}
        assert served <= sent, f"admin_requests.txt lacks these calls under [{state}]: {sorted(served - sent)}"


def stable(value: object, field: str = "") -> object:
    """Replaces the values that change from run to run. Every field stays."""
    if isinstance(value, dict):
        return {name: stable(inner, name) for name, inner in value.items()}
    if isinstance(value, list):
        return sorted(map(stable, value), key=lambda item: json.dumps(item, sort_keys=True))
    if not isinstance(value, str) or not value:
        return value
    if field in IDS:
        return "ID"
    if field == "policy" and value.startswith("{"):
        return ["as text", stable(json.loads(value))]
    if field in ("policy", "policyName"):
        return ",".join(sorted(value.split(",")))
    return "SOON" if value == SOON else RECENT_TIME.sub("TIME", value)


def document(data: bytes, secret: str) -> object:
    try:
        return stable(json.loads(data)) if data else "no body"
    except ValueError:
        if data.startswith(b"<?xml"):
            return data.decode()
        plain = crypto.decrypt(HTTPResponse(BytesIO(data), preload_content=False), secret)
        return {"sealed": stable(json.loads(plain))}


def answer(line: str) -> object:
    user, method, target, call, is_sealed, text = REQUEST.fullmatch(line).groups()
    keys = (user, SECRET) if user else (USER, PASSWORD)
    body = text.replace("$READ", READ).replace("$SOON", SOON).encode()
    body = crypto.encrypt(body, keys[1]) if is_sealed else body
    headers = {"Content-Type": "application/octet-stream"}
    response = decisions.send(keys, f"{method} /minio/admin/v3/{target}", body, headers, is_stream=True)
    with response:
        if call == "trace" and response.status == 200:
            return [200, "stream"]
        return [response.status, document(response.read(), keys[1])]


def fields_of(value: object, path: str) -> Answers:
    """Yields the fields of `info` one by one, because many of them describe the internals of MinIO."""
    if path.endswith((".servers", ".drives")):
        [value] = value
    elif path.count(".") > 1 or not isinstance(value, dict) or path.endswith((".pools", ".services")):
        yield path, type(value).__name__ if MEASURED.fullmatch(path) else value
        return
    for name, inner in value.items():
        yield from fields_of(inner, f"{path}.{name}")


def answers(binary: Path) -> Answers:
    check_coverage()
    info = collections.defaultdict(list)
    for number, (state, lines) in enumerate(sections().items()):
        with serve(binary, f"server data-{number}"):
            client().make_bucket("one")
            for line in filter(None, lines):
                status, body = answer(line)
                if line == "GET info" and status == 200:
                    for path, value in fields_of(body, "info"):
                        info[path].append(value)
                else:
                    yield f"{state}: {line}", [status, body]
    yield from info.items()
