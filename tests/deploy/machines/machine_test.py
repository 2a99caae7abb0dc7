"""Base class of the tests in which an operator's workstation sets up machines."""

import json
import os
import shutil
import tempfile
import unittest
from pathlib import Path
from typing import Any

from harness import run
from machine import Machine
from network import Network
from paths import REPOSITORY

LOGS = REPOSITORY / "target/machines"
PACKAGES = REPOSITORY / "target/package"

# Creates ~/other, the directory of another cluster with the metadata machine cairn1.
OTHER_DIRECTORY = """
cairn admin ca init --directory ~/other >/dev/null
echo other >~/other/id
echo cairn1 >~/other/members
printf '%064d\\n' 1 >~/other/master.key
printf 'CAIRN_ROOT_ACCESS_KEY=other\\nCAIRN_ROOT_SECRET_KEY=another-secret\\n' >~/other/root-keys.env
"""


class MachineTest(unittest.TestCase):
    @classmethod
    def create_machines(cls, total: int, packages: Path = PACKAGES) -> None:
        """Creates the workstation and `total` machines, and boots the first three."""
        directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.network = Network()
        cls.addClassCleanup(cls.network.close)
        disks = {"workstation": 0} | {f"cairn{number}": 2 if number <= 3 else 1 for number in range(1, total + 1)}
        everything = []
        for name, count in disks.items():
            everything.append(Machine(cls.network.add_host(name), Path(os.environ["MACHINE_ROOT"]), directory, count))
            cls.addClassCleanup(everything[-1].remove)
        cls.workstation, *cls.machines = everything
        cls.three = cls.machines[:3]
        cls.introduce(everything)
        cls.copy_packages(packages)
        shutil.copy(REPOSITORY / "README.md", cls.workstation.root / "root/cairn")
        for machine in (cls.workstation, *cls.three):
            machine.boot()
        cls.addClassCleanup(cls.save_logs)

    @classmethod
    def copy_packages(cls, packages: Path = PACKAGES) -> None:
        """Replaces the packages in the workstation's checkout, as `make package` does."""
        directory = cls.workstation.root / "root/cairn/target/package"
        shutil.rmtree(directory, ignore_errors=True)
        shutil.copytree(packages, directory, ignore=lambda *_: ["cairn.debug"])

    @classmethod
    def introduce(cls, machines: list[Machine]) -> None:
        """Gives the machines each other's names, and lets the workstation log in everywhere."""
        ssh = cls.workstation.root / "root/.ssh"
        ssh.mkdir(exist_ok=True)
        run("chroot", cls.workstation.root, "sh", "-c", "mknod /dev/null c 1 3 || test -c /dev/null")
        run("chroot", cls.workstation.root, "ssh-keygen", "-t", "ed25519", "-N", "", "-f", "root/.ssh/id_ed25519")
        host_key = (cls.workstation.root / "etc/ssh/ssh_host_ed25519_key.pub").read_text()
        (ssh / "known_hosts").write_text(f"cairn* {host_key}")
        for machine in machines:
            others = "".join(f"{other.host.address} {other.name}\n" for other in machines if other is not machine)
            # Debian's installer gives the machine's own name a loopback address.
            (machine.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {machine.name}\n{others}")
            (machine.root / "root/.ssh").mkdir(exist_ok=True)
            shutil.copy(ssh / "id_ed25519.pub", machine.root / "root/.ssh/authorized_keys")

    @classmethod
    def save_logs(cls) -> None:
        shutil.rmtree(LOGS, ignore_errors=True)
        LOGS.mkdir(parents=True)
        for machine in cls.machines:
            if machine.process:
                (LOGS / f"{machine.name}.log").write_text(machine.attempt("journalctl --unit 'cairn*'").stdout)

    @classmethod
    def operate(cls, script: str) -> str:
        """Runs commands in the state in which the first section of the guide leaves the operator's shell."""
        return cls.workstation.shell(f"cd cairn; PATH=~/.local/bin:$PATH\n{script}")

    def refusal(self, script: str) -> str:
        """Runs commands of the operator that must fail, and returns their messages."""
        return self.operate(f"if ({script}) 2>&1; then exit 1; fi")

    def status(self) -> dict[str, Any]:
        return json.loads(self.three[0].shell("cairn admin status --json || [ $? -eq 2 ]"))
