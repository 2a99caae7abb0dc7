"""Kinds of S3 request whose authorization is compared. None changes what a later one finds."""

import base64
import hashlib
from datetime import UTC, datetime
from urllib.parse import quote, urlsplit

from minio.credentials import Credentials
from minio.signer import sign_v4_s3
from servers import ADDRESS, HTTP, PASSWORD, URL, USER
from urllib3 import BaseHTTPResponse

ROOT = USER, PASSWORD
TAGS = "<Tagging><TagSet><Tag><Key>class</Key><Value>open</Value></Tag></TagSet></Tagging>"
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
DELETION = "<Delete><Object><Key>gone</Key></Object></Delete>"
LIFECYCLE = (
    "<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter>"
    "<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>"
)
# Request line, and optionally body and headers.
REQUESTS = {
    "list buckets": ("GET /",),
    "create bucket": ("PUT /data-new",),
    "delete bucket": ("DELETE /data",),
    "head bucket": ("HEAD /data",),
    "location": ("GET /data?location",),
    "list": ("GET /data",),
    "list top": ("GET /data?list-type=2&prefix=&delimiter=/",),
    "list folder": ("GET /data?list-type=2&prefix=public/",),
    "list home": ("GET /data?list-type=2&prefix=home/{user}/",),
    "list other bucket": ("GET /logs?list-type=2",),
    "list versions": ("GET /data?versions",),
    "list uploads": ("GET /data?uploads",),
    "get versioning": ("GET /data?versioning",),
    "put versioning": ("PUT /data?versioning", VERSIONING),
    "get policy": ("GET /data?policy",),
    "delete policy": ("DELETE /data?policy",),
    "get bucket ACL": ("GET /data?acl",),
    "put bucket tags": ("PUT /data?tagging", TAGS),
    "get lifecycle": ("GET /data?lifecycle",),
    "put lifecycle": ("PUT /data?lifecycle", LIFECYCLE),
    "get encryption": ("GET /data?encryption",),
    "get notifications": ("GET /data?notification",),
    "get lock": ("GET /data?object-lock",),
    "get": ("GET /data/public/a.csv",),
    "head": ("HEAD /data/public/a.csv",),
    "get secret": ("GET /data/secret/b",),
    "get missing": ("GET /data/public/missing",),
    "get in other bucket": ("GET /logs/c",),
    "get version": ("GET /data/public/a.csv?versionId={version}",),
    "get attributes": ("GET /data/public/a.csv?attributes", "", {"x-amz-object-attributes": "ETag"}),
    "get tags": ("GET /data/public/a.csv?tagging",),
    "get tags of version": ("GET /data/public/a.csv?tagging&versionId={version}",),
    "put tags": ("PUT /data/public/a.csv?tagging", TAGS),
    "delete tags": ("DELETE /data/secret/b?tagging",),
    "get legal hold": ("GET /data/public/a.csv?legal-hold",),
    "put": ("PUT /data/public/new", "x"),
    "put at home": ("PUT /data/home/{user}/new", "x"),
    "put in other bucket": ("PUT /logs/new", "x"),
    "put with tags": ("PUT /data/public/tagged", "x", {"x-amz-tagging": "class=open"}),
    "put as private": ("PUT /data/public/private", "x", {"x-amz-acl": "private"}),
    "put encrypted": ("PUT /data/public/sealed", "x", {"x-amz-server-side-encryption": "AES256"}),
    "put with KMS": ("PUT /data/public/sealed", "x", {"x-amz-server-side-encryption": "aws:kms"}),
    "copy": ("PUT /data/public/copy", "", {"x-amz-copy-source": "/data/public/a.csv"}),
    "create upload": ("POST /data/public/large?uploads",),
    "create upload with tags": ("POST /data/public/large?uploads", "", {"x-amz-tagging": "class=open"}),
    "list parts": ("GET /data/public/open?uploadId={upload}",),
    "abort upload": ("DELETE /data/public/other?uploadId={upload}",),
    "delete": ("DELETE /data/public/gone",),
    "delete version": ("DELETE /data/public/gone?versionId={version}",),
    "delete many": ("POST /data?delete", DELETION),
}


def send(
    keys: tuple[str, str], line: str, body: str | bytes = "", headers: dict | None = None, *, is_stream: bool = False
) -> BaseHTTPResponse:
    body = body.encode() if isinstance(body, str) else body
    method, target = line.split()
    path, _, query = target.partition("?")
    pairs = (pair.partition("=") for pair in query.split("&") if pair)
    url = urlsplit(URL + quote(path))._replace(query="&".join(f"{k}={quote(v, safe='')}" for k, _, v in pairs))
    now, digest = datetime.now(UTC), hashlib.sha256(body).hexdigest()
    fields = {"Host": ADDRESS, "x-amz-date": f"{now:%Y%m%dT%H%M%SZ}", "x-amz-content-sha256": digest} | (headers or {})
    if body:
        fields["Content-MD5"] = base64.b64encode(hashlib.md5(body).digest()).decode()
    signer = {"region": "us-east-1", "credentials": Credentials(*keys), "date": now}
    fields = sign_v4_s3(method=method, url=url, headers=fields, content_sha256=digest, **signer)
    # MinIO may close the connection after a denial, without notice.
    fields["Connection"] = "close"
    return HTTP.request(method, url.geturl(), body=body or None, headers=fields, preload_content=not is_stream)


def prepare() -> dict[str, str]:
    """Creates the buckets and objects, and returns the ids that the requests need."""
    send(ROOT, "PUT /data", "", {"x-amz-bucket-object-lock-enabled": "true"})
    for line in ("PUT /logs", "PUT /logs/c", "PUT /data/secret/b"):
        assert send(ROOT, line).status == 200, line
    stored = send(ROOT, "PUT /data/public/a.csv", "x", {"x-amz-tagging": "class=open"})
    upload = send(ROOT, "POST /data/public/open?uploads").data.decode()
    return {"version": stored.headers["x-amz-version-id"], "upload": upload.split("UploadId>")[1].removesuffix("</")}


def allowed(keys: tuple[str, str], user: str, ids: dict[str, str]) -> set[str]:
    """Returns the names of the requests that the server authorizes."""
    names = set()
    for name, (line, *rest) in REQUESTS.items():
        response = send(keys, line.format(user=user, **ids), *rest)
        assert response.status < 500, (name, response.data)
        # DeleteObjects reports denials with the status 200.
        if response.status != 403 and not (response.status == 200 and b"<Error>" in response.data):
            names.add(name)
    send(ROOT, "DELETE /data-new")
    return names
