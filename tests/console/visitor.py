"""HTTP client with cookies, for requests that a browser would not send, and the table of the console's routes."""

import re
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPMessage, HTTPResponse
from typing import NamedTuple
from urllib.parse import urlencode, urlsplit

from paths import REPOSITORY
from servers import TIMEOUT_SECONDS, Person, Server


class Route(NamedTuple):
    method: str
    name: str
    audience: str


ROUTES = sorted(
    Route(*fields)
    for file in (REPOSITORY / "crates/console/src").rglob("*.rs")
    for fields in re.findall(
        r'(GET|POST)\s+"([^"]*)"\s+(Anybody|SignedIn|Observer|Maintainer|Operator)\s+=>', file.read_text()
    )
)
assert Route("POST", "sign-out", "SignedIn") in ROUTES


class Reply(NamedTuple):
    status: int
    headers: HTTPMessage
    text: str


class Visitor:
    """Connects only to the server's console, and follows no redirect."""

    def __init__(self, server: Server, person: Person | None = None, cookies: Mapping[str, str] | None = None) -> None:
        self.origin = server.console_url.rstrip("/")
        self.cookies = dict(cookies or {})
        self.csrf = ""
        if person:
            assert self.sign_in(person).status == 303
            self.get("no-such-page")

    @contextmanager
    def open(
        self, method: str, target: str, form: Mapping[str, str] | None = None, **headers: str
    ) -> Iterator[HTTPResponse]:
        """Sends a request as a browser does. A header with an empty value is left out."""
        cookies = "; ".join(map("=".join, self.cookies.items()))
        headers = {"Accept": "text/html", "Cookie": cookies, "Origin": self.origin} | headers
        body = urlencode({"csrf": self.csrf, **(form or {})}) if method == "POST" else None
        with closing(HTTPConnection(urlsplit(self.origin).netloc, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(method, f"/{target}", body, {name: value for name, value in headers.items() if value})
            with connection.getresponse() as response:
                yield response

    def send(self, method: str, target: str, form: Mapping[str, str] | None = None, **headers: str) -> Reply:
        """Reads a whole response, and keeps its cookies and its token."""
        with self.open(method, target, form, **headers) as response:
            reply = Reply(response.status, response.headers, response.read().decode(errors="replace"))
        for cookie in reply.headers.get_all("Set-Cookie", []):
            name, value = cookie.split(";")[0].split("=", 1)
            self.cookies = {name: value for name, value in (self.cookies | {name: value}).items() if value}
        if token := re.search(r'name="csrf" value="(\w+)"', reply.text):
            self.csrf = token[1]
        return reply

    def get(self, target: str, **headers: str) -> Reply:
        return self.send("GET", target, **headers)

    def sign_in(self, person: Person, back: str = "") -> Reply:
        self.get("sign-in")
        keys = {"access_key": person.access_key, "secret_key": person.secret_key}
        return self.send("POST", f"sign-in?{urlencode({'back': back})}", keys)

    def is_signed_in(self) -> bool:
        status = self.get("go", Accept="application/json").status
        assert status < 500
        return status != 401
