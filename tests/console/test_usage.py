"""Usage of buckets and disks: exact counters, history and forecast."""

import itertools
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from browsing import Browsers, check_page
from playwright.sync_api import Page, expect
from servers import TIMEOUT_SECONDS, Cluster, DevServer
from waiting import wait_until

MIB = 1 << 20


def test_usage_is_exact(page: Page, server: DevServer, s3: Any, bucket: str):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for size in (100, 200, 1500):
        s3.put_object(Bucket=bucket, Key="a", Body=bytes(size))
    upload = s3.create_multipart_upload(Bucket=bucket, Key="b")["UploadId"]
    s3.upload_part(Bucket=bucket, Key="b", UploadId=upload, PartNumber=1, Body=bytes(7))
    server.admin("bucket", "quota", bucket, "--objects", "4")

    page.goto(f"usage?bucket={bucket}")
    cells = page.get_by_role("table", name="Content").get_by_role("cell")
    expect(cells).to_have_text(["1", "1.5 KiB (1,500 bytes)", "2", "300 bytes", "1", "7 bytes"])
    expect(page.get_by_role("region", name="Objects")).to_contain_text("1 of a quota of 4")
    line = page.get_by_role("group", name="Command line").get_by_role("code").inner_text()
    assert "2 noncurrent versions: 300 B" in server.shell(line)


def test_usage_needs_the_right_to_list_the_whole_bucket(browsers: Browsers, server: DevServer, bucket: str):
    listing = {"Effect": "Allow", "Action": "s3:ListBucket", "Resource": f"arn:aws:s3:::{bucket}"}
    of_folder = listing | {"Condition": {"StringLike": {"s3:prefix": ["", "own/*"]}}}
    for statement, status in ((listing, 200), (of_folder, 403)):
        page = browsers.open(server, server.iam_user([statement]))
        assert page.request.get(f"usage?bucket={bucket}").status == status


@pytest.mark.full
def test_history_outlasts_a_restart_and_gives_a_forecast(
    start_cluster: Callable[..., Cluster], browsers: Browsers, tmp_path: Path
):
    (offset := tmp_path / "offset").write_text("-2d")
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    clock = f"FAKETIME_TIMESTAMP_FILE={offset} FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1"
    in_past = f"env LD_PRELOAD={library} {clock}"
    (launcher := tmp_path / "launcher").write_text(f'#!/bin/sh\nshift\nexec {in_past} "$@"')
    launcher.chmod(0o700)
    processes = ("--meta", "1", "--storage", "1", "--gateways", "1")
    cluster = start_cluster(*processes, "--no-tls", env={"CLUSTER_EXEC": str(launcher)})
    gateway = cluster.gateways[0]
    (buckets := tmp_path / "buckets.toml").write_text('[[bucket]]\nname = "data"')
    gateway.shell(f"{in_past} cairn admin provision {buckets}")
    minutes = itertools.count(-2 * 24 * 60)

    def is_sampled() -> bool:
        """Also lets a minute pass."""
        (later := tmp_path / "later").write_text(f"{next(minutes)}m")
        later.replace(offset)
        trend = json.loads(gateway.shell(f"{in_past} cairn admin --json capacity"))[0]["trend"]
        return trend and len(trend["points"]) > 1

    wait_until(is_sampled, "a sample is stored", timeout_seconds=TIMEOUT_SECONDS, interval_seconds=1)
    cluster.script("down")
    offset.write_text("+0")
    cluster.script("up")
    s3 = gateway.client("s3")
    s3.put_object(Bucket="data", Key="a", Body=bytes(4 * MIB))
    gateway.admin("bucket", "quota", "data", "--bytes", "13MiB")

    page = browsers.open(gateway, gateway.root)
    page.goto("nodes")
    expect(page.get_by_role("region", name="Capacity")).to_contain_text("Grows by about 2")
    page.goto("usage?bucket=data")
    stored = page.get_by_role("region", name="Stored size")
    expect(stored).to_contain_text("full in about 5 days")
    expect(stored.get_by_role("img", name="The highest value is 4")).to_be_visible()
    check_page(page)

    s3.delete_object(Bucket="data", Key="a")
    s3.delete_bucket(Bucket="data")
    s3.create_bucket(Bucket="data")
    assert gateway.admin("bucket", "usage", "data")["bytes_trend"]["forecast"] is None
