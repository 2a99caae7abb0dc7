"""Descriptors of processes. Builds of Python for old kernels, such as conda-forge's, lack `os.pidfd_open`."""

import ctypes
import os

# The same on x86-64 and arm64.
SYS_PIDFD_OPEN = 434


def pidfd_open(pid: int) -> int:
    """Returns a descriptor that becomes readable when the process has ended. Raises OSError if there is no process."""
    descriptor = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, (SYS_PIDFD_OPEN, pid, 0)))
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor
