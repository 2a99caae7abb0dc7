"""S3 client without retries, which signs with the time of the server's clock."""

import base64
import hashlib
import http.client
import time
from dataclasses import dataclass
from xml.etree import ElementTree

from signer import Signer

ACCESS_KEY, SECRET_KEY = "operator", "clumsy-operator"
BUCKET = "data"
TIMEOUT_SECONDS = 30


@dataclass(frozen=True)
class Response:
    """Result of one request. The status is 0 if no complete response arrived."""

    status: int
    content: bytes = b""
    reason: str = ""
    version: str = ""

    @property
    def is_success(self) -> bool:
        return 200 <= self.status < 300

    @property
    def is_unavailable(self) -> bool:
        return self.status == 0 or self.status >= 500

    def __str__(self) -> str:
        return f"{self.status} {self.reason}".strip()

    def keys(self) -> list[str]:
        """Returns the keys of a listing."""
        return [key.text or "" for key in ElementTree.fromstring(self.content).iterfind("{*}Contents/{*}Key")]


@dataclass(frozen=True)
class Client:
    """Client of one bucket."""

    address: str
    clock_offset_seconds: int = 0
    access_key: str = ACCESS_KEY
    secret_key: str = SECRET_KEY
    bucket: str = BUCKET

    def request(
        self, method: str, key: str = "", content: bytes = b"", subresource: str = "", headers: dict | None = None
    ) -> Response:
        """`subresource` is one parameter of the query, with or without a value."""
        query = f"{subresource}=" if subresource and "=" not in subresource else subresource
        target = f"/{self.bucket}/{key}?{query}".rstrip("?")
        headers = {"content-md5": base64.b64encode(hashlib.md5(content).digest()).decode(), **(headers or {})}
        signer = Signer(self.access_key, self.secret_key, clock=lambda: time.time() + self.clock_offset_seconds)
        connection = http.client.HTTPConnection(self.address, timeout=TIMEOUT_SECONDS)
        try:
            connection.request(method, target, content, signer.headers(method, self.address, target, headers))
            response = connection.getresponse()
            reason = response.getheader("x-cairn-reason", "")
            return Response(response.status, response.read(), reason, response.getheader("x-amz-version-id", ""))
        except (OSError, http.client.HTTPException) as error:
            return Response(0, reason=type(error).__name__)
        finally:
            connection.close()
