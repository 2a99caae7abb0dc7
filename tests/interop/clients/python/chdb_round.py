"""Workload for chdb, the embedded ClickHouse: partitions, globs, an empty object and an upload in parts."""

import json

import chdb
from bucket import ACCESS_KEY, BUCKET, ENDPOINT, SECRET_KEY, count_parts, list_keys, s3


def query(statement: str) -> list[list[int | str]]:
    return [json.loads(line) for line in chdb.query(statement, "JSONCompactEachRow").bytes().splitlines()]


def table(path: str, file_format: str, columns: str = "number UInt32") -> str:
    return f"s3('{ENDPOINT}/{BUCKET}/{path}', '{ACCESS_KEY}', '{SECRET_KEY}', '{file_format}', '{columns}')"


def numbers(source: str) -> list[int | str]:
    return [number for (number,) in query(f"SELECT number FROM {source} ORDER BY number")]


s3.create_bucket(Bucket=BUCKET)
partitions = table("set/{_partition_id}/rows.parquet", "Parquet")
query(f"INSERT INTO FUNCTION {partitions} PARTITION BY number % 7 SELECT number FROM numbers(7000)")
assert list_keys("set/") == [f"set/{part}/rows.parquet" for part in range(7)]
assert numbers(table("set/**.parquet", "Parquet")) == list(range(7000))
assert numbers(table("set/3/*", "Parquet")) == list(range(3, 7000, 7))
assert numbers(table("set/{1..2}/rows.parquet", "Parquet")) == [one for one in range(7000) if one % 7 in (1, 2)]

for key, body in {"text/a.csv": b"1\n2\n", "text/empty.csv": b"", "text/z.csv": b"3\n", "text/z.txt": b"4\n"}.items():
    s3.put_object(Bucket=BUCKET, Key=key, Body=body)
assert numbers(table("text/*.csv", "CSV")) == [1, 2, 3]
# Without the setting, ClickHouse does not read an object whose size is 0.
assert query(f"SELECT number FROM {table('text/empty.csv', 'CSV')} SETTINGS s3_skip_empty_files = 0") == []

# 48 MB that cannot be compressed; ClickHouse uploads more than 32 MiB in parts.
large = table("large.parquet", "Parquet", "number UInt32, digest FixedString(32)")
query(f"INSERT INTO FUNCTION {large} SELECT number, SHA256(toString(number)) FROM numbers(1500000)")
assert count_parts("large.parquet") > 1
counts = "toUInt32(count()), toUInt32(uniqExactIf(number, digest = SHA256(toString(number))))"
assert query(f"SELECT {counts} FROM {large}") == [[1_500_000, 1_500_000]]
