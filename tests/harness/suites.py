"""Runs the long test suites, one after the other, against one server binary: `make suites`.

A failure does not stop the run. Results and logs are kept in $CAIRN_CACHE/suites by commit and binary, and a suite
that has passed with both is not run again. The exit code is 0 only if the final table has no failure.

`make acceptance` runs short forms of the most important suites. It needs root, and counts no earlier result.

CAIRN_BIN is the server; the default is the output of `make build`. CEPH_SUITE, ACTIVE_STORAGE_SUITE and MINIO_SUITE
are checkouts of ceph/ceph, stackhpc/s3-active-storage-compliance-suite and minio/minio-py. CEPH_WEBSITE_SUITE
is one of ceph/s3-tests at d86ac88, which still has the tests of websites.
"""

import argparse
import contextlib
import ctypes
import fcntl
import hashlib
import json
import math
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from paths import BINARY, CACHE, REPOSITORY
from waiting import WaitFailed, wait_until

HOME = CACHE / "suites"
# Time for a suite to stop its servers after SIGTERM.
STOP_GRACE_SECONDS = 30
PR_SET_CHILD_SUBREAPER = 36
# Variables by which the arguments of the outer `make` would change the targets of the suites.
MAKE_VARIABLES = ("MAKEFLAGS", "MAKELEVEL", "MAKEOVERRIDES", "MFLAGS", "ARGS", "SUITE")


@dataclass(frozen=True)
class Suite:
    name: str
    # Shell command, which runs at the top of the checkout.
    command: str
    # Includes the installations and builds of a first run.
    limit_minutes: float
    needs_root: bool = False
    # Variable that must name a checkout of a foreign suite.
    checkout: str = ""
    # Text in the log of a failure which shows that the suite cannot run on this machine.
    unsupported: str = ""


# The quickest and most revealing come first.
SUITES = [
    Suite("deny", "make deny ARGS='bans licenses sources'", 30),
    Suite("advisories", "make deny ARGS=advisories", 10, unsupported="failed to fetch advisory database"),
    Suite("s3", "make conformance", 45),
    Suite("vault", "make vault-test", 15),
    Suite("monitoring", "make monitoring-test", 20),
    Suite("manual", "make manual-test", 45),
    Suite("released", "make upgrade-test ARGS='s3 manual'", 90),
    Suite("cluster", "make cluster-test", 60),
    Suite("topologies", "make topologies", 90),
    Suite("races", "make races", 60),
    Suite("simulation", "make sim SEEDS=1000 BUILD_PROFILE=release", 120),
    Suite("clumsy", "make clumsy SEEDS=300 ARGS=--keep-going", 120),
    Suite("model", "make model", 60),
    Suite("ceph", 'make conformance SUITE="$CEPH_SUITE" ARGS=--output=/dev/null', 120, checkout="CEPH_SUITE"),
    Suite("console", "make console-test", 60),
    Suite("clients", "make clients", 90),
    Suite("websites", "make website-test ARGS=test_clients.py", 20),
    Suite("ceph-websites", "make website-test ARGS=test_ceph.py", 20, checkout="CEPH_WEBSITE_SUITE"),
    Suite("minio", "make minio-test", 30),
    Suite("minio-examples", 'make minio-test SUITE="$MINIO_SUITE" ARGS=examples', 15, checkout="MINIO_SUITE"),
    Suite("import", "make import-test", 90),
    Suite("import-model", "make model STEPS=30000 ARGS=--import", 60),
    Suite("targets", "make targets-test", 180),
    Suite("services", "make services-test", 30, needs_root=True),
    Suite("testcontainers", "make testcontainers", 45),
    Suite("package", "make package-test", 30, needs_root=True),
    Suite("image", "make image-test", 60, needs_root=True),
    Suite("load-balancers", "make load-balancer-test", 60, needs_root=True),
    Suite("active-storage", 'make active-storage SUITE="$ACTIVE_STORAGE_SUITE"', 90, checkout="ACTIVE_STORAGE_SUITE"),
    Suite("faults", "make faults ARGS=--scale=0.1", 150, needs_root=True),
    Suite("upgrade", "make upgrade-test ARGS=cluster", 120),
    Suite("deploy", "make deploy-test", 90, needs_root=True),
    Suite("helm", "make helm-test", 120, needs_root=True),
    Suite("small-machine", "make small-machine-test", 45, needs_root=True),
    Suite("platforms", "make platform-test", 180),
    Suite("release", "make release-test", 180, needs_root=True),
    Suite("planted", "make sim-planted", 120),
    Suite("fuzz", "make fuzz", 60),
    Suite("scale", "make scale", 300, needs_root=True),
    Suite("endurance", "make endurance", 210, needs_root=True),
]

