"""Podman as a private container engine for Docker Compose. Use it only after `network.isolate()`."""

import os
import subprocess
import threading
from pathlib import Path
from typing import Self

from harness import run
from waiting import wait_until

CONFIGURATION = """
[containers]
default_ulimits = []
log_driver = "k8s-file"

[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"

[network]
network_backend = "netavark"
network_config_dir = "{directory}/networks"
"""
STORAGE = """
[storage]
driver = "overlay"
graphroot = "{directory}/storage"
runroot = "/run/containers/storage"
"""
HEALTH_CHECK_INTERVAL_SECONDS = 2


class Engine:
    """Podman's API service with all its state in `directory`, from `__enter__` until `__exit__`.

    Afterwards, `podman` and `docker compose` in this process and its children use this engine.
    """

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.socket = directory / "socket"
        self.stopping = threading.Event()
        self.checker = threading.Thread(target=self.check_health, daemon=True)

    def __enter__(self) -> Self:
        # Podman keeps locks and caches in fixed places, where they would mix with those of the real machine.
        for path in ("/run", "/dev/shm", "/var/lib/containers"):
            Path(path).mkdir(exist_ok=True)
            run("mount", "-t", "tmpfs", "tmpfs", path)
        for variable, text in (("CONTAINERS_CONF", CONFIGURATION), ("CONTAINERS_STORAGE_CONF", STORAGE)):
            (self.directory / variable).write_text(text.format(directory=self.directory))
            os.environ[variable] = str(self.directory / variable)
        docker = self.directory / "bin/docker"
        docker.parent.mkdir()
        docker.write_text('#!/bin/sh\n[ "$1" = compose ] && shift && exec "$DOCKER_COMPOSE" "$@"\n')
        docker.chmod(0o755)
        os.environ["PATH"] = f"{docker.parent}:{os.environ['PATH']}"
        os.environ["DOCKER_HOST"] = f"unix://{self.socket}"
        os.environ["DOCKER_CONFIG"] = str(self.directory / "docker")
        with open(self.directory / "log", "w") as log:
            command = ["podman", "system", "service", "--time=0", os.environ["DOCKER_HOST"]]
            self.service = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_until(lambda: self.socket.exists() or self.service.poll() is not None, "Podman listens")
        assert self.service.poll() is None, (self.directory / "log").read_text()
        self.checker.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        self.checker.join()
        run("podman", "rm", "--all", "--force", "--time=0")
        self.service.terminate()
        self.service.wait()
        subprocess.run(["umount", "--quiet", "--recursive", self.directory / "storage/overlay"], check=False)

    def check_health(self) -> None:
        """Runs the health checks of containers that are not healthy yet. Podman leaves that to systemd's timers."""
        while not self.stopping.wait(HEALTH_CHECK_INTERVAL_SECONDS):
            command = ["podman", "ps", "--format", "{{.ID}} {{.Status}}"]
            for line in subprocess.run(command, capture_output=True, text=True, check=False).stdout.splitlines():
                if "(healthy)" not in line:
                    subprocess.run(["podman", "healthcheck", "run", line.split()[0]], capture_output=True, check=False)
