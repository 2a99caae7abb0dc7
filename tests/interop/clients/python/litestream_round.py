"""Workload for Litestream: replicates an SQLite database while it changes, and restores it.

The argument is the path of the program.
"""

import json
import random
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

from bucket import ACCESS_KEY, BUCKET, ENDPOINT, REGION, SECRET_KEY, count_parts, list_keys, s3
from waiting import wait_until

TIMEOUT_SECONDS = 60
LITESTREAM = sys.argv[1]
DATABASE, RESTORED, CONFIG = (Path(name).resolve() for name in ("live.db", "restored.db", "litestream.yml"))

Rows = list[tuple[int, bytes]]


def rows(connection: sqlite3.Connection) -> Rows:
    return connection.execute("SELECT id, body FROM notes ORDER BY id").fetchall()


def restore() -> Rows | None:
    """Returns the rows of the replica, or None if Litestream fails to restore it."""
    RESTORED.unlink(missing_ok=True)
    command = [LITESTREAM, "restore", "-config", CONFIG, "-o", RESTORED, DATABASE]
    if subprocess.run(command, timeout=TIMEOUT_SECONDS, check=False).returncode != 0:
        return None
    with closing(sqlite3.connect(RESTORED)) as restored:
        assert restored.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        return rows(restored)


def is_copied() -> bool:
    return restore() == rows(live)


s3.create_bucket(Bucket=BUCKET)
replica = {
    "url": f"s3://{BUCKET}/replica",
    "endpoint": ENDPOINT,
    "region": REGION,
    "access-key-id": ACCESS_KEY,
    "secret-access-key": SECRET_KEY,
}
# JSON is valid YAML. The first compaction is due after 30 s by default.
CONFIG.write_text(json.dumps({"levels": [{"interval": "2s"}], "dbs": [{"path": str(DATABASE), "replica": replica}]}))

generator = random.Random(4)
live = sqlite3.connect(DATABASE, timeout=TIMEOUT_SECONDS)
live.execute("PRAGMA journal_mode = WAL")
with live:
    live.execute("CREATE TABLE notes (id INTEGER PRIMARY KEY, body BLOB)")
    live.executemany("INSERT INTO notes VALUES (?, ?)", [(id_, generator.randbytes(12_000)) for id_ in range(1000)])

replication = subprocess.Popen([LITESTREAM, "replicate", "-config", CONFIG])
try:
    wait_until(is_copied, "the first copy exists", interval_seconds=0.2)
    assert any(count_parts(key) > 1 for key in list_keys("replica/")), "no upload in parts"
    for step in range(3):
        with live:
            live.execute("UPDATE notes SET body = ? WHERE id % 10 = ?", (generator.randbytes(500), step))
            live.execute("DELETE FROM notes WHERE id % 10 = ?", (9 - step,))
        wait_until(is_copied, f"change {step} is copied", interval_seconds=0.2)
    wait_until(lambda: list_keys("replica/0001/"), "the replica is compacted", interval_seconds=0.2)
    replication.terminate()
    assert replication.wait(TIMEOUT_SECONDS) == 0
finally:
    replication.kill()

expected = rows(live)
assert len(expected) == 700
live.close()
DATABASE.unlink()
assert restore() == expected
