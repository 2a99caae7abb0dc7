"""Rule 1: a revocation is never refused, and closes every door within the time that the manual states.

The expiry of a key or session closes the same doors, except for the transfers that have begun.
"""

import re
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

from door import Door, Span
from obstruction import obstruct
from pages import DOCS
from store import Store
from table import DOORS
from visit import Attempt, Visit, naming, passes
from ways import CONTROLS, Revocation, Way

# Only a few ways open their doors at a time, so that a right with an expiry lasts until all its doors are open.
OPENING = threading.Semaphore(6)


class OpenDoor(NamedTuple):
    door: Door
    place: Visit
    attempt: Attempt


def stated_seconds() -> int:
    text = (DOCS / "reference/security.md").read_text().partition("\n## Revocation\n")[2]
    return int(re.search(r"within\W+(\d+)\s+seconds", text)[1])


def check_way(store: Store, way: Way) -> Iterator[str]:
    visit, revoke, opened = prepare(store, way)
    with visit.held:
        with naming("the revocation"):
            revoke()
        deadline = time.monotonic() + stated_seconds()
        visit.expects_refusal = way not in CONTROLS
        yield from judge(visit, way, [each for each in opened if each.door.span is Span.REQUEST])
        time.sleep(max(0, deadline - time.monotonic()))
        yield from judge(visit, way, [each for each in opened if each.door.span is not Span.REQUEST])


def prepare(store: Store, way: Way, lifetime_seconds: int = 8) -> tuple[Visit, Revocation, list[OpenDoor]]:
    """Opens all doors that fit the way. If the right expires meanwhile, starts again with a longer lifetime."""
    visit = Visit(store, lifetime_seconds=lifetime_seconds)
    visit.create_bucket()
    visit.unversioned().create_bucket()
    visit.stock_large()
    try:
        with OPENING:
            return visit, way.begin(visit), open_doors(visit, way)
    except AssertionError:
        visit.held.close()
        if time.time() < visit.valid_until:
            raise
    return prepare(store, way, 2 * lifetime_seconds)


def open_doors(visit: Visit, way: Way) -> list[OpenDoor]:
    doors = [door for door in DOORS if door.fits(way.offers)]
    opened = [enter(visit, door) for door in doors if door.span is Span.REQUEST]
    # After the doors that store something, and before those that a change of the user would close.
    obstruct(visit)
    opened += [enter(visit, door) for door in doors if door.span is Span.LASTING]
    return opened + [enter(visit, door) for door in doors if door.span is Span.TRANSFER]


def enter(visit: Visit, door: Door) -> OpenDoor:
    """Opens a door, and sees the caller get through. For a transfer, the controls show that."""
    with naming(f"{door.name}, before the revocation"):
        place = visit.unversioned() if door.is_unversioned else visit
        place.stock()
        attempt = door.enter(place)
        if door.span is not Span.TRANSFER:
            attempt()
    return OpenDoor(door, place, attempt)


def judge(visit: Visit, way: Way, opened: list[OpenDoor]) -> Iterator[str]:
    for door, place, attempt in opened:
        if way.is_natural and door.may_send_anew:
            continue
        must_close = visit.expects_refusal and not (way.is_natural and door.span is Span.TRANSFER)
        place.stock()
        with naming(door.name):
            if passes(attempt) == must_close:
                yield f"{door.name} is {'still open' if must_close else 'closed'}"
