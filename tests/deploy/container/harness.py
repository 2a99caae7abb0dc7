"""Starts servers and containers for the tests of the image and the packages, and sends S3 requests to them."""

import os
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

from dev_server import DevServer
from loopback import free_port
from waiting import wait_until

HERE = Path(__file__).resolve().parent
# Address of a container in its own network, from the private range that Docker uses.
CONTAINER_ADDRESS = "172.17.0.2"
DEFAULT_KEYS = "cairnadmin:cairnadmin"
TIMEOUT_SECONDS = 120


def container_name(launch_pid: int) -> str:
    return f"cairn-test-{launch_pid}"


def run(*command: str | Path, **options: object) -> str:
    """Returns the standard output of a command. Fails the test if the command fails."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, **options)
    if done.returncode != 0:
        words = " ".join(map(str, command))
        raise AssertionError(f"{words}: exit code {done.returncode}\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
    return done.stdout


def temporary_directory(test: unittest.TestCase) -> Path:
    return Path(test.enterContext(tempfile.TemporaryDirectory()))


class S3:
    """Client of a server on a loopback port. `keys` is `ACCESS_KEY:SECRET_KEY`."""

    def __init__(self, port: int, keys: str = DEFAULT_KEYS) -> None:
        self.port = port
        self.keys = keys

    def request(self, method: str, path: str, body: bytes = b"") -> tuple[int, bytes]:
        """Returns the status and the body of the response. The status is 0 if there was no response."""
        command = ["curl", "--silent", "--noproxy", "*", "--max-time", str(TIMEOUT_SECONDS), "--request", method]
        command += ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", self.keys]
        command += ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--write-out", "%{http_code}"]
        if body:
            command += ["--header", "content-type: application/octet-stream", "--data-binary", "@-"]
        url = f"http://127.0.0.1:{self.port}{path}"
        output = subprocess.run([*command, url], input=body, capture_output=True, check=False).stdout
        return int(output[-3:]), output[:-3]

    def succeed(self, method: str, path: str, body: bytes = b"") -> bytes:
        status, response = self.request(method, path, body)
        assert status == 200, f"{method} {path}: status {status}: {response!r}"
        return response

    def put_and_get(self, size: int = 1024 * 1024) -> bytes:
        """Creates a bucket, stores random bytes as /bucket/object, reads them back, and returns them."""
        content = os.urandom(size)
        self.succeed("PUT", "/bucket")
        self.succeed("PUT", "/bucket/object", content)
        self.assert_stored(content)
        return content

    def assert_stored(self, content: bytes) -> None:
        assert self.succeed("GET", "/bucket/object") == content, "the object has different content"


class Process:
    """Background process whose output is collected in files. It is killed at the end of the test."""

    def __init__(self, test: unittest.TestCase, *command: str | Path, **options: object) -> None:
        self.logs = temporary_directory(test)
        with open(self.logs / "stdout", "w") as stdout, open(self.logs / "stderr", "w") as stderr:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr, **options)
        test.addCleanup(self.process.wait)
        test.addCleanup(self.process.kill)

    def output(self, stream: str = "stdout") -> str:
        return (self.logs / stream).read_text()

    def wait_for(self, condition: Callable[[], object], description: str) -> None:
        """Waits for a condition. Fails with the output of the process if it ends first."""
        wait_until(
            lambda: condition() and self.process.poll() is None,
            description,
            process=self.process,
            details=lambda: self.output() + self.output("stderr"),
        )

    def wait_until_ready(self) -> None:
        self.wait_for(lambda: "Ready." in self.output().splitlines(), "the server is ready")

    def exit_code(self) -> int:
        return self.process.wait(TIMEOUT_SECONDS)

    def stop(self) -> int:
        """Sends SIGTERM and returns the exit code."""
        self.process.terminate()
        return self.exit_code()


class Container(Process):
    """Container of `launch` with the given arguments. Its ports 9000 and 9001 are published on the host."""

    def __init__(self, test: unittest.TestCase, *arguments: str | Path) -> None:
        self.port, self.console_port = free_port(), free_port()
        self.s3 = S3(self.port)
        pid_file = temporary_directory(test) / "pid"
        ports = [f"--publish={self.port}:9000", f"--publish={self.console_port}:9001"]
        super().__init__(test, HERE / "launch", *ports, f"--pid-file={pid_file}", *arguments)
        wait_until(lambda: pid_file.exists() or self.process.poll() is not None, "the container has started")

    def shell(self, script: str) -> str:
        """Runs a script in the container and returns its output. Fails the test if the script fails."""
        return run("runc", "exec", container_name(self.process.pid), "sh", "-ec", script)

    def succeeds(self, *command: str) -> bool:
        """Runs a command in the container and returns whether it exited with 0."""
        command = ("runc", "exec", container_name(self.process.pid), *command)
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False).returncode == 0


def serve_from_empty_directory(test: unittest.TestCase, binary: Path) -> None:
    """Starts `cairn dev` in an empty directory, stores an object, and stops it."""
    default_keys = dict.fromkeys(("CAIRN_ROOT_ACCESS_KEY", "CAIRN_ROOT_SECRET_KEY"))
    with DevServer(temporary_directory(test), disks=0, variables=default_keys, binary=binary) as server:
        S3(int(server.address.rpartition(":")[2])).put_and_get()
        test.assertEqual(server.stop(), 0)
