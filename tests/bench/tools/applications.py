"""Runs one task of a real client against a server, checks its result, and prints the fields of its measurement.

`loads.application` starts this in an empty directory, with the packages of requirements.txt.
"""

import contextlib
import json
import os
import random
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from importlib.resources import files
from pathlib import Path

import boto3
import duckdb
from botocore.config import Config
from loads import APPLICATIONS, loopback_bytes
from servers import Server

BUCKET = sys.argv[1]
WORKLOAD = APPLICATIONS[BUCKET]
SERVER = Server(*json.load(sys.stdin))
ENDPOINT = f"http://{SERVER.addresses[0]}"
REGION = "us-east-1"

os.environ |= {
    "AWS_ACCESS_KEY_ID": SERVER.access_key,
    "AWS_SECRET_ACCESS_KEY": SERVER.secret_key,
    "AWS_DEFAULT_REGION": REGION,
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    "AWS_EC2_METADATA_DISABLED": "true",
    "RESTIC_REPOSITORY": f"s3:{ENDPOINT}/{BUCKET}",
    "RESTIC_PASSWORD": "bench",
}
s3 = boto3.client("s3", endpoint_url=ENDPOINT, config=Config(read_timeout=600, retries={"total_max_attempts": 1}))


@contextlib.contextmanager
def measured() -> Iterator[None]:
    """Measures the block. The preparation before it and the check after it do not count."""

    def counters() -> tuple[float, float, int, int]:
        return SERVER.cpu_seconds(), sum(os.times()[:4]), loopback_bytes(), SERVER.device_bytes()

    os.sync()
    before, start = counters(), time.monotonic()
    yield
    end = time.monotonic()
    print(json.dumps([start, end, *(new - old for new, old in zip(counters(), before, strict=True))]))


def run(*command: str) -> None:
    subprocess.run(command, check=True, stdout=sys.stderr)


def for_each_object(action: Callable[[int], object]) -> list:
    with ThreadPoolExecutor(WORKLOAD.clients) as pool:
        return list(pool.map(action, range(WORKLOAD.objects)))


def write_tree() -> None:
    """Writes the same files in each run: mostly short ones, in directories of twenty."""
    generator = random.Random(1)
    for number in range(WORKLOAD.objects):
        path = Path(f"tree/package-{number // 200}/module-{number // 20}/file-{number}")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(generator.randbytes(int(generator.expovariate(1 / WORKLOAD.object_bytes))))


def parquet() -> None:
    """Sums one of four columns at a time, which takes a ranged read for each row group."""
    database = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": WORKLOAD.clients})
    # DuckDB would download the extension. The package contains the same file, whose signature DuckDB verifies.
    database.sql(f"LOAD '{files('duckdb_extension_httpfs')}/extensions/v{duckdb.__version__}/httpfs.duckdb_extension'")
    database.sql("SET enable_external_file_cache = false; SET enable_progress_bar = false")
    database.sql(f"""CREATE SECRET (TYPE s3, KEY_ID '{SERVER.access_key}', SECRET '{SERVER.secret_key}',
        REGION '{REGION}', ENDPOINT '{SERVER.addresses[0]}', URL_STYLE 'path', USE_SSL false)""")
    columns = ", ".join(f"hash(range, '{name}') AS {name}" for name in "abcd")
    database.sql(f"COPY (SELECT {columns} FROM range({WORKLOAD.object_bytes // 32})) TO 'local.parquet'")
    for_each_object(lambda number: s3.upload_file("local.parquet", BUCKET, f"{number}.parquet"))

    def sums(source: str) -> list[int]:
        return [database.sql(f"SELECT sum({name}) FROM '{source}'").fetchall()[0][0] for name in "abcd" * 4]

    with measured():
        found = sums(f"s3://{BUCKET}/*.parquet")
    assert found == [total * WORKLOAD.objects for total in sums("local.parquet")]


def restic() -> None:
    """Makes a backup of a tree, and restores it."""
    write_tree()
    command = ["restic", "--quiet", "--no-cache"]
    run(*command, "init")
    for step in (["backup", "tree"], ["restore", "latest", "--target", "restored"]):
        with measured() if BUCKET.endswith(step[0]) else contextlib.nullcontext():
            run(*command, *step)
    run("diff", "--recursive", "--brief", "tree", "restored/tree")


def sync() -> None:
    """Uploads a tree, and downloads it."""
    write_tree()
    command = ["aws", "--endpoint-url", ENDPOINT, "s3", "sync", "--only-show-errors"]
    with measured():
        run(*command, "tree", f"s3://{BUCKET}")
        run(*command, f"s3://{BUCKET}", "restored")
    run("diff", "--recursive", "--brief", "tree", "restored")


def upload_parts(key: str, filler: bytes) -> None:
    """Uploads parts that consist of their index and the filler."""
    upload = {"Bucket": BUCKET, "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]

    def send(index: int) -> dict:
        reply = s3.upload_part(**upload, PartNumber=index + 1, Body=bytes([index]) + filler)
        return {"PartNumber": index + 1, "ETag": reply["ETag"]}

    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": for_each_object(send)})


def check_parts(key: str, filler: bytes) -> None:
    body = s3.get_object(Bucket=BUCKET, Key=key)["Body"]
    for index in range(WORKLOAD.objects):
        assert body.read(1) == bytes([index]) and body.read(len(filler)) == filler, f"part {index + 1} differs"
    assert not body.read()


def multipart() -> None:
    filler = os.urandom(WORKLOAD.object_bytes - 1)
    with measured():
        upload_parts("object", filler)
    check_parts("object", filler)


def copy() -> None:
    filler = os.urandom(WORKLOAD.object_bytes - 1)
    upload_parts("source", filler)
    with measured():
        s3.copy_object(Bucket=BUCKET, Key="copy", CopySource=f"{BUCKET}/source")
    check_parts("copy", filler)


def delete() -> None:
    body = os.urandom(WORKLOAD.object_bytes)
    keys = [{"Key": f"{number // 100}/{number}"} for number in range(WORKLOAD.objects)]
    for_each_object(lambda number: s3.put_object(Bucket=BUCKET, Body=body, **keys[number]))
    with measured():
        for first in range(0, len(keys), 1_000):
            reply = s3.delete_objects(Bucket=BUCKET, Delete={"Objects": keys[first : first + 1_000], "Quiet": True})
            assert "Errors" not in reply, reply["Errors"][0]
    assert "Contents" not in s3.list_objects_v2(Bucket=BUCKET)


TASKS = {task.__name__: task for task in (parquet, restic, sync, multipart, copy, delete)}
s3.create_bucket(Bucket=BUCKET)
TASKS[WORKLOAD.operation]()
