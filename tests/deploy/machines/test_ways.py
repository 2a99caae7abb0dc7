"""Checks the choices of `cairn-cluster recover`, which need no machines."""

import fcntl
import itertools
import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

WAYS = Path(__file__).resolve().parents[3] / "deploy/package/cluster/parts/ways.sh"
DRY_RUN = '{\n  "until_ms": 1798876170123,\n  "has_disks": %s,\n  "is_damaged": %s\n}\n'
FIRST = "1000  2027-01-01T00:00:00Z  server 7d  3.0 MiB, 2 objects"
SECOND = "2000  2027-01-02T00:00:00Z  server 7d  4.0 MiB, 3 objects"


def call(*words: str, text: str = "") -> str:
    command = ["bash", "-euo", "pipefail", "-c", f'. {WAYS}; "$@"', "bash", *words]
    return subprocess.run(command, input=text, capture_output=True, text=True, check=True).stdout.strip()


class Ways(unittest.TestCase):
    def test_way_loses_least(self) -> None:
        for facts, way in {
            "works none none running majority some": "ending",
            "works none from stopped majority some": "ending",
            "works none point running majority some": "backup",
            "unreadable none none running majority some": "ending",
            "unreadable none from running majority some": "ending",
            "down none from stopped majority some": "start",
            "down none none running majority some": "report",
            "down none from running majority none": "report",
            "down none point running majority some": "backup",
            "down none none running minority some": "compare",
            "empty none none running majority some": "compare",
            "empty none none stopped majority some": "compare",
            "empty begun none running majority some": "compare",
            "down none from stopped minority some": "compare",
            "down none none stopped minority none": "backup",
            "down none from stopped majority none": "start",
            "down none point stopped majority none": "backup",
            "unreadable none point running majority some": "backup",
            "down begun point stopped minority none": "backup",
            "down begun none running majority some": "report",
            "down begun none stopped majority some": "start",
            "down begun point stopped majority some": "backup",
            "works begun none running majority some": "ending",
            "down ready point stopped minority none": "start",
            "works ready point running majority some": "ending",
            "down ready none running majority some": "report",
        }.items():
            self.assertEqual(call("choose_way", *facts.split()), way, facts)

    def test_only_a_named_point_replaces_an_intact_majority_whatever_the_other_facts(self) -> None:
        product = list(
            itertools.product(
                ("works", "unreadable", "empty", "down"),
                ("none", "begun", "ready"),
                ("none", "from", "point"),
                ("running", "stopped"),
                ("majority", "minority"),
                ("some", "none"),
            )
        )
        ways = call("eval", "; ".join(f"choose_way {' '.join(facts)}" for facts in product)).split()
        for facts, way in zip(product, ways, strict=True):
            cluster, stage, wish, _, metadata, _ = facts
            is_intact = cluster in {"works", "unreadable"} or (cluster, metadata) == ("down", "majority")
            if is_intact and wish != "point":
                self.assertIn(way, ("ending", "start", "report"), facts)
            elif wish == "point" and stage != "ready":
                self.assertEqual(way, "backup", facts)

    def test_cluster_is_down_only_if_all_nodes_keep_saying_so(self) -> None:
        for works, judgment in {
            "[ $1 = b ]": "works b",
            "((pauses > 30))": "works a",
            "false": "down a",
        }.items():
            script = f"""
                . {WAYS.with_name("recover.sh")}
                metas=(a b) pauses=0
                machines_with() {{ echo a; }}
                sleep() {{ pauses=$((pauses + 1)) SECONDS=$((SECONDS + 1)); }}
                read_status() {{ if {works}; then echo '{{}}'; else return 1; fi; }}
                judge_cluster >/dev/null
                echo "$cluster $contact"
            """
            self.assertEqual(call("eval", script), judgment, works)

    def test_state_of_the_cluster_follows_exit_code_and_json(self) -> None:
        def status(*kinds: str, disks: int = 1) -> str:
            return json.dumps({"disks": [{}] * disks, "findings": [{"kind": kind} for kind in kinds]}, indent=2)

        for output, code, state in (
            (status(), 0, "works"),
            (status("disk-missing"), 2, "works"),
            (status("unreadable-blobs"), 2, "unreadable"),
            (status("no-leader", disks=0), 2, "down"),
            (status(disks=0), 2, "empty"),
            (status("restoring", disks=0), 2, "works"),
            ('{"error": "SignatureDoesNotMatch"}', 1, "down"),
            ("", 2, "down"),
            ("", 255, "down"),
        ):
            script = f"""
                . {WAYS.with_name("recover.sh")}
                data_state() {{ echo some; }}
                on() {{ echo '{output}'; return {code}; }}
                cluster_state a
            """
            self.assertEqual(call("eval", script), state, output)

    def recover(self, *replicas: str, is_locked: bool = False) -> subprocess.CompletedProcess:
        """Runs `recover --yes` for machines that return no status. Each call that may change a machine is printed."""
        descriptions = {
            "intact": "has_metadata yes\nmembers m0 m1 m2",
            "stopped": "has_metadata yes\nmembers m0 m1 m2\nhas_stopped_role yes",
            "damaged": "has_metadata yes\nmembers m0 m1 m2\nis_damaged yes",
            "unregistered": "has_metadata yes",
            "serving": "has_metadata yes\nhas_leader yes",
            "new": "has_metadata yes\nis_new yes",
        }
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "id").write_text("7d")
        (directory / "members").touch()
        if is_locked:
            descriptor = os.open(directory, os.O_RDONLY)
            self.addCleanup(os.close, descriptor)
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        for number, replica in enumerate(replicas):
            if replica != "deleted":
                (directory / f"meta/m{number}").mkdir(parents=True)
            if replica != "unreachable":
                (directory / f"m{number}").write_text(
                    f"has_data yes\nruns_meta yes\n{descriptions.get(replica, 'x')}\n"
                )
        script = f"""
            shopt -s nullglob
            for part in machines checks directory recover; do . {WAYS.parent}/$part.sh; done
            leader_wait_seconds=0
            on() {{
                [ -f {directory}/$1 ] || return 255
                case $2 in
                describe) printf 'id 7d\\nenabled_roles meta storage\\ntime_ms 1\\n' ;;
                describe_store) cat {directory}/$1 ;;
                status) return 1 ;;
                explain_outage) echo the cause ;;
                start_enabled_roles | replica_stamp) ;;
                *) echo "changed by $2" ;;
                esac
            }}
            fail() {{ exit 1; }}
            flock() {{ [ "$1" != 8 ] || exit 75; command flock "$@"; }}
            recover {directory} --yes
        """
        command = ["bash", "-euo", "pipefail", "-c", f". {WAYS}; {script}"]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def test_nothing_is_rebuilt_while_most_replicas_may_be_intact(self) -> None:
        for replicas in (
            "intact intact intact",
            "stopped stopped stopped",
            "intact intact wiped",
            "intact unreachable unreachable",
            "intact unreachable damaged",
            "intact intact deleted",
            "intact serving serving",
            "unregistered unregistered unregistered",
        ):
            result = self.recover(*replicas.split())
            self.assertEqual(result.returncode, 2, (replicas, result.stderr))
            self.assertIn("m0:\n  the cause", result.stdout, replicas)
            self.assertNotIn("changed by", result.stdout, replicas)

    def test_recovery_waits_for_another_command_in_the_directory(self) -> None:
        result = self.recover("intact", "wiped", "wiped", is_locked=True)
        self.assertEqual(result.returncode, 75)
        self.assertNotIn("changed by", result.stdout)

    def test_proven_loss_of_most_replicas_leads_to_their_comparison(self) -> None:
        for lost in ("wiped", "damaged", "unregistered", "deleted"):
            self.assertIn("changed by stop_enabled_roles", self.recover("intact", lost, lost).stdout, lost)

    def test_emptied_nodes_that_wait_for_a_machine_that_is_gone_are_no_majority(self) -> None:
        self.assertIn("changed by stop_enabled_roles", self.recover("new", "new", "deleted").stdout)

    def test_last_question_shows_its_list_once_and_keeps_errors(self) -> None:
        listed = "If this is the real store, it will:\n  send alerts\nAny other copy that uses /backup stops."
        for answer, promotion, end in (
            ("true", "echo 'This is now the real store.' >&2", 'This is now the real store.\n0 {"is_real": true}'),
            ("true", "echo 'no leader' >&2; return 1", "no leader\nfailed"),
            ("true", "return 2", "2"),
            ("false", "", 'repeat this command, or add --real.\n0 {"is_real": false}'),
        ):
            script = f"""
                . {WAYS.with_name("recover.sh")}
                contact=a
                fail() {{ echo failed; exit; }}
                confirm() {{ {answer}; }}
                on() {{
                    echo '{listed}' >&2
                    if [[ $* == *--real ]]; then
                        {promotion}
                        echo '{{"is_real": true}}'
                    else
                        echo 'Until then, it only serves.' >&2
                        echo '{{"is_real": false}}'
                    fi
                }}
                ask_whether_real
                echo "$code $ending"
            """
            output = call("eval", script)
            self.assertTrue(output.startswith(listed) and output.endswith(end), output)
            for line in listed.splitlines():
                self.assertEqual(output.count(line), 1, output)
            self.assertEqual(output.count("Until then"), int(answer == "false"), output)

    def test_source_is_judged_by_its_dry_run(self) -> None:
        for output, judgment in {
            DRY_RUN % ("true", "false"): "whole 2027-01-02T07:49:30Z",
            DRY_RUN % ("true", "true"): "damaged 2027-01-02T07:49:30Z",
            DRY_RUN % ("false", "false"): "",
            '{"lacks_disks": true}': "",
        }.items():
            self.assertEqual(call("judge_source", text=output), judgment, output)

    def test_dry_run_without_the_fields_is_not_taken_for_an_unusable_source(self) -> None:
        self.assertEqual(call("eval", "judge_source || echo refused", text='{"until_ms": 1000}'), "refused")

    def test_whole_and_new_source_is_best(self) -> None:
        for best, other in (
            ("whole 2027-01-01 disks a", "damaged 2027-01-02 replica b"),
            ("whole 2027-01-02 disks a", "whole 2027-01-01 replica b"),
            ("whole 2027-01-01 replica b", "whole 2027-01-01 disks a"),
        ):
            self.assertEqual(call("best_source", text=f"\n{other}\n\n{best}\n"), best)

    def test_latest_of_several_histories_comes_from_the_note(self) -> None:
        self.assertEqual(call("latest_point", text=f"{SECOND}\nThe latest backup is 1000.\n"), "1000")
        self.assertEqual(call("latest_point", text=f"{SECOND}\n"), "")

    def test_point_is_never_guessed(self) -> None:
        plain = f"{FIRST}\n{SECOND}\n"
        forked = f"{FIRST}  [history 1]\n{SECOND}  [history 2]\n"
        damaged = f"{FIRST}\n2000  2027-01-02T00:00:00Z  server 7d  the backup needs master key 3f\n"
        for backups, name, line in (
            (plain, "", SECOND),
            (plain, "1000", FIRST),
            (plain, "2027-01-01T00:00:00Z", FIRST),
            (plain, "3000", ""),
            (forked, "", ""),
            (plain, "latest", SECOND),
            (forked, "latest", ""),
            (forked, "2000", f"{SECOND}  [history 2]"),
            (forked.replace("7d", "8e", 1), "latest", ""),
            (damaged, "", ""),
        ):
            self.assertEqual(call("select_point", name, text=backups), line, (backups, name))
