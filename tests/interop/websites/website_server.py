"""A server with a listener for websites, and its clients."""

import json
import os
import subprocess
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import boto3
from botocore.config import Config
from dev_server import DevServer
from loopback import free_address

REGION = "us-east-1"
TIMEOUT_SECONDS = 600


class WebsiteServer(DevServer):
    def __init__(self, home: Path, **variables: str) -> None:
        self.website = free_address()
        super().__init__(home, "--website-address", self.website, variables=variables)
        keys = {"aws_access_key_id": self.access_key, "aws_secret_access_key": self.secret_key}
        self.s3 = boto3.client("s3", REGION, endpoint_url=self.endpoint, config=Config(proxies={}), **keys)

    def create_public_bucket(self, name: str) -> None:
        self.s3.create_bucket(Bucket=name)
        read = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{name}/*"}
        self.s3.put_bucket_policy(Bucket=name, Policy=json.dumps({"Version": "2012-10-17", "Statement": [read]}))

    def visit(self, host: str, path: str = "/") -> tuple[int, str]:
        """Returns the status, and the location of a redirect or else the body."""
        with closing(HTTPConnection(self.website, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request("GET", path, headers={"Host": host})
            response = connection.getresponse()
            return response.status, response.getheader("Location") or response.read().decode()

    def run(self, *command: str | Path, **variables: str) -> str:
        """Runs a client in the server's directory, without the user's settings, and returns its output."""
        variables |= {
            "PATH": os.environ["PATH"],
            "HOME": str(self.home),
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.secret_key,
            "AWS_DEFAULT_REGION": REGION,
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        done = subprocess.run(
            command,
            cwd=self.home,
            env=variables,
            input="",
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
        if done.returncode != 0:
            raise RuntimeError(f"{command[0]} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
        return done.stdout
