"""Single sign-on with Keycloak: groups select a role, tags limit it, and the signing key changes."""

import os
from pathlib import Path

import boto3
from botocore import UNSIGNED
from botocore.config import Config
from bucket import BUCKET, ENDPOINT, list_keys, s3
from federation import allow, assert_not_logged, create_role, error_of, iam
from keycloak import Keycloak, claims


def pod(role: str, token: str):
    """Returns an S3 client that has only the three variables of a pod."""
    Path("token").write_text(token + "\n")
    os.environ.update(AWS_ROLE_ARN=role, AWS_WEB_IDENTITY_TOKEN_FILE="token", AWS_ENDPOINT_URL=ENDPOINT)
    session = boto3.Session()
    unsigned = session.client("sts", config=Config(signature_version=UNSIGNED))
    assert unsigned.meta.endpoint_url == ENDPOINT, "this boto3 would send the token to AWS"
    return session.client("s3")


def put(client, key: str = "physics/result") -> str | None:
    return error_of(client.put_object, Bucket=BUCKET, Key=key, Body=b"42")


with Keycloak(Path.cwd()) as keycloak:
    realm = keycloak.create_realm("round", tags={"team": ["physics"]})
    realm.add_user("alice", ["staff", "analysts"])
    realm.add_user("bob", ["staff"])

    s3.create_bucket(Bucket=BUCKET)
    created = iam.create_open_id_connect_provider(Url=realm.issuer, ClientIDList=[realm.client_id])
    provider, name = created["OpenIDConnectProviderArn"], realm.issuer.removeprefix("http://")
    trust = allow(
        Principal={"Federated": provider},
        Action=["sts:AssumeRoleWithWebIdentity", "sts:TagSession"],
        Condition={
            "ForAnyValue:StringEquals": {f"{name}:groups": "analysts", f"{name}:realm_access.roles": "offline_access"},
            "StringLike": {f"{name}:aud": realm.client_id, f"{name}:email": "*@example.org"},
        },
    )
    folder = allow(Action="s3:*", Resource=f"arn:aws:s3:::{BUCKET}/${{aws:PrincipalTag/team}}/*")
    role = create_role("analysts", trust, folder)

    token = realm.token("alice")
    alice = pod(role, token)
    assert put(alice) is None
    assert put(alice, "biology/result") == "AccessDenied"
    assert list_keys("") == ["physics/result"]
    assert put(pod(role, realm.token("bob"))) == "AccessDenied"
    assert put(pod(role, realm.token())) == "AccessDenied"
    assert put(pod(role, realm.token("alice", "refresh_token"))) == "InvalidIdentityToken"

    for algorithm in ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"]:
        realm.replace_key(algorithm)
        assert put(pod(role, realm.token("alice"))) is None, algorithm
    assert put(pod(role, token)) == "InvalidIdentityToken"

    assert put(alice) is None
    iam.delete_open_id_connect_provider(OpenIDConnectProviderArn=provider)
    assert put(alice) == "InvalidToken"
    assert_not_logged(*token.split("."), claims(token)["sub"], "alice")
