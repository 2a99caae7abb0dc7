"""S3 client without retries, which signs with the time of the server's clock."""

import base64
import hashlib
import hmac
import http.client
import time
from dataclasses import dataclass
from xml.etree import ElementTree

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
        path = f"/{self.bucket}/{key}"
        query = f"{subresource}=" if subresource and "=" not in subresource else subresource
        headers = {"content-md5": base64.b64encode(hashlib.md5(content).digest()).decode(), **(headers or {})}
        connection = http.client.HTTPConnection(self.address, timeout=TIMEOUT_SECONDS)
        try:
            connection.request(method, f"{path}?{query}".rstrip("?"), content, self.sign(method, path, query, headers))
            response = connection.getresponse()
            reason = response.getheader("x-cairn-reason", "")
            return Response(response.status, response.read(), reason, response.getheader("x-amz-version-id", ""))
        except (OSError, http.client.HTTPException) as error:
            return Response(0, reason=type(error).__name__)
        finally:
            connection.close()

    def sign(self, method: str, path: str, query: str, headers: dict[str, str]) -> dict[str, str]:
        """Returns `headers` with those of Signature Version 4."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() + self.clock_offset_seconds))
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        headers = {**headers, "host": self.address, "x-amz-date": now, "x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
        names = ";".join(sorted(headers))
        lines = "".join(f"{name}:{value}\n" for name, value in sorted(headers.items()))
        digest = hashlib.sha256(f"{method}\n{path}\n{query}\n{lines}\n{names}\nUNSIGNED-PAYLOAD".encode()).hexdigest()
        signature = f"AWS4{self.secret_key}".encode()
        for text in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{digest}"):
            signature = hmac.digest(signature, text.encode(), "sha256")
        fields = f"Credential={self.access_key}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
        return {**headers, "authorization": f"AWS4-HMAC-SHA256 {fields}"}
