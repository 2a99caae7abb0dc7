"""A pod that has no keys, only the token that Kubernetes gives its service account, as in the manual."""

import json
import os
import shlex
from pathlib import Path
from typing import Any
from unittest import mock

import boto3
from botocore.exceptions import ClientError
from commands import create, run
from pages import DOCS
from release import CONTENT, NAME, Object, ReleaseTest, assert_stored, documented, store

PAGE = DOCS / "reference/helm.md"
HEADING = "Pods without keys"


def in_pod(script: str) -> str:
    return run("kubectl", "--namespace=web", "exec", "app", "--", "sh", "-c", script)


class PodIdentity(ReleaseTest):
    @classmethod
    def prepare(cls) -> Object:
        return {"podIdentity": {"enabled": True}}

    def setUp(self) -> None:
        self.outside_pods = {
            "AWS_ENDPOINT_URL": self.release.s3().meta.endpoint_url,
            "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def create_role(self) -> None:
        root = self.release.secret(f"{NAME}-root")
        keys = {"AWS_ACCESS_KEY_ID": root["access-key"], "AWS_SECRET_ACCESS_KEY": root["secret-key"]}
        variables = self.outside_pods | keys | {"S3": self.outside_pods["AWS_ENDPOINT_URL"]}
        exports = [f"export {name}={shlex.quote(value)}" for name, value in variables.items()]
        self.release.shell(*exports, *documented(HEADING, page=PAGE))

    def start_pod(self) -> None:
        run("kubectl", "create", "namespace", "web")
        self.addCleanup(run, "kubectl", "delete", "namespace", "web", "--wait=false")
        run("kubectl", "--namespace=web", "create", "serviceaccount", "app")
        manifest = "\n".join(documented(HEADING, "yaml", PAGE)).replace(".store.", f".{self.release.namespace}.")
        pod = json.loads(run("kubectl", "create", "--dry-run=client", "--output=json", "--filename=-", stdin=manifest))
        [server] = self.release.get("pod", "cairn-meta-0")["spec"]["containers"]
        pod["spec"]["containers"][0].update(image=server["image"], imagePullPolicy="Never", command=["sleep", "1h"])
        create(pod)
        run("kubectl", "--namespace=web", "wait", "--for=condition=Ready", "--timeout=5m", "pod/app")

    def client(self, token: str) -> Any:
        """Returns an S3 client that has the pod's role and this token. The image has no SDK, so it runs here."""
        file = Path(self.release.directory.name, "token")
        file.write_text(token)
        role = {"AWS_ROLE_ARN": in_pod("echo $AWS_ROLE_ARN").strip(), "AWS_WEB_IDENTITY_TOKEN_FILE": str(file)}
        with mock.patch.dict(os.environ, self.outside_pods | role | {"HOME": str(file.parent)}, clear=True):
            session = boto3.session.Session()
            session.get_credentials().get_frozen_credentials()
            return session.client("s3")

    def test_pod_gets_the_rights_of_its_role_and_other_tokens_get_none(self) -> None:
        self.release.healthy_status()
        for bucket in ("photos", "private"):
            store(self.release.s3(), bucket)
        self.create_role()
        self.start_pod()

        exchange = """curl -sS "$AWS_ENDPOINT_URL" -d Action=AssumeRoleWithWebIdentity -d Version=2011-06-15 \
            -d RoleSessionName=pod -d "RoleArn=$AWS_ROLE_ARN" \
            --data-urlencode "WebIdentityToken@$AWS_WEB_IDENTITY_TOKEN_FILE" """
        self.assertIn("assumed-role/app/pod", in_pod(exchange))
        s3 = self.client(in_pod('cat "$AWS_WEB_IDENTITY_TOKEN_FILE"'))
        s3.put_object(Bucket="photos", Key="new", Body=CONTENT)
        assert_stored(s3, "photos")
        with self.assertRaisesRegex(ClientError, "AccessDenied"):
            assert_stored(s3, "private")

        of_other_account = self.release.kubectl("create", "token", "default", "--audience=sts.amazonaws.com")
        for_api_server = in_pod("cat /var/run/secrets/kubernetes.io/serviceaccount/token")
        for token, code in ((of_other_account, "AccessDenied"), (for_api_server, "InvalidIdentityToken")):
            with self.subTest(code), self.assertRaisesRegex(ClientError, code):
                self.client(token.strip())
