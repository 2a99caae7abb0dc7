"""A cluster with two gateways, a load balancer and clients, each at an address of its own."""

import atexit
import functools
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import urllib.request
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import boto3
import waiting
from botocore.config import Config
from network import Host, Network, ip
from paths import BINARY, REPOSITORY

DOMAIN = "s3.example.com"
SITES_DOMAIN, OWN_HOST = "sites.example.com", "www.example.org"
# The only bucket whose virtual host has an address.
HOSTED_BUCKET = "hosted"
ACCESS_KEY, SECRET_KEY = "BALANCERTESTACCESSKEY", "only-for-tests-7c1e5a90b3d2"
TIMEOUT_SECONDS = 120
GATEWAYS = ("gateway-1", "gateway-2")

# A connection error counts as false.
wait_until = functools.partial(waiting.wait_until, timeout_seconds=TIMEOUT_SECONDS, ignored=(OSError,))


@dataclass(frozen=True)
class Transfer:
    """Result of a call of curl."""

    status: int
    version: str
    uploaded_bytes: int
    body: bytes


class Deployment:
    """Hosts, certificate and cluster. The gateways and the load balancer are started separately."""

    def __init__(self) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="cairn-load-balancers-"))
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.network = Network()
        names = ("cluster", "balancer", "office", "stranger")
        self.cluster, self.balancer, self.office, self.stranger = map(self.network.add_host, names)
        # The gateways share a host with the other roles, but each has an address of its own.
        self.addresses = {name: next(self.network.free_addresses) for name in GATEWAYS}
        for address in self.addresses.values():
            ip("-netns", self.cluster.name, "address", "add", f"{address}/{self.network.prefix_len}", "dev", "eth0")
        # The mount is visible only in the mount namespace of this program.
        hosts = self.directory / "hosts"
        hosts.write_text(f"127.0.0.1 localhost\n{self.balancer.address} {DOMAIN} {HOSTED_BUCKET}.{DOMAIN}\n")
        subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
        self.certificate, self.key = self.directory / "s3.crt", self.directory / "s3.key"
        self.create_certificate("s3", DOMAIN, f"*.{DOMAIN}")
        self.create_certificate("sites", OWN_HOST, f"*.{SITES_DOMAIN}")
        folder = self.directory / "websites/all"
        folder.mkdir(parents=True)
        for kind in ("crt", "key"):
            (folder / f"tls.{kind}").symlink_to(self.directory / f"sites.{kind}")
        self.gateway_settings: Mapping[str, object] = {}
        self.start_cluster()

    def create_certificate(self, stem: str, *hosts: str) -> None:
        certificate, key, both = (self.directory / f"{stem}.{kind}" for kind in ("crt", "key", "pem"))
        request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test"]
        names = "subjectAltName=" + ",".join(f"DNS:{host}" for host in hosts)
        files = ["-keyout", key, "-out", certificate]
        subprocess.run([*request, "-addext", names, *files], check=True, capture_output=True)
        both.write_bytes(certificate.read_bytes() + key.read_bytes())

    def start_cluster(self) -> None:
        for name in ("meta", "disk"):
            (self.directory / name).mkdir()
        meta = {"meta.directory": str(self.directory / "meta"), "pool.profile": "1+0"}
        self.start_role("meta", "meta", meta | {"node.address": "127.0.0.1:9101", "console.address": "127.0.0.1:9102"})
        storage = {"storage.directories": [str(self.directory / "disk")], "node.address": "127.0.0.1:9201"}
        self.start_role("storage", "storage", storage | {"console.address": "127.0.0.1:9202"})

    def start_role(self, role: str, name: str, settings: Mapping[str, object]) -> None:
        settings = {"node.name": name, "cluster.members": ["meta=127.0.0.1:9101"], **settings}
        config = self.directory / f"{name}.toml"
        config.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items()))
        self.start(name, self.cluster.command(BINARY, role, "--config", config))

    def start(self, name: str, command: list[str]) -> None:
        keys = {"CAIRN_ROOT_ACCESS_KEY": ACCESS_KEY, "CAIRN_ROOT_SECRET_KEY": SECRET_KEY}
        keys["CAIRN_MASTER_KEY"] = "0f" * 32
        with open(self.directory / f"{name}.log", "ab") as log:
            environment = {"PATH": os.environ["PATH"], **keys}
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log, env=environment)

    def start_gateway(self, name: str, settings: Mapping[str, object]) -> None:
        addresses = {"s3.address": f"{self.addresses[name]}:9000", "console.address": f"{self.addresses[name]}:9001"}
        proxies = {"s3.domains": [DOMAIN], "s3.trusted_proxies": [self.balancer.address]}
        websites = {
            "website.address": f"{self.addresses[name]}:9003",
            "website.tls_address": f"{self.addresses[name]}:9004",
            "website.certificate_directory": str(self.directory / "websites"),
            "website.domains": [SITES_DOMAIN],
        }
        self.start_role("gateway", name, {**addresses, **proxies, **websites, **settings})

    def start_gateways(self) -> None:
        """Starts those that do not run, with `gateway_settings`, and waits until both can write."""
        for name in GATEWAYS:
            if name not in self.processes:
                self.start_gateway(name, self.gateway_settings)
        for name in GATEWAYS:
            for path in ("/-/ready", "/-/writable"):
                wait_until(lambda name=name, path=path: self.console(name, path), f"{name} passes {path}")

    def start_balancer(self, file: str, changes: Mapping[str, str]) -> None:
        """Runs a file of deploy/load-balancers with this deployment's addresses and paths, and `changes`."""
        text = (REPOSITORY / "deploy/load-balancers" / file).read_text()
        addresses = dict(zip(("192.0.2.11", "192.0.2.12"), self.addresses.values(), strict=True))
        for old, new in {**addresses, **changes}.items():
            assert old in text, f"{file} does not contain {old}"
            text = text.replace(old, new)
        text = re.sub(r"/etc/haproxy/|/etc/nginx/|/var/log/nginx/|/run/", f"{self.directory}/", text)
        config = self.directory / file
        config.write_text(text)
        if file == "nginx.conf":
            command = ["/usr/sbin/nginx", "-e", "stderr", "-g", "daemon off;", "-c", config]
        else:
            command = ["/usr/sbin/haproxy", "-db", "-f", config]
        self.start("balancer", self.balancer.command(*command))
        wait_until(lambda: socket.create_connection((DOMAIN, 443)).close() is None, "the load balancer listens")

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def stop(self, *names: str) -> None:
        for name in names:
            if process := self.processes.pop(name, None):
                process.terminate()
                process.wait(TIMEOUT_SECONDS)

    def close(self) -> None:
        self.stop("balancer")
        for name in list(self.processes):
            self.kill(name)
        shutil.rmtree(self.directory)

    def log_ends(self) -> str:
        """Returns the last lines of all logs."""
        ends = {log.name: log.read_text(errors="replace").splitlines()[-8:] for log in self.directory.glob("*.log")}
        return "\n".join(f"{name}: {line}" for name, lines in sorted(ends.items()) for line in lines)

    def console(self, gateway: str, path: str) -> str:
        with urllib.request.urlopen(f"http://{self.addresses[gateway]}:9001{path}", timeout=30) as response:
            return response.read().decode()

    def metric(self, gateway: str, prefix: str) -> float:
        """Returns the sum of the gateway's metrics whose lines begin with `prefix`."""
        lines = self.console(gateway, "/metrics").splitlines()
        return sum(float(line.rpartition(" ")[2]) for line in lines if line.startswith(prefix))

    def client(self, scheme: str = "https", addressing: str = "path", signature: str = "s3v4") -> Any:
        """Returns an S3 client that connects to the load balancer and never retries, so that it hides no error."""
        options = {"signature_version": signature, "s3": {"addressing_style": addressing}}
        return boto3.client(
            "s3",
            "us-east-1",
            endpoint_url=f"{scheme}://{DOMAIN}",
            verify=str(self.certificate),
            aws_access_key_id=ACCESS_KEY,
            aws_secret_access_key=SECRET_KEY,
            config=Config(retries={"total_max_attempts": 1}, **options),
        )

    def curl_command(self, host: Host, *arguments: str | Path) -> list[str]:
        return host.command("curl", "--disable", "--silent", "--show-error", "--cacert", self.certificate, *arguments)

    def curl(self, host: Host, *arguments: str | Path) -> Transfer:
        report = ["--write-out", r"\n%{http_code} %{http_version} %{size_upload}", "--max-time", "1800"]
        output = subprocess.run(self.curl_command(host, *report, *arguments), check=True, stdout=subprocess.PIPE)
        body, _, summary = output.stdout.rpartition(b"\n")
        status, version, uploaded = summary.decode().split()
        return Transfer(int(status), version, int(uploaded), body)


@functools.cache
def shared_deployment() -> Deployment:
    """Returns the deployment that all tests use, and creates it at the first call."""
    deployment = Deployment()
    atexit.register(deployment.close)
    return deployment
