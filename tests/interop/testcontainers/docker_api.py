"""A stand-in for the Docker daemon that can start only Cairn.

It serves the few calls of the Docker Engine API that the testcontainers libraries use, on a private Unix socket. Each
container gets exactly the command, environment and ports that the caller sent.
"""

import contextlib
import json
import os
import re
import secrets
import socketserver
import struct
import subprocess
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any, Self
from urllib.parse import parse_qsl, unquote, urlsplit

from container import IMAGE_NAME, STDERR, STDOUT, Container, Image, in_background
from installation import Failure

Json = dict[str, Any]

MACHINE = os.uname().machine
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[MACHINE]
API_VERSION = "1.44"
ENGINE_VERSION = "25.0.0"
IMAGE_ID = "sha256:" + "c" * 64
IMAGE_REFERENCES = (IMAGE_NAME, IMAGE_NAME.removesuffix(":latest"), IMAGE_ID, IMAGE_ID.removeprefix("sha256:"))
# Docker reports this time for events that have not happened.
NEVER = "0001-01-01T00:00:00Z"


class NotFound(Exception):
    """Missing image, container or command; the response has status 404."""


def now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


@dataclass
class CreatedContainer:
    """A container, together with the request that created it."""

    container: Container
    request: Json
    id: str = field(default_factory=lambda: secrets.token_hex(32))
    created_at: str = field(default_factory=now)
    is_removed: bool = False

    def state(self) -> Json:
        launcher, is_running = self.container.launcher, self.container.is_running()
        status = "created" if launcher is None else "running" if is_running else "exited"
        return {
            "Status": status,
            "Running": is_running,
            "Paused": False,
            "ExitCode": launcher.returncode if status == "exited" else 0,
            "StartedAt": NEVER if status == "created" else self.created_at,
            "FinishedAt": now() if status == "exited" else NEVER,
        }

    def details(self) -> Json:
        """Returns the response of `docker inspect`."""
        ports = {
            f"{port}/tcp": [{"HostIp": "0.0.0.0", "HostPort": str(self.container.host_port(port))}]
            for port in self.container.listeners
        }
        return {
            "Id": self.id,
            "Name": f"/cairn-{self.id[:12]}",
            "Created": self.created_at,
            "Image": IMAGE_ID,
            "State": self.state(),
            "Config": {"Tty": False, "Labels": {}} | self.request,
            "HostConfig": {"NetworkMode": "bridge"} | self.request["HostConfig"],
            "NetworkSettings": {"Ports": ports, "Networks": {}},
        }


class DockerApi(socketserver.ThreadingUnixStreamServer):
    """The API server. As a context manager, it serves in the background and removes all containers at the end."""

    daemon_threads = True

    def __init__(self, socket_path: Path, image: Image) -> None:
        super().__init__(str(socket_path), Handler)
        self.image = image
        self.containers: dict[str, CreatedContainer] = {}
        # Commands of `docker exec` by id, each with its container, and the exit codes of those that have run.
        self.commands: dict[str, tuple[Container, list[str]]] = {}
        self.exit_codes: dict[str, int] = {}
        self.unsupported_calls: list[str] = []

    def __enter__(self) -> Self:
        in_background(self.serve_forever, 0.05)
        return self

    def __exit__(self, *exception: object) -> None:
        self.shutdown()
        self.server_close()
        for created in self.containers.values():
            created.container.remove()

    def client_environment(self) -> dict[str, str]:
        """Returns the variables that direct testcontainers to this server."""
        return {
            "DOCKER_HOST": f"unix://{self.server_address}",
            "TESTCONTAINERS_DOCKER_SOCKET_OVERRIDE": str(self.server_address),
            # Ryuk is the container with which testcontainers cleans up. This server does that itself.
            "TESTCONTAINERS_RYUK_DISABLED": "true",
            # Without these two, testcontainers looks for a Docker network if the tests themselves run in a container.
            "TESTCONTAINERS_HOST_OVERRIDE": "localhost",
            "TESTCONTAINERS_CONNECTION_MODE": "docker_host",
        }

    def report(self) -> str:
        """Returns the output of all containers and the unsupported calls, to explain a failed test."""
        logs = [f"output of Cairn:\n{created.container.log()[-3000:]}" for created in self.containers.values()]
        return "\n".join(logs + self.unsupported_calls)


