"""Clients of S3, IAM, STS, MinIO's admin API and the console. An SDK would take most of the test's time."""

import base64
import hashlib
import hmac
import html
import json
import os
import re
import socket
import time
from collections.abc import Mapping
from contextlib import closing
from http.client import HTTPConnection, HTTPMessage
from typing import NamedTuple, Self
from urllib.parse import quote, urlencode

from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from signer import Signer

TIMEOUT_SECONDS = 90
# Lifetime of links and forms.
LIFETIME_SECONDS = 3600
# Errors with status 400 that report the end of a session.
ENDED_SESSION = re.compile(rb"ExpiredToken|InvalidToken")
FRAGMENT_LEN = 16 * 1024

Fields = Mapping[str, str]


class Keys(NamedTuple):
    access: str
    secret: str
    token: str = ""


ANONYMOUS = Keys("", "")


class Refused(Exception):
    """Denial for lack of a right or of valid keys. Every other failure is an error of the test."""


class Reply(NamedTuple):
    status: int
    headers: HTTPMessage
    body: bytes

    def require(self) -> Self:
        if self.status in (401, 403) or (self.status == 400 and ENDED_SESSION.search(self.body)):
            raise Refused(f"{self.status} {self.body[:300]!r}")
        assert self.status < 400, f"{self.status} {self.body[:300]!r}"
        return self

    def element(self, name: str) -> str:
        return re.search(f"<{name}>(.*?)</{name}>", self.body.decode())[1]

    def keys(self) -> Keys:
        token = self.element("SessionToken") if b"<SessionToken>" in self.body else ""
        return Keys(self.element("AccessKeyId"), self.element("SecretAccessKey"), token)


class Request(NamedTuple):
    address: str
    method: str
    target: str
    headers: Fields
    body: bytes = b""

    def start(self, sent_len: int | None = None) -> HTTPConnection:
        """Sends the head and the first `sent_len` bytes of the body, by default all."""
        connection = HTTPConnection(self.address)
        connection.sock = socket.socket()
        connection.sock.settimeout(TIMEOUT_SECONDS)
        connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # With a larger buffer, the kernel would accept a whole download that the test does not read.
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 * 1024)
        connection.sock.connect((connection.host, connection.port))
        headers = {**self.headers, "content-length": str(len(self.body))}
        connection.request(self.method, self.target, self.body[:sent_len], headers)
        return connection

    def reply(self) -> Reply:
        with closing(self.start()) as connection:
            return receive(connection)

    def send(self) -> Reply:
        return self.reply().require()


def receive(connection: HTTPConnection) -> Reply:
    response = connection.getresponse()
    return Reply(response.status, response.headers, response.read())


def url_request(method: str, url: str, headers: Fields | None = None, body: bytes = b"") -> Request:
    address, _, target = url.removeprefix("http://").partition("/")
    return Request(address, method, f"/{target}", headers or {}, body)


