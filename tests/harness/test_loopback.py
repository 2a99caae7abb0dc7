"""Tests of the choice of ports."""

import subprocess
import sys
import unittest
from pathlib import Path

import loopback


class FreePort(unittest.TestCase):
    def test_another_process_skips_a_port_on_which_nothing_listens_yet(self):
        port = loopback.free_port()
        script = f"import itertools, loopback as l; l.PORTS = itertools.chain([{port}], l.PORTS); print(l.free_port())"
        other = subprocess.check_output([sys.executable, "-B", "-c", script], cwd=Path(__file__).parent)
        self.assertNotEqual(int(other), port)
