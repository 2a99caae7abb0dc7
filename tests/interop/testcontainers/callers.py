"""Test suites that start Cairn through a real testcontainers library.

A `prepare` function installs what a test needs, while the registries are still reachable. It returns the test, which
runs later in a network that has only a loopback interface.
"""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import installation
from container import IMAGE_NAME, Image
from docker_api import DockerApi
from installation import HERE, Failure

Test = Callable[[Image], None]

TEST_TIMEOUT_SECONDS = 600
PYTHON_PACKAGES = ["django-testcontainers-plus[s3]", "django-storages", "testcontainers[minio,localstack]", "pytest"]
# The user's own settings must not reach a test.
IGNORED_VARIABLES = ("AWS_", "DJANGO_", "DOCKER_", "PYTEST_", "TESTCONTAINERS_", "XDG_")
# Some libraries fall back to Docker's default socket if DOCKER_HOST fails. An empty /run hides that socket.
HIDE_DOCKER = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs tmpfs /run && exec "$@"', "sh"]


def run_suite(image: Image, work: Path, command: list[str | Path], variables: dict[str, str]) -> None:
    """Runs a command in the directory `work`, with the stand-in for Docker. Raises Failure if the command fails."""
    environment = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(IGNORED_VARIABLES) and not name.lower().endswith("_proxy")
    }
    environment |= {
        "AWS_EC2_METADATA_DISABLED": "true",
        "CAIRN_IMAGE_NAME": IMAGE_NAME,
        "HOME": str(work),
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    socket_path = work / "docker.sock"
    socket_path.unlink(missing_ok=True)
    with DockerApi(socket_path, image) as docker:
        done = subprocess.run(
            ["setpriv", "--pdeathsig", "TERM", *HIDE_DOCKER, "timeout", str(TEST_TIMEOUT_SECONDS), *command],
            cwd=work,
            env=environment | variables | docker.client_environment(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        if done.returncode != 0:
            raise Failure(f"exit code {done.returncode}\n{done.stdout[-6000:]}\n{docker.report()}")
        # Otherwise a suite in which no test ran would pass.
        if not docker.containers and "AWS_ENDPOINT_URL" not in variables:
            raise Failure(f"the suite started no container\n{done.stdout[-6000:]}")


def prepare_django(setting: str) -> Callable[[Path], Test]:
    """Django's test runner with django-testcontainers-plus, in a project that refers to S3 by one setting only."""

    def prepare(work: Path) -> Test:
        # Django 5.1 removed DEFAULT_FILE_STORAGE.
        old_django = ["django<5.1"] if setting == "DEFAULT_FILE_STORAGE" else []
        django_admin = installation.python_packages(PYTHON_PACKAGES + old_django) / "django-admin"
        project = HERE / "django"
        command = [django_admin, "test", "--settings=settings", f"--pythonpath={project}", "storage_tests"]
        return lambda image: run_suite(image, work, command, {"S3_SETTING": setting})

    return prepare


def prepare_pytest(file_name: str) -> Callable[[Path], Test]:
    def prepare(work: Path) -> Test:
        pytest = installation.python_packages(PYTHON_PACKAGES) / "pytest"
        # The plugin of django-testcontainers-plus needs a Django project, which these tests do not have.
        variables = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        command = [pytest, "-p", "no:cacheprovider", HERE / "python" / file_name]
        return lambda image: run_suite(image, work, command, variables)

    return prepare


def prepare_go(work: Path) -> Test:
    program = installation.go_tests(HERE / "go")
    return lambda image: run_suite(image, work, [program], {})


CALLERS = {
    "django-storages": prepare_django("STORAGES"),
    "django-default-file-storage": prepare_django("DEFAULT_FILE_STORAGE"),
    "django-bucket-name": prepare_django("AWS_STORAGE_BUCKET_NAME"),
    "python-minio": prepare_pytest("test_minio.py"),
    "python-localstack": prepare_pytest("test_localstack.py"),
    "go-minio": prepare_go,
}
