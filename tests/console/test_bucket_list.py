"""People see the buckets that they may use: in the console, and unless a setting forbids it in ListBuckets."""

import json
import re
from collections.abc import Callable
from typing import Any

import pytest
from botocore.exceptions import ClientError
from servers import DevServer, Person
from visitor import Visitor


def listing(bucket: str, **members: Any) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": "s3:ListBucket", "Resource": f"arn:aws:s3:::{bucket}", **members}


def share(s3: Any, bucket: str, *statements: dict[str, Any]) -> None:
    policy = {"Version": "2012-10-17", "Statement": [listing(bucket, **members) for members in statements]}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))


def shown(server: DevServer, person: Person, search: str = "") -> list[str]:
    return re.findall(r'href="objects\?bucket=([\w-]+)"', Visitor(server, person).get(f"?search={search}").text)


def listed(server: DevServer, person: Person) -> list[str]:
    pages = server.client("s3", person).get_paginator("list_buckets").paginate(PaginationConfig={"PageSize": 2})
    return [bucket["Name"] for page in pages for bucket in page["Buckets"]]


def test_only_the_console_lists_usable_buckets_if_the_setting_is_off(start_server: Callable[..., DevServer]) -> None:
    server = start_server(env={"CAIRN_S3_LIST_USABLE_BUCKETS": "off"})
    server.client("s3").create_bucket(Bucket="data")
    person = server.iam_user([listing("data")])
    assert shown(server, person) == ["data"]
    with pytest.raises(ClientError, match="AccessDenied"):
        listed(server, person)


def test_list_follows_all_policies(start_server: Callable[..., DevServer]) -> None:
    server = start_server()
    s3, home = server.client("s3"), {"Condition": {"StringLike": {"s3:prefix": "home/${aws:username}/*"}}}
    for name in ("both", "closed", "folder", "home", "public", "team-a", "team-denied"):
        s3.create_bucket(Bucket=name)
    member, owner = server.iam_user([listing("team-*"), listing("home", **home)]), server.user()
    for name in ("cats", "dogs", "zebras"):
        server.client("s3", owner).create_bucket(Bucket=name)
    named = {"Principal": {"AWS": [member.arn, owner.arn]}}
    share(s3, "folder", named | home)
    share(s3, "public", {"Principal": "*"})
    share(s3, "both", {"Principal": "*"}, named)
    share(s3, "team-denied", named | {"Effect": "Deny"})

    assert listed(server, member) == shown(server, member) == ["both", "folder", "home", "team-a"]
    assert listed(server, owner) == shown(server, owner) == ["both", "cats", "dogs", "folder", "zebras"]
    s3.delete_bucket_policy(Bucket="folder")
    assert listed(server, member) == ["both", "home", "team-a"]
    denial = {"Effect": "Deny", "Action": "s3:ListAllMyBuckets", "Resource": "*"}
    for person in (server.iam_user(), server.iam_user([listing("*"), denial])):
        assert shown(server, person) == []
        with pytest.raises(ClientError, match="AccessDenied"):
            listed(server, person)


@pytest.mark.full
def test_search_among_too_many_buckets_is_reported_as_partial(start_server: Callable[..., DevServer]) -> None:
    server = start_server("--in-memory", directories=0)
    s3, person = server.client("s3"), server.iam_user([listing("many-1001")])
    for number in range(1_002):
        s3.create_bucket(Bucket=f"many-{number:04}")
    for name in ("many-0999", "many-1000"):
        share(s3, name, {"Principal": {"AWS": person.arn}})
    assert listed(server, person) == ["many-0999", "many-1001"]
    assert "were not checked" in Visitor(server, person).get("").text
    assert shown(server, person, "many-1") == ["many-1000", "many-1001"]


@pytest.mark.full
def test_buckets_are_sorted_by_size_and_by_traffic(start_server: Callable[..., DevServer]) -> None:
    server = start_server()
    s3 = server.client("s3")
    names = ["docs-a", "docs-b"]
    for name, size in zip(names, (1, 9), strict=True):
        s3.create_bucket(Bucket=name)
        s3.put_object(Bucket=name, Key="file", Body=bytes(size << 10))
    assert shown(server, server.root, "docs&sort=size") == names[::-1]
    for _ in range(3):
        s3.head_bucket(Bucket=names[0])
    operator = Visitor(server, server.root)
    for sort, expected in (("requests", names), ("received", names[::-1])):
        busiest = operator.get(f"activity?all=buckets&sort={sort}").text
        assert re.findall(">(docs-.)<", busiest)[:2] == expected
