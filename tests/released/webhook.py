"""Checks that a store calls the webhook whose URL is sealed in its settings."""

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from store import Store, reserved


def missing_calls(server: Store, url: str) -> Iterator[str]:
    parts = urlsplit(url)
    paths = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            paths.append(self.path)
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with reserved(parts.hostname), ThreadingHTTPServer((parts.hostname, parts.port), Receiver) as receiver:
        threading.Thread(target=receiver.serve_forever).start()
        result = server.run("admin", "alerts", "test")
        receiver.shutdown()
    if parts.path not in paths:
        yield f"the recorded webhook is not called: {result.stdout}{result.stderr}"
