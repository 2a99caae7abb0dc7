"""Installs programs that the tests need under $CAIRN_CACHE, from conda-forge, PyPI or Debian packages.

As a program, `tools.py NAME` prints the path of the program NAME in the conda-forge package of the same name.
"""

import fcntl
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from paths import CACHE

# For public test suites whose packages do not run on a current Python.
DEBIAN_PYTHON = "/usr/bin/python3"


class MissingProgram(Exception):
    """A program that is not installed and cannot be installed."""


def find(program: str, package: str) -> Path:
    """Returns the path of a program on PATH, or else that of the copy in a package of conda-forge."""
    found = shutil.which(program)
    return Path(found) if found else install(program, package)


def install(program: str, package: str) -> Path:
    """Returns the path of a program in a package of conda-forge."""
    path = conda(package) / "bin" / program
    if not path.exists():
        raise MissingProgram(f"{package} of conda-forge has no program {program}")
    return path


def conda(*packages: str) -> Path:
    """Returns a directory with packages of conda-forge, such as `etcd` or `kubernetes-helm=3`.

    The first call installs them.
    """
    prefix = CACHE / "conda" / "_".join(packages).replace("=", "-")
    prefix.parent.mkdir(parents=True, exist_ok=True)
    with (prefix.parent / f"{prefix.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (prefix / "installed").exists():
            return prefix
        names = " ".join(packages)
        installer = shutil.which("micromamba") or shutil.which("conda")
        if not installer:
            raise MissingProgram(f"{names} comes from conda-forge: install micromamba or conda")
        print(f"installing {names}", file=sys.stderr, flush=True)
        # An interrupted installation leaves a directory that micromamba does not accept.
        shutil.rmtree(prefix, ignore_errors=True)
        command = [installer, "create", "--yes", "--quiet", "--prefix", prefix]
        command += ["--override-channels", "--channel", "conda-forge", *packages]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise MissingProgram(f"cannot install {names} from conda-forge:\n{result.stderr}")
        (prefix / "installed").touch()
        return prefix


def venv(directory: Path, packages: list[str], python: str = sys.executable, constraints: Path | None = None) -> Path:
    """Returns the Python of a virtual environment with packages of PyPI.

    Creates the environment again if it was made by another Python, or for other packages or constraints.
    """
    program, installed = directory / "bin/python", directory / "installed"
    version = subprocess.check_output([python, "-VV"], text=True)
    wanted = f"{version}{packages}\n{constraints.read_text() if constraints else ''}"
    if installed.exists() and installed.read_text() == wanted:
        return program
    names = " ".join(packages)
    print(f"installing {names}", file=sys.stderr, flush=True)
    options = ["--quiet", "--constraint", constraints] if constraints else ["--quiet"]
    for command in (
        [python, "-m", "venv", "--clear", directory],
        [program, "-m", "pip", "install", *options, *packages],
    ):
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise MissingProgram(f"cannot install {names} from PyPI:\n{result.stdout}{result.stderr}")
    installed.write_text(wanted)
    return program


def helm() -> Path:
    """Returns the path of Helm: the one on PATH, or else Helm 4."""
    return find("helm", "kubernetes-helm=4")


def promtool() -> Path:
    """Returns the path of promtool, which conda-forge does not have."""
    return unpack("usr/bin/promtool", "prometheus")


def prometheus() -> Path:
    """Returns the path of the server of Prometheus."""
    return unpack("usr/bin/prometheus", "prometheus")


def unpack(member: str, package: str) -> Path:
    """Returns the path of a program: the one on PATH, or else the file `member` of a Debian package.

    The package is only unpacked, because its installation would start a server.
    """
    program = Path(member).name
    path = Path(shutil.which(program) or CACHE / program)
    if path.exists():
        return path
    if not shutil.which("apt-get"):
        raise MissingProgram(f"{program} is missing: install {package}")
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
        script = f"apt-get download {package} && dpkg-deb --extract {package}_*.deb ."
        result = subprocess.run(["sh", "-c", script], cwd=scratch, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise MissingProgram(f"cannot download {program}; run `apt-get update` first:\n{result.stderr}")
        Path(scratch, member).replace(path)
    return path


def debian_root(*packages: str) -> Path:
    """Returns a directory with all files of Debian packages, and of those of their libraries that are not installed."""
    root = CACHE / f"{packages[0]}-root"
    if not root.exists():
        with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
            plan = ["apt-get", "install", "--simulate", "--no-install-recommends", *packages]
            lines = subprocess.run(plan, capture_output=True, text=True, check=True).stdout.splitlines()
            libraries = [line.split()[1] for line in lines if line.startswith(("Inst lib", "Inst python3-"))]
            subprocess.run(["apt-get", "-qq", "download", *{*packages, *libraries}], cwd=scratch, check=True)
            for archive in Path(scratch).glob("*.deb"):
                subprocess.run(["dpkg-deb", "--extract", archive, "root"], cwd=scratch, check=True)
            Path(scratch, "root").replace(root)
    return root


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    try:
        print(install(sys.argv[1], sys.argv[1]))
    except MissingProgram as error:
        sys.exit(str(error))
