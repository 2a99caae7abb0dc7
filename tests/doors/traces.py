"""Rules 1 and 2 for `mc admin trace`, whose few slots need a server of their own."""

import math
from collections.abc import Iterator
from contextlib import suppress
from http.client import HTTPResponse, IncompleteRead
from pathlib import Path

from client import ANONYMOUS, Request
from entries import s3
from revocation import stated_seconds
from store import Outside, Store, allow, unique
from table import SERVICE
from visit import Visit, naming
from waiting import WaitFailed, wait_until
from ways import WAYS, Way

SLOT_COUNT = 8
# Together, these requests make a trace longer than the buffers of its two sockets.
FLOOD_COUNT = 400
FLOOD_HEADERS = {f"x-{number}-{'x' * 250}": "" for number in range(48)}


def request(visit: Visit) -> Request:
    return visit.client.minio("GET", "trace", {"s3": "true"})


def new_tracer(store: Store) -> Visit:
    visit = Visit(store)
    visit.keys = store.add_user(visit.name, allow("admin:ServerTrace"))
    return visit


def read_all(store: Store, trace: HTTPResponse) -> tuple[str, bool]:
    """Returns the lines about all requests so far, and whether the trace is still open."""
    mark = unique("mark")
    store.root.request("HEAD", mark).reply()
    text = ""
    with suppress(ConnectionError, IncompleteRead):
        while mark not in text and (line := trace.readline()):
            text += line.decode()
    return text, mark in text


def check_traces(home: Path, outside: Outside) -> Iterator[str]:
    with Store(home, outside) as store:
        yield from check_other_account(store)
        for way in WAYS:
            if SERVICE in way.offers:
                with naming(way.name):
                    yield from check_end(store, way)
        yield from check_unread(store)


def check_other_account(store: Store) -> Iterator[str]:
    """Only the root sees the names of another account, also in a trace that has begun before that account."""
    user = new_tracer(store)
    anybody = store.client(ANONYMOUS)
    with user.held:
        earlier = s3.begin_response(user, request(user))
        anybody.request("GET", "only-account/file").reply()
        if "only-account" not in read_all(store, earlier)[0]:
            yield "with one account, a trace hides unsigned requests"

        tenant = store.add_account("acme")
        later = s3.begin_response(user, request(user))
        of_root = s3.begin_response(user, request(user.signed_with(store.root.keys)))
        tenant.request("PUT", "signed-by-acme").send()
        anybody.request("GET", "signed-by-acme/unsigned").reply()
        for caller, trace in ("an earlier", earlier), ("a later", later):
            text, is_open = read_all(store, trace)
            if "acme" in text or not is_open:
                yield f"{caller} trace of a user {'shows another account' if is_open else 'has ended'}"
        if "signed-by-acme/unsigned" not in read_all(store, of_root)[0]:
            yield "the root's trace hides another account"


def check_end(store: Store, way: Way) -> Iterator[str]:
    visit = Visit(store, lifetime_seconds=3600)
    with visit.held:
        revoke = way.begin(visit)
        # These ways would take most of the time, and end a trace by the same decision as the others.
        if visit.valid_until < math.inf:
            return
        trace = begin_with_slot(visit)
        assert read_all(store, trace)[1], "the trace ends before the revocation"
        revoke()
        if read_all(store, trace)[1]:
            yield f"a trace is still open after {way.name}"


def check_unread(store: Store) -> Iterator[str]:
    """Traces that nobody reads give up their slots with their right."""
    *hoarders, other = (new_tracer(store) for _ in range(3))
    with other.held:
        for number in range(SLOT_COUNT):
            begin_with_slot(other.signed_with(hoarders[number % 2].keys))
        for _ in range(FLOOD_COUNT):
            store.root.request("HEAD", "flood", None, FLOOD_HEADERS).reply()
        assert other.hold(request(other)).getresponse().status == 503, "the traces do not have all slots"
        for hoarder in hoarders:
            store.admin("user", "set", hoarder.name, "--suspended", "true")
        try:
            begin_with_slot(other, stated_seconds())
        except WaitFailed:
            yield "unread traces of suspended users keep their slots"


def begin_with_slot(visit: Visit, timeout_seconds: int = 30) -> HTTPResponse:
    """Starts a trace. The server notices only with its next line that the client of an earlier one has left."""

    def trace_with_slot() -> HTTPResponse | None:
        response = visit.hold(request(visit)).getresponse()
        return None if response.status == 503 else response

    trace = wait_until(trace_with_slot, "a slot is free", timeout_seconds=timeout_seconds, interval_seconds=0.2)
    assert trace.status == 200, trace.read()
    return trace
