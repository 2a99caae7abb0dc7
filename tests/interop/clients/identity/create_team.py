"""Sets up the team of docs/use/team.tf with boto3."""

import json

import boto3

iam = boto3.client("iam")
boto3.client("s3").create_bucket(Bucket="reports")


def allow(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


# Cairn returns a secret key only once.
arns, sessions = {}, {}
for name in ["dana", "auditor", "ingest"]:
    arns[name] = iam.create_user(UserName=name)["User"]["Arn"]
    key = iam.create_access_key(UserName=name)["AccessKey"]
    sessions[name] = boto3.Session(key["AccessKeyId"], key["SecretAccessKey"])
    print(name, key["AccessKeyId"], key["SecretAccessKey"])

read_write = allow(
    Action=["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"],
    Resource=["arn:aws:s3:::reports", "arn:aws:s3:::reports/*"],
)
policy = iam.create_policy(PolicyName="reports-read-write", PolicyDocument=read_write)["Policy"]
iam.create_group(GroupName="developers")
iam.attach_group_policy(GroupName="developers", PolicyArn=policy["Arn"])
iam.add_user_to_group(GroupName="developers", UserName="dana")

iam.attach_user_policy(UserName="auditor", PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")

trust = allow(Action="sts:AssumeRole", Principal={"AWS": arns["ingest"]})
role = iam.create_role(RoleName="uploader", AssumeRolePolicyDocument=trust)["Role"]
upload = allow(Action="s3:PutObject", Resource="arn:aws:s3:::reports/incoming/*")
iam.put_role_policy(RoleName="uploader", PolicyName="upload", PolicyDocument=upload)

# The program gets keys that last an hour.
sts = sessions["ingest"].client("sts")
keys = sts.assume_role(RoleArn=role["Arn"], RoleSessionName="nightly")["Credentials"]
uploader = boto3.Session(keys["AccessKeyId"], keys["SecretAccessKey"], keys["SessionToken"])
uploader.client("s3").put_object(Bucket="reports", Key="incoming/today.csv", Body=b"1,2,3\n")
