"""A namespace with its resources, and the applications that use its Secrets."""

import base64
import functools
from collections.abc import Callable
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from commands import run
from control_plane import ControlPlane, Rejected
from installation import Object
from waiting import wait_until

API_VERSION = "cairn.internal/v1alpha1"
BUCKET, ACCESS = "Bucket", "BucketAccess"
PLURALS = {BUCKET: "buckets", ACCESS: "bucketaccesses", "Secret": "secrets", "Event": "events"}
CONFIG = Config(s3={"addressing_style": "path"}, proxies={})
# One session, because each new one loads the descriptions of the services again.
SESSION = boto3.session.Session(region_name="us-east-1")


class Team:
    """New namespace."""

    def __init__(self, api: ControlPlane, name: str) -> None:
        self.api, self.name = api, name
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}})

    def path(self, kind: str, name: str = "") -> str:
        group = f"apis/{API_VERSION}" if kind in (BUCKET, ACCESS) else "api/v1"
        return f"/{group}/namespaces/{self.name}/{PLURALS[kind]}/{name}".removesuffix("/")

    def kubectl(self, *arguments: str, stdin: str = "") -> str:
        return run("kubectl", "--namespace", self.name, *arguments, stdin=stdin)

    def create(self, kind: str, name: str, /, **spec: Any) -> None:
        resource = {"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec}
        self.api.call("POST", self.path(kind) + "?fieldValidation=Strict", resource)

    def change(self, kind: str, name: str, /, **spec: Any) -> None:
        """Merges fields into the specification. None removes a field."""
        self.api.call("PATCH", self.path(kind, name), {"spec": spec})

    def delete(self, kind: str, name: str = "") -> None:
        """Deletes an object, or all of its kind."""
        self.api.call("DELETE", self.path(kind, name))

    def get(self, kind: str, name: str) -> Object:
        return self.api.call("GET", self.path(kind, name))

    def names(self, kind: str) -> list[str]:
        return [item["metadata"]["name"] for item in self.get(kind, "")["items"]]

    def reason(self, kind: str, name: str) -> str | None:
        """Returns the reason of the condition Ready, if that describes the current specification."""
        resource = self.get(kind, name)
        for condition in resource.get("status", {}).get("conditions", []):
            if condition["observedGeneration"] == resource["metadata"]["generation"]:
                assert (condition["status"] == "True") == (condition["reason"] == "Ready"), condition
                return condition["reason"]
        return None

    def wait(self, kind: str, name: str, reason: str = "Ready") -> Object:
        """Waits for a reason of the condition Ready, and returns the status."""
        eventually(
            lambda: self.reason(kind, name) == reason,
            f"the {kind} {self.name}/{name} has the reason {reason}",
            details=lambda: str(self.get(kind, name).get("status")),
        )
        return self.get(kind, name)["status"]

    def events(self, kind: str, name: str) -> list[tuple[str, str]]:
        """Returns the type and the reason of each event about a resource."""
        selector = f"?fieldSelector=involvedObject.kind={kind},involvedObject.name={name}"
        events = self.api.call("GET", self.path("Event") + selector)["items"]
        return [(event["type"], event["reason"]) for event in events]

    def secret(self, name: str) -> dict[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self.get("Secret", name)["data"].items()}

    def application(self, name: str) -> Application:
        """Waits until an access is ready, and returns an application that has its Secret."""
        return Application(self.secret(self.wait(ACCESS, name)["secretName"]))

    def provide(self, name: str, **spec: Any) -> Application:
        """Creates a bucket with this specification, and an access of the same name for writing."""
        self.create(BUCKET, name, **spec)
        self.create(ACCESS, name, buckets=[{"name": name, "access": "write"}])
        return self.application(name)


class Application:
    """S3 client that has only the entries of a Secret. Like a pod, it keeps them when the Secret changes."""

    def __init__(self, variables: dict[str, str]) -> None:
        self.variables = variables
        self.bucket = variables["BUCKET_NAME"]
        keys = {name.lower(): variables.get(name) for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")}
        keys["aws_session_token"] = variables.get("AWS_SESSION_TOKEN")
        self.s3 = SESSION.client("s3", endpoint_url=variables["AWS_ENDPOINT_URL"], config=CONFIG, **keys)

    def write(self, key: str = "object", bucket: str = "", body: bytes = b"content") -> str:
        """Returns "OK", or the code of the error."""
        return outcome(self.s3.put_object, Bucket=bucket or self.bucket, Key=key, Body=body)

    def read(self, key: str = "object", bucket: str = "") -> str:
        """Returns "OK", or the code of the error."""
        return outcome(lambda: self.s3.get_object(Bucket=bucket or self.bucket, Key=key)["Body"].read())

    def wait_for_revocation(self) -> None:
        eventually(lambda: self.read() == "InvalidAccessKeyId", "the key is revoked", details=self.read)


def outcome(operation: Callable[..., object], **parameters: Any) -> str:
    """Calls an operation of boto3, and returns "OK" or the code of the error."""
    try:
        operation(**parameters)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "OK"


eventually = functools.partial(wait_until, interval_seconds=0.2, ignored=(Rejected,))