SHORT_FAULTS = "kills power-cuts contended-keys slow-disk disk-lost-6x2 restore-from-disks disasters sick"
SHORT_SICK_ROWS = "meta-writes-root,storage-writes"
SHORT_IMPORTS = "bad_sources from_minio switch_running locked_backups"
SHORT_HELM = "make helm-test ARGS='cluster test_buckets'"
# Suites of `make acceptance`, with a shorter command if they need one. With warm builds, all must fit into an hour.
SHORT_FORMS = {
    "deny": None,
    "advisories": None,
    "monitoring": None,
    "manual": None,
    "released": "make upgrade-test ARGS=s3",
    "simulation": "make sim SEEDS=40",
    "clumsy": "make clumsy SEEDS=20 ARGS=--keep-going",
    "import": f"make import-test ARGS='{SHORT_IMPORTS} --versions=5000 --steps=200'",
    "package": None,
    "image": None,
    "faults": f"make faults ARGS='{SHORT_FAULTS} --rows={SHORT_SICK_ROWS} --scale=0.1'",
    "upgrade": "make upgrade-test ARGS='cluster -k FromLatestRelease.test_metadata_node'",
    "helm": f"{SHORT_HELM} && tests/deploy/helm/run render && tests/deploy/helm/run controller",
}
ACCEPTANCE = [
    replace(suite, command=SHORT_FORMS[suite.name] or suite.command) for suite in SUITES if suite.name in SHORT_FORMS
]


@dataclass(frozen=True)
class Result:
    # "passed", "failed", "skipped" or "not run".
    outcome: str
    note: str = ""
    seconds: float | None = None
    commit: str = ""


def descendants() -> list[int]:
    """Returns the ids of this process's descendants."""
    parents = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            parents[int(path.parent.name)] = int(path.read_text(errors="replace").rpartition(")")[2].split()[1])
    found = [os.getpid()]
    for ancestor in found:
        found += [pid for pid, parent in parents.items() if parent == ancestor]
    return found[1:]


def reap(exit_codes: dict[int, int]) -> bool:
    """Collects the exit codes of the children that have ended. Returns whether no child is left."""
    try:
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:
            exit_codes[ended[0]] = os.waitstatus_to_exitcode(ended[1])
    except ChildProcessError:
        return True
    return False


def end_descendants() -> None:
    def send(number: signal.Signals) -> bool:
        for pid in descendants():
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, number)
        return reap({})

    send(signal.SIGTERM)
    with contextlib.suppress(WaitFailed):
        wait_until(lambda: reap({}), "the suite has stopped", timeout_seconds=STOP_GRACE_SECONDS)
    # A process that cannot be killed, such as one that waits for a dead disk, must not stop the other suites.
    with contextlib.suppress(WaitFailed):
        wait_until(lambda: send(signal.SIGKILL), "the suite is killed", timeout_seconds=STOP_GRACE_SECONDS)


