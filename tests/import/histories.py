"""Scenarios that import whole histories from each kind of source."""

import contextlib
import random
import time
from argparse import Namespace
from collections import Counter
from pathlib import Path

import applications
import sources
from client import MIB, Client
from comparison import assert_same
from contents import BUCKETS, ODD_KEYS, fill
from destination import Cairn
from waiting import wait_until

KILLS = 10
COUNT_TIMEOUT_SECONDS = 300
MINIO_SETTINGS = ["lifecycle_configuration", "tagging", "policy"]
STRONG_PROOFS = {"checksum", "etag", "part_etags"}


def kills(options: Namespace) -> None:
    """from MinIO, while both servers are killed at random"""
    directory, rng = options.minio_directory or Path("source"), random.Random(options.seed)
    filled = directory / "versions"
    assert filled.exists() or not (directory / "minio").exists(), f"{directory} is half filled: remove it"
    with contextlib.ExitStack() as running, Cairn() as cairn:
        source = running.enter_context(sources.minio(directory / "minio"))
        if not filled.exists():
            fill(source, options.versions)
            filled.write_text(str(options.versions))
        versions, started = int(filled.read_text()), time.monotonic()
        # The limit makes even a small copy last long enough for the kills.
        cairn.run(f"start --requests-per-second {max(versions // 30, 10)}", source)

        def progress() -> int:
            passes = (job["last"] or job["current"] for job in cairn.status())
            return sum(one["listed"]["versions"] for one in passes if one)

        victims = rng.sample([["MinIO"], ["Cairn"], ["MinIO", "Cairn"]], KILLS, counts=[4, 4, 2])
        for point, names in zip(sorted(rng.sample(range(versions * 9 // 10), KILLS)), victims, strict=True):
            wait_until(
                lambda point=point: progress() >= point,
                f"{point} versions have arrived",
                timeout_seconds=900,
                interval_seconds=0.5,
                details=lambda: str(cairn.status()),
            )
            time.sleep(rng.uniform(0, 2))
            print(f"  killing {' and '.join(names)} at {progress()} versions, {time.monotonic() - started:.0f} s")
            if "MinIO" in names:
                running.close()
            if "Cairn" in names:
                cairn.kill()
                cairn.start()
            if "MinIO" in names:
                running.enter_context(sources.minio(directory / "minio"))
        cairn.run("start --requests-per-second 1000000", source)
        cairn.run("status --wait")
        cairn.finish()
        print(f"  finished after {time.monotonic() - started:.0f} s")
        cairn.kill()
        cairn.start()
        assert assert_same(source, cairn.s3, BUCKETS) >= versions


def move(source: Client, options: Namespace, settings: list[str], flags: str = "", **contents) -> Counter:
    """Fills the source, imports it, and compares. Returns the proofs for the bucket that applications have filled."""
    fill(source, options.versions // 25, **contents)
    source.ok("PUT", "plain/large", random.Random(0).randbytes(17 * MIB))
    return move_applications(source, options, settings, flags, BUCKETS, contents.get("odd_keys", ODD_KEYS))


def wait_for_count(cairn: Cairn, source: Client, flags: str) -> None:
    """Waits until the source's own count, if it has one, no longer includes what was deleted before this call.

    MinIO counts in the background, and gives a count the time of its end. Cairn takes a higher one for hidden keys.
    """

    def has_caught_up() -> bool:
        counted[:] = [plan for plan in cairn.run(f"plan {flags}", source, (0, 2))["buckets"] if plan["source_count"]]
        return all(plan["source_count"]["counted_ms"] > filled_ms and not plan["problems"] for plan in counted)

    counted: list[dict] = []
    filled_ms = time.time() * 1000
    wait_until(
        has_caught_up,
        "the source has counted its versions",
        timeout_seconds=COUNT_TIMEOUT_SECONDS,
        interval_seconds=1,
        details=lambda: str([(plan["bucket"], plan["source_count"], plan["problems"]) for plan in counted]),
    )


def move_applications(
    source: Client, options: Namespace, settings: list[str], flags: str = "", others=(), odd_keys=ODD_KEYS
) -> Counter:
    applications.fill(source, options.versions // 50, settings, odd_keys)
    with Cairn() as cairn:
        wait_for_count(cairn, source, flags)
        planned = sum(bucket["total"]["versions"] for bucket in cairn.run(f"plan {flags}", source)["buckets"])
        assert not cairn.s3.ok("GET", "").field("Name"), "the plan has created a bucket"
        cairn.run(f"start {flags}", source)
        cairn.run("status --wait")
        # The first pass must leave nothing for a comparison to repair.
        cairn.run("compare")
        cairn.run("switch")
        reports = cairn.finish("--bytes")
        reported = sum(report["equal"]["versions"] for report in reports)
        compared = assert_same(source, cairn.s3, [applications.BUCKET, *others])
        assert compared == planned == reported, (compared, planned, reported)
        assert [job["report"] for job in cairn.run("report")["buckets"]] == reports
        applications.check(cairn.s3, settings)
        proofs = cairn.proofs(applications.BUCKET)
        print(f"  proofs: {dict(proofs)}")
        assert proofs.total() == len(cairn.s3.history(applications.BUCKET))
        return proofs


def from_minio(options: Namespace) -> None:
    """from MinIO, with the counts of plan and report"""
    with sources.minio() as source:
        assert move(source, options, MINIO_SETTINGS).keys() == STRONG_PROOFS


def from_old_minio(options: Namespace) -> None:
    """the same from MinIO of August 2023"""
    with sources.minio(binary=sources.OLD_MINIO) as source:
        assert move(source, options, MINIO_SETTINGS).keys() == STRONG_PROOFS


def from_minio_no_compat(options: Namespace) -> None:
    """the same from MinIO with `--no-compat`, whose ETags only look like an MD5"""
    with sources.minio(flags="--no-compat") as source:
        proofs = move(source, options, MINIO_SETTINGS, "--skip etag")
        assert proofs.keys() == STRONG_PROOFS | {"second_read", "second_read_after_mismatch"}


def from_ceph(options: Namespace) -> None:
    """the same from Ceph, which shows neither checksums nor parts"""
    with sources.ceph() as source:
        proofs = move(source, options, ["cors", *MINIO_SETTINGS], encryptions=())
        assert proofs.keys() == {"etag", "part_etags"}


def from_garage(options: Namespace) -> None:
    """the same from Garage, which has no versions"""
    with sources.garage() as source:
        proofs = move_applications(source, options, ["cors", "lifecycle_configuration", "website"])
        assert proofs.keys() == STRONG_PROOFS


def from_seaweedfs(options: Namespace) -> None:
    """the same from SeaweedFS"""
    # SeaweedFS lists these keys under other names, and concurrent writes to a new bucket can fail.
    keys = [key for key in ODD_KEYS if key not in ("control\x01", "back\\slash")]
    settings = ["cors", "lifecycle_configuration", "tagging"]
    with sources.seaweedfs() as source:
        proofs = move(source, options, settings, encryptions=("AES256",), odd_keys=keys, threads=1)
        assert proofs.keys() == {"etag", "part_etags"}


def seaweedfs_pages(options: Namespace) -> None:
    """nested folders, of which SeaweedFS leaves out keys at the ends of pages"""
    rng = random.Random(options.seed)
    endings = ("", "-a", ".a", "/a", "/b/c", "/b-c", "0")
    keys = [f"{number % 7}/{number}{ending}" for number in range(250) for ending in endings]
    with sources.seaweedfs() as source, Cairn() as cairn:
        source.ok("PUT", "data")
        source.set_versioning("data")
        # The source's own listing cannot serve as the expected result.
        written = {(key, source.ok("PUT", f"data/{key}").version) for key in rng.choices(keys, k=3500)}
        cairn.run("start", source)
        cairn.finish()
        copied = {(key, entry.id) for key, entries in cairn.s3.history("data").items() for entry in entries}
        assert copied == written, f"lost {written - copied}, added {copied - written}"


def from_cairn(options: Namespace) -> None:
    """the same from another Cairn, also with keys that MinIO does not allow"""
    with Cairn("source") as source:
        move(
            source.s3,
            options,
            list(applications.SETTINGS),
            odd_keys=[*ODD_KEYS, "order", "a//b", "/rooted", "a/../b", "k" * 1024],
        )


SCENARIOS = [
    from_minio,
    from_old_minio,
    from_minio_no_compat,
    from_ceph,
    from_garage,
    from_seaweedfs,
    seaweedfs_pages,
    from_cairn,
    kills,
]
