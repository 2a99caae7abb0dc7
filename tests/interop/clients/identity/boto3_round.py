"""Workload for IAM with boto3: sets up the team of docs/use/team.tf, inspects it, and deletes it."""

import json
import runpy
from pathlib import Path

import boto3
import manual
import team


def inspect(example: dict) -> None:
    client = boto3.client("iam")
    pages = client.get_paginator("get_account_authorization_details").paginate(PaginationConfig={"PageSize": 1})
    details = pages.build_full_result()
    [dana] = [user for user in details["UserDetailList"] if user["UserName"] == "dana"]
    assert dana["GroupList"] == ["developers"], dana
    [role] = [role for role in details["RoleDetailList"] if role["RoleName"] == "uploader"]
    assert role["AssumeRolePolicyDocument"] == json.loads(example["trust"]), role
    assert role["RolePolicyList"] == [{"PolicyName": "upload", "PolicyDocument": json.loads(example["upload"])}], role
    results = client.simulate_principal_policy(
        PolicySourceArn=example["arns"]["auditor"],
        ActionNames=["s3:GetObject", "s3:PutObject"],
        ResourceArns=["arn:aws:s3:::reports/summary.csv"],
    )["EvaluationResults"]
    assert [result["EvalDecision"] for result in results] == ["allowed", "implicitDeny"], results


def delete(example: dict) -> None:
    iam = boto3.resource("iam")
    users = [iam.User(name) for name in example["arns"]]
    for user in users:
        for key in user.access_keys.all():
            key.delete()
        for group in user.groups.all():
            group.remove_user(UserName=user.name)
    for holder in [*users, iam.Group("developers"), iam.Role("uploader")]:
        for policy in holder.policies.all():
            policy.delete()
        for policy in holder.attached_policies.all():
            holder.detach_policy(PolicyArn=policy.arn)
        holder.delete()
    iam.Policy(example["policy"]["Arn"]).delete()
    team.delete_bucket()


manual.export_variables()
before = team.entity_counts()
variables = runpy.run_path(str(Path(__file__).with_name("create_team.py")))
team.check((variables["sessions"] | {"uploader": variables["uploader"]}).get)
inspect(variables)
delete(variables)
assert team.entity_counts() == before
