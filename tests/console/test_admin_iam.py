"""`cairn admin iam`, whose lines the pages show to operators."""

import html
import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from servers import DevServer, unique
from visitor import Visitor

POLICY = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::data/a+b c%41/*"}],
}


def without_dates(value: Any) -> Any:
    """Removes times, which boto3 converts, and the fields about the response itself."""
    if isinstance(value, dict):
        kept = (name for name in value if not name.endswith(("Date", "ResponseMetadata", "IsTruncated")))
        return {name: without_dates(value[name]) for name in kept}
    return list(map(without_dates, value)) if isinstance(value, list) else value


def test_every_subcommand_runs_and_reads_agree_with_boto3(server: DevServer, iam: Any) -> None:
    name = unique("team")
    trust = {"Statement": {"Effect": "Allow", "Principal": {"AWS": server.root.arn}, "Action": "sts:AssumeRole"}}
    values = dict.fromkeys(("UserName", "GroupName", "RoleName", "PolicyName"), name) | {
        "PolicyArn": f"arn:aws:iam::000000000000:policy/{name}",
        "PolicyDocument": json.dumps(POLICY),
        "AssumeRolePolicyDocument": json.dumps(trust),
        "Status": "Inactive",
        "VersionId": "v1",
    }
    actions = re.findall(r"^  ([a-z]+-[a-z-]+) ", server.shell("cairn admin iam --help"), re.MULTILINE)
    done = set()

    def run(pattern: str, **changed: str) -> None:
        for action in filter(re.compile(pattern).fullmatch, actions):
            usage = re.findall(r"Usage: .*", server.shell(f"cairn admin iam {action} --help"))[0]
            names = {option: option.title().replace("-", "") for option in re.findall(r"--[a-z-]+", usage)}
            given = {name: (values | changed)[name] for name in names.values()}
            result = server.admin("iam", action, *(f"{option}={given[name]}" for option, name in names.items()))
            if action.startswith(("get", "list")):
                method = action.replace("-", "_")
                whole = {"MaxItems": 1000} if iam.can_paginate(method) else {}
                assert without_dates(result) == without_dates(getattr(iam, method)(**given, **whole)), action
            elif "AccessKey" in result:
                values["AccessKeyId"] = result["AccessKey"]["AccessKeyId"]
            done.add(action)

    run("create-(user|group|role|policy)")
    run("list-.*")
    run("create-.*-.*|(add|attach|put|set)-.*|update-access-key")
    run("update-assume-role-policy", PolicyDocument=json.dumps(trust))
    run("(get|list)-.*")
    run("delete-.*-.*|(detach|remove)-.*", VersionId="v2")
    run("delete-(user|group|role|policy)")
    assert done == set(actions)
    assert "AccessKeyId" in values
    assert name not in json.dumps(iam.get_account_authorization_details(MaxItems=1000), default=str)


def test_documents_come_from_files_and_mistakes_change_nothing(server: DevServer, iam: Any, tmp_path: Path) -> None:
    person = server.iam_user()
    line = f"cairn admin iam put-user-policy --user-name {person.name} --policy-name own --policy-document"
    for rest, message in (
        ("file://absent.json", "cannot read absent.json"),
        ("{", "MalformedPolicyDocument"),
        ("{} --polcy x", "--polcy"),
    ):
        assert message in server.shell(f"{line} {rest} 2>&1", exit_codes=(1, 2))
    (file := tmp_path / "policy.json").write_text(json.dumps(POLICY, indent=2), encoding="utf-16", newline="\r\n")
    server.shell(f"{line} file://{file}", person, exit_codes=(1,))
    assert iam.list_user_policies(UserName=person.name)["PolicyNames"] == []
    assert server.shell(f"{line} file://{file}") == "done\n"
    assert iam.get_user_policy(UserName=person.name, PolicyName="own")["PolicyDocument"] == POLICY


@pytest.mark.full
def test_line_of_a_page_lists_all_pages_for_operators_and_others(start_server: Callable[..., DevServer]) -> None:
    server = start_server()
    names, iam = [f"group-{number:03}" for number in range(105)], server.client("iam")
    for name in names:
        iam.create_group(GroupName=name)
    administrator = server.iam_user([{"Effect": "Allow", "Action": "iam:*", "Resource": "*"}])
    for person, program in ((server.root, "cairn admin iam"), (administrator, "aws")):
        [line] = re.findall(f"<code>({program} .*?)</code>", Visitor(server, person).get("people?kind=group").text)
        assert [
            group["GroupName"] for group in json.loads(server.shell(html.unescape(line), person))["Groups"]
        ] == names
