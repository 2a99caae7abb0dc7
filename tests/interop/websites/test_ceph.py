"""The website tests of ceph/s3-tests, unchanged."""

import os
from pathlib import Path

import pytest
import tools
from paths import CACHE
from website_server import WebsiteServer

SUITE = os.environ.get("CEPH_WEBSITE_SUITE", "")
# Python 3.12 and later cannot import boto 2, so the suite runs on Debian's Python.
PACKAGES = ["boto==2.49.0", "lxml==6.2.1", "munch==4.0.0", "pytest==9.2.0", "PyYAML==6.0.5", "requests==2.34.2"]


@pytest.mark.skipif(not SUITE, reason="needs a checkout of ceph/s3-tests at d86ac88: make website-test SUITE=PATH")
def test_all_website_tests_of_ceph_pass(tmp_path: Path) -> None:
    tests = Path(SUITE, "s3tests/functional/test_s3_website.py")
    assert tests.exists(), "check out d86ac88: later versions of the suite have no tests of websites"
    python = tools.venv(CACHE / "venv-ceph-websites", PACKAGES, tools.DEBIAN_PYTHON)
    with WebsiteServer(tmp_path, CAIRN_S3_DIALECT="ceph") as server:
        host, port = server.address.split(":")
        settings = {"host": host, "port": port, "is_secure": False, "s3website_domain": "localhost"}
        settings |= {"access_key": server.access_key, "secret_key": server.secret_key}
        config = tmp_path / "s3tests.conf"
        config.write_text("[s3 main]\n" + "".join(f"{key} = {value}\n" for key, value in settings.items()))
        options = ["-q", "--tb=short", "--show-capture=no", "-p", "no:cacheprovider", "-p", "ceph_plugin"]
        variables = {"S3TEST_CONF": str(config), "WEBSITE_ADDRESS": server.website}
        output = server.run(
            python, "-B", "-m", "pytest", *options, tests, PYTHONPATH=str(Path(__file__).parent), **variables
        )
    summary = output.splitlines()[-1]
    print(summary)
    # The suite skips its tests if the server has no websites.
    assert "skipped" not in summary
