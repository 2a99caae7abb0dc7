"""OpenID Connect provider on the loopback interface that signs everybody in, and whose tokens a test can spoil."""

import base64
import hashlib
import json
import secrets
import subprocess
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, quote_plus, urlencode, urlsplit

CLIENT_ID = "console"
CLIENT_SECRET = "only for: tests+"


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def openssl(*arguments: str | Path) -> bytes:
    return subprocess.run(["openssl", *arguments], capture_output=True, check=True).stdout


class Provider(ThreadingHTTPServer):
    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.issuer = f"http://127.0.0.1:{self.server_port}"
        self.key, self.message = directory / "key.pem", directory / "message"
        self.key.write_bytes(openssl("genpkey", "-algorithm", "ed25519"))
        self.grants: dict[str, tuple[dict[str, str], dict[str, Any]]] = {}

    def authorize(self, url: str, **changes: Any) -> str:
        """Returns the URL that leads back. `changes` replace claims of the token, or its `signature`."""
        request, code = dict(parse_qsl(urlsplit(url).query)), secrets.token_hex(16)
        claims = {"iss": self.issuer, "aud": request["client_id"], "nonce": request["nonce"], "exp": time.time() + 600}
        person = {"sub": "id|1", "email": "alice@example.org", "groups": ["readers"]}
        self.grants[code] = (request, claims | person | changes)
        return f"{request['redirect_uri']}?{urlencode({'code': code, 'state': request['state']})}"

    def redeem(self, form: dict[str, str], authorization: str) -> str | None:
        request, claims = self.grants.pop(form["code"], ({}, {}))
        challenge = encode(hashlib.sha256(form["code_verifier"].encode()).digest())
        basic = base64.b64encode(f"{CLIENT_ID}:{quote_plus(CLIENT_SECRET)}".encode()).decode()
        expected = (request.get("code_challenge"), request.get("redirect_uri"), f"Basic {basic}")
        if (challenge, form["redirect_uri"], authorization) != expected:
            return None
        return self.token(claims)

    def token(self, claims: dict[str, Any]) -> str:
        signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "EdDSA", "kid": "1"}, claims))
        self.message.write_text(signed)
        signature = encode(openssl("pkeyutl", "-sign", "-rawin", "-inkey", self.key, "-in", self.message))
        return f"{signed}.{claims.get('signature', signature)}"


class Handler(BaseHTTPRequestHandler):
    server: Provider

    def do_GET(self) -> None:
        if self.path.startswith("/authorization_endpoint?"):
            self.reply(303, {}, Location=self.server.authorize(self.path))
        elif self.path == "/jwks_uri":
            public = openssl("pkey", "-in", self.server.key, "-pubout", "-outform", "DER")[-32:]
            self.reply(200, {"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": encode(public)}]})
        else:
            issuer, names = self.server.issuer, ("authorization_endpoint", "token_endpoint", "jwks_uri")
            self.reply(200, {"issuer": issuer} | {name: f"{issuer}/{name}" for name in names})

    def do_POST(self) -> None:
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        if token := self.server.redeem(form, self.headers["Authorization"]):
            self.reply(200, {"id_token": token})
        else:
            self.reply(400, {"error": "invalid_grant"})

    def log_message(self, *arguments: object) -> None:
        """Keeps the test's output free of requests."""

    def reply(self, status: int, document: dict[str, Any], **headers: str) -> None:
        body = json.dumps(document).encode()
        self.send_response(status)
        for name, value in (headers | {"Content-Length": str(len(body))}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)
