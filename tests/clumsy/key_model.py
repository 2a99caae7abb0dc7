"""The model: every write of a sequence, and the comparison of a server with them."""

import math
import time
from dataclasses import dataclass

from client import Client, Response

# Objects with this prefix go to the cold tier, where they cannot be read without a request to restore them.
ARCHIVE_PREFIX = "archive/"
# Time for which a read is repeated while the server is unavailable, as during an election.
RETRY_SECONDS = 8
RETRY_INTERVAL_SECONDS = 0.2


@dataclass
class Write:
    # None for a deletion.
    content: bytes | None
    # Time of the acknowledgement. It is infinite for a write that may or may not have taken effect.
    acknowledged: float = math.inf


@dataclass(frozen=True)
class Difference:
    description: str
    # Whether the server has returned an error, and not a wrong result.
    is_unavailable: bool = False


class KeyModel:
    """Writes by key, oldest first. Times are those of the true clock, in seconds since 1970."""

    def __init__(self) -> None:
        self.writes: dict[str, list[Write]] = {}
        self.last_write_time = 0.0

    def write(self, client: Client, key: str, content: bytes | None, headers: dict | None = None) -> Response:
        """Sends a write, and records it."""
        write = Write(content)
        self.writes.setdefault(key, []).append(write)
        response = client.request("DELETE" if content is None else "PUT", key, content or b"", headers=headers)
        self.last_write_time = time.time()
        if response.is_success:
            write.acknowledged = self.last_write_time
        return response

    def allowed(self, key: str, moment: float) -> list[bytes | None]:
        """Returns the contents that `key` may have in a state that is not older than `moment`."""
        contents: list[bytes | None] = [None]
        for write in self.writes.get(key, []):
            if write.acknowledged < moment:
                contents.clear()
            contents.append(write.content)
        return contents

    def give_up(self, moment: float, client: Client) -> Difference | None:
        """Accepts the loss of writes since `moment`, and goes on from the contents that the server has."""
        if difference := self.compare(client, moment):
            return difference
        for key, writes in self.writes.items():
            for write in writes:
                if write.acknowledged >= moment:
                    write.acknowledged = math.inf
            if not key.startswith(ARCHIVE_PREFIX):
                response = read(client, key)
                writes.append(Write(response.content if response.is_success else None, time.time()))
        return None

    def compare(self, client: Client, moment: float = math.inf) -> Difference | None:
        """Lists and reads all objects. Returns the first that fits no state from `moment` on; by default, the last."""
        listing = read(client, "")
        if not listing.is_success:
            return Difference(f"the listing returns {listing}", listing.is_unavailable)
        listed = set(listing.keys())
        for key in sorted(listed | set(self.writes)):
            allowed = self.allowed(key, moment)
            if key not in listed:
                if None not in allowed:
                    return Difference(f"{key} was acknowledged, but is gone")
                continue
            if not any(allowed):
                return Difference(f"{key} is listed, but was deleted or never written here")
            response = read(client, key)
            if key.startswith(ARCHIVE_PREFIX) and response.status == 403:
                continue
            if not response.is_success:
                return Difference(f"GET {key} returns {response}", response.is_unavailable)
            if response.content not in allowed:
                return Difference(f"{key} has outdated or foreign content")
        return None


def read(client: Client, key: str, subresource: str = "") -> Response:
    deadline = time.monotonic() + RETRY_SECONDS
    while (
        response := client.request("GET", key, subresource=subresource)
    ).is_unavailable and time.monotonic() < deadline:
        time.sleep(RETRY_INTERVAL_SECONDS)
    return response
