"""Lifelike buckets and people, for screenshots and for tests that visit every page."""

import json
import random

from servers import Server

MIB = 1 << 20
BUILDS = {
    "2026/11/app.tar": 2_310_144,
    "2026/12/app-arm64.tar": 2_873_344,
    "2026/12/app-debug.tar": 7_654_912,
    "2026/12/app.tar": 3_041_280,
    "2026/12/build.log": 184_220,
    "2026/12/checksums.txt": 412,
    "2026/12/coverage/index.html": 48_301,
    "2026/12/nightly/app.tar": 1_204_224,
    "2026/12/release-notes.md": 5_871,
    "2026/12/sbom.json": 96_530,
    "2026/12/symbols/app.sym": 804_112,
}
OTHER_BUCKETS = {"backups": (6, 2 * MIB), "datasets": (14, MIB), "logs": (31, 40_000), "website": (9, 90_000)}
REVENUE = """month,region,orders,revenue
2026-10,Europe,1284,96300.50
2026-10,Americas,2051,160412.00
2026-11,Europe,1410,104877.25
2026-11,Americas,2233,171950.75
2026-12,Europe,1798,139204.00
2026-12,Americas,2690,214388.10
"""


def fill(server: Server) -> None:
    add_people(server)
    add_objects(server)
    add_settings(server)


def add_people(server: Server) -> None:
    server.user("maria")
    server.user("jonas")
    server.iam_user([{"Effect": "Allow", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::builds/*"}], "ci")
    server.iam_user(name="priya")
    iam = server.client("iam")
    iam.create_group(GroupName="analysts")
    iam.add_user_to_group(GroupName="analysts", UserName="priya")
    statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::reports/*"}
    document = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    policy = iam.create_policy(PolicyName="read-reports", PolicyDocument=document)["Policy"]
    iam.attach_group_policy(GroupName="analysts", PolicyArn=policy["Arn"])


def add_objects(server: Server) -> None:
    s3 = server.client("s3")
    data = random.Random(1)
    for bucket in ("builds", "reports", *OTHER_BUCKETS):
        s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket="builds", VersioningConfiguration={"Status": "Enabled"})
    details = {"Metadata": {"commit": "4f2a9c1"}, "Tagging": "channel=stable", "ChecksumAlgorithm": "SHA256"}
    for key, size in [("2026/12/app.tar", 2_998_272), *BUILDS.items()]:
        kind = "application/x-tar" if key.endswith(".tar") else "application/octet-stream"
        s3.put_object(Bucket="builds", Key=key, Body=data.randbytes(size), ContentType=kind, **details)
    s3.create_multipart_upload(Bucket="builds", Key="2026/12/installer.iso")
    details |= {"Metadata": {"source": "billing"}, "Tagging": "quarter=2026-Q4"}
    for key in ("finance/revenue.csv", "sales/forecast.csv"):
        s3.put_object(Bucket="reports", Key=key, Body=REVENUE, ContentType="text/csv", **details)
    for bucket, (count, size) in OTHER_BUCKETS.items():
        for number in range(count):
            s3.put_object(Bucket=bucket, Key=f"part-{number:04}", Body=data.randbytes(data.randrange(size)))


def add_settings(server: Server) -> None:
    s3 = server.client("s3")
    for bucket, principal in (("website", "*"), ("builds", {"AWS": "arn:aws:iam:::user/jonas"})):
        resource = f"arn:aws:s3:::{bucket}/*"
        statement = {"Effect": "Allow", "Principal": principal, "Action": "s3:GetObject", "Resource": resource}
        s3.delete_public_access_block(Bucket=bucket)
        s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    rule = {"ID": "nightly", "Status": "Enabled", "Filter": {"Prefix": "2026/12/nightly/"}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(Bucket="builds", LifecycleConfiguration={"Rules": [rule]})
