"""Code blocks of the manual, and the environment in which they run."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import boto3
from paths import REPOSITORY

DOCS = REPOSITORY / "docs/use"


def blocks(page: str, language: str) -> list[str]:
    found = re.findall(r"(?ms)^```(\w*)\n(.*?)^```$", (DOCS / page).read_text())
    return [code for label, code in found if label == language]


def shell(commands: str) -> None:
    subprocess.run(["bash", "-euo", "pipefail", "-c", commands], check=True)


def export_variables() -> None:
    """Sets the variables of the first shell block of docs/use/identity.md, with the values of the server under test."""
    sources = {
        "AWS_ENDPOINT_URL": "ENDPOINT",
        "AWS_DEFAULT_REGION": "REGION",
        "AWS_ACCESS_KEY_ID": "ACCESS_KEY",
        "AWS_SECRET_ACCESS_KEY": "SECRET_KEY",
    }
    assert re.findall(r"(\w+)=", blocks("identity.md", "sh")[0]) == list(sources)
    os.environ.update({name: os.environ[source] for name, source in sources.items()})
    # Old clients ignore the variable, and would call AWS. The CLI of this environment has the same botocore.
    assert boto3.client("iam").meta.endpoint_url == os.environ["ENDPOINT"]
    assert shutil.which("aws") == str(Path(sys.executable).with_name("aws"))


def use_terraform(installation: Path) -> None:
    os.environ.update(
        PATH=f"{installation / 'bin'}:{os.environ['PATH']}",
        CHECKPOINT_DISABLE="1",
        TF_INPUT="0",
        TF_CLI_ARGS="-no-color",
        TF_CLI_ARGS_init=f"-plugin-dir={installation / 'plugins'}",
        TF_CLI_ARGS_apply="-auto-approve",
    )
