"""Workload for IAM with Terraform and the AWS CLI: sets up the team of docs/identity.md, changes it, and destroys it.

The argument is the folder of Terraform's installation.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import boto3
import team


def shell(commands: str) -> None:
    subprocess.run(["bash", "-euo", "pipefail", "-c", commands], check=True)


def apply(commands: str = "terraform apply") -> None:
    """Fails if anything reads back differently from how it was written."""
    shell(commands)
    shell("terraform plan -detailed-exitcode")


installation = Path(sys.argv[1])
team.export_variables()
os.environ.update(
    PATH=f"{installation / 'bin'}:{os.environ['PATH']}",
    CHECKPOINT_DISABLE="1",
    TF_INPUT="0",
    TF_CLI_ARGS="-no-color",
    TF_CLI_ARGS_init=f"-plugin-dir={installation / 'plugins'}",
    TF_CLI_ARGS_apply="-auto-approve",
)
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
