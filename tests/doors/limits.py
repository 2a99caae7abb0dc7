"""Rules 1 and 3 under quotas: no limit stands in the way of a revocation, and no door leads around a limit."""

import math
import selectors
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from http.client import HTTPConnection
from itertools import product
from pathlib import Path

from api_server import ACCESSES, BUCKETS
from client import ANONYMOUS, Browser, Client, Request, content_md5, receive
from controller import running
from entries import s3
from store import ACCOUNT, Outside, Store, allow, deny, policy, unique
from visit import CONTENT, WEBSITE, Visit, naming
from waiting import wait_until
from ways import WAYS, Revocation, Way

# At a byte per second, each listing delays all transfers by a second. From 5 seconds on, new ones are refused.
LISTING_COUNT = 10
DELETIONS = f"<Delete>{'<Object><Key>none</Key><VersionId>null</VersionId></Object>' * 99}</Delete>".encode()
# Calls of IAM that one user leaves waiting, beyond the user's slots.
FLOOD_COUNT = 150

# Batches of 1,000 keys that fill a queue.
FULL_QUEUE_COUNT = 16
CONNECTIONS_MAX = 64
# White space does not count toward the size of a policy.
LONG_DENIAL = policy(deny("*")) + " " * 30_000

# Command that changes the quota of one bucket or owner.
Quota = Callable[..., object]


def check_limits(home: Path, outside: Outside) -> Iterator[str]:
    (home / "full").mkdir(parents=True)
    with Store(home, outside) as store, ThreadPoolExecutor(8) as pool:
        # Each of these limits only its own team, and mostly waits.
        checks = [
            check_connections(home / "full", outside),
            check_doors_of_owner(store),
            check_visitors(store),
            check_batches(store),
            check_full_queue(store),
            check_waiting_uploads(store),
            check_account(store),
            check_namespace(store),
        ]
        for faults in pool.map(list, checks):
            yield from faults
        yield from check_ways(store)


def is_slowed_down(request: Request) -> bool:
    """Returns whether a rate rejects the request. Does not wait for the body of the response."""
    connection = request.start()
    try:
        response = connection.getresponse()
        return response.status == 503 and "retry-after" in response.headers
    finally:
        connection.close()


def responds_soon(*connections: HTTPConnection, seconds: float = 1) -> bool:
    """Returns whether any of the connections gets a response in time."""
    with selectors.DefaultSelector() as selector:
        for connection in connections:
            selector.register(connection.sock, selectors.EVENT_READ)
        return bool(selector.select(seconds))


def use_up_bytes(quota: Quota, visit: Visit) -> None:
    """Fills the quota on stored bytes and objects, and the limit on bytes per second."""
    quota("--bytes=1", "--objects=1", "--bytes-per-second=1")

    def is_used_up() -> bool:
        for _ in range(LISTING_COUNT):
            visit.hold(visit.client.request("GET", visit.name, {"max-keys": "1"}))
        return is_slowed_down(visit.client.request("GET", visit.path(visit.source)))

    wait_until(is_used_up, "downloads are refused", interval_seconds=0.5)


def use_up_requests(quota: Quota, visit: Visit) -> None:
    quota("--requests-per-second=1")
    probe = visit.client.request("HEAD", visit.path(visit.source))
    wait_until(lambda: is_slowed_down(probe), "requests are refused")


def use_up_bucket(visit: Visit) -> None:
    quota = partial(visit.store.admin, "bucket", "quota", visit.name)
    visit.stock()
    use_up_bytes(quota, visit)
    quota("--requests-per-second=1")


def use_up_owner(quota: Quota, visit: Visit) -> None:
    """Uses up all limits of the visit's signer, and floods what is left for the calls of IAM."""
    use_up_bytes(quota, visit)
    use_up_requests(quota, visit)
    for _ in range(FLOOD_COUNT):
        visit.hold(visit.client.action("iam:ListUsers"))


def failure(name: str, step: Callable[[], object]) -> list[str]:
    try:
        with naming(name):
            step()
    except AssertionError as error:
        return [str(error)]
    return []


def revoke_at_limit(name: str, visit: Visit, revoke: Revocation) -> list[str]:
    # Takes the bucket's only token.
    visit.root.request("HEAD", visit.name).send()
    return failure(name, revoke)


def is_refused(visit: Visit) -> bool:
    return visit.client.request("HEAD", visit.path(visit.source)).reply().status in (400, 403)


