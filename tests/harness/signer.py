"""Signs requests with AWS Signature Version 4. Needs no SDK, which would take more CPU time than the store.

Source: "Authenticating Requests (AWS Signature Version 4)" in the API reference of Amazon S3.
"""

import base64
import hashlib
import hmac
import json
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from urllib.parse import quote, urlencode

ALGORITHM = "AWS4-HMAC-SHA256"
UNSIGNED_PAYLOAD = "UNSIGNED-PAYLOAD"


@dataclass(frozen=True)
class Signer:
    """Keys for one service in one region.

    A `target` is the path and the query of a request as they are sent, with percent-encoding. The parameters of the
    query may have any order.
    """

    access_key: str
    secret_key: str
    session_token: str = ""
    region: str = "us-east-1"
    service: str = "s3"
    # Source of the time of a signature, in seconds since 1970.
    clock: Callable[[], float] = time.time

    def headers(
        self, method: str, host: str, target: str, headers: Mapping[str, str] | None = None, body: bytes | None = None
    ) -> dict[str, str]:
        """Returns `headers` and those of the signature, with names in lower case. Signs the body only if given."""
        now = self._timestamp()
        payload_hash = UNSIGNED_PAYLOAD if body is None else hashlib.sha256(body).hexdigest()
        signed = {name.lower(): value for name, value in (headers or {}).items()}
        signed |= {"host": host, "x-amz-date": now, "x-amz-content-sha256": payload_hash}
        signed |= self._token("x-amz-security-token")
        signature = self._sign_request(now, canonical_request(method, target, signed, payload_hash))
        fields = f"Credential={self._credential(now)}, SignedHeaders={';'.join(sorted(signed))}, Signature={signature}"
        return signed | {"authorization": f"{ALGORITHM} {fields}"}

    def presigned_target(self, method: str, host: str, path: str, lifetime_seconds: int) -> str:
        """Returns the target of a presigned URL. `path` has percent-encoding."""
        now = self._timestamp()
        query = {
            "X-Amz-Algorithm": ALGORITHM,
            "X-Amz-Credential": self._credential(now),
            "X-Amz-Date": now,
            "X-Amz-Expires": lifetime_seconds,
            "X-Amz-SignedHeaders": "host",
            **self._token("X-Amz-Security-Token"),
        }
        target = f"{path}?{urlencode(query, quote_via=quote)}"
        signature = self._sign_request(now, canonical_request(method, target, {"host": host}, UNSIGNED_PAYLOAD))
        return f"{target}&X-Amz-Signature={signature}"

    def form_fields(self, bucket: str, key: str, lifetime_seconds: int) -> dict[str, str]:
        """Returns the fields of a form that uploads one object with POST, except the file."""
        now = self._timestamp()
        fields = {
            "key": key,
            "x-amz-algorithm": ALGORITHM,
            "x-amz-date": now,
            "x-amz-credential": self._credential(now),
            **self._token("x-amz-security-token"),
        }
        conditions = [{"bucket": bucket}, *({name: value} for name, value in fields.items())]
        expiration = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self.clock() + lifetime_seconds))
        policy = base64.b64encode(json.dumps({"expiration": expiration, "conditions": conditions}).encode()).decode()
        return fields | {"policy": policy, "x-amz-signature": self._sign(now, policy)}

    def _timestamp(self) -> str:
        return time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(self.clock()))

    def _token(self, name: str) -> dict[str, str]:
        return {name: self.session_token} if self.session_token else {}

    def _scope(self, now: str) -> str:
        return f"{now[:8]}/{self.region}/{self.service}/aws4_request"

    def _credential(self, now: str) -> str:
        return f"{self.access_key}/{self._scope(now)}"

    def _sign_request(self, now: str, request: str) -> str:
        request_hash = hashlib.sha256(request.encode()).hexdigest()
        return self._sign(now, f"{ALGORITHM}\n{now}\n{self._scope(now)}\n{request_hash}")

    def _sign(self, now: str, text: str) -> str:
        key = f"AWS4{self.secret_key}".encode()
        for part in self._scope(now).split("/"):
            key = hmac.digest(key, part.encode(), "sha256")
        return hmac.digest(key, text.encode(), "sha256").hex()


def canonical_request(method: str, target: str, headers: Mapping[str, str], payload_hash: str) -> str:
    """Returns the text whose hash is signed. The names of `headers` are in lower case."""
    path, _, query = target.partition("?")
    parameters = sorted(parameter.partition("=") for parameter in query.split("&") if parameter)
    sorted_query = "&".join(f"{name}={value}" for name, _, value in parameters)
    names = sorted(headers)
    lines = [f"{name}:{with_single_spaces(headers[name])}" for name in names]
    return "\n".join([method, path, sorted_query, *lines, "", ";".join(names), payload_hash])


def with_single_spaces(value: str) -> str:
    return " ".join(word for word in value.split(" ") if word)
