"""Server under test, with the mock of the servers that it calls, and the builders of policies."""

import functools
import itertools
import json
import re
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from client import ANONYMOUS, TIMEOUT_SECONDS, Browser, Client, Keys, Refused
from dev_server import DevServer
from loopback import free_address

ACCOUNT = "000000000000"
KMS_KEY = "payroll"
MANAGER = "doors"
NUMBERS = itertools.count()

Statement = dict[str, Any]


def unique(name: str) -> str:
    return f"{name}-{next(NUMBERS):05}"


def allow(actions: str, resources: str | list[str] = "*", **conditions: dict[str, str]) -> Statement:
    """Returns a statement for the actions in `actions`, which are separated by spaces."""
    statement = {"Effect": "Allow", "Action": actions.split(), "Resource": resources}
    return statement | ({"Condition": conditions} if conditions else {})


def deny(actions: str, resources: str | list[str] = "*", **conditions: dict[str, str]) -> Statement:
    return allow(actions, resources, **conditions) | {"Effect": "Deny"}


def policy(*statements: Statement) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, ensure_ascii=False)


def iam_arn(kind: str, name: str) -> str:
    return f"arn:aws:iam::{ACCOUNT}:{kind}/{name}"


class Outside(ThreadingHTTPServer):
    """Webhook that accepts everything, and Vault that has no key."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), OutsideHandler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.events = ""
        self.key_requests = 0
        self.lock = threading.Lock()


class OutsideHandler(BaseHTTPRequestHandler):
    server: Outside

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        with self.server.lock:
            self.server.events += f"{body.decode()}\n"
            self.server.key_requests += self.path.startswith("/v1/transit/")
        self.send_response(404 if self.path.startswith("/v1/") else 200)
        self.send_header("content-length", "0")
        self.end_headers()

    do_GET = do_PUT = do_POST

    def log_message(self, *arguments: object) -> None:
        """Keeps the test's output free of requests."""


@contextmanager
def serving(server: ThreadingHTTPServer) -> Iterator[Any]:
    threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
    with server:
        try:
            yield server
        finally:
            server.shutdown()


