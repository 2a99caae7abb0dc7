"""`cairn admin rotate root-keys` on the chart's workloads, with a stand-in for `kubectl`."""

import base64
import hashlib
import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from paths import BINARY, REPOSITORY
from releases import matrix


class Rotation(unittest.TestCase):
    def test_rotation_stops_at_a_pod_that_cannot_be_spared_and_resumes(self) -> None:
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (home / "kubectl").write_text(
            f'#!/bin/sh\nexec {sys.executable} {Path(__file__).with_name("fake_kubectl.py")} "$@"'
        )
        (home / "kubectl").chmod(0o700)
        status = json.loads((REPOSITORY / "crates/cli/src/operator/status/example.json").read_text())
        state = {
            "workloads": matrix()["defaults"].of_kind("StatefulSet", "Deployment"),
            "secrets": {"cairn-root": {}, "cairn-storage-keys": {}},
            "pods": {},
            "status": status | {"nodes": []},
        }

        def rotate(needed: str) -> int:
            (home / "state").write_text(json.dumps(state | {"needed": needed, "changes": []}))
            variables = os.environ | {"PATH": f"{home}:{os.environ['PATH']}", "FAKE_STATE": str(home / "state")}
            command = [BINARY, "admin", "rotate", "root-keys", "--kubernetes", "cairn", "--timeout", "1m"]
            code = subprocess.run(command, env=variables, capture_output=True, check=False).returncode
            state.update(json.loads((home / "state").read_text()))
            return code

        metas = [f"delete cairn-meta-{number}" for number in range(3)]
        first, *others = (f"delete cairn-storage-main-{number}" for number in range(4))
        self.assertEqual(rotate(needed="cairn-storage-main-1"), 1)
        self.assertEqual(state["changes"], [*metas, first, "cancel cairn-storage-main-1"])
        self.assertEqual(rotate(needed=""), 0)
        self.assertEqual(state["changes"], [*others, "patch cairn-gateway"])

        root = base64.b64decode(state["secrets"]["cairn-root"]["secret-key"])
        self.assertEqual(
            set(state["pods"].values()), {root.decode(), hashlib.sha256(b"cairn-storage:" + root).hexdigest()}
        )
        self.assertNotEqual(state["pods"]["cairn-storage-main-0"], root.decode())
