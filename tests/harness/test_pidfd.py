"""Tests of pidfd.py: `python3 -m unittest discover -s tests/harness`."""

import os
import select
import subprocess
import unittest

from pidfd import pidfd_open


class Descriptor(unittest.TestCase):
    def test_descriptor_becomes_readable_when_the_process_ends(self) -> None:
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
            descriptor = pidfd_open(process.pid)
            self.addCleanup(os.close, descriptor)
            self.assertEqual(select.select([descriptor], [], [], 0)[0], [])

        self.assertEqual(select.select([descriptor], [], [], 10)[0], [descriptor])
        self.assertRaises(ProcessLookupError, pidfd_open, process.pid)
