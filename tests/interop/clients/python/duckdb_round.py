"""Workload for DuckDB's httpfs: partitions, globs, an empty object and an upload in parts."""

from importlib.resources import files

import duckdb
from bucket import ACCESS_KEY, BUCKET, ENDPOINT, REGION, SECRET_KEY, count_parts, list_keys, s3

ROOT = f"s3://{BUCKET}"
database = duckdb.connect(config={"autoinstall_known_extensions": False})


def query(statement: str) -> list[tuple]:
    return database.execute(statement).fetchall()


def numbers(source: str) -> list[int]:
    return [number for (number,) in query(f"SELECT number FROM {source} ORDER BY number")]


# DuckDB would download the extension. The package contains the same file, whose signature DuckDB verifies.
query(f"LOAD '{files('duckdb_extension_httpfs')}/extensions/v{duckdb.__version__}/httpfs.duckdb_extension'")
query(f"""CREATE SECRET (TYPE s3, KEY_ID '{ACCESS_KEY}', SECRET '{SECRET_KEY}', REGION '{REGION}',
    ENDPOINT '{ENDPOINT.removeprefix("http://")}', URL_STYLE 'path', USE_SSL false)""")
s3.create_bucket(Bucket=BUCKET)

query(f"""COPY (SELECT range AS number, 'ü & ' || range % 7 AS part FROM range(7000))
    TO '{ROOT}/set' (FORMAT parquet, PARTITION_BY part)""")
assert list_keys("set/") == [f"set/part=%C3%BC%20%26%20{part}/data_0.parquet" for part in range(7)]
assert numbers(f"'{ROOT}/set/**/*.parquet'") == list(range(7000))
assert numbers(f"'{ROOT}/set/*/*.parquet' WHERE part = 'ü & 3'") == list(range(3, 7000, 7))

for key, body in {"text/a.csv": b"1\n2\n", "text/empty.csv": b"", "text/z.csv": b"3\n", "text/z.txt": b"4\n"}.items():
    s3.put_object(Bucket=BUCKET, Key=key, Body=body)
assert numbers(f"read_csv('{ROOT}/text/*.csv', header = false, columns = {{number: 'int'}})") == [1, 2, 3]
assert query(f"SELECT size, content FROM read_blob('{ROOT}/text/empty.csv')") == [(0, b"")]

# About 100 MB; DuckDB's parts have 80 MB.
query(f"""COPY (SELECT range AS number, sha256(range::text) AS digest FROM range(1400000))
    TO '{ROOT}/large.parquet' (COMPRESSION uncompressed)""")
assert count_parts("large.parquet") > 1
counts = "count(*), count(DISTINCT number) FILTER (digest = sha256(number::text))"
assert query(f"SELECT {counts} FROM '{ROOT}/large.parquet'") == [(1_400_000, 1_400_000)]
