"""Installs programs and libraries from their registries, once, into $CAIRN_CACHE/testcontainers."""

import hashlib
import shutil
import subprocess
from pathlib import Path

import paths
import tools

HERE = Path(__file__).resolve().parent
CACHE = paths.CACHE / "testcontainers"
DEBIAN_PACKAGES = {"curl": "curl", "ip": "iproute2"}


class Failure(Exception):
    """Error that is reported to the user without a traceback."""


def run(command: list[str | Path], cwd: Path | None = None, environment: dict[str, str] | None = None) -> None:
    """Runs a command to its end. Raises Failure, with the command's output, if the command fails."""
    done = subprocess.run(
        command, cwd=cwd, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    if done.returncode != 0:
        raise Failure(f"{command[0]}: exit code {done.returncode}\n{done.stdout[-4000:]}{done.stderr[-4000:]}")


def programs(*names: str) -> None:
    """Installs the Debian packages of the programs that are missing."""
    packages = [DEBIAN_PACKAGES[name] for name in names if not shutil.which(name)]
    if packages:
        print(f"installing {' '.join(packages)}", flush=True)
        run(["apt-get", "install", "-y", "-qq", "--no-install-recommends", *packages])


def directory_for(kind: str, packages: list[str]) -> Path:
    digest = hashlib.sha256(" ".join(packages).encode()).hexdigest()[:12]
    return CACHE / f"{kind}-{digest}"


def python_packages(packages: list[str]) -> Path:
    """Returns the `bin` directory of a virtual environment that has only these packages and their dependencies."""
    try:
        return tools.venv(directory_for("python", packages), packages).parent
    except tools.MissingProgram as error:
        raise Failure(str(error)) from None


def node_packages(arguments: list[str]) -> Path:
    """Returns the `node_modules` directory that `npm install` creates for these arguments."""
    directory = directory_for("node", arguments)
    if not (directory / "installed").exists():
        print(f"installing {' '.join(arguments)}", flush=True)
        directory.mkdir(parents=True, exist_ok=True)
        run(["npm", "install", "--prefix", directory, "--no-audit", "--no-fund", *arguments])
        (directory / "installed").touch()
    return directory / "node_modules"


def maven_project(project: Path) -> str:
    """Downloads everything that `mvn test` needs for a project. Returns the option that selects the downloads."""
    repository = f"-Dmaven.repo.local={CACHE / 'maven'}"
    # Maven downloads its JUnit runner only when it is about to run tests. No test has this tag, so none runs yet.
    run(["mvn", "--quiet", "--batch-mode", repository, "-Dgroups=no-such-tag", "test"], cwd=project)
    return repository


def go_tests(module: Path) -> Path:
    """Compiles the tests of a Go module and returns the program that runs them."""
    program = CACHE / "go-tests"
    run(["go", "test", "-c", "-o", program], cwd=module)
    return program
