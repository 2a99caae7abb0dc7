"""Starts either server with MinIO's command line. As a program, installs MinIO and mc."""

import base64
import contextlib
import os
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

import tools
import urllib3
from minio import Minio
from waiting import wait_until

PROGRAMS = tools.conda("minio-server=2025.01.20.14.49.07", "minio-client=2025.08.13.08.35.41") / "bin"
ADDRESS, USER, PASSWORD = "127.0.0.1:9000", "operator", "operator-secret"
URL = f"http://{ADDRESS}"
HOOK_PORT = 9100
KEYS = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD}
VARIABLES = KEYS | {
    # The name is that in the SDK's examples.
    "MINIO_KMS_SECRET_KEY": f"KMS-KEY-ID:{base64.b64encode(os.urandom(32)).decode()}",
    "MINIO_NOTIFY_WEBHOOK_ENABLE_PRIMARY": "on",
    "MINIO_NOTIFY_WEBHOOK_ENDPOINT_PRIMARY": f"http://127.0.0.1:{HOOK_PORT}/",
}
HTTP = urllib3.PoolManager(cert_reqs="CERT_NONE", retries=False, timeout=60)
urllib3.disable_warnings()

# Names of cases with their results, which contain nothing that changes from run to run.
Answers = Iterator[tuple[str, object]]


def client(user: str = USER, password: str = PASSWORD, *, secure: bool = False) -> Minio:
    return Minio(ADDRESS, access_key=user, secret_key=password, secure=secure, http_client=HTTP)


def create_certificate(directory: str) -> None:
    Path(directory).mkdir(parents=True)
    command = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=localhost"
    command += " -addext subjectAltName=IP:127.0.0.1 -keyout private.key -out public.crt"
    subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)


def ready_scheme() -> str | None:
    for scheme in ("https", "http"):
        with contextlib.suppress(urllib3.exceptions.HTTPError):
            if HTTP.request("GET", f"{scheme}://{ADDRESS}/minio/health/cluster").status == 200:
                return scheme
    return None


@contextlib.contextmanager
def serve(binary: Path, line: str = "server data", variables: dict[str, str] = VARIABLES) -> Iterator[str]:
    """Runs a server in the working directory, and yields its scheme. Raises WaitFailed if it does not start."""
    # With CI, MinIO accepts several directories on the root disk.
    environment = {"HOME": str(Path.cwd()), "CI": "true", "MINIO_UPDATE": "off", "MINIO_ADDRESS": ADDRESS}
    environment |= {"MINIO_CONSOLE_ADDRESS": "127.0.0.1:9001"} | variables
    log = Path("server.log")
    with log.open("w") as output:
        command = ["minio", *shlex.split(line)]
        process = subprocess.Popen(command, executable=binary, env=environment, stdout=output, stderr=output)
    try:
        yield wait_until(ready_scheme, "the server is ready", process=process, details=log.read_text)
    finally:
        process.kill()
        process.wait()
    assert "panicked" not in log.read_text(), log.read_text()
