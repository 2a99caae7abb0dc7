"""Linux namespaces for the test run and its containers.

The calls go through libc, because `os.unshare` and `os.setns` need Python 3.12.
"""

import ctypes
import os
from pathlib import Path

from installation import run

CLONE_NEWUSER = 0x1000_0000
CLONE_NEWNET = 0x4000_0000
LIBC = ctypes.CDLL(None, use_errno=True)


def check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def leave_network() -> None:
    """Moves this process into a new network that has only a loopback interface.

    Afterwards, neither this process nor its children can reach, or be reached by, anything else. A user other than
    root also gets a user namespace, which permits the creation of containers. Call this before starting a thread.
    Raises OSError if the machine does not allow namespaces.
    """
    user, group = os.geteuid(), os.getegid()
    if user == 0:
        check(LIBC.unshare(CLONE_NEWNET))
    else:
        check(LIBC.unshare(CLONE_NEWUSER | CLONE_NEWNET))
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"0 {user} 1")
        Path("/proc/self/gid_map").write_text(f"0 {group} 1")
    # `ip` is often in a directory that only root has in PATH.
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    run(["ip", "link", "set", "lo", "up"])


def enter_network_of(pid: int) -> None:
    """Moves the calling thread into the network of another process. Sockets that are already open stay as they are."""
    with open(f"/proc/{pid}/ns/net", "rb") as namespace:
        check(LIBC.setns(namespace.fileno(), CLONE_NEWNET))
