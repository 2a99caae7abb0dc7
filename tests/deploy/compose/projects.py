"""Runs the projects in deploy/compose with Docker Compose. Start it with `run`.

The tests of the cluster run in the order of their names, and each continues with what the previous one has left.
"""

import gzip
import json
import os
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path

import guide
from botocore.exceptions import ClientError
from engine import Engine
from harness import run
from load import Load, client
from network import isolate
from paths import IMAGE, REPOSITORY
from waiting import wait_until

PROJECTS = REPOSITORY / "deploy/compose"
ENDPOINT = "http://127.0.0.1:9000"
BUCKET = "first"
NODES = [f"{role}-{n + 1}" for role, count in (("meta", 3), ("storage", 4), ("gateway", 2)) for n in range(count)]
TIMEOUT_SECONDS = 900


def compose(*arguments: str, project: str = "cluster") -> str:
    return run("docker", "compose", *arguments, cwd=PROJECTS / project, timeout=TIMEOUT_SECONDS)


def setUpModule() -> None:
    directory = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    unittest.enterModuleContext(Engine(directory))
    # Podman 4.3 fails to load the compressed archive.
    (directory / "cairn.tar").write_bytes(gzip.decompress(IMAGE.read_bytes()))
    run("podman", "load", "--input", directory / "cairn.tar")
    # Debian's HAProxy stands in for the official image, with the same user name and command.
    with tarfile.open(directory / "haproxy.tar", "w") as archive:
        archive.add(os.environ["HAPROXY_ROOT"], ".")
    command = json.dumps(["/usr/sbin/haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"])
    changes = [f"--change={change}" for change in (f"CMD {command}", "USER haproxy", "STOPSIGNAL SIGUSR1")]
    name = json.loads(compose("config", "--format=json"))["services"]["haproxy"]["image"]
    run("podman", "import", *changes, directory / "haproxy.tar", name)


class Cluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.addClassCleanup(compose, "down", "--volumes", "--timeout=0")
        block = "".join(guide.commands("Compose", "../reference/other-setups.md"))
        run("bash", "-ec", guide.after_build(block, "docker build"), cwd=REPOSITORY, timeout=TIMEOUT_SECONDS)
        cls.s3 = client(
            ENDPOINT,
            *compose("exec", "gateway-1", "cat", *(f"/keys/root-{name}-key" for name in ("access", "secret"))).split(),
        )

    def read(self, key: str) -> bytes:
        return self.s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()

    def test_1_serves_objects_and_refuses_well_known_keys(self) -> None:
        self.assertEqual(self.read("compose.yaml"), (PROJECTS / "cluster/compose.yaml").read_bytes())
        status = json.loads(compose("exec", "gateway-2", "cairn", "admin", "status", "--json"))
        self.assertEqual([node["name"] for node in status["nodes"]], NODES[:7])
        self.assertEqual([pool["profile"] for pool in status["pools"]], ["2+2"])
        for name in ("cairnadmin", "minioadmin"):
            with self.assertRaisesRegex(ClientError, "InvalidAccessKeyId"):
                client(ENDPOINT, name, name).list_buckets()

    def test_2_each_service_sees_only_its_own_key(self) -> None:
        script = "id -u; find / -path /proc -prune -o -path /sys -prune -o -name ca.key -print -o -name tls.key -print"
        keys = set()
        for node in NODES:
            self.assertEqual(compose("exec", node, "sh", "-c", f"{script} || :"), "65534\n/data/tls/tls.key\n")
            keys.add(compose("exec", node, "sha256sum", "/data/tls/tls.key"))
        self.assertEqual(len(keys), len(NODES))

    def test_3_gateways_trust_haproxy_for_the_address_of_the_client(self) -> None:
        network = json.loads(compose("config", "--format=json"))["services"]["haproxy"]["networks"]["default"]
        url = f"{ENDPOINT}/{BUCKET}/compose.yaml"
        for operator, expected in (("NotIpAddress", "200"), ("IpAddress", "403")):
            statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
            statement |= {"Resource": f"arn:aws:s3:::{BUCKET}/*"}
            statement |= {"Condition": {operator: {"aws:SourceIp": network["ipv4_address"]}}}
            self.s3.put_bucket_policy(
                Bucket=BUCKET, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]})
            )
            forged = f"X-Forwarded-For: {network['ipv4_address']}"
            self.assertEqual(run("curl", "-s", "-o/dev/null", "-w%{http_code}", "-H", forged, url), expected)

    def test_4_requests_go_on_while_four_services_are_down(self) -> None:
        victims = ("meta-1", "storage-1", "storage-2", "gateway-1")
        with Load(self.s3, BUCKET, clients=6, managed_downloads=True, pause_seconds=0.1) as load:
            load.wait_for_requests(50)
            compose("stop", "--timeout=0", *victims)
            load.wait_for_requests(100)
            # With Podman's API, Compose takes running containers for outdated, and would replace them all.
            compose("up", "--wait", "--no-recreate")
            # HAProxy has to find the other gateway again, at its new address.
            wait_until(lambda: "gateway-1" in compose("logs", "--tail=20", "haproxy"), "gateway-1 gets requests")
            compose("stop", "gateway-2")
            load.wait_for_requests(50)
        print(f"[{load}] ", end="", file=sys.stderr)
        load.assert_nothing_failed()
        load.assert_nothing_lost()

    def test_5_down_and_up_keep_data_and_keys_and_renew_certificates(self) -> None:
        content = os.urandom(3 * 1024 * 1024)
        self.s3.put_object(Bucket=BUCKET, Key="kept", Body=content)
        files = ("exec", "gateway-1", "sha256sum", "/keys/master.key", "/data/tls/ca.crt", "/data/tls/tls.crt")
        before = compose(*files).splitlines()
        compose("down")
        compose("up", "--wait")
        self.assertTrue(self.read("kept") == content, "the object has other content")
        self.assertEqual(
            [old == new for old, new in zip(before, compose(*files).splitlines(), strict=True)], [True, True, False]
        )

    def test_6_lost_keys_are_not_replaced_silently(self) -> None:
        compose("down", "--timeout=0")
        run("podman", "volume", "rm", "cairn_keys")
        with self.assertRaisesRegex(AssertionError, "setup"):
            compose("up", "--wait")
        self.assertIn("restore it from your backup", compose("logs", "setup"))


class Single(unittest.TestCase):
    def test_data_survives_down_and_up_with_own_keys(self) -> None:
        self.addCleanup(compose, "down", "--volumes", project="single")
        content = os.urandom(1024 * 1024)
        compose("up", "--wait", project="single")
        generated = compose("exec", "-T", "cairn", "cat", "/state/root-keys.env", project="single").split()
        default = client(ENDPOINT, *(line.partition("=")[2] for line in generated))
        default.create_bucket(Bucket=BUCKET)
        default.put_object(Bucket=BUCKET, Key="kept", Body=content)
        compose("down", project="single")

        keys = {"CAIRN_ROOT_ACCESS_KEY": "operator", "CAIRN_ROOT_SECRET_KEY": os.urandom(16).hex()}
        run("docker", "compose", "up", "--wait", cwd=PROJECTS / "single", env=os.environ | keys)
        stored = client(ENDPOINT, *keys.values()).get_object(Bucket=BUCKET, Key="kept")["Body"].read()
        self.assertTrue(stored == content, "the object has other content")
        with self.assertRaisesRegex(ClientError, "InvalidAccessKeyId"):
            default.list_buckets()


if __name__ == "__main__":
    isolate()
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    unittest.main(verbosity=2, failfast=True)
