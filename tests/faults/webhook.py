"""Webhook in a process of its own, which appends each event to a file before it acknowledges it."""

import json
import socket
import subprocess
import sys
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from waiting import wait_until


class Webhook:
    """Receiver that can be killed and started again on the same port. `close` must be called."""

    def __init__(self, file: Path) -> None:
        self.file = file
        # This socket never listens. It keeps the port from outgoing connections while the process is down.
        self.reservation = socket.socket()
        self.reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.reservation.bind(("127.0.0.1", 0))
        self.port = self.reservation.getsockname()[1]
        self.start()

    def start(self) -> None:
        program = f"import sys; sys.path = {sys.path}; import webhook; webhook.serve({self.port}, sys.argv[1])"
        self.process = subprocess.Popen([sys.executable, "-B", "-c", program, self.file], stderr=subprocess.DEVNULL)
        wait_until(
            lambda: socket.create_connection(("127.0.0.1", self.port)),
            "the webhook listens",
            timeout_seconds=60,
            ignored=(OSError,),
        ).close()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def close(self) -> None:
        self.kill()
        self.reservation.close()

    def events(self) -> Iterator[list[str]]:
        """Yields key, version id and sequencer in the order of arrival. A kill may have cut a line short."""
        with self.file.open() as lines:
            yield from (line.split()[:3] for line in lines if line.rstrip().endswith("."))


def serve(port: int, path: str) -> None:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            objects = (record["s3"]["object"] for record in message.get("Records", []))
            file.write("".join("\n{key} {versionId} {sequencer} .".format(**fields) for fields in objects).encode())
            self.send_response_only(204)
            self.end_headers()

    ThreadingHTTPServer.request_queue_size = 128
    with Path(path).open("ab", buffering=0) as file:
        ThreadingHTTPServer(("127.0.0.1", port), Handler).serve_forever()
