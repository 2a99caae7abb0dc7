"""Linux namespaces for the test run and its containers."""

import os
from pathlib import Path

from installation import run


def leave_network() -> None:
    """Moves this process into a new network that has only a loopback interface.

    Afterwards, neither this process nor its children can reach, or be reached by, anything else. A user other than
    root also gets a user namespace, which permits the creation of containers. Call this before starting a thread.
    Raises OSError if the machine does not allow namespaces.
    """
    user, group = os.geteuid(), os.getegid()
    if user == 0:
        os.unshare(os.CLONE_NEWNET)
    else:
        os.unshare(os.CLONE_NEWUSER | os.CLONE_NEWNET)
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"0 {user} 1")
        Path("/proc/self/gid_map").write_text(f"0 {group} 1")
    # `ip` is often in a directory that only root has in PATH.
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    run(["ip", "link", "set", "lo", "up"])


def enter_network_of(pid: int) -> None:
    """Moves the calling thread into the network of another process. Sockets that are already open stay as they are."""
    with open(f"/proc/{pid}/ns/net", "rb") as namespace:
        os.setns(namespace, os.CLONE_NEWNET)
