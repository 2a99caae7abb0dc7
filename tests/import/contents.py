"""Fills a source with every kind of version."""

import gzip
import random

from client import KIB, MIB, Client, Fields, checksum, in_parallel

BUCKETS = ["locked", "plain", "suspended", "versioned"]
ODD_KEYS = [
    *("with space", " leading", "trailing ", "plus+sign", "per%cent", "per%2Fcent", "what?x=1&y#z", "<a b='c'>\"&amp;"),
    *("tab\tkey", "line\nfeed", "control\x01", "back\\slash", "star*[x]{y}|^~`", "null", "Case", "case", "..dots"),
    # Both forms of é, and two characters whose order differs between UTF-8 and UTF-16.
    *("caf\u00e9", "cafe\u0301", "日本語/ファイル", "\uff5e", "\U0001f600"),
    # The slash sorts between the other characters.
    *("order-a", "order.a", "order/a", "order0", "folder/", "folder/inside", "empty-folder/"),
    "/".join(["long" * 50] * 4),
]
HEADERS = [
    {"content-type": "text/plain; charset=utf-8", "cache-control": "max-age=60", "content-language": "de"},
    {"content-disposition": 'attachment; filename="a b.txt"', "expires": "Thu, 01 Jan 2099 00:00:00 GMT"},
    {"x-amz-meta-colour": "red, green", "x-amz-meta-with_underscore": "1"},
    {"x-amz-meta-raw": "Grüße aus 東京", "x-amz-meta-encoded": "=?UTF-8?B?w6Rww7Y=?="},
    {"x-amz-tagging": "team=a%20b&path=x%2Fy%2Bz&empty="},
]
LOCKS = [
    {},
    {"x-amz-object-lock-legal-hold": "ON"},
    {"x-amz-object-lock-legal-hold": "OFF"},
    {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": "2098-01-02T03:04:05Z"},
    {"x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": "2099-01-02T03:04:05.678Z"},
]
# Lengths of the parts by their numbers, and the algorithm of their checksums.
UPLOADS = [
    ({1: 5 * MIB + 1, 2: 6 * MIB + 77, 3: 9}, ""),
    ({1: 5 * MIB + 3, 2: 5 * MIB, 3: KIB}, "sha256"),
    ({1: 5 * MIB, 2: 7 * MIB}, "crc32"),
    ({2: 5 * MIB + 5, 5: 5 * MIB, 9: 100}, ""),
]
DEFAULT_RETENTION = """<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>
<DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"""


def fill(
    source: Client,
    versions: int,
    *,
    encryptions: tuple[str, ...] = ("AES256", "aws:kms"),
    odd_keys: list[str] = ODD_KEYS,
    threads: int = 6,
) -> None:
    """Creates BUCKETS with at least this number of versions in all."""
    choices = HEADERS + [{"x-amz-server-side-encryption": kind} for kind in encryptions]

    def write_keys(bucket: str, keys: list[str], count: int, stage: str = "") -> None:
        def write_key(key: str) -> None:
            rng = random.Random(f"{bucket} {key} {stage}")
            for number in range(count):
                if (number or stage) and rng.random() < 0.15:
                    source.ok("DELETE", f"{bucket}/{key}")
                else:
                    write(source, f"{bucket}/{key}", rng, choices)

        in_parallel(write_key, keys, threads)

    keys = odd_keys + [f"data/{number % 37}/{number}" for number in range(-(-versions // 10))]
    for bucket in BUCKETS:
        source.ok("PUT", bucket, headers={"x-amz-bucket-object-lock-enabled": "true"} if bucket == "locked" else {})
        write_keys(bucket, keys, 2 if bucket == "locked" else 1)
    # It must not apply to the copies of earlier versions.
    source.document("PUT", "locked", DEFAULT_RETENTION, object_lock="")
    source.set_versioning("versioned")
    write_keys("versioned", keys, 4, "enabled")
    # At full size, the history of this key spans pages.
    write_keys("versioned", ["busy"], min(versions // 20, 1100))
    # Null versions become the oldest, a middle and the newest version of their keys.
    for step, status in ((1, "Enabled"), (2, "Suspended"), (4, "Enabled"), (8, "Suspended")):
        source.set_versioning("suspended", status)
        write_keys("suspended", keys[::step], 1, str(step))
    for number in range(max(len(UPLOADS), versions // 4000)):
        lengths, algorithm = UPLOADS[number % len(UPLOADS)]
        rng = random.Random(number)
        parts = {part: rng.randbytes(length) for part, length in lengths.items()}
        source.put_parts(f"{rng.choice(BUCKETS)}/parts/{number}", parts, rng.choice(choices), algorithm)


def write(source: Client, path: str, rng: random.Random, choices: list[Fields]) -> None:
    if path.endswith("/"):
        source.ok("PUT", path)
        return
    body = rng.randbytes(rng.randrange(rng.choices([1, 2 * KIB, 40 * KIB, 2 * MIB], [20, 930, 48, 2])[0]))
    headers = dict(rng.choice(LOCKS)) if path.startswith("locked/") else {}
    for choice in choices:
        headers |= choice if rng.random() < 0.1 else {}
    if rng.random() < 0.03:
        body, headers["content-encoding"] = gzip.compress(body), "gzip"
    algorithm = rng.choice(["", "", "", "crc32", "sha1", "sha256"])
    if rng.random() < 0.02 and not path.startswith("locked/"):
        source.put_parts(path, {1: body}, headers, algorithm)
    else:
        headers |= {f"x-amz-checksum-{algorithm}": checksum(algorithm, body)} if algorithm else {}
        source.ok("PUT", path, body, headers | {"content-md5": checksum("md5", body)})
