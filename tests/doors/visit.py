"""Caller with a bucket: everything that a door needs in order to be tried."""

import dataclasses
import functools
import math
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from http.client import HTTPConnection
from typing import Self

from client import ANONYMOUS, Browser, Client, Keys, Refused, Request
from store import Statement, Store, allow, iam_arn, unique
from waiting import WaitFailed, wait_until

CONTENT = b"8 bytes."
NOTE = "shown only to readers"
# Several times the buffers of the two sockets.
LARGE_LEN = 32 << 20
LARGE_KEY = "large/file"
# A job that has ended gives no sign of it. A longer wait could only find more faults, never fewer.
SILENCE_SECONDS = 1
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
WEBSITE = "<WebsiteConfiguration><IndexDocument><Suffix>index</Suffix></IndexDocument></WebsiteConfiguration>"

# Use of a door. Raises `Refused` if the caller does not get through.
Attempt = Callable[[], object]


@dataclass
class Visit:
    store: Store
    # Name of the bucket, and of the user or role.
    name: str = field(default_factory=lambda: unique("visit"))
    keys: Keys = ANONYMOUS
    # Plain key of the user behind `keys`, if there is a user.
    own_keys: Keys | None = None
    # Keys with which the visit is set up and its rights are ended; by default those of the operator.
    revoker: Keys | None = None
    is_versioned: bool = True
    source_folder: str = "from/"
    target_folder: str = "to/"
    # Policy under test.
    statements: list[Statement] = field(default_factory=list)
    expects_refusal: bool = False
    # Lifetime of a right that expires, and the last moment at which it is certainly valid.
    lifetime_seconds: int = 0
    valid_until: float = math.inf
    # Latest version of `source`.
    version: str = "null"
    # Second in which the bucket was created.
    created_at: int = 0
    held: ExitStack = field(default_factory=ExitStack)

    @property
    def client(self) -> Client:
        return self.store.client(self.keys)

    @property
    def root(self) -> Client:
        return self.store.client(self.revoker) if self.revoker else self.store.root

    @functools.cached_property
    def browser(self) -> Browser:
        return Browser(self.store.console, self.keys)

    @property
    def arn(self) -> str:
        return f"arn:aws:s3:::{self.name}"

    @property
    def source(self) -> str:
        return f"{self.source_folder}file"

    def path(self, key: str) -> str:
        return f"{self.name}/{key}"

    def new_source(self) -> str:
        return self.source_folder + unique("new")

    def new_target(self) -> str:
        return self.target_folder + unique("new")

    def signed_with(self, keys: Keys) -> Self:
        return dataclasses.replace(self, keys=keys)

    def unversioned(self) -> Self:
        """Returns the same caller's visit to a second bucket."""
        return dataclasses.replace(self, name=f"{self.name}-unversioned", is_versioned=False)

    def bucket_rights(self) -> Statement:
        return allow("s3:*", [self.arn, f"{self.arn}/*"])

    def other_rights(self) -> list[Statement]:
        """Returns the rights that the doors need outside the bucket."""
        return [
            allow("s3:Replicate*", f"{self.arn}-copy/*"),
            allow("iam:ListRoles sns:ListTopics sns:Publish sts:GetFederationToken admin:ListGroups"),
            allow("admin:ListServiceAccounts admin:ServerTrace cairn:ViewCluster"),
            allow("iam:CreateAccessKey", iam_arn("user", self.name)),
        ]

    def create_bucket(self) -> None:
        self.root.request("PUT", self.name).send()
        if self.is_versioned:
            self.root.configure(self.name, "versioning", VERSIONING)
        self.created_at = int(time.time())
        self.root.configure(self.name, "website", WEBSITE)
        self.root.configure(self.name, "change-feed", "")

    def encrypt_with(self, key: str) -> None:
        default = f"<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>{key}</KMSMasterKeyID>"
        rule = f"<Rule><ApplyServerSideEncryptionByDefault>{default}</ApplyServerSideEncryptionByDefault></Rule>"
        document = f"<ServerSideEncryptionConfiguration>{rule}</ServerSideEncryptionConfiguration>"
        self.root.configure(self.name, "encryption", document)

    def write(self, key: str) -> str:
        """Stores a tagged object as the root user, and returns its version."""
        headers = {"x-amz-tagging": "class=secret", "x-amz-meta-note": NOTE}
        reply = self.root.request("PUT", self.path(key), None, headers, CONTENT).send()
        return reply.headers.get("x-amz-version-id", "null")

    def stock(self) -> None:
        """Stores the source, unless it is still there."""
        if not self.has(self.path(self.source)):
            self.version = self.write(self.source)

    def stock_large(self) -> None:
        copy = {"x-amz-copy-source": f"stock/{LARGE_KEY}"}
        self.root.request("PUT", self.path(LARGE_KEY), None, copy).send()

    def has(self, path: str) -> bool:
        return self.root.request("HEAD", path).reply().status == 200

    def hold(self, request: Request, sent_len: int | None = None) -> HTTPConnection:
        """Starts a request whose connection stays open until `held` is closed."""
        return self.held.enter_context(closing(request.start(sent_len)))

    def wait_for_job(self, has_worked: Callable[[], bool]) -> None:
        try:
            timeout_seconds = SILENCE_SECONDS if self.expects_refusal else 30
            wait_until(has_worked, "the job has worked", timeout_seconds=timeout_seconds, interval_seconds=0.2)
        except WaitFailed:
            raise Refused("the job has done nothing") from None


def passes(attempt: Attempt) -> bool:
    try:
        attempt()
    except Refused:
        return False
    return True


@contextmanager
def naming(step: str) -> Iterator[None]:
    """Turns any failure into an `AssertionError` that names the step."""
    try:
        yield
    except Exception as error:
        raise AssertionError(f"{step}: {type(error).__name__}: {error}") from error
