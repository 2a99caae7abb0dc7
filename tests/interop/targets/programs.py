"""Programs of the servers, installed under $CAIRN_CACHE at their first use. As a program, this file installs all.

None is installed as a system package, because that would start a service.
"""

import hashlib
import subprocess
import tempfile
from pathlib import Path

import tools
from paths import CACHE

CONDA_PACKAGES = {
    "initdb": "postgresql",
    "postgres": "postgresql",
    "psql": "postgresql",
    "mosquitto_passwd": "mosquitto",
    "mosquitto_sub": "mosquitto",
    "epmd": "rabbitmq-server",
    "ntfy": "ntfy",
    "redis-cli": "redis-server",
    "redis-server": "redis-server",
}


def conda(program: str) -> Path:
    return tools.install(program, CONDA_PACKAGES[program])


def mosquitto() -> Path:
    return conda("mosquitto_sub").parents[1] / "sbin/mosquitto"


def nats_server() -> Path:
    return tools.unpack("usr/sbin/nats-server", "nats-server")


def alertmanager_root() -> Path:
    return tools.debian_root("prometheus-alertmanager")


def exim_root() -> Path:
    return tools.debian_root("exim4-daemon-light", "libnss-wrapper")


def kafka_class_path() -> Path:
    project = Path(__file__).with_name("pom.xml")
    libraries = CACHE / f"kafka-{hashlib.sha256(project.read_bytes()).hexdigest()[:12]}"
    if not libraries.exists():
        with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
            command = ["mvn", "-q", "-B", "-f", project, "dependency:copy-dependencies"]
            subprocess.run([*command, f"-DoutputDirectory={scratch}/jars"], check=True)
            Path(scratch, "jars").replace(libraries)
    return libraries / "*"


if __name__ == "__main__":
    nats_server()
    alertmanager_root()
    exim_root()
    kafka_class_path()
    for name in CONDA_PACKAGES:
        conda(name)
