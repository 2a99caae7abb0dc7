"""Interrupts `cairn-cluster recover` after each step, and repeats it at once or much later. Needs no machines."""

import itertools
import subprocess
import tempfile
import unittest
from collections.abc import Iterator
from pathlib import Path

PARTS = Path(__file__).resolve().parents[3] / "deploy/package/cluster/parts"

# Stand-ins for three machines. The file MACHINE.replica has "KIND STAMP", and MACHINE.runs and MACHINE.data are flags.
# The kinds are: intact, empty (of a cluster that emptied nodes have created), unregistered, and restored.
STAND_INS = r"""
shopt -s nullglob
for part in ways machines checks directory recover; do . "$1/$part.sh"; done
leader_wait_seconds=0
fail() { echo "$*"; exit 1; }
survey_store() {
    machines=(m0 m1 m2) metas=(m0 m1 m2) facts=()
    local machine kind stamp
    for machine in "${machines[@]}"; do
        [ ! -e $machine.data ] || facts[$machine has_data]=yes
        if [ -e $machine.runs ]; then facts[$machine runs_meta]=yes; else facts[$machine has_stopped_role]=yes; fi
        read -r kind stamp <$machine.replica || continue
        facts[$machine has_metadata]=yes facts[$machine stamp]=$stamp
        [[ $kind != intact && $kind != empty ]] || facts[$machine members]='m0 m1 m2'
    done
}
cluster_state() {
    local kind other peer peers=0
    read -r kind _ <$1.replica || kind=none
    for peer in *.runs; do
        read -r other _ <${peer%.*}.replica || continue
        [ $other != $kind ] || peers=$((peers + 1))
    done
    [[ -e $1.runs && ! -e wrong-keys ]] || kind=none
    case $kind,$peers in
    restored,* | intact,[23]) echo works ;;
    empty,[23]) echo empty ;;
    *) echo down ;;
    esac
}
on_all() { for each in m0 m1 m2; do on $each "$@"; done; }
on() {
    local kind stamp left
    read -r kind stamp <$1.replica || true
    case ${*:2} in
    replica_stamp) echo "$stamp"; return ;;
    list_backups*) echo '1000  2027-01-01T00:00:00Z  server 7d  3.0 MiB, 2 objects'; return ;;
    end_recovery*) echo '{"is_real": true}'; return ;;
    *--from-disks\ --dry-run*)
        [[ -e m0.data && -e m1.data ]] || { echo '{"lacks_disks": true}'; return; }
        echo '{"until_ms": 1798848000000, "has_disks": true}'; return ;;
    *--from-replica\ --dry-run*)
        [[ $kind != intact && $kind != restored ]] || echo '{"until_ms": 1798934400000, "has_disks": true}'
        return ;;
    stop_enabled_roles) [ ! -e $1.runs ] || rm $1.runs ;;
    start_enabled_roles\ meta*) : >$1.runs; [ -z "$kind" ] || echo "$kind $stamp+" >$1.replica ;;
    restore_metadata*--accept-loss | restore_point*) echo "restored $BASHPID" >$1.replica ;;
    set_aside*) : >$1.replica; [[ $* != *data\ data ]] || rm -f $1.data ;;
    *) return 0 ;;
    esac
    echo "$*" >>steps
    read -r left <steps-left
    echo $((left - 1)) >steps-left
    [ "$left" != 1 ] || { kill -KILL $$; exit 1; }
}
recover . --yes "${@:2}"
"""

# Replicas, machines with data, and options.
LOSSES = (
    ("- - intact", "m0 m1 m2", ""),
    ("intact unregistered unregistered", "m0 m1 m2", ""),
    ("- unregistered -", "m0 m1 m2", ""),
    ("empty empty empty", "m0 m1 m2", ""),
    ("empty empty empty", "m2", "--from /backup"),
    ("intact intact intact", "m0 m1 m2", "--point latest"),
)