def execute(command: str, log: Path, timeout_seconds: float) -> int | None:
    """Returns the exit code of a command, or None after the timeout. None of its processes is left afterwards."""
    # Servers that leave their session and their parent then become children of this process, where they are found.
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    environment = {name: value for name, value in os.environ.items() if name not in MAKE_VARIABLES}
    exit_codes: dict[int, int] = {}
    with log.open("w") as output:
        streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
        shell = subprocess.Popen(["sh", "-c", command], cwd=REPOSITORY, env=environment, **streams)
    try:
        with contextlib.suppress(WaitFailed):
            wait_until(
                lambda: reap(exit_codes) or shell.pid in exit_codes,
                "the suite has ended",
                timeout_seconds=timeout_seconds,
                interval_seconds=0.1,
            )
    finally:
        end_descendants()
        shell.poll()
    return exit_codes.get(shell.pid)


def run_suite(suite: Suite, log: Path, commit: str, budget_seconds: float) -> Result:
    if suite.needs_root and os.geteuid() != 0:
        return Result("skipped", "needs root")
    if suite.checkout and not os.environ.get(suite.checkout):
        return Result("skipped", f"needs a checkout of its tests in {suite.checkout}")
    if budget_seconds <= 0:
        return Result("not run", "the time budget was used up")
    print(f"{time.strftime('%H:%M')} {suite.name}: {suite.command}", flush=True)
    started, limit_seconds = time.monotonic(), suite.limit_minutes * 60
    exit_code = execute(suite.command, log, min(limit_seconds, budget_seconds))
    text = log.read_text(errors="replace")
    if exit_code == 0:
        skips = re.findall(r"(?m)^(?:\S+: |test \S+ \.\.\. )?skipped[:,] (.*)", text)
        outcome, note = "passed", f"{len(skips)} skipped: {skips[0]}" if skips else ""
    elif exit_code is None and budget_seconds < limit_seconds:
        outcome, note = "not run", "stopped at the end of the time budget"
    elif exit_code is None:
        outcome, note = "failed", f"stopped at its limit of {suite.limit_minutes:g} minutes"
    elif suite.unsupported and suite.unsupported in text:
        outcome, note = "skipped", suite.unsupported
    else:
        outcome, note = "failed", f"exit code {exit_code}"
    return Result(outcome, note, time.monotonic() - started, commit)


def run_suites(suites: Sequence[Suite], directory: Path, commit: str, minutes: float = math.inf) -> dict[str, Result]:
    """Runs the suites that have not passed yet. Returns all results in `directory`, also those of earlier runs."""
    directory.mkdir(parents=True, exist_ok=True)
    file, deadline = directory / "results.json", time.monotonic() + minutes * 60
    stored = json.loads(file.read_text()) if file.exists() else {}
    # A result with uncommitted changes proves nothing about the commit once these changes are gone.
    results = {name: Result(**row) for name, row in stored.items() if commit.startswith(row["commit"])}
    for suite in suites:
        earlier = results.get(suite.name, Result("not run"))
        if earlier.outcome == "passed":
            continue
        result = run_suite(suite, directory / f"{suite.name}.log", commit, deadline - time.monotonic())
        # Only a pass clears a failure.
        if earlier.outcome != "failed" or result.outcome in ("passed", "failed"):
            results[suite.name] = result
        print(f"      {suite.name}: {result.outcome}{result.note and ': '}{result.note}", flush=True)
        file.with_suffix(".new").write_text(json.dumps({name: asdict(row) for name, row in results.items()}))
        file.with_suffix(".new").replace(file)
    return results


def report(suites: Sequence[Suite], results: dict[str, Result]) -> int:
    """Prints the table of results, and returns the exit code of the run."""
    rows = {suite.name: results.get(suite.name, Result("not run")) for suite in suites}
    print(f"\n{'suite':<16}{'result':<9}{'min:s':>7}  {'commit':<16}note")
    for name, row in rows.items():
        took = "" if row.seconds is None else "{}:{:02}".format(*divmod(round(row.seconds), 60))
        print(f"{name:<16}{row.outcome:<9}{took:>7}  {row.commit:<16}{row.note}".rstrip())
    outcomes = [row.outcome for row in rows.values()]
    print(", ".join(f"{outcomes.count(kind)} {kind}" for kind in ("passed", "failed", "skipped", "not run")))
    return int("failed" in outcomes)


