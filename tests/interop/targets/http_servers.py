"""Runs a webhook or moto's SQS in the directory of a test: `http_servers.py webhook|sqs PORT TLS_PORT`."""

import base64
import ssl
import sys
import threading
from pathlib import Path

from harness import HOST, PASSWORD, USER, aws_client, tls_context
from werkzeug import Request, Response
from werkzeug.serving import make_server

LOGINS = (f"Bearer {PASSWORD}", "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode())
POLICY = '{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sqs:*", "Resource": "*"}]}'


@Request.application
def webhook(request: Request) -> Response:
    if request.headers.get("Authorization") not in LOGINS:
        return Response(status=401)
    if request.path != "/events":
        return Response(status=307, headers={"Location": "/events"})
    with open("requests", "ab", buffering=0) as file:
        file.write(request.get_data().rstrip() + b"\n")
    return Response(status=204)


def sqs():
    """Returns an application that checks signatures. The access key is the same at each start."""
    from moto import settings
    from moto.moto_api._internal import mock_random
    from moto.server import create_backend_app

    mock_random.seed(1)
    iam = aws_client("iam", serve(create_backend_app("iam"), 0), USER, PASSWORD)
    iam.create_user(UserName=USER)
    iam.put_user_policy(UserName=USER, PolicyName="queues", PolicyDocument=POLICY)
    key = iam.create_access_key(UserName=USER)["AccessKey"]
    Path("access-key").write_text(key["AccessKeyId"])
    Path("secret-key").write_text(key["SecretAccessKey"])
    settings.INITIAL_NO_AUTH_ACTION_COUNT = 0
    return create_backend_app("sqs")


def serve(application, port: int, context: ssl.SSLContext | None = None) -> int:
    server = make_server(HOST, port, application, threaded=True, ssl_context=context)
    threading.Thread(target=server.serve_forever).start()
    return server.port


if __name__ == "__main__":
    kind, port, tls_port = sys.argv[1:]
    application = webhook if kind == "webhook" else sqs()
    serve(application, int(tls_port), tls_context(Path(), ssl.Purpose.CLIENT_AUTH))
    serve(application, int(port))
    threading.Event().wait()
