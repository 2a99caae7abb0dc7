"""Objects in the cold tier, read back as a client does it."""

import math
import time

from client import Client, Response
from key_model import ARCHIVE_PREFIX, KeyModel, read
from play import POLL_INTERVAL_SECONDS

RESTORE_REQUEST = b"<RestoreRequest><Days>1</Days></RestoreRequest>"
# Time for which a restore is awaited. It covers the pause after failed attempts.
READ_BACK_SECONDS = 45


def request_restore(client: Client, key: str) -> Response:
    return client.request("POST", key, RESTORE_REQUEST, "restore")


def read_back(client: Client, key: str) -> Response:
    """Reads an object, and first has it restored if it is archived."""
    deadline = time.monotonic() + READ_BACK_SECONDS
    while (response := read(client, key)).status == 403 and time.monotonic() < deadline:
        request_restore(client, key)
        time.sleep(POLL_INTERVAL_SECONDS)
    return response


def find_lost_archive(model: KeyModel, client: Client, moment: float = math.inf) -> str | None:
    """Reads all archived objects back. Describes the first that fits no state from `moment` on."""
    for key in read(client, "").keys():  # noqa: SIM118 - a response is no dictionary
        if not key.startswith(ARCHIVE_PREFIX):
            continue
        response = read_back(client, key)
        if not response.is_success:
            return f"{key} does not come back from the cold tier: {response}"
        if response.content not in model.allowed(key, moment):
            return f"{key} has come back from the cold tier with outdated or foreign content"
    return None
