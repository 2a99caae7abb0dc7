"""Workload for delta-rs: concurrent appends to one table, which rely on conditional writes of its log."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
from bucket import ACCESS_KEY, BUCKET, ENDPOINT, REGION, SECRET_KEY, list_keys, s3
from deltalake import CommitProperties, DeltaTable, write_deltalake

WRITERS = 24
ROWS_PER_WRITER = 100
TABLE = f"s3://{BUCKET}/table"
OPTIONS = {
    "AWS_ENDPOINT_URL": ENDPOINT,
    "AWS_REGION": REGION,
    "AWS_ACCESS_KEY_ID": ACCESS_KEY,
    "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
    "AWS_ALLOW_HTTP": "true",
    "conditional_put": "etag",
}
all_opened = threading.Barrier(WRITERS, timeout=60)


def append(writer: int) -> None:
    """Appends the rows of a writer. All writers start from version 0, so that they compete for version 1."""
    table = DeltaTable(TABLE, storage_options=OPTIONS)
    rows = pa.table({"number": range(writer * ROWS_PER_WRITER, (writer + 1) * ROWS_PER_WRITER)})
    all_opened.wait()
    # A writer can lose against each of the others, which is more often than the default of 15 retries allows.
    write_deltalake(table, rows, mode="append", commit_properties=CommitProperties(max_commit_retries=WRITERS))


def numbers(version: int | None = None) -> list[int]:
    table = DeltaTable(TABLE, version=version, storage_options=OPTIONS)
    return sorted(table.to_pyarrow_table(engine="datafusion")["number"].to_pylist())


s3.create_bucket(Bucket=BUCKET)
DeltaTable.create(TABLE, schema=pa.schema([("number", pa.int64())]), storage_options=OPTIONS)
with ThreadPoolExecutor(WRITERS) as pool:
    list(pool.map(append, range(WRITERS)))

assert numbers() == list(range(WRITERS * ROWS_PER_WRITER))
commits = [key for key in list_keys("table/_delta_log/") if key.endswith(".json")]
assert commits == [f"table/_delta_log/{version:020}.json" for version in range(WRITERS + 1)], commits
for version in range(WRITERS + 1):
    assert len(numbers(version)) == version * ROWS_PER_WRITER, version
