"""Keycloak as a real OpenID Connect provider on the loopback interface. As a program, this file only downloads it.

Needs Java and Maven. CAIRN_TEST_KEYCLOAK names the URL of a running server to use instead; its administrator must be
`admin` with the password PASSWORD.
"""

import base64
import hashlib
import json
import os
import shutil
import socket
import subprocess
import urllib.parse
import urllib.request
from collections.abc import Sequence
from pathlib import Path

from paths import CACHE
from waiting import wait_until

VERSION = "26.7.3"
PASSWORD = "only-for-tests"
TOKEN_LIFE_SECONDS = 7200


def download() -> Path:
    """Returns the archive of the distribution, which is downloaded once."""
    cache = CACHE / "keycloak"
    archive = cache / f"keycloak-quarkus-dist-{VERSION}.zip"
    if not archive.exists():
        cache.mkdir(parents=True, exist_ok=True)
        artifact = f"-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:zip"
        command = ["mvn", "-q", "-B", "dependency:copy", artifact, f"-DoutputDirectory={cache}"]
        subprocess.run(command, cwd=cache, check=True)
    return archive


def claims(token: str) -> dict:
    return json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))


def fetch(url: str, **request):
    with urllib.request.urlopen(urllib.request.Request(url, **request), timeout=120) as response:
        return json.loads(response.read() or "null")


def request_tokens(issuer: str, **form: str) -> dict:
    return fetch(f"{issuer}/protocol/openid-connect/token", data=urllib.parse.urlencode(form).encode())


def mapper(kind: str, config: dict[str, str]) -> dict:
    config = config | {"access.token.claim": "true", "id.token.claim": "true"}
    return {"name": kind, "protocol": "openid-connect", "protocolMapper": f"oidc-{kind}-mapper", "config": config}


class Keycloak:
    """Context manager that runs a server with its files in `work`. Port 0 selects a free one."""

    def __init__(self, work: Path, port: int = 0):
        self.work, self.port = Path(work).resolve(), port
        self.url = os.environ.get("CAIRN_TEST_KEYCLOAK", "")
        self.process: subprocess.Popen | None = None

    def __enter__(self):
        if not self.url:
            self.start()
        return self

    def __exit__(self, *exception) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def start(self) -> None:
        shutil.unpack_archive(download(), self.work)
        # Fails if another program has the port, which would otherwise receive the requests.
        with socket.create_server(("127.0.0.1", self.port)) as probe:
            port = probe.getsockname()[1]
        self.url = f"http://localhost:{port}/auth"
        script, log = self.work / f"keycloak-{VERSION}" / "bin" / "kc.sh", self.work / "keycloak.log"
        options = ["--http-host=127.0.0.1", f"--http-port={port}", "--http-relative-path=/auth"]
        environment = os.environ | {
            "KC_BOOTSTRAP_ADMIN_USERNAME": "admin",
            "KC_BOOTSTRAP_ADMIN_PASSWORD": PASSWORD,
            "JAVA_OPTS_APPEND": "-Xmx700m -XX:TieredStopAtLevel=1",
        }
        command = ["setpriv", "--pdeathsig", "KILL", "bash", script, "start-dev", *options]
        with open(log, "wb") as output:
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment
            )
        wait_until(
            lambda: self.admin("GET", ""),
            "Keycloak is ready",
            timeout_seconds=480,
            interval_seconds=1,
            ignored=(OSError,),
            process=self.process,
            details=log.read_text,
        )

    def admin(self, method: str, path: str, body: dict | None = None):
        """Calls the admin API. `path` follows /admin/realms."""
        login = {"grant_type": "password", "client_id": "admin-cli", "username": "admin", "password": PASSWORD}
        token = request_tokens(f"{self.url}/realms/master", **login)["access_token"]
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        data = json.dumps(body).encode() if body else None
        return fetch(f"{self.url}/admin/realms{path}", method=method, data=data, headers=headers)

    def create_realm(self, name: str, tags: dict[str, list[str]] | None = None) -> Realm:
        """Creates or replaces a realm. The tokens of its users have their groups, and `tags` as session tags."""
        if any(realm["realm"] == name for realm in self.admin("GET", "")):
            self.admin("DELETE", f"/{name}")
        lifetimes = {"accessTokenLifespan": TOKEN_LIFE_SECONDS, "ssoSessionIdleTimeout": TOKEN_LIFE_SECONDS}
        self.admin("POST", "", {"realm": name, "enabled": True} | lifetimes)
        mappers = [mapper("group-membership", {"claim.name": "groups", "full.path": "false"})]
        if tags:
            claim = {"claim.name": r"https://aws\.amazon\.com/tags", "jsonType.label": "JSON"}
            mappers.append(mapper("hardcoded-claim", claim | {"claim.value": json.dumps({"principal_tags": tags})}))
        scope = {"name": "person", "protocol": "openid-connect", "protocolMappers": mappers}
        self.admin("POST", f"/{name}/client-scopes", scope)
        client = {
            "clientId": Realm.client_id,
            "secret": PASSWORD,
            "serviceAccountsEnabled": True,
            "directAccessGrantsEnabled": True,
            "defaultClientScopes": ["basic", "email", "profile", "roles"],
            "optionalClientScopes": ["person"],
        }
        self.admin("POST", f"/{name}/clients", client)
        return Realm(self, name)


class Realm:
    """Issuer with one client."""

    client_id = "cairn"

    def __init__(self, server: Keycloak, name: str):
        self.server, self.name = server, name
        self.issuer = f"{server.url}/realms/{name}"

    def admin(self, method: str, path: str, body: dict | None = None):
        return self.server.admin(method, f"/{self.name}{path}", body)

    def add_user(self, name: str, groups: Sequence[str] = ()) -> None:
        for group in set(groups) - {group["name"] for group in self.admin("GET", "/groups")}:
            self.admin("POST", "/groups", {"name": group})
        profile = {"firstName": name, "lastName": name, "email": f"{name}@example.org", "emailVerified": True}
        login = {"username": name, "enabled": True, "credentials": [{"type": "password", "value": PASSWORD}]}
        self.admin("POST", "/users", login | profile | {"groups": list(groups)})

    def token(self, user: str | None = None, kind: str = "access_token") -> str:
        """Returns a token of a user, or of the client itself."""
        grant = {"grant_type": "client_credentials"}
        if user:
            grant = {"grant_type": "password", "username": user, "password": PASSWORD, "scope": "openid person"}
        return request_tokens(self.issuer, client_id=self.client_id, client_secret=PASSWORD, **grant)[kind]

    def thumbprint(self) -> str:
        """Returns the SHA-1 of the signing key's certificate."""
        keys = fetch(f"{self.issuer}/protocol/openid-connect/certs")["keys"]
        certificate = next(key["x5c"][0] for key in keys if key["use"] == "sig")
        return hashlib.sha1(base64.b64decode(certificate)).hexdigest().upper()

    def replace_key(self, algorithm: str) -> None:
        """Withdraws the asymmetric signing keys. Keycloak generates one for `algorithm` with the next token."""
        self.admin("PUT", "", {"defaultSignatureAlgorithm": algorithm})
        for key in self.admin("GET", "/keys")["keys"]:
            if key["use"] == "SIG" and key["type"] != "OCT":
                self.admin("DELETE", f"/components/{key['providerId']}")


if __name__ == "__main__":
    download()
