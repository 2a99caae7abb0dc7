"""Rule 3: one caller cannot use up what others need."""

import os
import selectors
import subprocess
import time
from collections.abc import Callable, Iterator
from http.client import HTTPConnection

from client import ANONYMOUS, TIMEOUT_SECONDS, Refused
from door import Door, Hoard, Need, Span
from entries import policies, s3
from imports import start_import
from store import Store, allow, unique
from table import DOORS, STORED_ONCE
from visit import Visit, naming, passes

HOARDED = [door for door in DOORS if isinstance(door.hoard, Hoard)]
# Matching the first resource against the second would take 200 million steps.
COSTLY = allow("s3:*", [f"arn:aws:s3:::*{'a?' * 4000}b*", f"arn:aws:s3:::{'a' * 24_000}*"])
# Parsed, this much JSON would take more than 700 MiB.
EXPORT_LEN = 8 << 20


def new_user(store: Store) -> Visit:
    visit = Visit(store)
    visit.create_bucket()
    visit.stock()
    visit.stock_large()
    visit.keys = store.add_user(visit.name, visit.bucket_rights(), *visit.other_rights())
    return visit


def check_hoard(store: Store, door: Door) -> Iterator[str]:
    greedy = new_user(store)
    other = new_user(store)
    request = door.hoard.request(greedy)
    with greedy.held, other.held:
        with naming("an idle server refuses the user"):
            for _ in range(door.hoard.served):
                s3.begin_response(greedy, request)
        connections = [greedy.hold(request, door.hoard.sent_len) for _ in range(door.hoard.count)]
        if door.hoard.is_refused:
            wait_for_refusal(connections)
        for name, visit in ("another user", other), ("the operator", other.signed_with(store.root.keys)):
            try:
                with naming(f"{name} does not get in"):
                    door.enter(visit)()
                    s3.write(visit)()
            except AssertionError as error:
                yield str(error)
        with naming("the operator cannot disable the greedy user"):
            store.root.minio("PUT", "set-user-status", {"accessKey": greedy.name, "status": "disabled"}).send()


def wait_for_refusal(connections: list[HTTPConnection]) -> None:
    """Waits until the user has all slots that the user can get."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    with selectors.DefaultSelector() as selector:
        for connection in connections:
            selector.register(connection.sock, selectors.EVENT_READ)
        while selector.get_map() and time.monotonic() < deadline:
            for key, _ in selector.select(1):
                selector.unregister(key.fileobj)
                if key.fileobj.recv(12).endswith((b"429", b"503")):
                    return
    raise AssertionError(f"none of {len(connections)} requests was refused")


def check_costly_policy(store: Store) -> Iterator[str]:
    """Every door that takes a policy refuses one whose translation would exceed the budget."""
    visit = Visit(store, statements=[COSTLY])
    visit.create_bucket()
    for door in DOORS:
        if door.hoard == STORED_ONCE:
            try:
                keys = door.carry(visit)
            except Refused, AssertionError:
                continue
            if passes(visit.store.client(keys).action("sts:GetCallerIdentity").send):
                yield f"{door.name} accepts the policy"


def check_costly_export(store: Store) -> Iterator[str]:
    """An export that would exceed the budget of memory is refused before it is parsed."""

    def peak_len(policy: str) -> int:
        export = policies.write_export(store, policies=f'{{"large": {policy}}}')
        command = [store.binary, "admin", "import", "identities", export, "--dry-run"]
        quiet = subprocess.DEVNULL
        with subprocess.Popen(command, env=store.environment(), stdout=quiet, stderr=quiet) as process:
            return os.wait4(process.pid, 0)[2].ru_maxrss * 1024

    growth = peak_len("[" + '{"":0},' * (EXPORT_LEN // 7) + "0]") - peak_len("[]")
    if growth > 16 * EXPORT_LEN:
        yield f"{EXPORT_LEN >> 20} MiB of text take {growth >> 20} MiB"


def check_strangers(visit: Visit, count_requests: Callable[[], int]) -> Iterator[str]:
    """Tries every door on the visit's bucket without any right, and counts the requests at another server."""

    def caused_requests(door: Door, caller: Visit) -> int:
        # A new folder, because the server might remember a look-up.
        caller.source_folder = f"{unique('from')}/"
        before = count_requests()
        with caller.held:
            assert not passes(lambda: door.enter(caller)()), "the caller gets in"
        return count_requests() - before

    stranger = visit.signed_with(visit.store.add_user(unique("stranger")))
    doors = [door for door in DOORS if door.enter and door.span is not Span.TRANSFER]
    for kind, caller, offers in (
        ("a user without rights", stranger, ~(Need.NO_SIGNATURE | Need.END_OF_KEY)),
        ("an anonymous caller", visit.signed_with(ANONYMOUS), Need.NO_SIGNATURE),
    ):
        for door in (door for door in doors if door.fits(offers)):
            with naming(f"{door.name}, for {kind}"):
                # Background work may send a request meanwhile, but not each time.
                if all(caused_requests(door, caller) for _ in range(5)):
                    yield f"{door.name}: {kind} causes requests"


def check_source_of_import(store: Store, source: Store) -> Iterator[str]:
    old = Visit(source)
    old.create_bucket()
    start_import(store, source, old.name)
    store.admin("import", "pause")
    visit = Visit(store, old.name)
    yield from check_strangers(visit, source.count_requests)
    old.stock()
    before = source.count_requests()
    s3.read(visit.signed_with(store.root.keys))()
    assert source.count_requests() > before, "not even an allowed read reaches the source"


def check_vault(store: Store) -> Iterator[str]:
    visit = Visit(store)
    visit.create_bucket()
    visit.encrypt_with("key-in-vault")
    yield from check_strangers(visit, lambda: store.outside.key_requests)
    before = store.outside.key_requests
    store.root.request("PUT", visit.path("new"), body=b"content").reply()
    assert store.outside.key_requests > before, "not even an allowed write reaches Vault"
