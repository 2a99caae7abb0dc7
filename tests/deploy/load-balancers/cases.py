"""The tests. Each class at the end runs a set of them with one configuration of a load balancer."""

import functools
import gzip
import hashlib
import http.client
import io
import json
import os
import random
import re
import signal
import ssl
import subprocess
import time
import unittest
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import ClassVar
from unittest import mock

import load
from boto3.s3.transfer import TransferConfig
from botocore.exceptions import ClientError, ResponseStreamingError
from deployment import (
    ACCESS_KEY,
    DOMAIN,
    GATEWAYS,
    HOSTED_BUCKET,
    OWN_HOST,
    SECRET_KEY,
    SITES_DOMAIN,
    TIMEOUT_SECONDS,
    shared_deployment,
    wait_until,
)
from network import Host

MIB = 1024 * 1024
BUCKET = "bucket"
HTTP_VERSIONS = {"1.1": "--http1.1", "2": "--http2"}
REQUESTS = "cairn_http_requests_total"
RECEIVED = "cairn_http_received_bytes_total"
DOWNLOADS = REQUESTS + '{operation="GetObject"'


def at(key: str) -> dict[str, str]:
    return {"Bucket": BUCKET, "Key": key}


class Balanced(unittest.TestCase):
    """Two gateways behind a load balancer, and a bucket whose policy shows how the gateways see a client."""

    file: ClassVar[str]
    changes: ClassVar[Mapping[str, str]] = {}
    uses_proxy_protocol = False
    gateways_end_tls = False

    @classmethod
    def setUpClass(cls) -> None:
        cls.site = site = shared_deployment()
        cls.addClassCleanup(site.stop, "balancer", *GATEWAYS)
        tls = {"s3.tls_certificate_file": str(site.certificate), "s3.tls_key_file": str(site.key)}
        site.gateway_settings = {"s3.proxy_protocol": cls.uses_proxy_protocol, **(tls if cls.gateways_end_tls else {})}
        try:
            site.start_gateways()
            site.start_balancer(cls.file, cls.changes)
            cls.s3 = site.client()
            cls.create_buckets()
        except Exception as error:
            error.add_note(site.log_ends())
            raise

    @classmethod
    def create_buckets(cls) -> None:
        for bucket in (BUCKET, HOSTED_BUCKET):
            cls.s3.create_bucket(Bucket=bucket)
        # Anybody may read each of these keys under its condition.
        cls.conditions = {
            "office": {"IpAddress": {"aws:SourceIp": cls.site.office.address}},
            "balancer": {"IpAddress": {"aws:SourceIp": cls.site.balancer.address}},
            "secure": {"Bool": {"aws:SecureTransport": "true"}},
            "tls-1.2": {"NumericEquals": {"s3:TlsVersion": "1.2"}},
        }
        statements = []
        for key, condition in cls.conditions.items():
            cls.s3.put_object(Bucket=BUCKET, Key=key, Body=key)
            allow = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
            statements.append({**allow, "Resource": f"arn:aws:s3:::{BUCKET}/{key}", "Condition": condition})
        cls.s3.put_bucket_policy(Bucket=BUCKET, Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))

    def readable(self, host: Host, endpoint: str, *options: str) -> set[str]:
        """Returns the keys of `conditions` that an anonymous client on `host` can read."""
        statuses = {key: self.site.curl(host, *options, f"{endpoint}/{BUCKET}/{key}").status for key in self.conditions}
        self.assertLessEqual(set(statuses.values()), {200, 403})
        return {key for key, status in statuses.items() if status == 200}

    def forged_headers(self) -> list[str]:
        office = self.site.office.address
        headers = [f"X-Forwarded-For: {office}"] * 2 + ["X-Forwarded-Proto: https", f"Forwarded: for={office}"]
        return [word for header in headers for word in ("--header", header)]

    def url(self, operation: str, key: str) -> str:
        return self.s3.generate_presigned_url(operation, {"Bucket": BUCKET, "Key": key})

    def read(self, key: str) -> bytes:
        return self.s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()

    def random_file(self, size: int) -> Path:
        file = self.site.directory / "upload"
        file.write_bytes(random.randbytes(size))
        return file

    def counts(self, prefix: str) -> dict[str, float]:
        return {gateway: self.site.metric(gateway, prefix) for gateway in GATEWAYS}

    def restore_gateways(self) -> None:
        """Starts killed gateways, and waits until the load balancer uses both."""
        self.site.start_gateways()
        # With passthrough, an idle connection makes its gateway the busier one, which gets no single requests.
        self.s3.close()
        before = self.counts(REQUESTS)

        def both_serve() -> bool:
            self.site.curl(self.site.office, f"https://{DOMAIN}/{BUCKET}/office")
            return all(count > before[gateway] for gateway, count in self.counts(REQUESTS).items())

        wait_until(both_serve, "both gateways get requests")