class Store(DevServer):
    """`cairn serve` with every door open."""

    def __init__(self, home: Path, outside: Outside, disks: int = 1, **settings: object) -> None:
        self.outside = outside
        self.website = free_address()
        variables = {
            "CAIRN_S3_MINIO_API": "on",
            # Uploads stay open while the test works on other doors.
            "CAIRN_S3_IDLE_TIMEOUT_MS": 600_000,
            "CAIRN_CONSOLE_OPERATOR_POLICIES": "true",
            "CAIRN_WEBSITE_ADDRESS": self.website,
            "CAIRN_OUTBOUND_ALLOWED_NETWORKS": "127.0.0.1/32",
            "CAIRN_ACTIVE_STORAGE_ALLOW_BASIC_WITHOUT_TLS": "true",
            "CAIRN_VAULT_ADDRESS": outside.url,
            "CAIRN_VAULT_TOKEN_FILE": home / "vault.token",
        }
        super().__init__(home, disks=disks, subcommand="serve", variables=variables | settings)
        (home / "vault.token").touch(0o600)
        (home / "vault.token").write_text("token")
        self.root = self.client(Keys(self.access_key, self.secret_key))

    def client(self, keys: Keys) -> Client:
        return Client(self.address, keys)

    @functools.cached_property
    def root_browser(self) -> Browser:
        return Browser(self.console, self.root.keys)

    def admin(self, *words: str | Path, exit_codes: tuple[int, ...] = (0,), **variables: str) -> str:
        """Runs `cairn admin`. Raises `Refused` if the command fails."""
        command = [self.binary, "admin", *words]
        environment = self.environment() | variables
        result = subprocess.run(
            command, env=environment, input="", capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
        )
        if result.returncode not in exit_codes:
            raise Refused(f"cairn admin {words[0]}: {result.stderr or result.stdout}".strip())
        return result.stdout

    def add_user(self, name: str, *statements: Statement) -> Keys:
        self.root.call("iam:CreateUser", UserName=name)
        if statements:
            self.put_policy(name, "rights", *statements)
        return self.root.call("iam:CreateAccessKey", UserName=name).keys()

    def add_account(self, name: str) -> Client:
        """Creates an account, and returns a client of its root."""
        return self.client(Keys(*re.findall(r"key: (\S+)", self.admin("account", "create", name))))

    def manage(self, **change: object) -> dict[str, Any]:
        """Applies a change as the controller of Kubernetes does, and returns its details."""
        request = Client(self.console, self.root.keys).admin(
            "provision-managed", {"manager": MANAGER, "change": change}
        )
        return json.loads(request.send().body)["applied"]

    def put_managed(self, name: str, login: dict, *buckets: str, folder: str = "", owner: str = "root") -> dict:
        """Makes a manager's user or role exist, which may write in these buckets and do nothing else."""
        grants = [{"bucket": bucket, "folder": folder, "level": "write", "owner": owner} for bucket in buckets]
        return self.manage(principal={"name": name, "label": "", "grants": grants, "login": login})

    def put_managed_user(self, name: str, *buckets: str, **place: str) -> Keys:
        """Like `put_managed`, for a user, who gets a new key in place of all others."""
        key = unique("key")
        applied = self.put_managed(name, {"keys": {"current": key, "kept": []}}, *buckets, **place)
        return Keys(key, applied["secret_key"])

    def add_minio_user(self, name: str) -> Keys:
        keys = Keys(name, f"secret-of-{name}")
        self.root.minio("PUT", "add-user", {"accessKey": name}, {"secretKey": keys.secret, "status": "enabled"}).send()
        return keys

    def add_role(self, name: str, *statements: Statement, provider: str = "") -> str:
        """Creates a role that trusts the account, or else the identity provider with this ARN."""
        principal = {"Federated": provider} if provider else {"AWS": ACCOUNT}
        action = "sts:AssumeRoleWithWebIdentity" if provider else "sts:AssumeRole"
        trust = policy({"Effect": "Allow", "Action": action, "Principal": principal})
        self.root.call("iam:CreateRole", RoleName=name, AssumeRolePolicyDocument=trust)
        if statements:
            self.root.call("iam:PutRolePolicy", RoleName=name, PolicyName="rights", PolicyDocument=policy(*statements))
        return iam_arn("role", name)

    def put_policy(self, user: str, name: str, *statements: Statement) -> None:
        self.root.call("iam:PutUserPolicy", UserName=user, PolicyName=name, PolicyDocument=policy(*statements))

    def set_minio_policy(self, user: str, name: str) -> None:
        query = {"policyName": name, "userOrGroup": user, "isGroup": "false"}
        self.root.minio("PUT", "set-user-or-group-policy", query).send()

    def add_minio_policy(self, user: str, *statements: Statement) -> None:
        """Stores a policy with the user's name, and attaches it to the user."""
        self.root.minio("PUT", "add-canned-policy", {"name": user}, policy(*statements).encode()).send()
        self.set_minio_policy(user, user)

    def put_bucket_policy(self, bucket: str, principal: str, *statements: Statement) -> None:
        if principal == "*":
            self.root.request("DELETE", bucket, {"publicAccessBlock": ""}).send()
        named = (statement | {"Principal": {"AWS": principal}} for statement in statements)
        self.root.configure(bucket, "policy", policy(*named))

    def count_requests(self) -> int:
        """Returns the number of requests that the S3 address has served."""
        metrics = Client(self.console, ANONYMOUS).request("GET", "metrics").send().body.decode()
        counters = (line for line in metrics.splitlines() if line.startswith("cairn_http_requests_total"))
        return sum(int(float(line.split()[-1])) for line in counters)
