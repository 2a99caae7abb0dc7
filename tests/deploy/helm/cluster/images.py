"""Prepares the images of the nodes, which cannot reach a registry."""

import io
import json
import os
import platform
import subprocess
import sys
import tarfile
from pathlib import Path

import tools
from paths import REPOSITORY

PAUSE = "localhost/pause:latest"


def aws_cli() -> list[Path]:
    """Installs the AWS CLI, and returns the paths that a pod with Cairn's image mounts in place of Amazon's image.

    The first is a directory with bin/aws. The others are the parts of the C library that Cairn's image lacks.
    """
    system = Path(f"/usr/lib/{platform.machine()}-linux-gnu")
    libraries = ("libdl.so.2", "libpthread.so.0", "librt.so.1", "libutil.so.1")
    return [tools.conda("awscli=2"), *(system / library for library in libraries)]


def previous_release() -> Path:
    """Returns the Docker archive with the image of the previous release, and builds it if necessary."""
    done = subprocess.run([REPOSITORY / "tests/deploy/previous-release", "image"], stdout=subprocess.PIPE, check=False)
    if done.returncode:
        sys.exit("failed to build the image of the previous release")
    return Path(os.fsdecode(done.stdout.strip())) / "cairn.tar.gz"


def write_archive(source: Path, name: str, destination: Path) -> None:
    """Copies the image in the Docker archive `source`, under the name `name`, and derives a pause image from it.

    The pause image holds the namespaces of a pod. Any program that never ends can do that.
    """
    with tarfile.open(source) as original, tarfile.open(destination, "w") as archive:
        [image] = json.load(original.extractfile("manifest.json"))
        for file in (image["Config"], *image["Layers"]):
            archive.addfile(original.getmember(file), original.extractfile(file))
        pause = json.load(original.extractfile(image["Config"]))
        pause["config"] = {"Entrypoint": ["/usr/bin/sleep", "infinity"], "User": "65535:65535"}
        manifest = [image | {"RepoTags": [name]}, image | {"RepoTags": [PAUSE], "Config": "pause.json"}]
        for file, content in (("pause.json", pause), ("manifest.json", manifest)):
            data = json.dumps(content).encode()
            member = tarfile.TarInfo(file)
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
