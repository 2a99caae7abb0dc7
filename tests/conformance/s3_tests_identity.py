"""Policies and identity provider for the IAM and STS tests of the Ceph suite.

As a program, with the suite's Python: `s3_tests_identity.py CLUSTER_JSON USER...` lets these users manage IAM.
"""

import contextlib
import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "harness"))
import keycloak

# The tests have the provider's URL built in.
KEYCLOAK_PORT = 8080


@contextlib.contextmanager
def provider(work: Path):
    """Runs Keycloak, and yields the section of the suite's configuration that has its tokens."""
    with keycloak.Keycloak(work, port=KEYCLOAK_PORT) as server:
        realm = server.create_realm("s3-tests", tags={"Department": ["Engineering", "Marketing"]})
        realm.add_user("tester")
        token = realm.token()
        claims = keycloak.claims(token)
        values = {
            "token": token,
            "user_token": realm.token("tester"),
            "aud": claims["aud"] if isinstance(claims["aud"], str) else claims["aud"][0],
            "sub": claims["sub"],
            "azp": claims["azp"],
            "thumbprint": realm.thumbprint(),
            "KC_REALM": realm.name,
        }
        yield "[webidentity]\n" + "".join(f"{key} = {value}\n" for key, value in values.items())


def allow_iam(cluster: dict, users: list) -> None:
    # Only the suite's Python has boto3.
    import boto3

    keys = {"aws_access_key_id": cluster["access_key"], "aws_secret_access_key": cluster["secret_key"]}
    iam = boto3.client("iam", endpoint_url=cluster["endpoints"][0], region_name="us-east-1", **keys)
    for user in users:
        statements = [{"Effect": "Allow", "Action": "iam:*", "Resource": "*"}]
        # After each test, the suite deletes all roles that this user can list, also those of other workers.
        if user != users[-1]:
            statements.append({"Effect": "Deny", "Action": "iam:ListRoles", "Resource": "*"})
        document = json.dumps({"Version": "2012-10-17", "Statement": statements})
        iam.put_user_policy(UserName=user, PolicyName="suite", PolicyDocument=document)


if __name__ == "__main__":
    allow_iam(json.loads(Path(sys.argv[1]).read_text(encoding="utf-8")), sys.argv[2:])
