"""The pages beside the probes, with HTTPS, behind a proxy, and on several gateways."""

import json
import os
import re
import socket
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import boto3
import pytest
from botocore.config import Config
from browsing import Browsers, sign_in
from loopback import free_port
from paths import REPOSITORY
from playwright.sync_api import Page, expect
from servers import REGION, TIMEOUT_SECONDS, Cluster, DevServer, Server, output
from waiting import wait_until

# Source address of nginx, which differs from the browser's.
PROXY = "127.0.0.2"
NGINX = """
daemon off; master_process off; pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy;
    fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
    ssl_certificate tls.crt; ssl_certificate_key tls.key;
    proxy_bind {proxy};
    upstream consoles {{ {consoles} }}
    server {{ listen {pages} ssl; {location} }}
    server {{
        listen {s3} ssl;
        proxy_set_header Host $http_host;
        proxy_set_header X-Forwarded-For $remote_addr;
        proxy_set_header X-Forwarded-Proto $scheme;
        location / {{ proxy_pass {s3_upstream}; }}
    }}
}}
"""
DIRECT_AND_SECURE = {
    "Effect": "Allow",
    "Action": "s3:*",
    "Resource": "*",
    "Condition": {"Bool": {"aws:SecureTransport": "true"}, "IpAddress": {"aws:SourceIp": "127.0.0.1/32"}},
}


def create_certificate(directory: Path) -> tuple[str, str]:
    certificate, key = str(directory / "tls.crt"), str(directory / "tls.key")
    request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    names = ["-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1"]
    output([*request, *names, "-out", certificate, "-keyout", key], {})
    return certificate, key


class Proxy:
    """nginx with the manual's configuration, which ends TLS for the console and for S3."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.port = free_port()
        self.url, self.s3_url = f"https://127.0.0.1:{self.port}/console/", f"https://127.0.0.1:{free_port()}"
        self.settings = {
            "CAIRN_CONSOLE_PUBLIC_URL": self.url,
            "CAIRN_CONSOLE_S3_URL": self.s3_url,
            "CAIRN_S3_TRUSTED_PROXIES": PROXY,
        }

    @contextmanager
    def running(self, servers: Sequence[Server], *, strips_path: bool = False) -> Iterator[None]:
        manual = (REPOSITORY / "docs/operate/load-balancers.md").read_text()
        [location] = re.findall(r"^location /console/ {.*?^}", manual, re.MULTILINE | re.DOTALL)
        config = NGINX.format(
            location=location.replace("consoles;", "consoles/;") if strips_path else location,
            consoles=" ".join(f"server {urlsplit(server.console_url).netloc};" for server in servers),
            pages=urlsplit(self.url).netloc,
            s3=urlsplit(self.s3_url).netloc,
            s3_upstream=servers[0].s3_url,
            proxy=PROXY,
        )
        (self.directory / "nginx.conf").write_text(config)
        create_certificate(self.directory)
        command = ["nginx", "-e", "stderr", "-p", self.directory, "-c", "nginx.conf"]
        with subprocess.Popen(command, env={"PATH": f"{os.environ['PATH']}:/usr/sbin"}) as process:
            try:
                wait_until(self.is_listening, "nginx listens", timeout_seconds=TIMEOUT_SECONDS, ignored=(OSError,))
                yield
            finally:
                process.kill()

    def is_listening(self) -> bool:
        with socket.create_connection(("127.0.0.1", self.port)):
            return True

    def open(self, browsers: Browsers, server: Server) -> Page:
        page = browsers.open(server, url=self.url, origins=[self.s3_url], ignore_https_errors=True)
        page.goto("./")
        return page


def upload_and_preview(page: Page, server: Server, bucket: str) -> None:
    """Signs in as somebody whose rights depend on the browser's address and on TLS, and uses both ports."""
    server.client("s3").create_bucket(Bucket=bucket)
    sign_in(page, server.iam_user([DIRECT_AND_SECURE]))
    page.get_by_role("link", name=bucket, exact=True).click()
    with page.expect_file_chooser() as chooser:
        page.get_by_role("button", name="Upload files").click()
    chooser.value.set_files({"name": "note.txt", "mimeType": "text/plain", "buffer": b"there and back"})
    page.get_by_role("main").get_by_role("link", name="note.txt", exact=True).click()
    expect(page.get_by_text("there and back")).to_be_visible()
    assert server.client("s3").get_object(Bucket=bucket, Key="note.txt")["Body"].read() == b"there and back"
    assert {cookie["secure"] for cookie in page.context.cookies()} == {True}


def presigned_for(origin: str, server: Server, bucket: str) -> str:
    keys = {"aws_access_key_id": server.root.access_key, "aws_secret_access_key": server.root.secret_key}
    s3 = boto3.client("s3", REGION, endpoint_url=server.s3_url, config=Config(signature_version="s3v4"), **keys)
    s3.meta.events.register("before-sign", lambda request, **_: request.params.update({"x-cairn-origin": origin}))
    return s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "key"})


def test_scripts_and_probes_get_text_where_browsers_get_pages(browsers: Browsers, server: DevServer) -> None:
    client = browsers.open(server).request
    assert client.get("./", headers={"Accept": "text/html"}).url.endswith("/sign-in")
    assert "/-/ready" in client.get("./", max_redirects=0).text()
    for path in ("-/ready", "health", "status"):
        assert client.get(path, headers={"Accept": "text/html"}).text() == "ready\n"
    assert client.get("admin/v1/of-a-later-release").text().startswith("unknown path")


