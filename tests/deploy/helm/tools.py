"""Programs that the tests of the Helm chart need: found on PATH, or else installed from conda-forge."""

import fcntl
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

CACHE = Path(os.environ.get("CAIRN_CACHE", Path.home() / ".cache/cairn"))


class MissingProgram(Exception):
    """A program that is not installed and cannot be installed."""


def find(program: str, package: str) -> Path:
    """Returns the path of a program on PATH, or else that of the copy in a package of conda-forge."""
    found = shutil.which(program)
    return Path(found) if found else install(program, package)


def install(program: str, package: str) -> Path:
    """Returns the path of a program in a package of conda-forge, such as `etcd` or `kubernetes-helm=3`.

    The first call installs the package under $CAIRN_CACHE.
    """
    prefix = CACHE / "conda" / package.replace("=", "-")
    path = prefix / "bin" / program
    prefix.parent.mkdir(parents=True, exist_ok=True)
    with (prefix.parent / f"{prefix.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if path.exists():
            return path
        micromamba = shutil.which("micromamba")
        if not micromamba:
            raise MissingProgram(f"{program} is missing: install it, or install micromamba, which fetches {package}")
        # An interrupted installation leaves a directory that micromamba does not accept.
        shutil.rmtree(prefix, ignore_errors=True)
        command = [micromamba, "create", "--yes", "--quiet", "--prefix", prefix]
        command += ["--override-channels", "--channel", "conda-forge", package]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode != 0 or not path.exists():
            raise MissingProgram(f"cannot install {program} from {package} of conda-forge:\n{result.stderr}")
        return path


def helm() -> Path:
    """Returns the path of Helm: the one on PATH, or else Helm 4."""
    return find("helm", "kubernetes-helm=4")


def promtool() -> Path:
    """Returns the path of promtool, which conda-forge does not have."""
    return unpack("usr/bin/promtool", "prometheus")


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
