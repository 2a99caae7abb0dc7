"""Proxy between the controller and a server, which records the calls and lets a test disturb them."""

import contextlib
import http.client
import itertools
import ssl
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@dataclass(frozen=True)
class Call:
    method: str
    path: str
    headers: dict[str, str]
    body: bytes

    def is_write(self) -> bool:
        return self.method != "GET" and not self.begins_pass()

    def begins_pass(self) -> bool:
        return self.path.partition("?")[0].endswith("/managed-inventory")

    def watches(self) -> bool:
        return "watch=true" in self.path

    def lists(self, plural: str) -> bool:
        return self.method == "GET" and self.path.partition("?")[0].endswith(f"/{plural}") and not self.watches()


@dataclass(frozen=True)
class Response:
    status: int
    body: bytes
    # Whether the connection ends after half of the body.
    is_cut: bool = False
    # Lines of a watch as they arrive, in place of the body.
    lines: Iterator[bytes] | None = None


Forward = Callable[[Call], Response]
# Returns the response to a call, or None to close the connection without one.
Behavior = Callable[[Call, Forward], Response | None]


def faithful(call: Call, forward: Forward) -> Response:
    return forward(call)


class Proxy(ThreadingHTTPServer):
    """HTTPS listener on a free port of `host`, which forwards each call through a new connection from `connect`."""

    def __init__(self, host: str, connect: Callable[[], http.client.HTTPConnection], tls: ssl.SSLContext) -> None:
        super().__init__((host, 0), Handler)
        self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.address = f"{host}:{self.server_port}"
        self.connect = connect
        self.behavior: Behavior = faithful
        self.calls: list[Call] = []
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def forward(self, call: Call) -> Response:
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(contextlib.closing(self.connect()))
            connection.request(call.method, call.path, call.body or None, call.headers)
            response = connection.getresponse()
            if call.watches():
                return Response(response.status, b"", lines=lines_of(response, stack.pop_all()))
            return Response(response.status, response.read())


def lines_of(response: http.client.HTTPResponse, connection: contextlib.ExitStack) -> Iterator[bytes]:
    with connection:
        yield from response


class Handler(BaseHTTPRequestHandler):
    server: Proxy
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # The controller may be killed at any time.
        with contextlib.suppress(OSError, http.client.IncompleteRead):
            super().handle()

    def relay(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        call = Call(self.command, self.path, dict(self.headers), body)
        self.server.calls.append(call)
        response = self.server.behavior(call, self.server.forward)
        self.close_connection = response is None or response.is_cut
        if response and response.lines:
            self.send_response(response.status)
            self.send_header("Transfer-Encoding", "chunked")
            self.end_headers()
            for line in itertools.chain(response.lines, [b""]):
                self.wfile.write(b"%x\r\n%b\r\n" % (len(line), line))
        elif response:
            self.send_response(response.status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(response.body)))
            self.end_headers()
            self.wfile.write(response.body[: len(response.body) // 2] if response.is_cut else response.body)

    do_GET = do_PUT = do_POST = do_PATCH = do_DELETE = relay

    def log_message(self, *_: object) -> None:
        """Keeps requests out of the output of the tests."""
