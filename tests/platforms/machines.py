"""Machines that qemu-user emulates. Those with pages of 4 KiB have the oldest glibc that a release supports."""

import functools
import os
import platform
import shlex
import subprocess
from dataclasses import dataclass
from pathlib import Path

from paths import REPOSITORY

BINARIES = Path(os.environ.get("CAIRN_BINARIES") or REPOSITORY / "target/binaries").resolve()
# Root directory of the cross-compiler's glibc.
ARM64_ROOT = "/usr/aarch64-linux-gnu"


@functools.cache
def sysroot(architecture: str) -> str:
    return subprocess.check_output([REPOSITORY / "deploy/release/sysroot", architecture], text=True).strip()


@dataclass(frozen=True)
class Machine:
    architecture: str
    # Processor model of QEMU. Without one, the server runs on the real processor and with the system's glibc.
    model: str = ""
    page_len: int = 4096

    def emulator(self) -> list[str]:
        """Returns the words that precede a program in a command."""
        if not self.model:
            return []
        qemu = [f"qemu-{self.architecture}-static", "-cpu", self.model]
        if self.page_len != 4096:
            # With -p in QEMU 7.2, the loader of the old glibc crashes, even for a small C program.
            return [*qemu, "-p", str(self.page_len), "-L", ARM64_ROOT]
        root = sysroot(self.architecture)
        # Without the variable, the loader would find the system's libraries through /etc/ld.so.cache.
        return [*qemu, "-L", root, "-E", f"LD_LIBRARY_PATH={root}/lib64"]

    def server(self, directory: Path) -> Path:
        """Returns a script in `directory` that stands in for the server's binary."""
        binary = BINARIES / self.architecture / "cairn"
        assert binary.exists(), f"{binary} is missing: run `make platform-test`, or set CAIRN_BINARIES"
        script = directory / f"cairn-{self.model or 'host'}"
        script.write_text(f'#!/bin/sh\nexec {shlex.join([*self.emulator(), str(binary)])} "$@"\n')
        script.chmod(0o755)
        return script


HOST = Machine(platform.machine())
# The oldest supported x86 processor: no AVX, and no instructions for AES, SHA or carry-less multiplication.
NEHALEM = Machine("x86_64", "Nehalem")
# The core of Graviton2 and Ampere Altra.
NEOVERSE = Machine("aarch64", "neoverse-n1")
