"""Cairn in a container: either the real image, or the plain binary in namespaces that imitate the image."""

import contextlib
import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Self

import namespaces
from installation import HERE, Failure
from paths import BINARY, REPOSITORY
from waiting import WaitFailed, wait_until

IMAGE_NAME = "localhost/cairn:latest"
# Numbers of the output streams, as in Docker's log format.
STDOUT, STDERR = 1, 2
WAIT_TIMEOUT_SECONDS = 60
POLL_INTERVAL_SECONDS = 0.005
# Address to which published ports are forwarded inside the container. It is not 127.0.0.1, so that a server that
# listens only on localhost is unreachable, as it would be with Docker.
CONTAINER_ADDRESS = "127.0.0.2"
# Starts all containers. A container gets a signal when the thread that started it ends, and this thread ends only
# with the process.
STARTER = ThreadPoolExecutor(max_workers=1)


@dataclass(frozen=True)
class Image:
    """Settings of the image, read from the last stage of its Dockerfile."""

    environment: dict[str, str]
    command: list[str]
    ports: list[int]
    health_check: list[str]
    # The plain binary that takes the place of the image, or None to run the real image.
    binary: Path | None

    @staticmethod
    def load(use_real_image: bool) -> Image:
        if not use_real_image and not BINARY.exists():
            raise Failure(f"{BINARY} is missing: run `make build`, or set CAIRN_BIN")
        dockerfile = (REPOSITORY / "deploy" / "container" / "Dockerfile").read_text()
        lines = dockerfile.rpartition("\nFROM ")[2].replace("\\\n", " ").splitlines()

        def arguments(instruction: str) -> str:
            return " ".join(line.partition(" ")[2] for line in lines if line.startswith(f"{instruction} "))

        health_program, *health_arguments = json.loads(arguments("HEALTHCHECK").partition("CMD")[2])
        return Image(
            environment=dict(word.split("=", 1) for word in shlex.split(arguments("ENV"))),
            command=json.loads(arguments("CMD")),
            ports=[int(word.removesuffix("/tcp")) for word in arguments("EXPOSE").split()],
            # The plain binary is not at the path that it has in the image, but it is in PATH.
            health_check=[health_program if use_real_image else Path(health_program).name, *health_arguments],
            binary=None if use_real_image else BINARY,
        )