def check_ways(store: Store) -> Iterator[str]:
    """Takes each way, as the operator and as an IAM user, while all limits of the bucket and its owner are used up."""
    administrator = store.add_user("administrator", allow("iam:* s3:* sts:* admin:*"))
    revokers = {"the operator": store.root.keys, "an IAM user": administrator}
    quota = partial(store.admin, "account", "quota", ACCOUNT)
    with ExitStack() as held, ThreadPoolExecutor(8) as pool:

        def begin(way: Way, revoker: str) -> tuple[str, Visit, Revocation]:
            visit = Visit(store, revoker=revokers[revoker], lifetime_seconds=3600)
            held.enter_context(visit.held)
            visit.create_bucket()
            visit.unversioned().create_bucket()
            return f"{way.name}, by {revoker}", visit, way.begin(visit)

        cases = pool.map(lambda case: begin(*case), product(WAYS, revokers))
        # A right that ends at a set time needs no request.
        cases = [(name, visit, revoke) for name, visit, revoke in cases if visit.valid_until == math.inf]
        greedy = Visit(store, held=held)
        greedy.create_bucket()
        greedy.stock()
        greedy.keys = store.add_user(greedy.name, greedy.bucket_rights(), allow("iam:ListUsers"))

        list(pool.map(use_up_bucket, [visit for _, visit, _ in cases]))
        use_up_owner(quota, greedy)
        for faults in pool.map(lambda case: revoke_at_limit(*case), cases):
            yield from faults
        quota("--clear")
        for name, visit, _ in cases:
            yield from failure(name, partial(wait_until, partial(is_refused, visit), "the right has ended"))


def add_team(store: Store) -> tuple[Client, Visit, Quota]:
    """Returns the root of a new account, its visit to a bucket of the account, and the command for its quota."""
    name = unique("team")
    root = store.add_account(name)
    visit = Visit(store, name, root.keys)
    root.request("PUT", name).send()
    root.request("PUT", visit.path(visit.source), body=CONTENT).send()
    return root, visit, partial(store.admin, "account", "quota", name)


def check_account(store: Store) -> Iterator[str]:
    """The root of an account signs in and revokes, while a leaked key uses up all limits of the account."""
    root, visit, quota = add_team(store)
    user = {"UserName": "leaked"}
    root.call("iam:CreateUser", **user)
    root.call("iam:PutUserPolicy", PolicyName="all", PolicyDocument=policy(allow("*")), **user)
    visit.keys = root.call("iam:CreateAccessKey", **user).keys()
    denial = policy(deny("s3:GetObject", f"{visit.arn}/*") | {"Principal": "*"})
    long_denial = {"PolicyName": "none", "PolicyDocument": LONG_DENIAL}

    def use_console() -> None:
        browser = Browser(store.console, root.keys)
        for route, query in ("", {}), ("people", {}), ("access", {"bucket": visit.name}):
            browser.get(route, query).send()
        browser.post("revoke-access", {"name": "leaked"}).send()

    with visit.held:
        use_up_owner(quota, visit)
        for name, step in (
            ("a session", root.action("sts:GetSessionToken").send),
            ("a bucket policy", partial(root.configure, visit.name, "policy", denial)),
            ("a long policy", root.action("iam:PutUserPolicy", **user, **long_denial).send),
            ("the console", use_console),
            ("the deletion of a key", root.action("iam:DeleteAccessKey", AccessKeyId=visit.keys.access, **user).send),
        ):
            yield from failure(f"the root of a limited account: {name}", step)


def check_namespace(store: Store) -> Iterator[str]:
    """The controller and the operator revoke, while an access uses up all limits of its namespace."""
    visit = Visit(store)
    spec = {"bucketName": visit.name}
    with running(store, limits=",public=true") as controller, visit.held:
        controller.apply(BUCKETS, "web/photos", spec | {"publicRead": True})
        visit.keys = controller.add_access("web/app", [{"name": "photos", "access": "write"}])
        visit.stock()

        def quota(*limits: str) -> None:
            """Leaves out the limit on stored bytes, which the controller would set back."""
            store.admin("user", "quota", f"{controller.name}.web", *(set(limits) - {"--bytes=1"}))

        use_up_owner(quota, visit)

        def delete_access() -> None:
            controller.api.delete(ACCESSES, "web/app")
            wait_until(partial(is_refused, visit), "the key has ended")

        def end_public_access() -> None:
            controller.apply(BUCKETS, "web/photos", spec)
            wait_until(partial(is_refused, visit.signed_with(ANONYMOUS)), "the bucket is private")

        yield from failure("a limited namespace deletes its access", delete_access)
        yield from failure("a limited namespace makes its bucket private", end_public_access)