class Handler(BaseHTTPRequestHandler):
    """Handles the requests of one connection."""

    protocol_version = "HTTP/1.1"
    server: DockerApi

    def handle(self) -> None:
        # Clients disconnect from a stream of logs once they have seen the line that they waited for.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *arguments: object) -> None:
        """Turns off the access log."""

    def dispatch(self) -> None:
        url = urlsplit(self.path)
        call = f"{self.command} {re.sub(r'^/v[0-9.]+', '', unquote(url.path))}"
        self.query = dict(parse_qsl(url.query))
        self.body = self.read_body()
        for pattern, method in ROUTES.items():
            if match := re.fullmatch(pattern, call):
                try:
                    method(self, *match.groups())
                except NotFound as error:
                    self.respond({"message": str(error)}, 404)
                except Failure as failure:
                    self.respond({"message": str(failure)}, 500)
                return
        message = f"the stand-in for Docker does not support {call}"
        self.server.unsupported_calls.append(message)
        self.respond({"message": message}, 501)

    do_DELETE = do_GET = do_HEAD = do_POST = do_PUT = dispatch

    def read_body(self) -> bytes:
        if self.headers.get("Transfer-Encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return body

    def respond(self, document: object = None, status: int = 200) -> None:
        body = b"" if document is None else json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Api-Version", API_VERSION)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def start_stream(self, status: int, headers: dict[str, str]) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/vnd.docker.multiplexed-stream")
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()

    def has_flag(self, name: str) -> bool:
        return self.query.get(name, "").lower() in ("1", "true")

    def find(self, container_id: str) -> CreatedContainer:
        created = self.server.containers.get(container_id)
        if created is None or created.is_removed:
            raise NotFound(f"No such container: {container_id}")
        return created

    def ping(self) -> None:
        self.respond()

    def version(self) -> None:
        self.respond({"Version": ENGINE_VERSION, "ApiVersion": API_VERSION, "Os": "linux", "Arch": ARCHITECTURE})

    def info(self) -> None:
        system = {"OSType": "linux", "OperatingSystem": "Linux", "Architecture": MACHINE, "MemTotal": 1 << 30}
        self.respond(system | {"ServerVersion": ENGINE_VERSION, "Labels": [], "Runtimes": {}})

    def list_networks(self) -> None:
        self.respond([{"Id": "bridge", "Name": "bridge", "Driver": "bridge"}])

    def list_images(self) -> None:
        self.respond([{"Id": IMAGE_ID, "RepoTags": [IMAGE_NAME], "Created": 0}])

    def inspect_image(self, name: str) -> None:
        check_image_name(name)
        config = {"ExposedPorts": {f"{port}/tcp": {} for port in self.server.image.ports}}
        platform = {"Os": "linux", "Architecture": ARCHITECTURE}
        self.respond(platform | {"Id": IMAGE_ID, "RepoTags": [IMAGE_NAME], "Created": now(), "Config": config})

    def create_container(self) -> None:
        request = json.loads(self.body)
        check_image_name(request["Image"])
        container = Container(
            self.server.image,
            command=request.get("Cmd") or [],
            environment=dict(variable.split("=", 1) for variable in request.get("Env") or []),
            ports=[int(port.removesuffix("/tcp")) for port in request["HostConfig"].get("PortBindings") or {}],
        )
        created = CreatedContainer(container, request)
        self.server.containers[created.id] = created
        self.respond({"Id": created.id, "Warnings": []}, 201)

    def start_container(self, container_id: str) -> None:
        self.find(container_id).container.start()
        self.respond(status=204)

    def inspect_container(self, container_id: str) -> None:
        self.respond(self.find(container_id).details())

    def list_containers(self) -> None:
        existing = [created for created in self.server.containers.values() if not created.is_removed]
        self.respond([{"Id": created.id, "State": created.state()["Status"]} for created in existing])

    def logs(self, container_id: str) -> None:
        container = self.find(container_id).container
        streams = [stream for stream, name in ((STDOUT, "stdout"), (STDERR, "stderr")) if self.has_flag(name)]
        lines = container.follow_output() if self.has_flag("follow") else list(container.output)
        self.start_stream(200, {"Transfer-Encoding": "chunked"})
        for frame in frames((stream, line) for stream, line in lines if stream in streams):
            self.wfile.write(b"%x\r\n%s\r\n" % (len(frame), frame))
        self.wfile.write(b"0\r\n\r\n")

    def stop_container(self, container_id: str) -> None:
        self.find(container_id).container.stop()
        self.respond(status=204)

    def remove_container(self, container_id: str) -> None:
        created = self.find(container_id)
        created.container.remove()
        created.is_removed = True
        self.respond(status=204)

    def prune(self) -> None:
        """Reports that there is nothing to remove. Testcontainers for Java calls this when it exits."""
        self.respond({})

    def create_command(self, container_id: str) -> None:
        command_id = secrets.token_hex(32)
        self.server.commands[command_id] = (self.find(container_id).container, json.loads(self.body)["Cmd"])
        self.respond({"Id": command_id}, 201)

    def run_command(self, command_id: str) -> None:
        container, command = self.server.commands[command_id]
        # The output follows the headers unframed by HTTP, and ends when the connection closes.
        if self.headers.get("Upgrade") == "tcp":
            self.start_stream(101, {"Connection": "Upgrade", "Upgrade": "tcp"})
        else:
            self.start_stream(200, {"Connection": "close"})
        self.close_connection = True
        done: subprocess.CompletedProcess[bytes] = container.execute(command)
        self.server.exit_codes[command_id] = done.returncode
        self.wfile.writelines(frames([(STDOUT, done.stdout), (STDERR, done.stderr)]))

    def inspect_command(self, command_id: str) -> None:
        exit_code = self.server.exit_codes.get(command_id)
        self.respond({"ID": command_id, "Running": exit_code is None, "ExitCode": exit_code})


