"""Namespaces in which the scenarios run, and the processes outside them that end a run cleanly."""

import contextlib
import fcntl
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from disks import ISOLATED

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)
# FITHAW of linux/fs.h.
THAW_REQUEST = 0xC0045878
DESCRIPTORS_MAX = 64


def isolate() -> None:
    """Runs this program again in namespaces of its own, if permitted. Its processes and mounts end with it."""
    unshare = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--pid", "--mount-proc", "--kill-child"]
    if ISOLATED in os.environ or subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode:
        return
    guard = start_guard()
    # The shell is process 1 there, and reaps the servers that the cluster script leaves behind.
    command = [*unshare, "sh", "-c", '"$@"; exit $?', "sh", sys.executable, *sys.argv]
    child = subprocess.Popen(command, env=os.environ | {ISOLATED: str(guard)}, pass_fds=[guard])

    def forward(number: int, _frame: object) -> None:
        # Neither `unshare` nor the shell passes a signal on. The shell's oldest child is the program.
        try:
            os.kill(first_child(first_child(child.pid)), number)
        except OSError, IndexError:
            child.kill()

    for number in STOP_SIGNALS:
        signal.signal(number, forward)
    sys.exit(child.wait())


def first_child(pid: int) -> int:
    return int(Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[0])


def interrupt_once() -> None:
    """Makes SIGTERM raise KeyboardInterrupt, like Ctrl-C. Further signals do not interrupt the clean-up."""

    def interrupt(_number: int, _frame: object) -> None:
        for number in STOP_SIGNALS:
            signal.signal(number, lambda _number, _frame: None)
        raise KeyboardInterrupt

    for number in STOP_SIGNALS:
        signal.signal(number, interrupt)


def start_guard() -> int:
    """Starts the process that serves `thawed_at_exit`, and returns the descriptor of its socket.

    A process that waits for a frozen file system cannot be killed, so the namespaces would never end without it.
    """
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    if os.fork():
        theirs.close()
        return ours.detach()
    try:
        ours.close()
        os.setsid()
        os.closerange(0, 3)
        signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        while descriptors := socket.recv_fds(theirs, 1, DESCRIPTORS_MAX)[1]:
            pipe, *directories = descriptors
            if not os.read(pipe, 1):
                for directory in directories:
                    with contextlib.suppress(OSError):
                        fcntl.ioctl(directory, THAW_REQUEST, 0)
            for descriptor in descriptors:
                os.close(descriptor)
    finally:
        os._exit(0)


@contextlib.contextmanager
def thawed_at_exit(paths: Sequence[Path]) -> Iterator[None]:
    """Has the file systems at `paths` thawed if this process is killed within the block."""
    reader, writer = os.pipe()
    descriptors = [reader, *(os.open(path, os.O_RDONLY) for path in paths)]
    with socket.socket(fileno=os.dup(int(os.environ[ISOLATED]))) as guard:
        socket.send_fds(guard, [b"."], descriptors)
    for descriptor in descriptors:
        os.close(descriptor)
    with open(writer, "wb") as pipe:
        yield
        # After an exception, the guard thaws too.
        pipe.write(b".")
