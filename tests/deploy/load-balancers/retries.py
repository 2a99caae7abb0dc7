"""Tests which requests a load balancer repeats, with gateways that close each connection without a response."""

import http.server
import threading
import unittest

from deployment import DOMAIN, shared_deployment


class SilentGateway(http.server.BaseHTTPRequestHandler):
    """Passes health checks, and only records other requests."""

    def record(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/-/ready":
            self.send_response_only(200)
            self.end_headers()
        else:
            self.server.methods.append(self.command)

    do_GET = do_PUT = do_POST = do_DELETE = record


class Retries(unittest.TestCase):
    def setUp(self) -> None:
        self.site = shared_deployment()
        self.methods: list[str] = []
        for port in (9000, 9001):
            server = http.server.ThreadingHTTPServer((self.site.network.address, port), SilentGateway)
            server.methods = self.methods
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.addCleanup(server.server_close)
            self.addCleanup(server.shutdown)

    def attempts(self, file: str, method: str, *options: str) -> int:
        """Returns how often a newly started load balancer sends one request."""
        self.methods.clear()
        self.site.start_balancer(file, dict.fromkeys(self.site.addresses.values(), self.site.network.address))
        try:
            # Over HTTP/2, HAProxy reports a refused stream, and curl itself repeats the request.
            request = ["--http1.1", "--request", method, *options, f"https://{DOMAIN}/bucket/key"]
            sent = self.site.curl(self.site.office, *request)
        finally:
            self.site.stop("balancer")
        self.assertEqual(sent.status, 502)
        return len(self.methods)

    def test_only_reads_are_sent_again(self) -> None:
        for file in ("haproxy.cfg", "nginx.conf"):
            with self.subTest(file):
                self.assertGreater(self.attempts(file, "GET"), 1)
                self.assertEqual(self.attempts(file, "DELETE"), 1)
                self.assertEqual(self.attempts(file, "PUT", "--data", "body"), 1)
                self.assertEqual(self.attempts(file, "POST", "--data", "body"), 1)
