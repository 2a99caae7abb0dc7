"""Cases that are programs: the server's start lines, mc, and the SDK for Node.js."""

import contextlib
import json
import os
import re
import subprocess
import tempfile
from pathlib import Path

from calls import attempt
from paths import CACHE
from servers import KEYS, PASSWORD, PROGRAMS, URL, USER, Answers, client, create_certificate, serve
from waiting import WaitFailed

HERE = Path(__file__).resolve().parent
START_LINES = """\
server data --console-address 127.0.0.1:9090
server --address=127.0.0.1:9000 data{1...4}
--quiet server data
--compat server data --json --anonymous
server --config-dir empty data
-C home server data
server -S home/certs data
server --certs-dir empty data
server data --ftp address=127.0.0.1:8021
server prepared
gateway nas data
HOME=user server data
MINIO_ROOT_USER=me+s3@example.test server data
MINIO_ROOT_USER= MINIO_ROOT_PASSWORD= server data
MINIO_ROOT_PASSWORD=short server data
MINIO_VOLUMES=data MINIO_BROWSER=off MINIO_SITE_REGION=eu-west-1 server
MINIO_PROMETHEUS_AUTH_TYPE=public MINIO_COMPRESSION_ENABLE=on server data"""
# Fields of mc's output with times and ids.
VOLATILE = re.compile(r"(?i)time|date|modified|duration|speed|^id$|versionid|until|^expiration|updatedAt|^total")


def start_lines(binary: Path) -> Answers:
    for flag in ("--version", "-v"):
        version = subprocess.check_output(["minio", flag], executable=binary, text=True)
        yield flag, version.split()[:3]
    for line in START_LINES.splitlines():
        assignment = r"\b([A-Z_]+)=(\S*)"
        variables = KEYS | dict(re.findall(assignment, line))
        with contextlib.chdir(tempfile.mkdtemp(dir=Path.cwd())):
            create_certificate("home/certs")
            create_certificate("user/.minio/certs")
            Path("prepared/bucket").mkdir(parents=True)
            try:
                with serve(binary, re.sub(assignment, "", line), variables) as scheme:
                    s3 = client(*(variables[name] or "minioadmin" for name in KEYS), secure=scheme == "https")
                    yield line, [scheme, attempt(lambda s3=s3: [bucket.name for bucket in s3.list_buckets()])]
            except WaitFailed:
                yield line, "does not start"


def without_volatile(fields: dict) -> dict:
    return {name: value for name, value in fields.items() if not VOLATILE.search(name)}


def summary(line: str) -> str:
    """Returns a line of mc's output without times and ids, and of an error only the cause."""
    if not line.startswith("{"):
        return line
    document = json.loads(line, object_hook=without_volatile)
    if cause := (document.get("error") or {}).get("cause"):
        return (isinstance(cause["error"], dict) and cause["error"].get("Code")) or cause["message"]
    return json.dumps(document, sort_keys=True)


def mc(script: str, binary: Path) -> Answers:
    environment = {"PATH": f"{PROGRAMS}:{os.environ['PATH']}", "HOME": str(Path.cwd()), "MC_JSON": "1", "URL": URL}
    with serve(binary):
        for line in (HERE / script).read_text().splitlines():
            if line and not line.startswith("#"):
                command = ["bash", "-o", "pipefail", "-c", line]
                ran = subprocess.run(
                    command, env=environment | KEYS, input="", capture_output=True, text=True, timeout=120, check=False
                )
                output = re.sub(r"\n(?=[ }])", "", ran.stdout + ran.stderr).replace(str(Path.cwd()), ".")
                yield line, " ".join([f"exit {ran.returncode}", *sorted(map(summary, output.splitlines()))])


def node(binary: Path) -> Answers:
    environment = os.environ | {"NODE_PATH": str(CACHE / "minio-js/node_modules")}
    with serve(binary):
        command = ["node", HERE / "calls.cjs", URL, USER, PASSWORD]
        yield from map(json.loads, subprocess.check_output(command, env=environment, timeout=300).splitlines())