def check_doors_of_owner(store: Store) -> Iterator[str]:
    """Whatever moves the bytes of a bucket counts for the bucket's owner, and nothing else does."""
    root, visit, quota = add_team(store)
    _, elsewhere, _ = add_team(store)
    guest = visit.signed_with(elsewhere.keys)
    anonymous = store.client(ANONYMOUS)
    root.request("DELETE", visit.name, {"publicAccessBlock": ""}).send()
    root.configure(visit.name, "policy", policy(visit.bucket_rights() | {"Principal": "*"}))
    root.configure(visit.name, "website", WEBSITE)
    source = visit.path(visit.source)
    copy = {"x-amz-copy-source": source}
    target = elsewhere.path("copy")
    upload = guest.client.request("POST", target, {"uploads": ""}).send().element("UploadId")
    for number in range(20):
        root.request("PUT", visit.path(f"long/{number:01000}")).send()
    with visit.held:
        use_up_bytes(quota, visit)
        for name, request in {
            "a long listing": anonymous.request("GET", visit.name),
            "an unsigned download": anonymous.request("GET", source),
            "an unsigned upload": anonymous.request("PUT", source, body=CONTENT),
            "a website": Request(store.website, "GET", f"/{visit.source}", {"host": visit.name}),
            "a download by another account": guest.client.request("GET", source),
            "a link": guest.client.link("GET", source),
            "a form": guest.client.form(visit.name, visit.source, bytes(100_000)),
            "a copy": guest.client.request("PUT", target, None, copy),
            "a copy of a part": guest.client.request("PUT", target, {"uploadId": upload, "partNumber": "1"}, copy),
            "a reduction": s3.reduction_request(guest),
        }.items():
            if not is_slowed_down(request):
                yield f"{name} does not count for the bucket's owner"
        for name, request in {
            "a download from another bucket": guest.client.request("GET", elsewhere.path(elsewhere.source)),
            "a download by the operator": store.root.request("GET", source),
            "a request for headers": root.request("HEAD", source),
            "a deletion": root.request("DELETE", source),
        }.items():
            yield from failure(f"{name} under a limit on bytes", request.send)


def check_visitors(store: Store) -> Iterator[str]:
    """The visitors of a bucket take no more from its owner than the bucket's limit."""
    root, visit, quota = add_team(store)
    guest, _, _ = add_team(store)
    anonymous = store.client(ANONYMOUS)
    root.request("DELETE", visit.name, {"publicAccessBlock": ""}).send()
    root.configure(visit.name, "policy", policy(visit.bucket_rights() | {"Principal": "*"}))
    private = f"{visit.name}-private"
    root.request("PUT", private).send()
    quota("--requests-per-second=10")
    wait_until(lambda: any(is_slowed_down(root.request("GET", private)) for _ in range(50)), "the limit applies")
    store.admin("bucket", "quota", visit.name, "--requests-per-second=3")
    store.root.request("HEAD", visit.name).send()
    with visit.held:
        batch = anonymous.request("POST", visit.name, {"delete": ""}, content_md5(DELETIONS), DELETIONS)
        # Until a batch is admitted, and so gets no response.
        wait_until(lambda: not responds_soon(visit.hold(batch)), "a batch waits")
        for _ in range(FLOOD_COUNT):
            visit.hold(guest.request("HEAD", visit.name))
        if not any(is_slowed_down(anonymous.request("HEAD", visit.name)) for _ in range(50)):
            yield "an unsigned request passes the limit of a bucket"
        refusals = 0
        for _ in range(8):
            time.sleep(0.25)
            refusals += is_slowed_down(root.request("GET", private))
        if refusals > 2:
            yield f"the owner's requests to another bucket are refused {refusals} times of 8"


def check_batches(store: Store) -> Iterator[str]:
    """Parallel batches wait for their tokens, and single requests go on beside them."""
    root, visit, _ = add_team(store)
    store.admin("bucket", "quota", visit.name, "--requests-per-second=200")
    root.request("HEAD", visit.name).send()
    batch = root.request("POST", visit.name, {"delete": ""}, content_md5(DELETIONS), DELETIONS)
    started = time.monotonic()
    with ThreadPoolExecutor(3) as pool:
        batches = [pool.submit(failure, "a parallel batch", batch.send) for _ in range(3)]
        while not all(each.done() for each in batches):
            yield from failure("a download beside batches", root.request("GET", visit.path(visit.source)).send)
            time.sleep(0.1)
    for each in batches:
        yield from each.result()
    if time.monotonic() - started < 2:
        yield "the deletions of a batch do not count"


