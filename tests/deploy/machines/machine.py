"""Machines that boot Debian with systemd, as containers of runc. Their files survive a loss of power."""

import json
import secrets
import subprocess
from pathlib import Path

from harness import run
from network import Host
from waiting import wait_until

# Docker's default set, and the right to mount, with which systemd confines services.
CAPABILITIES = [
    "CAP_AUDIT_WRITE",
    "CAP_CHOWN",
    "CAP_DAC_OVERRIDE",
    "CAP_FOWNER",
    "CAP_FSETID",
    "CAP_KILL",
    "CAP_MKNOD",
    "CAP_NET_BIND_SERVICE",
    "CAP_SETFCAP",
    "CAP_SETGID",
    "CAP_SETPCAP",
    "CAP_SETUID",
    "CAP_SYS_ADMIN",
    "CAP_SYS_CHROOT",
    "CAP_SYS_PTRACE",
]
SCRIPT_TIMEOUT_SECONDS = 1200


def mount(path: str, kind: str, *options: str, source: Path | None = None) -> dict:
    return {"destination": path, "type": kind, "source": str(source or kind), "options": options}


class Machine:
    """Writable copy of the Debian in `image`, on the network of `host`, with `disks` mounts in /mnt/cairn."""

    def __init__(self, host: Host, image: Path, directory: Path, disks: int) -> None:
        self.host = host
        self.name = host.name
        self.directory = directory / host.name
        self.root = self.directory / "root"
        self.disks = [self.directory / f"disk{number + 1}" for number in range(disks)]
        # The id names the control groups, which all programs of the real machine share.
        self.id = f"cairn-test-{secrets.token_hex(4)}-{host.name}"
        self.process: subprocess.Popen | None = None
        changes, work = self.directory / "changes", self.directory / "work"
        for path in (self.root, changes, work, *(disk / "lost+found" for disk in self.disks)):
            path.mkdir(parents=True)
        run("mount", "-t", "overlay", "-o", f"lowerdir={image},upperdir={changes},workdir={work}", "overlay", self.root)
        (self.root / "etc/hostname").write_text(f"{self.name}\n")

    def runc(self, *arguments: str) -> list[str]:
        return ["runc", f"--root={self.directory}/state", *arguments]

    def boot(self) -> None:
        """Starts the machine, and waits until its services have been started."""
        (self.directory / "config.json").write_text(json.dumps(self.specification()))
        self.host.connect()
        with open(self.directory / "console", "a") as console:
            command = self.runc("run", f"--bundle={self.directory}", self.id)
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=console, stderr=console)

        def has_booted() -> bool:
            assert self.process.poll() is None, (self.directory / "console").read_text()
            return self.attempt("systemctl is-system-running --wait").stdout.strip() in ("running", "degraded")

        wait_until(has_booted, f"{self.name} has booted")

    def power_off(self) -> None:
        """Kills all processes, without a last packet to the other machines."""
        if self.process:
            self.host.disconnect()
            subprocess.run(self.runc("delete", "--force", self.id), capture_output=True, check=False)
            self.process.wait()
            self.process = None

    def remove(self) -> None:
        self.power_off()
        run("umount", self.root)

    def attempt(self, script: str) -> subprocess.CompletedProcess[str]:
        """Runs a script as root, until its first failing command."""
        command = self.runc("exec", "--cwd=/root", self.id, "bash", "-e", "-o", "pipefail", "-c", script)
        options = {"capture_output": True, "text": True, "timeout": SCRIPT_TIMEOUT_SECONDS}
        return subprocess.run(command, stdin=subprocess.DEVNULL, check=False, **options)

    def shell(self, script: str) -> str:
        """Runs a script and returns its output. Fails the test if the script fails."""
        done = self.attempt(script)
        assert done.returncode == 0, f"{self.name}: exit code {done.returncode}\n{script}\n{done.stdout}{done.stderr}"
        return done.stdout

    def specification(self) -> dict:
        """Returns the config.json for runc."""
        return {
            "ociVersion": "1.0.2",
            "hostname": self.name,
            "root": {"path": "root"},
            "mounts": [
                mount("/proc", "proc"),
                mount("/dev", "tmpfs", "mode=755"),
                mount("/dev/pts", "devpts", "newinstance", "ptmxmode=0666"),
                mount("/run", "tmpfs", "mode=755"),
                mount("/sys", "sysfs", "ro"),
                mount("/sys/fs/cgroup", "cgroup", "rw"),
                *(mount(f"/mnt/cairn/{disk.name}", "bind", "rbind", source=disk) for disk in self.disks),
            ],
            "process": {
                "args": ["/lib/systemd/systemd"],
                "env": [
                    "PATH=/usr/local/bin:/usr/sbin:/usr/bin",
                    "HOME=/root",
                    "container=runc",
                    "AWS_EC2_METADATA_DISABLED=true",
                ],
                "cwd": "/",
                "user": {"uid": 0, "gid": 0},
                "capabilities": dict.fromkeys(("bounding", "effective", "permitted"), CAPABILITIES),
            },
            "linux": {
                "namespaces": [
                    *({"type": kind} for kind in ("cgroup", "ipc", "mount", "pid", "uts")),
                    {"type": "network", "path": str(self.host.namespace)},
                ],
                "readonlyPaths": ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"],
                "resources": {"devices": [{"allow": False, "access": "rwm"}]},
            },
        }
