"""Runs the examples in a checkout of minio-py against the local server, statement by statement."""

import ast
import contextlib
import io
import re
import sys
from pathlib import Path
from unittest import mock

from minio import S3Error
from servers import Answers, client, create_certificate, serve

# These call identity providers and metadata services, never end, or are no examples.
SKIPPED = ("minio_with_", "listen_", "progress")


def download(_url: str) -> io.BytesIO:
    """Stands in for the files that examples take from the web."""
    response = io.BytesIO(b"download")
    response.headers = {"Content-Length": "8"}
    return response


def outcomes(source: str) -> list[str]:
    """Returns the errors of an example, each with the line of its statement."""
    errors, names = [], {}
    for statement in ast.parse(source).body:
        try:
            with contextlib.redirect_stdout(io.StringIO()):
                exec(ast.unparse(statement), names)  # noqa: S102
        except Exception as error:  # noqa: BLE001
            errors.append(f"{statement.lineno}: {error.code if isinstance(error, S3Error) else type(error).__name__}")
    return errors


def run(checkout: Path, binary: Path) -> Answers:
    # MinIO takes keys of clients only over TLS.
    create_certificate("certs")
    s3 = client(secure=True)
    with (
        serve(binary, "server data --certs-dir certs"),
        mock.patch("minio.Minio", lambda *_, **__: s3),
        mock.patch("urllib.request.urlopen", download),
        mock.patch.dict(sys.modules, {"examples.progress": mock.Mock(Progress=lambda: None)}),
    ):
        for path in sorted(checkout.glob("examples/*.py")):
            if path.name.startswith(SKIPPED):
                continue
            bucket = path.stem.replace("_", "-")
            source = re.sub(r"my-(source|job-)?bucket", bucket, path.read_text())
            source = re.sub(r'"/etc/\w+"', '"my-filename"', source)
            Path("my-filename").write_text("a,b\n")
            if path.stem != "make_bucket":
                s3.make_bucket(bucket, object_lock=bool(re.search("(?i)retention|legal|lock|version", source)))
            for key in set(re.findall(r'"(my-(?:source)?object[\w.-]*)"', source)):
                data = b"a,b\n" * (5 << 18 if "part" in key else 512)
                version = s3.put_object(bucket, key, io.BytesIO(data), len(data)).version_id
                if version and key in ("my-object", "my-object3"):
                    source = re.sub(r"\w{8}(-\w{4}){3}-\w{12}", version, source)
            yield path.stem, outcomes(source)
