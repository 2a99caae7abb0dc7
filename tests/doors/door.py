"""Columns of the table of doors."""

import enum
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from client import Keys, Request
from visit import Attempt, Visit

Entry = Callable[[Visit], Attempt]


class Need(enum.Flag):
    """Condition of a door. A case that does not meet one does not apply to the door, for the reason beside it."""

    NOTHING = 0
    # Anonymous callers cannot sign.
    SIGNATURE = enum.auto()
    # Websites ignore signatures.
    NO_SIGNATURE = enum.auto()
    # Sessions cannot sign in to the console, call IAM, or start most kinds of session.
    PERMANENT_KEY = enum.auto()
    # A key with an expiry or a policy cannot create keys.
    PLAIN_KEY = enum.auto()
    # Grants give no rights to settings or tags, and bucket policies none outside their bucket.
    IDENTITY_POLICY = enum.auto()
    # The door needs no right, so it stays open as long as the key is valid.
    END_OF_KEY = enum.auto()
    # The door acts for the user, so it outlives the key that has opened it.
    END_OF_RIGHT = enum.auto()


class Span(enum.Enum):
    """Time for which a door acts on one decision."""

    # Each attempt is decided anew, so a revocation has to take effect at once.
    REQUEST = enum.auto()
    # Streams, jobs and sessions have the time that the manual states.
    LASTING = enum.auto()
    # Like `LASTING`, but the attempt finishes the transfer, so it cannot be repeated.
    TRANSFER = enum.auto()


@dataclass(frozen=True)
class Hoard:
    """Requests of one user that together exceed what a gateway has for the door, and whose responses stay unread."""

    request: Callable[[Visit], Request]
    count: int
    # Whether the server refuses those for which it has no slot, instead of letting them wait.
    is_refused: bool = False
    # Number of requests that an idle server serves at once, although they exceed the user's share.
    served: int = 0
    # Bytes of each body that are sent; by default all.
    sent_len: int | None = None


@dataclass(frozen=True)
class Door:
    """Row of the table. A text in the column of a rule is the reason why that rule has no case for the door."""

    name: str
    # Entries of the product's enumerations: for each enumeration, the names, separated by spaces.
    covers: Mapping[str, str]
    # Function that opens what a caller can keep, and returns the attempt to get through.
    enter: Entry | None = None
    # For a door through which rights reach a caller: function that returns the caller's keys.
    carry: Callable[[Visit], Keys] | None = None
    needs: Need = Need.NOTHING
    # Whether the door needs a bucket that has never had versioning.
    is_unversioned: bool = False
    # Rule 1.
    span: Span | str = field(kw_only=True)
    # Whether the attempt of a transfer may send a new request, which the expiry of the key then refuses.
    may_send_anew: bool = field(default=False, kw_only=True)
    # Rule 2: the plain calls that the door stands for.
    like: Sequence[Entry] | str = field(kw_only=True)
    # Subjects of policies for which the manual promises another decision, each with the reason.
    differs: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    # Rule 3.
    hoard: Hoard | str = field(kw_only=True)

    def fits(self, offered: Need) -> bool:
        return self.needs in offered
