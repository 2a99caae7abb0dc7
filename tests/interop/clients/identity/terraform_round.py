"""Workload for IAM with Terraform and the AWS CLI: sets up the team of docs/use/identity.md, changes it, and destroys it.

The argument is the folder of Terraform's installation.
"""

import os
import shutil
import sys
from pathlib import Path

import boto3
import team
from manual import export_variables, shell, use_terraform


def apply(commands: str = "terraform apply") -> None:
    """Fails if anything reads back differently from how it was written."""
    shell(commands)
    shell("terraform plan -detailed-exitcode")


export_variables()
use_terraform(Path(sys.argv[1]))
before = team.entity_counts()
[configuration] = team.blocks("hcl")
Path("team.tf").write_text(configuration)
apply(team.blocks("sh")[1])
os.environ["AWS_CONFIG_FILE"] = str(Path("team.config").resolve())
team.check(lambda name: boto3.Session(profile_name=name))

shutil.copy(Path(__file__).with_name("further.tf"), ".")
os.environ["TF_VAR_stage"] = "first"
apply()
os.environ["TF_VAR_stage"] = "second"
Path("team.tf").write_text(configuration.replace('"s3:DeleteObject", ', ""))
apply()
assert team.permissions(boto3.Session(profile_name="dana")) == {"list", "read", "upload", "write"}

# `force_destroy` has to find this key.
shell("aws iam create-access-key --user-name second-user >/dev/null")
shell("terraform destroy -auto-approve")
team.delete_bucket()
assert team.entity_counts() == before