def test_session_does_not_open_the_admin_api(page: Page) -> None:
    assert page.request.get("admin/v1/users").status == 403


def test_only_the_console_reads_its_presigned_urls(browsers: Browsers, server: DevServer, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="key", Body=b"bytes")
    client = browsers.open(server).request
    own, foreign = server.console_url.removesuffix("/"), "https://foreign.test"
    for url, origin, expected in (
        (presigned_for(own, server, bucket), own, (200, own)),
        (presigned_for(own, server, bucket), foreign, (200, None)),
        (presigned_for(foreign, server, bucket), foreign, (200, None)),
        (presigned_for(own, server, bucket).replace("/key?", "/other?"), own, (403, own)),
        (f"{server.s3_url}/{bucket}/key?x-cairn-origin={own}", own, (403, None)),
    ):
        response = client.get(url, headers={"Origin": origin})
        assert (response.status, response.headers.get("access-control-allow-origin")) == expected
        assert "access-control-allow-credentials" not in response.headers


def test_pages_and_their_cors_rule_can_be_off(browsers: Browsers, start_server: Callable[..., DevServer]) -> None:
    server = start_server(env={"CAIRN_CONSOLE_PAGES": "off"})
    client = browsers.open(server).request
    assert "no web pages" in client.get("./", headers={"Accept": "text/html"}).text()
    assert client.get("sign-in").status == 404
    own = server.console_url.removesuffix("/")
    response = client.get(presigned_for(own, server, "bucket"), headers={"Origin": own})
    assert "access-control-allow-origin" not in response.headers


def test_opening_a_page_creates_no_bucket(browsers: Browsers, start_server: Callable[..., DevServer]) -> None:
    server = start_server(env={"CAIRN_DEV_AUTO_CREATE_BUCKETS": "true"})
    client = browsers.open(server, server.root).request
    for route in ("objects", "object", "uploads"):
        assert client.get(f"{route}?bucket=typo&key=key").status == 404
    assert server.client("s3").list_buckets()["Buckets"] == []


def test_certificate_of_s3_moves_browsers_to_https_while_tools_stay_plain(
    browsers: Browsers, start_server: Callable[..., DevServer], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    certificate, key = create_certificate(tmp_path)
    server = start_server(env={"CAIRN_S3_TLS_CERTIFICATE_FILE": certificate, "CAIRN_S3_TLS_KEY_FILE": key})
    server.s3_url = server.s3_url.replace("http:", "https:")
    monkeypatch.setenv("AWS_CA_BUNDLE", certificate)
    page = browsers.open(server, ignore_https_errors=True)
    page.goto("./")
    assert page.url == server.console_url.replace("http:", "https:") + "sign-in"
    upload_and_preview(page, server, "secure")
    assert "secure" in json.dumps(server.admin("bucket", "list"))


def test_forwarding_headers_of_a_browser_grant_nothing(browsers: Browsers, server: DevServer, bucket: str) -> None:
    page = browsers.open(server, server.iam_user([DIRECT_AND_SECURE]))
    assert page.request.get(f"object?bucket={bucket}&key=key", headers={"X-Forwarded-Proto": "https"}).status == 403


@pytest.mark.full
@pytest.mark.parametrize("has_public_url", [True, False])
def test_proxy_may_strip_the_path_and_the_audit_log_names_the_browser(
    browsers: Browsers, start_server: Callable[..., DevServer], tmp_path: Path, has_public_url: bool
) -> None:
    proxy, audit = Proxy(tmp_path), tmp_path / "audit.jsonl"
    settings = {"CAIRN_AUDIT_FILE": str(audit), "CAIRN_CONSOLE_PUBLIC_URL": proxy.url if has_public_url else ""}
    server = start_server(env=proxy.settings | settings)
    with proxy.running([server], strips_path=True):
        upload_and_preview(proxy.open(browsers, server), server, "stripped")
        page = proxy.open(browsers, server)
        sign_in(page, server.root)
        page.goto("nodes")
    assert all(url.startswith((proxy.url, proxy.s3_url)) for url in browsers.urls if url.startswith("http"))

    def has_calls() -> bool:
        records = [json.loads(line) for line in audit.read_text().split("\n")[:-1]]
        calls = {(one["operation"], one["client"], one.get("proxy")) for one in records if "access_key" in one}
        return calls >= {("HeadObject", "127.0.0.1", PROXY), ("status", "127.0.0.1", PROXY)}

    wait_until(has_calls, "the calls of S3 and the admin API are recorded", timeout_seconds=TIMEOUT_SECONDS)


@pytest.mark.full
def test_two_gateways_share_a_session_and_its_end(
    browsers: Browsers, start_cluster: Callable[..., Cluster], tmp_path: Path
) -> None:
    proxy = Proxy(tmp_path)
    cluster = start_cluster("--meta", "1", "--storage", "3", "--gateways", "2", env=proxy.settings)
    first, second = cluster.gateways
    with proxy.running([first, second]):
        page = proxy.open(browsers, first)
        upload_and_preview(page, first, "balanced")
        assert page.request.get("metrics").status == 404
        cookies = {"Cookie": "; ".join(f"{one['name']}={one['value']}" for one in page.context.cookies())}
        client = browsers.open(first).request

        def statuses() -> set[int]:
            urls = (f"{gateway.console_url}console/" for gateway in (first, second))
            return {client.get(url, headers=cookies, max_redirects=0).status for url in urls}

        assert statuses() == {200}
        page.get_by_role("button", name="Sign out").click()
        wait_until(lambda: statuses() == {303}, "both reject the cookie", timeout_seconds=TIMEOUT_SECONDS)