def set_binary_aside(binary: Path, directory: Path) -> str:
    """Makes CAIRN_BIN a copy of the server, which no later build changes. Returns the copy's hash."""
    copy = Path(shutil.copy(binary, directory / "cairn.new")).replace(directory / "cairn")
    os.environ["CAIRN_BIN"] = str(copy)
    with copy.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()[:12]


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", "-C", REPOSITORY, *arguments], text=True).strip()


def choose(suites: Sequence[Suite], only: str, skip: str) -> list[Suite]:
    """Returns the suites that two lists of names select. Raises `ValueError` for an unknown name."""
    known = [suite.name for suite in suites]
    wanted = [name for name in only.split(",") if name] or known
    unwanted = [name for name in skip.split(",") if name]
    if unknown := [name for name in wanted + unwanted if name not in known]:
        raise ValueError(f"{unknown[0]} is none of {', '.join(known)}")
    return [suite for suite in suites if suite.name in wanted and suite.name not in unwanted]


def accept(suites: Sequence[Suite], directory: Path, commit: str, minutes: float = math.inf) -> int:
    """Runs all of these suites again, and returns an exit code that also counts one without a result as a failure."""
    (directory / "results.json").unlink(missing_ok=True)
    results = run_suites(suites, directory, commit, minutes)
    return report(suites, results) or int(any(result.outcome == "not run" for result in results.values()))


def listing(title: str, suites: Sequence[Suite]) -> str:
    return f"{title}:" + "".join(f"\n  {suite.name:<16}{suite.command}" for suite in suites)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__,
        epilog=f"{listing('make suites', SUITES)}\n\n{listing('make acceptance', ACCEPTANCE)}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--acceptance", action="store_true", help="run the short forms")
    parser.add_argument("--only", default="", metavar="A,B", help="run only these suites")
    parser.add_argument("--skip", default="", metavar="A,B", help="do not run these suites")
    parser.add_argument("--minutes", type=float, default=math.inf, help="stop after this time")
    arguments = parser.parse_args()
    try:
        arguments.chosen = choose(ACCEPTANCE if arguments.acceptance else SUITES, arguments.only, arguments.skip)
    except ValueError as error:
        parser.error(str(error))
    if not arguments.chosen:
        parser.error("no suite is left to run")
    if arguments.acceptance and os.geteuid() != 0:
        parser.error("`make acceptance` starts containers and mounts disks: run it as root")
    if not BINARY.is_file():
        parser.error(f"{BINARY} is missing: run `make build`, or set CAIRN_BIN")
    return arguments


def main() -> int:
    arguments = parse_arguments()
    # Like Ctrl-C, SIGTERM then ends the processes of the running suite.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    HOME.mkdir(parents=True, exist_ok=True)
    with (HOME / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"another run uses {HOME}: wait until it has ended")
        head = git("rev-parse", "--short=8", "HEAD")
        commit = f"{head}+dirty" if git("status", "--porcelain") else head
        # A short form that has passed must not count for the long suite.
        suffix = "-acceptance" if arguments.acceptance else ""
        directory = HOME / f"{head}-{set_binary_aside(BINARY, HOME)}{suffix}"
        print(f"logs: {directory}", flush=True)
        try:
            if arguments.acceptance:
                return accept(arguments.chosen, directory, commit, arguments.minutes)
            return report(SUITES, run_suites(arguments.chosen, directory, commit, arguments.minutes))
        except KeyboardInterrupt:
            report(ACCEPTANCE if arguments.acceptance else SUITES, run_suites([], directory, commit))
            sys.exit("interrupted" if arguments.acceptance else "interrupted: the same command resumes the run")


if __name__ == "__main__":
    sys.exit(main())