class Interruptions(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.stamps = itertools.count()
        (self.home / "id").write_text("7d")
        (self.home / "members").touch()
        for number in range(3):
            (self.home / f"meta/m{number}").mkdir(parents=True)

    def set_machines(self, replicas: str, with_data: str = "m0 m1 m2", running: str = "m0 m1 m2") -> None:
        for number, kind in enumerate(replicas.split()):
            (self.home / f"m{number}.replica").write_text("" if kind == "-" else f"{kind} s{next(self.stamps)}\n")
            for flag, machines in {"data": with_data, "runs": running}.items():
                (self.home / f"m{number}.{flag}").unlink(missing_ok=True)
                if f"m{number}" in machines:
                    (self.home / f"m{number}.{flag}").touch()

    def replicas(self) -> list[str]:
        return [(self.home / f"m{number}.replica").read_text().partition(" ")[0] for number in range(3)]

    def recover(self, options: str = "", steps: int = 0) -> tuple[int, str]:
        """Returns the exit code and the steps that were taken. The command is killed after `steps`, unless that is 0."""
        (self.home / "steps").write_text("")
        (self.home / "steps-left").write_text(f"{steps}\n")
        command = ["bash", "-euo", "pipefail", "-c", STAND_INS, "bash", PARTS, *options.split()]
        result = subprocess.run(command, cwd=self.home, capture_output=True, text=True, check=False)
        self.assertEqual(result.stderr, "")
        return result.returncode, (self.home / "steps").read_text()

    def interruptions(self, replicas: str, with_data: str, options: str) -> Iterator[str]:
        """Leaves the machines as after each step of a recovery in turn, and yields a description."""
        for count in itertools.count(1):
            (self.home / "recovery").unlink(missing_ok=True)
            self.set_machines(replicas, with_data)
            code, steps = self.recover(options, count)
            if code >= 0:
                self.assertEqual(code, 0, steps)
                return
            yield f"{replicas} {options}, interrupted after:\n{steps}"

    def assert_finishes(self, options: str, case: str) -> None:
        self.assertEqual(self.recover(options)[0], 0, case)
        self.assertEqual(sorted(self.replicas()), ["", "", "restored"], case)
        self.assertFalse((self.home / "recovery").exists(), case)
        self.assertEqual(len(list(self.home.glob("*.data"))), 0 if options else 3, case)

    def abandoned_records(self) -> Iterator[str]:
        """Leaves each record that a recovery writes in turn, and yields it."""
        record = self.home / "recovery"
        for replicas, with_data, options in LOSSES:
            record.unlink(missing_ok=True)
            self.set_machines(replicas, with_data)
            count = next(n for n, step in enumerate(self.recover(options)[1].splitlines(), 1) if "restore" in step)
            self.set_machines(replicas, with_data)
            self.recover(options, count)
            begun = record.read_text()
            for text in (begun, begun.replace("begun", "ready")):
                record.write_text(text)
                yield text

    def test_repeated_command_finishes_after_each_step(self) -> None:
        for replicas, with_data, options in LOSSES:
            for case in self.interruptions(replicas, with_data, options):
                self.assert_finishes(options, case)

    def test_restored_node_is_not_left_beside_an_empty_cluster_after_a_reboot(self) -> None:
        self.set_machines("restored empty empty")
        self.assert_finishes("", "after a reboot")

    def test_abandoned_recovery_rebuilds_no_intact_majority(self) -> None:
        for record in self.abandoned_records():
            (self.home / "wrong-keys").touch()
            for running in ("m0 m1 m2", ""):
                self.set_machines("intact intact -", running=running)
                code, steps = self.recover("--from /backup")
                self.assertEqual(code, 2, record)
                self.assertNotRegex(steps, "stop|restore|set_aside", record)
            (self.home / "wrong-keys").unlink()

    def test_interrupted_restore_of_a_point_leaves_an_intact_majority_to_a_command_without_one(self) -> None:
        self.set_machines("intact intact intact")
        self.recover("--point latest", steps=3)
        self.assertNotRegex(self.recover()[1], "restore|set_aside")

    def test_abandoned_recovery_sets_no_last_copy_aside(self) -> None:
        for record in self.abandoned_records():
            self.set_machines("- - intact", running="m2")
            self.assertIn("m2 restore_metadata --from-replica", self.recover()[1], record)
            self.assertEqual(self.replicas(), ["", "", "restored"], record)
            self.assertEqual(len(list(self.home.glob("*.data"))), 3, record)

    def test_stamp_changes_with_the_node_its_log_and_its_members(self) -> None:
        (self.home / "meta.toml").write_text('directory = "meta"\n')
        (self.home / "meta/db").mkdir()
        script = f". {PARTS}/remote.sh :; settings=.; replica_stamp"
        for name in ("NODE", "WATERMARK", "db/members"):
            script += f"; echo {name} >meta/{name}; replica_stamp; replica_stamp"
        stamps = subprocess.run(["bash", "-c", script], cwd=self.home, capture_output=True, text=True, check=True)
        self.assertEqual(len(set(stamps.stdout.split())), 4)