ROUTES = {
    r"(?:GET|HEAD) /_ping": Handler.ping,
    r"GET /version": Handler.version,
    r"GET /info": Handler.info,
    r"GET /networks": Handler.list_networks,
    r"GET /images/json": Handler.list_images,
    r"GET /images/(.+)/json": Handler.inspect_image,
    r"GET /containers/json": Handler.list_containers,
    r"POST /containers/create": Handler.create_container,
    r"POST /containers/(\w+)/start": Handler.start_container,
    r"GET /containers/(\w+)/json": Handler.inspect_container,
    r"GET /containers/(\w+)/logs": Handler.logs,
    r"POST /containers/(\w+)/(?:stop|kill)": Handler.stop_container,
    r"DELETE /containers/(\w+)": Handler.remove_container,
    r"POST /\w+/prune": Handler.prune,
    r"POST /containers/(\w+)/exec": Handler.create_command,
    r"POST /exec/(\w+)/start": Handler.run_command,
    r"GET /exec/(\w+)/json": Handler.inspect_command,
}


def check_image_name(name: str) -> None:
    if name not in IMAGE_REFERENCES:
        raise NotFound(f"No such image: {name}")


def frames(output: Iterable[tuple[int, bytes]]) -> Iterable[bytes]:
    """Encodes output in Docker's stream format: each piece has a header with its stream number and length."""
    return (struct.pack(">BxxxI", stream, len(data)) + data for stream, data in output if data)
