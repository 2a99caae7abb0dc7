"""HTTP proxy in front of a source, which changes its responses."""

import contextlib
import http.client
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, unquote

from client import Client, Fields


@dataclass
class Exchange:
    """Request with the source's response. With the status 0, the connection is closed instead."""

    method: str
    path: str
    query: dict[str, list[str]]
    request_headers: Fields
    status: int
    headers: Fields
    body: bytes

    def reads(self, *paths: str) -> bool:
        """Returns whether the response has bytes of one of these objects."""
        is_plain = self.query.keys() <= {"versionId", "partNumber"}
        return self.method == "GET" and self.path in paths and is_plain and self.status < 300

    def has_object(self) -> bool:
        """Returns whether the response has the headers of an object."""
        return "/" in self.path.rstrip("/") and self.query.keys() <= {"versionId", "partNumber"} and self.status < 300

    def set_body(self, body: bytes) -> None:
        self.body, self.headers["content-length"] = body, str(len(body))

    def fail(self, status: int, code: str) -> None:
        self.status, self.headers = status, {}
        self.set_body(f"<Error><Code>{code}</Code><Message>Injected</Message></Error>".encode())


class Proxy(ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, source: Client) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.source, self.methods = source, []
        self.s3 = Client(f"127.0.0.1:{self.server_port}", source.access_key, source.secret_key)
        self.fault: Callable[[Exchange], None] | None = None


class Handler(BaseHTTPRequestHandler):
    server: Proxy
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def parse_request(self) -> bool:
        self.server.methods.append(self.raw_requestline.partition(b" ")[0])
        return super().parse_request()

    def do_GET(self) -> None:
        with contextlib.closing(http.client.HTTPConnection(self.server.source.address)) as connection:
            connection.request(self.command, self.path, headers=dict(self.headers))
            response = connection.getresponse()
            headers, body = {name.lower(): value for name, value in response.getheaders()}, response.read()
        path, _, query = self.path.partition("?")
        query = parse_qs(query, keep_blank_values=True)
        sent = {name.lower(): value for name, value in self.headers.items()}
        exchange = Exchange(self.command, unquote(path[1:]), query, sent, response.status, headers, body)
        if headers.pop("transfer-encoding", None):
            exchange.set_body(body)
        if fault := self.server.fault:
            fault(exchange)
        if not exchange.status:
            self.close_connection = True
            return
        is_chunked = self.command == "GET" and exchange.body and "content-length" not in exchange.headers
        self.send_response_only(exchange.status)
        if is_chunked:
            self.send_header("transfer-encoding", "chunked")
        for name, value in exchange.headers.items():
            self.send_header(name, value)
        self.end_headers()
        if is_chunked:
            self.wfile.write(b"%x\r\n%b\r\n0\r\n\r\n" % (len(exchange.body), exchange.body))
        elif self.command == "GET":
            self.wfile.write(exchange.body)
            self.close_connection |= len(exchange.body) != int(exchange.headers.get("content-length", 0))

    do_HEAD = do_GET


@contextlib.contextmanager
def in_front_of(source: Client) -> Iterator[Proxy]:
    """Runs a proxy, and finally checks that it has received only GET and HEAD."""
    with Proxy(source) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
    assert set(proxy.methods) <= {b"GET", b"HEAD"}, set(proxy.methods)
