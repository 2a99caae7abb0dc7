"""Gives the same start lines, commands and calls to MinIO and to Cairn, and compares the answers.

Fails for a difference that differences.toml does not list, and for a listed one that has gone.
"""

import argparse
import contextlib
import functools
import json
import sys
import tempfile
import tomllib
from collections.abc import Callable
from pathlib import Path

import admin_bodies
import admin_calls
import calls
import commands
import identities
import sdk_examples
import set_up_tools
import traces
from paths import BINARY
from servers import PROGRAMS, Answers

GROUPS = {
    "start": commands.start_lines,
    "mc": functools.partial(commands.mc, "mc.txt"),
    "mc-admin": functools.partial(commands.mc, "mc-admin.txt"),
    "python-admin": admin_calls.python,
    "admin-bodies": admin_bodies.answers,
    "ansible": set_up_tools.ansible,
    "terraform": set_up_tools.terraform,
    "watch": admin_calls.watch,
    "trace": traces.answers,
    "identities": identities.answers,
    "node": commands.node,
    "python": calls.python,
    "browser": calls.browser,
    "events": calls.events,
}


def collect(group: Callable[[Path], Answers], binary: Path) -> dict[str, str]:
    answers = {}
    with tempfile.TemporaryDirectory() as scratch, contextlib.chdir(scratch):
        for name, answer in group(binary):
            assert name not in answers, f"two cases are named {name}"
            answers[name] = answer if isinstance(answer, str) else json.dumps(answer, sort_keys=True, default=str)
    assert answers, "the group has no cases"
    return answers


def main() -> bool:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("groups", nargs="*", help=f"some of: {', '.join(GROUPS)}, examples")
    parser.add_argument("--examples", type=Path, help="checkout of minio/minio-py at the version in requirements.txt")
    parser.add_argument("--verbose", action="store_true", help="also print the expected answers")
    options = parser.parse_args()
    groups = dict(GROUPS)
    if options.examples:
        groups["examples"] = functools.partial(sdk_examples.run, options.examples.resolve())
    if unknown := set(options.groups) - set(groups):
        parser.error(f"unknown group, or --examples is missing: {', '.join(unknown)}")
    differences = tomllib.loads(Path(__file__).with_name("differences.toml").read_text())["difference"]
    counts = {"equal": 0, "listed": 0, "failed": 0}
    for group in options.groups or groups:
        listed = {name: text for entry in differences for name, text in entry.get(group, {}).items()}
        minio, cairn = (collect(groups[group], binary) for binary in (PROGRAMS / "minio", BINARY))
        for name in minio | cairn | listed:
            theirs, ours = minio.get(name, "no answer"), cairn.get(name, "no answer")
            if name in listed:
                outcome = "listed" if ours != theirs and listed[name] in ours else "failed"
            else:
                outcome = "equal" if ours == theirs else "failed"
            counts[outcome] += 1
            if outcome == "failed" or options.verbose:
                print(f"{outcome} {group}: {name}\n  MinIO: {theirs}\n  Cairn: {ours}", flush=True)
                if name in listed:
                    print(f"  listed: {listed[name]}")
    print(", ".join(f"{count} {outcome}" for outcome, count in counts.items()))
    return counts["failed"] > 0


if __name__ == "__main__":
    sys.exit(main())
