"""Tests `cairn admin import` and the locked backup with real servers. The directory of a failed scenario is kept."""

import argparse
import contextlib
import random
import shutil
import sys
import tempfile
import time
import traceback
from pathlib import Path

import bad_sources
import figures
import histories
import imitations
import locked_backups
import predictions
import switching

GROUPS = {
    module.__name__: module.SCENARIOS
    for module in (bad_sources, imitations, switching, predictions, histories, figures, locked_backups)
}
CHOICES = GROUPS | {scenario.__name__: [scenario] for group in GROUPS.values() for scenario in group}


def parse_options() -> argparse.Namespace:
    lines = []
    for name, group in GROUPS.items():
        lines += [f"{name}:", *(f"  {scenario.__name__:22}{scenario.__doc__}" for scenario in group)]
    parser = argparse.ArgumentParser(
        "tests/import/run", description=__doc__, epilog="\n".join(lines), formatter_class=argparse.RawTextHelpFormatter
    )
    add = parser.add_argument
    add("names", nargs="*", default=list(GROUPS), metavar="NAME", help="scenario or group [all]")
    add("--versions", type=int, default=100_000, help="size of `kills`; histories and figures scale with it [100000]")
    add("--steps", type=int, default=1000, help="random calls during a switch, and again after it [1000]")
    add("--seed", type=int, default=random.randrange(10**9), help="seed of the calls and kills [random]")
    add("--minio-directory", type=lambda path: Path(path).resolve(), help="keep the source of `kills`, or reuse it")
    options = parser.parse_args()
    if unknown := set(options.names) - set(CHOICES):
        parser.error(f"unknown scenario: {', '.join(unknown)}")
    return options


def main() -> int:
    options, failed = parse_options(), []
    chosen = [scenario for name in options.names for scenario in CHOICES[name]]
    print(f"--seed={options.seed}")
    for scenario in chosen:
        print(f"{scenario.__name__}: {scenario.__doc__}")
        directory, started = tempfile.mkdtemp(prefix="cairn-import-"), time.monotonic()
        try:
            with contextlib.chdir(directory):
                scenario(options)
        except Exception:  # noqa: BLE001 - the other scenarios still run
            print(f"{traceback.format_exc()[-12_000:]}  FAILED; logs and data are in {directory}")
            failed.append(scenario.__name__)
        else:
            print(f"  passed in {time.monotonic() - started:.0f} s")
            shutil.rmtree(directory)
    print(f"{len(chosen) - len(failed)} passed, {len(failed)} failed", *failed)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
