"""The real servers. Each has the certificate that `openssl req -x509` makes by default: self-signed, and a CA."""

import contextlib
import socket
from collections.abc import Iterator
from pathlib import Path

import boto3
import tools
from harness import HOST, PASSWORD, USER, Command, Process

# Name of both ::1 and HOST.
DUAL_HOST = "dual.test"
DOMAIN = "DC=corp,DC=test"


@contextlib.contextmanager
def silent_first_address(port: int) -> Iterator[None]:
    """Drops the packets for the first address of DUAL_HOST, by a listener whose queue is full."""
    assert [entry[4][0] for entry in socket.getaddrinfo(DUAL_HOST, port, type=socket.SOCK_STREAM)] == ["::1", HOST]
    with (
        socket.create_server(("::1", port), family=socket.AF_INET6, backlog=0),
        socket.create_connection(("::1", port)),
    ):
        yield


def self_signed(server: Process) -> Path:
    names = ["-subj", "/CN=server", "-addext", f"subjectAltName=IP:{HOST},DNS:{DUAL_HOST}"]
    server.run("openssl", "req", "-x509", "-nodes", "-out", "public.crt", "-keyout", "private.key", *names)
    return server.directory / "public.crt"


class Minio(Process):
    def configure(self) -> Command:
        self.certificate, self.endpoint = self_signed(self), f"https://{HOST}:{self.port}"
        self.environment |= {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_BROWSER": "off"}
        self.environment |= {"MINIO_SITE_REGION": "us-east-1", "MINIO_UPDATE": "off"}
        session = boto3.Session(USER, PASSWORD, region_name="us-east-1")
        options = {"endpoint_url": self.endpoint, "verify": str(self.certificate)}
        self.s3, self.sts = (session.client(name, **options) for name in ("s3", "sts"))
        program = tools.install("minio", "minio-server")
        return [program, "server", f"--address={HOST}:{self.port}", f"--certs-dir={self.directory}", "data"]

    def prepare(self) -> None:
        self.s3.list_buckets()


class Proxy(Process):
    def configure(self) -> Command:
        config = f"Listen {HOST}\nPort {self.port}\nBasicAuth {USER} {PASSWORD}\n"
        return ["tinyproxy", "-d", "-c", self.write("tinyproxy.conf", config)]

    def prepare(self) -> None:
        socket.create_connection((HOST, self.port)).close()


class Samba(Process):
    def configure(self) -> Command:
        self.certificate = self_signed(self)
        options = [f"interfaces={HOST}", "bind interfaces only=yes", f"log file={self.directory}/log"]
        options += ["vfs objects=dfs_samba4 acl_xattr xattr_tdb"]
        domain = ["--realm=corp.test", "--domain=CORP", "--host-name=dc", "--dns-backend=NONE"]
        place = [f"--targetdir={self.directory}", f"--configfile={self.write('empty.conf', '')}"]
        self.run("samba-tool", "domain", "provision", *domain, *place, *(f"--option={one}" for one in options))
        self.tool("domain", "passwordsettings", "set", "--complexity=off")
        options = ["server services=ldap", "ldap server require strong auth=no", "tls cafile="]
        options += [f"tls certfile={self.certificate}", f"tls keyfile={self.directory}/private.key"]
        command = ["/usr/sbin/samba", "--foreground", "--no-process-group", "--debug-stdout", "--model=single"]
        return [*command, "--configfile=etc/smb.conf", *(f"--option={one}" for one in options)]

    def prepare(self) -> None:
        socket.create_connection((HOST, 636)).close()

    def tool(self, *arguments: str) -> None:
        self.run("samba-tool", *arguments, "--configfile=etc/smb.conf")
