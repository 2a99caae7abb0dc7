"""Fixtures of the console's tests."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from browsing import Browsers, chromium, screenshot
from playwright.sync_api import Browser, Page
from servers import Cluster, DevServer, unique


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Prints the counts in the format of `cargo test`, which .ci/test sums up."""
    kinds = ("passed", "failed", "error", "skipped")
    passed, failed, errors, skipped = (len(terminalreporter.stats.get(kind, ())) for kind in kinds)
    terminalreporter.write_line(f"test result: {passed} passed; {failed + errors} failed; {skipped} skipped;")


def starter(kind: type[DevServer | Cluster]) -> Iterator[Callable[..., Any]]:
    """Yields a function that starts servers. Afterwards ends them and removes their data."""
    with ExitStack() as stack:

        def start(*arguments: str, **options: Any) -> DevServer | Cluster:
            directory = Path(stack.enter_context(TemporaryDirectory(prefix="cairn-console-")))
            return stack.enter_context(kind(directory, *arguments, **options))

        yield start


@pytest.fixture
def start_server() -> Iterator[Callable[..., DevServer]]:
    yield from starter(DevServer)


@pytest.fixture
def start_cluster() -> Iterator[Callable[..., Cluster]]:
    yield from starter(Cluster)


@pytest.fixture(scope="session")
def server() -> Iterator[DevServer]:
    """Server that all tests share."""
    with TemporaryDirectory(prefix="cairn-console-") as directory, DevServer(Path(directory)) as server:
        yield server


@pytest.fixture(scope="session")
def s3(server: DevServer) -> Any:
    return server.client("s3")


@pytest.fixture(scope="session")
def iam(server: DevServer) -> Any:
    return server.client("iam")


@pytest.fixture
def bucket(s3: Any) -> str:
    name = unique("bucket")
    s3.create_bucket(Bucket=name)
    return name


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    with chromium() as browser:
        yield browser


@pytest.fixture
def browsers(browser: Browser, request: pytest.FixtureRequest) -> Iterator[Browsers]:
    browsers = Browsers(browser)
    yield browsers
    pages = [page for context in browsers.contexts for page in context.pages]
    if pages and (directory := os.environ.get("CAIRN_TEST_SCREENSHOTS")):
        screenshot(pages[-1], Path(directory, request.node.originalname))
    browsers.close()


@pytest.fixture
def page(browsers: Browsers, server: DevServer) -> Page:
    """List of buckets, signed in as root."""
    return browsers.open(server, server.root)