@dataclass
class Container:
    """One server with its own network and file system. As a context manager, it is started and removed."""

    image: Image
    # Arguments of the entry point. If there are none, the image's default command is used.
    command: list[str] = field(default_factory=list)
    environment: dict[str, str] = field(default_factory=dict)
    # Ports of the container that are forwarded from free ports on 127.0.0.1.
    ports: list[int] = field(default_factory=list)
    # Files to mount, each as HOST_FILE:CONTAINER_FILE.
    mounts: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.launcher: subprocess.Popen[bytes] | None = None
        self.server_pid: int | None = None
        self.listeners: dict[int, socket.socket] = {}
        self.readers: list[threading.Thread] = []
        # Output so far, as pairs of stream number and line.
        self.output: list[tuple[int, bytes]] = []
        self.root = Path(tempfile.mkdtemp(prefix="cairn-container-"))

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.remove()

    def launch_command(self) -> list[str | Path]:
        command = self.command or self.image.command
        mounts = [word for mount in self.mounts for word in ("-v", mount)]
        if self.image.binary is None:
            variables = [word for name, value in self.environment.items() for word in ("-e", f"{name}={value}")]
            launch = REPOSITORY / "tests/deploy/container/launch"
            return ["setpriv", "--pdeathsig", "TERM", launch, *variables, *mounts, "--", *command]
        return [
            *("setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--mount", "--pid", "--kill-child"),
            *(HERE / "process-root.sh", self.root, self.image.binary, *mounts),
            *(*self.set_environment(), "cairn", *command),
        ]

    def set_environment(self) -> list[str]:
        """Returns a command prefix that replaces the environment with the image's and the caller's variables."""
        environment = self.image.environment | {"PATH": "/opt/cairn:/usr/bin:/bin"} | self.environment
        return ["env", "-i", *(f"{name}={value}" for name, value in environment.items())]

    def start(self) -> None:
        """Returns as soon as the server's process exists, like `docker start`. The server may not be ready yet."""
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        self.launcher = launcher = STARTER.submit(subprocess.Popen, self.launch_command(), **pipes).result()
        self.readers = [
            in_background(self.collect_output, STDOUT, launcher.stdout),
            in_background(self.collect_output, STDERR, launcher.stderr),
        ]
        for port in self.ports:
            self.listeners[port] = socket.create_server(("127.0.0.1", 0))
            in_background(self.accept_connections, self.listeners[port], port)

        def has_server_process() -> bool:
            self.server_pid = find_server(launcher.pid)
            return self.server_pid is not None

        self.wait_until(has_server_process, "the server's process exists")

    def is_running(self) -> bool:
        return self.launcher is not None and self.launcher.poll() is None

    def wait_until(self, condition: Callable[[], bool], description: str) -> None:
        """Polls a condition. Raises Failure if the server exits first or the timeout expires."""

        def output() -> str:
            if not self.is_running():
                self.stop()
            return self.log()

        try:
            wait_until(
                condition,
                description,
                timeout_seconds=WAIT_TIMEOUT_SECONDS,
                interval_seconds=POLL_INTERVAL_SECONDS,
                process=self.launcher,
                details=output,
            )
        except WaitFailed as error:
            raise Failure(error) from None

    def host_port(self, port: int) -> int:
        return self.listeners[port].getsockname()[1]

    def url(self, port: int) -> str:
        """Returns the URL at which a published port is reached from outside the container."""
        return f"http://localhost:{self.host_port(port)}"

    def log(self, streams: tuple[int, ...] = (STDOUT, STDERR)) -> str:
        return b"".join(line for stream, line in list(self.output) if stream in streams).decode(errors="replace")

    def follow_output(self) -> Iterator[tuple[int, bytes]]:
        """Yields all lines of output, past and future, until the server has exited."""
        position = 0
        while any(reader.is_alive() for reader in self.readers) or position < len(self.output):
            if position < len(self.output):
                yield self.output[position]
                position += 1
            else:
                time.sleep(POLL_INTERVAL_SECONDS)

    def execute(self, command: list[str]) -> subprocess.CompletedProcess[bytes]:
        """Runs a command inside the container with the server's environment, like `docker exec`."""
        if self.image.binary is None:
            enter = ["runc", "exec", f"cairn-test-{self.launcher.pid}"]
        else:
            namespaces_and_root = ["--net", "--mount", "--pid", "--root", "--wd"]
            enter = ["nsenter", f"--target={self.server_pid}", *namespaces_and_root, *self.set_environment()]
        return subprocess.run(
            [*enter, *command],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=WAIT_TIMEOUT_SECONDS,
            check=False,
        )

    def stop(self, stop_signal: signal.Signals = signal.SIGTERM) -> None:
        """Sends a signal to the server and waits until the container has ended."""
        if self.launcher is None:
            return
        if self.is_running():
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.server_pid or self.launcher.pid, stop_signal)
        self.launcher.wait(WAIT_TIMEOUT_SECONDS)
        for reader in self.readers:
            reader.join()

    def remove(self) -> None:
        if self.image.binary is not None and self.is_running():
            # `unshare` takes the server with it. If the server were killed first, `unshare` would print an error.
            self.launcher.kill()
        self.stop(signal.SIGKILL)
        for listener in self.listeners.values():
            # Unlike `close`, `shutdown` also wakes the thread that waits in `accept`.
            with contextlib.suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)
        shutil.rmtree(self.root, ignore_errors=True)

    def collect_output(self, stream: int, pipe: IO[bytes]) -> None:
        with pipe:
            for line in pipe:
                self.output.append((stream, line))

    def accept_connections(self, listener: socket.socket, port: int) -> None:
        with contextlib.suppress(OSError):
            while True:
                in_background(self.forward, listener.accept()[0], port)

    def forward(self, client: socket.socket, port: int) -> None:
        """Connects a client to a port of the container.

        Like Docker's proxy, this closes an already accepted connection if the server is not listening yet.
        """
        with client, contextlib.suppress(OSError):
            namespaces.enter_network_of(self.server_pid)
            with socket.create_connection((CONTAINER_ADDRESS, port)) as server:
                upload = in_background(copy_stream, client, server)
                copy_stream(server, client)
                upload.join()


def in_background(function: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def copy_stream(source: socket.socket, target: socket.socket) -> None:
    """Copies bytes until either connection ends, and then closes the sending side of `target`."""
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_WR)


def find_server(launcher_pid: int) -> int | None:
    """Returns the id of the process named `cairn` that descends from a launcher, if it exists yet."""
    names, parents = {}, {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        # A process may exit before its file is read. The file begins with `PID (NAME) STATE PARENT_PID`.
        with contextlib.suppress(OSError):
            name, _, rest = path.read_text(errors="replace").partition("(")[2].rpartition(")")
            pid = int(path.parent.name)
            names[pid], parents[pid] = name, int(rest.split()[1])
    generation = {launcher_pid}
    while generation:
        for pid in generation:
            if names.get(pid) == "cairn":
                return pid
        generation = {pid for pid, parent in parents.items() if parent in generation}
    return None
