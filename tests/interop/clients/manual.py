"""Code blocks of the manual, and the environment in which they run."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import boto3
from pages import DOCS, code_blocks


def blocks(page: str, language: str) -> list[str]:
    return [block.text for block in code_blocks(DOCS / "use" / page) if block.language == language]


def example(page: str, text: str) -> str:
    """Returns the shell block that contains `text`."""
    [block] = [block for block in blocks(page, "sh") if text in block]
    return block


def shell(commands: str) -> None:
    subprocess.run(["bash", "-euo", "pipefail", "-c", commands], check=True)


def export_variables() -> None:
    """Sets the variables that the examples use, with the values of the server under test."""
    sources = {
        "S3": "ENDPOINT",
        "AWS_ENDPOINT_URL": "ENDPOINT",
        "AWS_DEFAULT_REGION": "REGION",
        "AWS_ACCESS_KEY_ID": "ACCESS_KEY",
        "AWS_SECRET_ACCESS_KEY": "SECRET_KEY",
    }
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
