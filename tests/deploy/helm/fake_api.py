"""The part of the Kubernetes API that the chart's scripts use, on a loopback port."""

import base64
import json
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from releases import Object

TOKEN = "token-of-the-test"


def self_signed(directory: Path, name: str = "IP:127.0.0.1") -> None:
    """Writes tls.crt and tls.key for a subject alternative name."""
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    command += ["-subj", "/CN=test", "-addext", f"subjectAltName={name}", "-out", "tls.crt", "-keyout", "tls.key"]
    subprocess.run(command, cwd=directory, capture_output=True, check=True)


def merged(stored: Object, patch: Object) -> Object:
    """Returns the result of a JSON merge patch that removes nothing."""
    return stored | {
        key: merged(stored.get(key, {}), value) if isinstance(value, dict) else value for key, value in patch.items()
    }


class FakeAPI(HTTPServer):
    """Server that stores objects by the plural of their kind and their name. It has no permissions."""

    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        kinds = ("secrets", "statefulsets", "persistentvolumeclaims", "nodes")
        self.objects: dict[str, dict[str, Object]] = {kind: {} for kind in kinds}
        # Names of the claims that cannot be enlarged.
        self.fixed_claims: set[str] = set()
        self_signed(directory)
        self.certificate = (directory / "tls.crt").read_bytes()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(directory / "tls.crt", directory / "tls.key")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def secret(self, name: str) -> dict[str, bytes]:
        return {key: base64.b64decode(value) for key, value in self.objects["secrets"][name]["data"].items()}

    def put_secret(self, name: str, files: dict[str, bytes]) -> None:
        data = {key: base64.b64encode(value).decode() for key, value in files.items()}
        self.objects["secrets"][name] = {"metadata": {"name": name}, "data": data}


class Handler(BaseHTTPRequestHandler):
    server: FakeAPI

    def target(self) -> tuple[dict[str, Object], str]:
        """Returns the collection that the path names, and the name of the object in it, if any."""
        *_, parent, last = self.path.partition("?")[0].split("/")
        return (self.server.objects[last], "") if last in self.server.objects else (self.server.objects[parent], last)

    def body(self) -> Object:
        return json.loads(self.rfile.read(int(self.headers["Content-Length"])))

    def respond(self, status: int, body: Object) -> None:
        content = json.dumps(body, separators=(",", ":")).encode()
        self.send_response(status if self.headers["Authorization"] == f"Bearer {TOKEN}" else 401)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def do_GET(self) -> None:
        collection, name = self.target()
        if name:
            self.respond(200 if name in collection else 404, collection.get(name, {}))
        else:
            self.respond(200, {"items": list(collection.values())})

    def do_POST(self) -> None:
        collection, _ = self.target()
        item = self.body()
        stored = collection.setdefault(item["metadata"]["name"], item)
        self.respond(201 if stored is item else 409, stored)

    def do_PATCH(self) -> None:
        collection, name = self.target()
        patch = self.body()
        if "spec" in patch and name in self.server.fixed_claims:
            self.respond(403, {"message": f'persistentvolumeclaims "{name}" is forbidden: it cannot be resized'})
            return
        if "dryRun" not in self.path:
            collection[name] = merged(collection[name], patch)
        self.respond(200, collection[name])

    def log_message(self, *_: object) -> None:
        """Keeps requests out of the output of the tests."""
