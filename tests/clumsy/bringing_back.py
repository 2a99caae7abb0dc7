"""A step of several kinds of operators: a bucket, a folder or a file comes back from the backup."""

import json
import time
from collections.abc import Callable
from dataclasses import replace
from subprocess import CompletedProcess

from client import BUCKET, Client
from key_model import ARCHIVE_PREFIX, Write, read
from play import SIZES, Operator
from shell import last_lines
from violation import Violation

Admin = Callable[..., CompletedProcess[str]]
FOLDER = "folder/"
DELETED, OVERWRITTEN, ADDED = (f"{FOLDER}{name}" for name in ("deleted", "overwritten", "added"))
OTHER_BUCKET = "recovered"


def contents(client: Client) -> dict[str, bytes]:
    """Returns the objects that are not in the cold tier."""
    listing = read(client, "")
    if not listing.is_success:
        raise Violation("brought-back", f"the listing of {client.bucket} returns {listing}")
    keys = listing.keys()
    return {key: read(client, key).content for key in keys if not key.startswith(ARCHIVE_PREFIX)}


def bring_back_files(operator: Operator, admin: Admin) -> None:
    """Backs up, spoils a folder, and restores a part of the point under its own or another name."""

    def write(key: str) -> None:
        operator.put(key, operator.random.randbytes(operator.random.choice(SIZES)))

    write(DELETED)
    write(OVERWRITTEN)
    backup = admin("backup", "now", "--wait", "--json")
    if backup.returncode:
        return
    saved = contents(operator.client())
    point = str(json.loads(backup.stdout)["restorable_ms"])
    drill(admin, point, len(saved))
    operator.put(DELETED, None)
    write(OVERWRITTEN)
    write(ADDED)
    operator.write()
    path, is_renamed = operator.random.choice(("", FOLDER, DELETED, OVERWRITTEN)), operator.random.random() < 0.4
    command = ["backup", "restore", f"{BUCKET}/{path}".removesuffix("" if path else "/")]
    command += ["--point", point]
    chosen = {key: content for key, content in saved.items() if key.startswith(path)}
    if is_renamed and not path:
        into_another_bucket(operator, admin, command, chosen)
        return
    if is_renamed:
        command += ["--to", f"{BUCKET}/old/{path}"]
        chosen = {f"old/{key}": content for key, content in chosen.items()}
    present = contents(operator.client())
    missing = {key: content for key, content in chosen.items() if key not in present}
    different = {key: content for key, content in chosen.items() if present.get(key, content) != content}
    run(operator, admin, [*command, "--dry-run"], {}, is_partial=None)
    run(operator, admin, command, missing, is_partial=bool(different))
    # Without a difference, this is a mere repetition.
    run(operator, admin, [*command, "--overwrite"], different, is_partial=False)


def drill(admin: Admin, point: str, objects: int) -> None:
    """Drills a point that has just been made, with at least this many objects outside the cold tier."""
    result = admin("backup", "drill", point, "--json")
    if result.returncode or json.loads(result.stdout)["read"] < objects:
        raise Violation("drill", f"exit {result.returncode}: {last_lines(result.stdout + result.stderr, 30)}")


def run(operator: Operator, admin: Admin, command: list[str], changes: dict[str, bytes], is_partial: bool | None):
    """Runs a restore that must make exactly `changes`. Its exit code must show whether objects are left out."""
    result = admin(*command)
    has_archive = any(key.startswith(ARCHIVE_PREFIX) for key in operator.model.writes)
    codes = {0, 2} if is_partial is None or (has_archive and not is_partial) else {2 if is_partial else 0}
    if result.returncode not in codes:
        raise Violation("brought-back", f"exit {result.returncode}: {last_lines(result.stdout + result.stderr, 8)}")
    for key, content in changes.items():
        operator.model.last_write_time = time.time()
        operator.model.writes.setdefault(key, []).append(Write(content, operator.model.last_write_time))
    if difference := operator.model.compare(operator.client()):
        raise Violation("brought-back", difference.description)


def into_another_bucket(operator: Operator, admin: Admin, command: list[str], saved: dict[str, bytes]) -> None:
    run(operator, admin, [*command, "--to", OTHER_BUCKET], {}, is_partial=False)
    client = replace(operator.client(), bucket=OTHER_BUCKET)
    found = contents(client)
    if keys := [key for key in found | saved if found.get(key) != saved.get(key)]:
        raise Violation("brought-back", f"in the bucket {OTHER_BUCKET}, these differ from the point: {keys}")
    operator.shell.record(f"aws s3 rb --force s3://{OTHER_BUCKET}")
    for key in [*read(client, "").keys(), ""]:
        assert (response := client.request("DELETE", key)).is_success, response
