"""Checks which keys `cairn-cluster` gives to a machine, and when it stops one. Needs no machines."""

import hashlib
import os
import shlex
import subprocess
import tempfile
import unittest
from pathlib import Path

PARTS = Path(__file__).resolve().parents[3] / "deploy/package/cluster/parts"
ROOT_KEYS = "CAIRN_ROOT_ACCESS_KEY=root\nCAIRN_ROOT_SECRET_KEY=a-long-secret\n"
STORAGE_SECRET = hashlib.sha256(b"cairn-storage:a-long-secret").hexdigest()
STORAGE_KEYS = f"CAIRN_ROOT_ACCESS_KEY=cairn-storage\nCAIRN_ROOT_SECRET_KEY={STORAGE_SECRET}\n"


class Keys(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.machine = self.home / "machine"
        self.machine.mkdir()

    def shell(self, script: str, text: str = "") -> subprocess.CompletedProcess:
        """Runs a script in which `install` leaves out the group, so that it needs no user `cairn`."""
        install = 'install() { local words="$*"; command install ${words/-g cairn/}; }'
        command = ["bash", "-euo", "pipefail", "-c", f"shopt -s nullglob; {install}; {script}"]
        return subprocess.run(command, input=text, cwd=self.home, capture_output=True, text=True, check=False)

    def keys(self) -> tuple[str, bool]:
        return (self.machine / "root-keys.env").read_text(), (self.machine / "master.key").exists()

    def test_machine_gets_the_keys_only_with_a_role_besides_storage(self) -> None:
        directory = self.home / "cluster"
        directory.mkdir()
        for name, content in {"id": "7d", "members": "one", "master.key": "0f", "root-keys.env": ROOT_KEYS}.items():
            (directory / name).write_text(content)
        for role, keys in (("storage", (STORAGE_KEYS, False)), ("gateway", (ROOT_KEYS, True))):
            result = self.shell(f"""
                for part in machines directory join; do . {PARTS}/$part.sh; done
                all_roles=(meta storage gateway) cairn=issue certificate_days=1 settings=$PWD/machine
                issue() {{ mkdir -p "$5/$7/$9"; }}
                check_name() {{ :; }}
                getent() {{ :; }}
                create_scratch() {{ scratch=$(mktemp -d -p .); }}
                pack cluster four {role} >archive
                receive_archive <archive
                install_keys
            """)
            self.assertEqual(result.returncode, 0, result.stderr)
            self.assertEqual(self.keys(), keys)

    def restart(self, keys: str, refusing_role: str = "") -> subprocess.CompletedProcess:
        return self.shell(
            f"""
            . {PARTS}/remote.sh :
            PATH={shlex.quote(os.environ["PATH"])} settings=machine state=state
            cairn() {{ echo "$*" >>calls; [[ $* != */{refusing_role}.toml\\ --timeout* ]] || return 2; }}
            systemctl() {{ echo "$*" >>calls; }}
            restart_roles rotation
            """,
            keys,
        )

    def test_private_ca_of_a_backup_reaches_the_list_and_stays_for_the_restore(self) -> None:
        self.set_up_machine("meta")
        result = self.shell(
            f"""
            . {PARTS}/remote.sh :
            settings=machine state=state
            as_cairn() {{ "$@"; }}
            chgrp() {{ :; }}
            cairn() {{ [[ $* == *--ca-file* ]] && cat "${{@: -1}}"; }}
            (list_backups s3://backups CERTIFICATE endpoint=https://s3 <<<secret)
            (name_bucket CERTIFICATE endpoint=https://s3 <<<secret)
            restore_point s3://backups 1000 private-ca
            """
        )
        self.assertEqual(result.stdout.split(), ["CERTIFICATE"] * 2, result.stderr)
        self.assertIn('ca_file = "machine/backup-ca.crt"', (self.machine / "meta.toml").read_text())

    def set_up_machine(self, *roles: str) -> None:
        (self.machine / "root-keys.env").write_text(ROOT_KEYS)
        (self.machine / "master.key").write_text("0f")
        for role in roles:
            (self.machine / f"{role}.toml").write_text('[cluster]\nmaster_key_file = "master.key"\n')

    def test_machine_that_cannot_be_spared_keeps_running_with_its_keys(self) -> None:
        self.set_up_machine("meta", "storage")
        new_keys = ROOT_KEYS.replace("long", "new")
        self.assertEqual(self.restart(new_keys, refusing_role="meta").returncode, 1)
        calls = (self.home / "calls").read_text()
        self.assertNotRegex(calls, r"(?m)^(stop|restart) ")
        self.assertEqual(calls.count("--cancel"), 2)
        self.assertEqual(self.keys(), (ROOT_KEYS, True))

        self.assertEqual(self.restart(new_keys).returncode, 0)
        self.assertEqual(self.keys(), (new_keys, True))

    def test_storage_keys_replace_all_others_unless_another_role_needs_those(self) -> None:
        self.set_up_machine("gateway", "storage")
        self.assertEqual(self.restart(STORAGE_KEYS).returncode, 1)
        self.assertEqual(self.keys(), (ROOT_KEYS, True))

        (self.machine / "gateway.toml").unlink()
        self.assertEqual(self.restart(STORAGE_KEYS).returncode, 0)
        self.assertEqual(self.keys(), (STORAGE_KEYS, False))
        self.assertEqual((self.machine / "storage.toml").read_text(), "[cluster]\n")
