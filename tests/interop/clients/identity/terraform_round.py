"""Workload for IAM with Terraform and the AWS CLI: sets up the team of docs/use/team.tf, changes it, and destroys it.

The argument is the folder of Terraform's installation.
"""

import os
import shutil
import sys
from pathlib import Path

import boto3
import team
from manual import DOCS, example, export_variables, shell, use_terraform


def apply(commands: str = "terraform apply") -> None:
    """Fails if anything reads back differently from how it was written."""
    shell(commands)
    shell("terraform plan -detailed-exitcode")


export_variables()
use_terraform(Path(sys.argv[1]))
before = team.entity_counts()
configuration = (DOCS / "use/team.tf").read_text()
Path("team.tf").write_text(configuration)
shell("aws s3 mb s3://reports")
apply(example("identity.md", "terraform init"))
os.environ["AWS_CONFIG_FILE"] = str(Path("team.config").resolve())
shell("echo 1,2,3 | aws --profile uploader s3 cp - s3://reports/incoming/today.csv")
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