class Client:
    """Builds requests for the S3 address."""

    def __init__(self, address: str, keys: Keys) -> None:
        self.address = address
        self.keys = keys

    def request(
        self,
        method: str,
        path: str,
        query: Fields | None = None,
        headers: Fields | None = None,
        body: bytes = b"",
        service: str = "s3",
    ) -> Request:
        target = f"/{quote(path)}?{encode(query or {})}".removesuffix("?")
        headers = {**(headers or {}), "host": self.address}
        if self.keys.access:
            headers = self.signer(service).headers(method, self.address, target, headers, body)
        return Request(self.address, method, target, headers, body)

    def configure(self, bucket: str, setting: str, document: str) -> None:
        body = document.encode()
        self.request("PUT", bucket, {setting: ""}, content_md5(body), body).send()

    def link(self, method: str, path: str, body: bytes = b"") -> Request:
        target = self.signer().presigned_target(method, self.address, quote(f"/{path}"), LIFETIME_SECONDS)
        return Request(self.address, method, target, {}, body)

    def version_2_link(self, path: str) -> Request:
        path = quote(f"/{path}")
        end = str(int(time.time()) + LIFETIME_SECONDS)
        token = self.token("x-amz-security-token")
        text = "\n".join(["GET", "", "", end, *map(":".join, token.items()), path])
        signature = base64.b64encode(hmac.digest(self.keys.secret.encode(), text.encode(), "sha1")).decode()
        query = {"AWSAccessKeyId": self.keys.access, "Expires": end, "Signature": signature} | token
        return Request(self.address, "GET", f"{path}?{encode(query)}", {})

    def form(self, bucket: str, key: str, content: bytes) -> Request:
        fields = self.signer().form_fields(bucket, key, LIFETIME_SECONDS)
        head = "--edge\r\nContent-Disposition: form-data; name="
        text = "".join(f'{head}"{name}"\r\n\r\n{value}\r\n' for name, value in fields.items())
        body = f'{text}{head}"file"; filename="file"\r\n\r\n'.encode() + content + b"\r\n--edge--\r\n"
        return Request(self.address, "POST", f"/{bucket}", {"content-type": "multipart/form-data; boundary=edge"}, body)

    def action(self, name: str, **parameters: str) -> Request:
        """Returns a call of IAM, STS or SNS, such as `iam:CreateUser`."""
        service, action = name.split(":")
        body = encode({"Action": action, **parameters}).encode()
        return self.request("POST", "", None, {"content-type": "application/x-www-form-urlencoded"}, body, service)

    def call(self, name: str, **parameters: str) -> Reply:
        return self.action(name, **parameters).send()

    def minio(self, method: str, name: str, query: Fields | None = None, body: bytes | dict = b"") -> Request:
        """Returns a call of MinIO's admin API. A body that is a dictionary is encrypted."""
        if isinstance(body, dict):
            body = seal(self.keys.secret, json.dumps(body).encode())
        return self.request(method, f"minio/admin/v3/{name}", query, None, body)

    def admin(self, name: str, document: object) -> Request:
        """Returns a call of Cairn's admin API, for a client of the console's address."""
        body = json.dumps(document).encode()
        query = {"sha256": hashlib.sha256(body).hexdigest()}
        return self.request("POST", f"admin/v1/{name}", query, None, body, "cairn-admin")

    def token(self, name: str) -> dict[str, str]:
        return {name: self.keys.token} if self.keys.token else {}

    def signer(self, service: str = "s3") -> Signer:
        return Signer(self.keys.access, self.keys.secret, self.keys.token, service=service)


class Browser:
    """Session in the console. It accepts JSON, so that a denial has a status instead of a redirect."""

    def __init__(self, address: str, keys: Keys) -> None:
        self.address = address
        self.cookies: dict[str, str] = {}
        self.csrf = ""
        self.read("sign-in")
        self.keep(self.post("sign-in", {}, access_key=keys.access, secret_key=keys.secret).send())
        self.read("no-such-page")

    def get(self, route: str, query: Fields | None = None) -> Request:
        cookies = "; ".join(map("=".join, self.cookies.items()))
        headers = {"accept": "application/json", "cookie": cookies, "origin": f"http://{self.address}"}
        return Request(self.address, "GET", f"/{route}?{encode(query or {})}", headers)

    def post(self, route: str, query: Fields, **fields: str) -> Request:
        return self.get(route, query)._replace(method="POST", body=encode({"csrf": self.csrf, **fields}).encode())

    def read(self, route: str) -> None:
        """Takes the cookies and the token of a page."""
        request = self.get(route)
        reply = request._replace(headers={**request.headers, "accept": "text/html"}).reply()
        self.keep(reply)
        self.csrf = hidden_field(reply, "csrf")

    def keep(self, reply: Reply) -> None:
        for cookie in reply.headers.get_all("set-cookie", []):
            name, value = cookie.split(";")[0].split("=", 1)
            self.cookies[name] = value


def hidden_field(page: Reply, name: str) -> str:
    return html.unescape(re.search(f'name="{name}" value="([^"]*)"', page.body.decode())[1])


def seal(password: str, plain: bytes) -> bytes:
    """Encrypts a body for MinIO's admin API with PBKDF2, which is far cheaper than the usual Argon2."""
    salt = os.urandom(32)
    nonce = os.urandom(8)
    cipher = AESGCM(hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 8192))
    tag = cipher.encrypt(nonce + bytes(4), b"", None)
    sealed = salt + b"\x02" + nonce
    for number, start in enumerate(range(0, len(plain), FRAGMENT_LEN), 1):
        flag = b"\x80" if start + FRAGMENT_LEN >= len(plain) else b"\x00"
        sealed += cipher.encrypt(nonce + number.to_bytes(4, "little"), plain[start : start + FRAGMENT_LEN], flag + tag)
    return sealed


def content_md5(body: bytes) -> Fields:
    return {"content-md5": base64.b64encode(hashlib.md5(body).digest()).decode()}


def encode(query: Fields) -> str:
    return urlencode(sorted(query.items()), quote_via=quote)


def iso_time(seconds_ahead: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds_ahead))