def check_full_queue(store: Store) -> Iterator[str]:
    """Visitors who fill their queue of batches hold up no batch of the owner or the operator."""
    root, visit, _ = add_team(store)
    guest, _, _ = add_team(store)
    root.request("DELETE", visit.name, {"publicAccessBlock": ""}).send()
    root.configure(visit.name, "policy", policy(visit.bucket_rights() | {"Principal": "*"}))
    store.admin("bucket", "quota", visit.name, "--requests-per-second=100")
    root.request("HEAD", visit.name).send()

    def batch(client: Client, count: int) -> Request:
        body = f"<Delete>{'<Object><Key>none</Key></Object>' * count}</Delete>".encode()
        return client.request("POST", visit.name, {"delete": ""}, content_md5(body), body)

    with visit.held:
        for visitor in store.client(ANONYMOUS), guest:
            held = [visit.hold(batch(visitor, 1000)) for _ in range(FULL_QUEUE_COUNT + 1)]
            wait_until(partial(responds_soon, *held), "the queue is full")
        started = time.monotonic()
        for name, client in ("the owner", root), ("the operator", store.root):
            yield from failure(f"a batch of {name} beside those of visitors", batch(client, 20).send)
        if (seconds := time.monotonic() - started) > 15:
            yield f"two small batches wait for {seconds:.0f} s behind those of visitors"


def check_connections(home: Path, outside: Outside) -> Iterator[str]:
    """A team that uses up the connections locks out nobody, and interrupts no other team."""
    with Store(home, outside, CAIRN_S3_MAX_CONNECTIONS=CONNECTIONS_MAX) as store:
        root, visit, _ = add_team(store)
        other, elsewhere, _ = add_team(store)
        anonymous = store.client(ANONYMOUS)
        user = {"UserName": "leaked"}
        root.call("iam:CreateUser", **user)
        root.call("iam:PutUserPolicy", PolicyName="all", PolicyDocument=policy(allow("*")), **user)
        leaked = store.client(root.call("iam:CreateAccessKey", **user).keys())
        root.request("DELETE", visit.name, {"publicAccessBlock": ""}).send()
        root.configure(visit.name, "policy", policy(visit.bucket_rights() | {"Principal": "*"}))
        probes = {
            "a health check": anonymous.request("GET", "minio/health/live"),
            "another team": other.request("HEAD", elsewhere.name),
            "a call of IAM by the team's root": root.action("iam:ListUsers"),
        }
        root.request("PUT", visit.path("large"), body=bytes(8 << 20)).send()
        upload = elsewhere.hold(other.request("PUT", elsewhere.path("slow"), body=CONTENT), 0)
        for way, request, sent_len in (
            ("idle connections", leaked.request("HEAD", visit.name), None),
            ("uploads", leaked.request("PUT", visit.path("slow"), body=CONTENT), 0),
            ("unsigned uploads", anonymous.request("PUT", visit.path("slow"), body=CONTENT), 0),
            ("unread downloads", leaked.request("GET", visit.path("large")), None),
            ("unfinished calls of IAM", leaked.action("iam:ListUsers"), 0),
        ):
            with visit.held:
                for _ in range(CONNECTIONS_MAX + 8):
                    visit.hold(request, sent_len)
                for name, probe in probes.items():
                    connection = visit.hold(probe)
                    if not responds_soon(connection, seconds=12) or connection.getresponse().status != 200:
                        yield f"{way} lock out {name}"
        with elsewhere.held:
            upload.send(CONTENT)
            yield from failure("an upload of another team", lambda: receive(upload).require())


def check_waiting_uploads(store: Store) -> Iterator[str]:
    """Uploads that wait for a slow bucket leave the bytes of its owner to the other buckets."""
    root, visit, quota = add_team(store)
    other = f"{visit.name}-other"
    root.request("PUT", other).send()
    quota("--bytes-per-second=1MiB")
    store.admin("bucket", "quota", visit.name, "--bytes-per-second=10KiB")
    root.request("HEAD", visit.name).send()
    upload = root.request("PUT", visit.path("large"), body=bytes(8 << 20))
    with visit.held:
        # The owner's limit may apply only from the second round on.
        for _ in range(2):
            for _ in range(10):
                visit.hold(upload, 0)
            started = time.monotonic()
            root.request("PUT", f"{other}/a", body=bytes(1 << 20)).send()
            if (seconds := time.monotonic() - started) > 20:
                yield f"an upload of a second's worth to another bucket takes {seconds:.0f} s"
            time.sleep(1)
        quota("--bytes=4MiB")

        def is_refused_at_once() -> bool:
            connection = visit.hold(upload, 0)
            return responds_soon(connection) and connection.getresponse().status == 403

        wait_until(is_refused_at_once, "an upload beyond the owner's quota is refused before its turn and its body")