class CommonCases(Balanced):
    """Tests for every load balancer."""

    # Time within which the requests of a frozen gateway end, according to the manual.
    frozen_seconds = 15

    def start_curl(self, *arguments: str | Path) -> subprocess.Popen[bytes]:
        """Starts a request, whose process exits with 0 if it has succeeded."""
        command = self.site.curl_command(self.site.office, "--fail", "--http1.1", *arguments)
        curl = self.enterContext(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(curl.kill)
        return curl

    def start_slow_uploads(self, seconds: int) -> list[subprocess.Popen[bytes]]:
        """Starts uploads that take about this long, and returns when each gateway is receiving one."""
        file, before = self.random_file(seconds * 100 * 1024), self.counts(RECEIVED)
        urls = [self.url("put_object", f"slow-{number}") for number in range(4)]
        uploads = [self.start_curl("--limit-rate", "100K", "--upload-file", file, url) for url in urls]
        wait_until(lambda: all(now > before[name] for name, now in self.counts(RECEIVED).items()), "both receive")
        return uploads

    def test_requests_of_a_frozen_gateway_end_in_time(self) -> None:
        self.restore_gateways()
        running = self.start_slow_uploads(5)
        frozen = self.site.processes[GATEWAYS[0]]
        self.addCleanup(self.restore_gateways)
        self.addCleanup(frozen.send_signal, signal.SIGCONT)
        frozen.send_signal(signal.SIGSTOP)
        frozen_at = time.monotonic()
        # The load balancer has noticed nothing yet, so some of these reach the frozen gateway too.
        new = [self.start_curl(self.url("get_object", "office")) for _ in range(4)]
        # A load balancer without health checks counts from the end of an upload.
        deadline = frozen_at + self.frozen_seconds + 5
        codes = [curl.wait(max(deadline - time.monotonic(), 0)) for curl in running + new]
        print(f"ended after {time.monotonic() - frozen_at:.0f} s", end=" ... ", flush=True)
        self.assertEqual({code == 0 for code in codes[: len(running)]}, {True, False})
        for _ in range(4):
            self.assertEqual(self.start_curl(self.url("get_object", "office")).wait(5), 0)

    def test_stopping_gateway_finishes_its_requests(self) -> None:
        self.addCleanup(self.restore_gateways)
        self.restore_gateways()
        # They last longer than the health checks need to find that the gateway is not ready.
        uploads = self.start_slow_uploads(8)
        self.site.stop(GATEWAYS[0])
        self.assertEqual([curl.wait(TIMEOUT_SECONDS) for curl in uploads], [0] * len(uploads))

    def test_slow_clients_and_long_polls_are_not_taken_for_a_frozen_gateway(self) -> None:
        seconds = self.frozen_seconds + 10
        self.restore_gateways()
        signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{ACCESS_KEY}:{SECRET_KEY}"]
        signed += ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        idle = f"https://{DOMAIN}/{HOSTED_BUCKET}"
        self.assertEqual(self.start_curl(*signed, "--request", "PUT", f"{idle}?change-feed=").wait(), 0)
        position = json.loads(self.site.curl(self.site.office, *signed, f"{idle}?after=now&changes=").body)["next"]
        self.s3.put_object(**at("slow"), Body=random.randbytes(seconds * MIB))
        started_at = time.monotonic()
        requests = self.start_slow_uploads(seconds)
        requests.append(self.start_curl("--limit-rate", "1M", self.url("get_object", "slow")))
        self.assertEqual(self.start_curl(*signed, f"{idle}?after={position}&changes=&wait=20").wait(), 0)
        self.assertGreater(time.monotonic() - started_at, 20)
        self.assertEqual([curl.wait(TIMEOUT_SECONDS) for curl in requests], [0] * len(requests))

    def test_client_has_its_own_address_whatever_it_sends(self) -> None:
        for option in HTTP_VERSIONS.values():
            endpoint = f"https://{DOMAIN}"
            self.assertEqual(self.readable(self.site.office, endpoint, option), {"office", "secure"})
            self.assertEqual(self.readable(self.site.stranger, endpoint, option, *self.forged_headers()), {"secure"})

    def test_presigned_urls_work_with_both_versions_of_http(self) -> None:
        file, key = self.random_file(3 * MIB), "presigned/a b+c"
        for signature in ("s3v4", "s3"):
            sign = functools.partial(self.site.client(signature=signature).generate_presigned_url, Params=at(key))
            for version, option in HTTP_VERSIONS.items():
                with self.subTest(signature=signature, version=version):
                    put = self.site.curl(self.site.office, option, "--upload-file", file, sign("put_object"))
                    self.assertEqual((put.status, put.version), (200, version), put.body)
                    got = self.site.curl(self.site.office, option, sign("get_object"))
                    self.assertEqual((got.status, got.version), (200, version))
                    self.assertTrue(got.body == file.read_bytes())
                    self.s3.delete_object(**at(key))

    def test_multipart_upload_has_the_location_that_the_client_used(self) -> None:
        target, parts = at("parts"), [random.randbytes(5 * MIB), b"end"]
        target["UploadId"] = self.s3.create_multipart_upload(**target)["UploadId"]
        listed = [
            {"PartNumber": number, "ETag": self.s3.upload_part(**target, PartNumber=number, Body=part)["ETag"]}
            for number, part in enumerate(parts, 1)
        ]
        completed = self.s3.complete_multipart_upload(**target, MultipartUpload={"Parts": listed})
        self.assertEqual(completed["Location"], f"https://{DOMAIN}/{BUCKET}/parts")
        self.assertTrue(self.read("parts") == b"".join(parts))

    def test_killed_gateway_fails_no_request_after_default_retries(self) -> None:
        self.addCleanup(self.restore_gateways)
        s3 = load.client(f"https://{DOMAIN}", ACCESS_KEY, SECRET_KEY, verify=str(self.site.certificate))
        with load.Load(s3, BUCKET, clients=16, managed_downloads=True) as clients:
            for gateway in GATEWAYS:
                self.restore_gateways()
                goal = self.site.metric(gateway, REQUESTS) + 50
                wait_until(lambda name=gateway, goal=goal: self.site.metric(name, REQUESTS) > goal, "it is busy")
                self.site.kill(gateway)
                clients.wait_for_requests(200)
        print(clients, end=" ... ", flush=True)
        clients.assert_nothing_failed()
        clients.assert_nothing_lost()


class HttpCases(CommonCases):
    """Tests for load balancers that parse HTTP."""

    large_mib: ClassVar[int]
    forwards_expect: ClassVar[bool]

    def test_plain_http_is_not_secure_whatever_the_client_sends(self) -> None:
        self.assertEqual(self.readable(self.site.office, f"http://{DOMAIN}"), {"office"})
        self.assertEqual(self.readable(self.site.stranger, f"http://{DOMAIN}", *self.forged_headers()), set())

    def test_tls_version_of_the_client_is_unknown(self) -> None:
        self.assertEqual(self.readable(self.site.stranger, f"https://{DOMAIN}", "--tls-max", "1.2"), {"secure"})

    def test_headers_of_a_direct_connection_do_not_count(self) -> None:
        gateway = f"http://{self.site.addresses[GATEWAYS[0]]}:9000"
        self.assertEqual(self.readable(self.site.stranger, gateway, *self.forged_headers()), set())
        self.assertEqual(self.readable(self.site.office, gateway, "--http2-prior-knowledge"), {"office"})

    def test_virtual_hosts_address_buckets(self) -> None:
        s3, target = self.site.client(addressing="virtual"), {"Bucket": HOSTED_BUCKET, "Key": "/a//b"}
        s3.put_object(**target, Body=b"hosted")
        self.assertEqual(self.s3.get_object(**target)["Body"].read(), b"hosted")
        url = s3.generate_presigned_url("get_object", target)
        self.assertIn(f"//{HOSTED_BUCKET}.{DOMAIN}/", url)
        for option in HTTP_VERSIONS.values():
            self.assertEqual(self.site.curl(self.site.office, option, url).body, b"hosted")

    def test_odd_keys_arrive_unchanged(self) -> None:
        names = [
            "a//b",
            "a/../b",
            "./a",
            "a/.",
            "a%2Fb",
            "a+b",
            "a b ",
            "a?b#c&d=e;f",
            "a\\b",
            "a\tb",
            "ü€😀",
            "k" * 1020,
        ]
        keys = sorted(f"odd/{name}" for name in names)
        for key in keys:
            with self.subTest(key):
                self.s3.put_object(**at(key), Body=key.encode())
                self.assertEqual(self.read(key), key.encode())
                got = self.site.curl(self.site.office, "--http2", "--path-as-is", self.url("get_object", key))
                self.assertEqual(got.body, key.encode())
        listed = self.s3.list_objects_v2(Bucket=BUCKET, Prefix="odd/")["Contents"]
        self.assertEqual([entry["Key"] for entry in listed], keys)

    def test_odd_and_many_headers_arrive_unchanged(self) -> None:
        metadata = {"under_score": "1", "with.dot": "a  b", "empty": ""} | {f"n{number}": "v" for number in range(150)}
        self.s3.put_object(**at("headers"), Body=b"body", Metadata=metadata)
        self.assertEqual(self.site.curl(self.site.office, self.url("get_object", "headers")).body, b"body")
        # Python accepts at most 100 headers in a response.
        head = self.site.curl(self.site.office, "--head", self.url("head_object", "headers")).body.decode()
        for name, value in metadata.items():
            self.assertRegex(head, f"x-amz-meta-{name}: ?{value}\r\n")

    def test_head_of_almost_64_kib_is_accepted(self) -> None:
        padding = [word for number in range(4) for word in ("--header", f"padding-{number}: {'x' * 15_500}")]
        for option in HTTP_VERSIONS.values():
            got = self.site.curl(self.site.office, option, *padding, self.url("get_object", "office"))
            self.assertEqual((got.status, got.body), (200, b"office"), option)

    def test_compressed_and_ranged_objects_keep_their_headers(self) -> None:
        text = b"compressible " * 10_000
        for body, encoding in ((text, {}), (gzip.compress(text), {"ContentEncoding": "gzip"})):
            etag = self.s3.put_object(**at("text"), Body=body, ContentType="text/html", **encoding)["ETag"]
            head = self.s3.head_object(**at("text"))
            self.assertEqual((head["ContentLength"], head["ETag"]), (len(body), etag))
            self.assertEqual(head.get("ContentEncoding"), encoding.get("ContentEncoding"))
            self.assertEqual(self.s3.head_object(**at("text"), Range="bytes=10-19")["ContentLength"], 10)
            self.assertEqual(self.s3.get_object(**at("text"), Range="bytes=10-19")["Body"].read(), body[10:20])
            got = self.site.curl(self.site.office, "--header", "Accept-Encoding: gzip", self.url("get_object", "text"))
            self.assertTrue(got.body == body)

    def test_upload_that_expects_100_continue_is_accepted_or_refused(self) -> None:
        file = self.random_file(8 * MIB)
        expect = ["--http1.1", "--header", "Expect: 100-continue", "--expect100-timeout", "3600", "--upload-file", file]
        accepted = self.site.curl(self.site.office, *expect, self.url("put_object", "expected"))
        self.assertEqual((accepted.status, accepted.uploaded_bytes), (200, 8 * MIB))
        refused = self.site.curl(self.site.office, *expect, f"https://{DOMAIN}/{BUCKET}/refused")
        self.assertEqual(refused.status, 403)
        self.assertIn(b"AccessDenied", refused.body)
        self.assertEqual(refused.uploaded_bytes == 0, self.forwards_expect)

    def test_upload_may_sign_its_expect_header(self) -> None:
        with mock.patch("botocore.auth.SIGNED_HEADERS_BLACKLIST", ["user-agent"]):
            s3, signatures = self.site.client(), []
            s3.meta.events.register(
                "before-send", lambda request, **_: signatures.append(request.headers["Authorization"])
            )
            s3.put_object(**at("signed"), Body=b"signed")
        self.assertIn(b"expect;", signatures[0])
        self.assertEqual(self.read("signed"), b"signed")

    def test_upload_reaches_the_gateway_while_it_is_sent(self) -> None:
        def received() -> float:
            return sum(self.counts(RECEIVED).values())

        half, before = random.randbytes(MIB), received()
        context = ssl.create_default_context(cafile=self.site.certificate)
        connection = http.client.HTTPSConnection(DOMAIN, context=context, timeout=TIMEOUT_SECONDS)
        self.addCleanup(connection.close)
        target = self.url("put_object", "streamed").removeprefix(f"https://{DOMAIN}")
        connection.request("PUT", target, half, {"Content-Length": str(2 * MIB)})
        wait_until(lambda: received() >= before + MIB, "the first half has arrived")
        connection.send(half)
        self.assertEqual(connection.getresponse().status, 200)

    def test_large_object_passes_in_one_request(self) -> None:
        file = self.site.directory / "large"
        with file.open("wb") as sparse:
            for number in range(1, self.large_mib + 1):
                sparse.seek(number * MIB - 8)
                sparse.write(random.randbytes(8))
        with file.open("rb") as sparse:
            expected = hashlib.file_digest(sparse, "md5").hexdigest()
        put = self.site.curl(self.site.office, "--http1.1", "--upload-file", file, self.url("put_object", "large"))
        self.assertEqual(put.status, 200, put.body)
        download = self.site.curl_command(self.site.office, "--http2", self.url("get_object", "large"))
        with subprocess.Popen(download, stdout=subprocess.PIPE) as curl:
            self.assertEqual(hashlib.file_digest(curl.stdout, "md5").hexdigest(), expected)
        self.s3.delete_object(**at("large"))

    def test_download_that_breaks_off_is_repeated_only_by_transfer_managers(self) -> None:
        # The object is too large for the buffers between gateway and client.
        body, target = random.randbytes(48 * MIB), self.site.directory / "download"
        self.s3.put_object(**at("broken"), Body=body)
        with self.subTest("get_object"):
            kill_sender = self.prepare_kill()
            stream = self.s3.get_object(**at("broken"))["Body"]
            kill_sender()
            self.assertRaises(ResponseStreamingError, stream.read)
        with self.subTest("download_fileobj"):
            kill_once, file = functools.cache(self.prepare_kill()), io.BytesIO()
            config = TransferConfig(multipart_threshold=len(body) + 1, use_threads=False)
            s3 = load.client(f"https://{DOMAIN}", ACCESS_KEY, SECRET_KEY, verify=str(self.site.certificate))
            s3.download_fileobj(BUCKET, "broken", file, Callback=lambda _: kill_once(), Config=config)
            self.assertTrue(file.getvalue() == body)
        with self.subTest("aws s3 cp"):
            kill_sender = self.prepare_kill()
            with self.aws("s3", "cp", "--quiet", f"s3://{BUCKET}/broken", str(target)) as aws:
                wait_until(lambda: any(file.stat().st_size for file in target.parent.glob("download.*")), "it began")
                kill_sender()
            self.assertEqual(aws.returncode, 0)
            self.assertTrue(target.read_bytes() == body)

    def prepare_kill(self) -> Callable[[], None]:
        """Returns a function that kills the gateway that has begun a download since this call."""
        self.addCleanup(self.restore_gateways)
        self.restore_gateways()
        before = self.counts(DOWNLOADS)

        def kill_sender() -> None:
            [sender] = [gateway for gateway, count in self.counts(DOWNLOADS).items() if count > before[gateway]]
            self.site.kill(sender)

        return kill_sender

    def aws(self, *arguments: str) -> subprocess.Popen[bytes]:
        """Starts the AWS CLI. It downloads in one request, and slowly enough for the test to interrupt it."""
        config = self.site.directory / "aws-config"
        config.write_text("[default]\nregion = us-east-1\ns3 =\n  multipart_threshold = 1GB\n  max_bandwidth = 8MB/s\n")
        keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        command = ["aws", "--endpoint-url", f"https://{DOMAIN}", "--ca-bundle", self.site.certificate, *arguments]
        return subprocess.Popen(command, env=os.environ | keys | {"AWS_CONFIG_FILE": str(config)})


class Haproxy(HttpCases):
    file = "haproxy.cfg"
    forwards_expect = True

    def test_key_that_climbs_above_the_bucket_reaches_the_gateway(self) -> None:
        with self.assertRaisesRegex(ClientError, "NoSuchKey"):
            self.read("../../above")

    def test_gateway_that_is_not_ready_gets_no_requests(self) -> None:
        self.addCleanup(self.restore_gateways)
        self.addCleanup(self.site.kill, GATEWAYS[0])
        log = self.site.directory / "balancer.log"
        self.site.kill(GATEWAYS[0])
        # It listens, but responds with 503, because it finds no cluster.
        self.site.start_gateway(GATEWAYS[0], {"cluster.members": ["meta=127.0.0.1:9"]})
        wait_until(lambda: self.site.console(GATEWAYS[0], "/-/live"), "the gateway runs")
        changes = re.compile(f"{GATEWAYS[0]} is (UP|DOWN|stopping)")
        wait_until(lambda: changes.findall(log.read_text())[-1:] in (["DOWN"], ["stopping"]), "it is left out")
        for _ in range(6):
            self.assertEqual(self.read("office"), b"office")


class Nginx(HttpCases):
    file = "nginx.conf"
    forwards_expect = False
    frozen_seconds = 65

    def test_key_that_climbs_above_the_bucket_is_refused(self) -> None:
        with self.assertRaisesRegex(ClientError, "400"):
            self.read("../../above")


class HaproxyWithHttp2Backends(CommonCases):
    """The changes are those that docs/operate/load-balancers.md describes."""

    file = "haproxy.cfg"
    changes: ClassVar = {
        ":9000": ":9000 proto h2 check-proto h1",
        "    balance": "    option http-buffer-request\n    balance",
    }


class HaproxyWithProxyProtocol(Balanced):
    """HAProxy ends TLS and reports it in the PROXY header."""

    file = "haproxy.cfg"
    changes: ClassVar = {"default-server check": "default-server send-proxy-v2-ssl check"}
    uses_proxy_protocol = True

    def test_client_has_its_own_address_and_tls_version(self) -> None:
        found = self.readable(self.site.office, f"https://{DOMAIN}", "--tls-max", "1.2")
        self.assertEqual(found, {"office", "secure", "tls-1.2"})
        self.assertEqual(self.readable(self.site.stranger, f"https://{DOMAIN}"), {"secure"})
        self.assertEqual(self.readable(self.site.stranger, f"http://{DOMAIN}", *self.forged_headers()), set())

    def test_other_hosts_connect_without_a_header_and_cannot_send_one(self) -> None:
        gateway = f"http://{self.site.addresses[GATEWAYS[0]]}:9000"
        self.assertEqual(self.readable(self.site.office, gateway), {"office"})
        self.assertEqual(
            self.site.curl(self.site.office, "--haproxy-protocol", f"{gateway}/{BUCKET}/office").status, 400
        )


class HaproxyPassthrough(CommonCases):
    file = "haproxy-passthrough.cfg"
    uses_proxy_protocol = True
    gateways_end_tls = True

    def test_client_has_its_own_tls_version(self) -> None:
        found = self.readable(self.site.stranger, f"https://{DOMAIN}", "--tls-max", "1.2")
        self.assertEqual(found, {"secure", "tls-1.2"})


class HaproxyPassthroughWithVersion1(Balanced):
    file = "haproxy-passthrough.cfg"
    changes: ClassVar = {"send-proxy-v2": "send-proxy"}
    uses_proxy_protocol = True
    gateways_end_tls = True

    def test_client_has_its_own_address(self) -> None:
        self.assertEqual(self.readable(self.site.office, f"https://{DOMAIN}"), {"office", "secure"})


class WebsiteCases(Balanced):
    """Tests with the lines for websites."""

    changes: ClassVar = {"#websites": ""}

    def visiting(self) -> list[str]:
        """Returns the options with which curl reaches the websites."""
        return ["--cacert", str(self.site.directory / "sites.crt"), "--connect-to", f"::{DOMAIN}:"]

    def test_visitor_has_its_own_address_and_protocol_and_s3_still_works(self) -> None:
        # `readable` puts the bucket's name before each key.
        rule = {"Condition": {"KeyPrefixEquals": f"{BUCKET}/"}, "Redirect": {"ReplaceKeyPrefixWith": ""}}
        website = {"IndexDocument": {"Suffix": "index.html"}, "RoutingRules": [rule]}
        self.s3.put_bucket_website(Bucket=BUCKET, WebsiteConfiguration=website)
        for version in HTTP_VERSIONS.values():
            visit = [f"https://{BUCKET}.{SITES_DOMAIN}", *self.visiting(), "--location", version]
            self.assertEqual(self.readable(self.site.office, *visit), {"office", "secure"})
            self.assertEqual(self.readable(self.site.stranger, *visit, *self.forged_headers()), {"secure"})
        self.assertEqual(self.read("office"), b"office")

    def test_whole_host_name_selects_its_bucket(self) -> None:
        self.s3.create_bucket(Bucket=OWN_HOST)
        website = {"RedirectAllRequestsTo": {"HostName": "example.org"}}
        self.s3.put_bucket_website(Bucket=OWN_HOST, WebsiteConfiguration=website)
        for scheme in ("https",) if self.gateways_end_tls else ("http", "https"):
            reply = self.site.curl(self.site.office, *self.visiting(), "--include", f"{scheme}://{OWN_HOST}/a?b")
            self.assertIn(f"location: {scheme}://example.org/a?b", reply.body.decode().lower())


class HaproxyWebsites(WebsiteCases):
    file = "haproxy.cfg"
    changes: ClassVar = WebsiteCases.changes | {"h2,http/1.1": "h2,http/1.1 crt /etc/haproxy/sites.pem"}


class NginxWebsites(WebsiteCases):
    file = "nginx.conf"


class HaproxyPassthroughWebsites(WebsiteCases):
    file = "haproxy-passthrough.cfg"
    uses_proxy_protocol = True
    gateways_end_tls = True


def load_tests(loader: unittest.TestLoader, *_: object) -> unittest.TestSuite:
    """Leaves out the base classes, which name no file."""
    classes = [value for value in globals().values() if isinstance(value, type) and hasattr(value, "file")]
    return unittest.TestSuite(map(loader.loadTestsFromTestCase, classes))
