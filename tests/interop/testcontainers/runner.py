"""Starts Cairn in the ways in which test suites start an S3 container: `make testcontainers`, `make image-test`.

There are three kinds of tests:
- real testcontainers libraries, unchanged except for the name of the image (callers.py)
- the examples of docs/test/test-suites.md and docs/test/faults.md, which include the Java and Node modules (examples.py)
- replays of callers that are not installed here, such as Compose or testcontainers for .NET (replays.py)

No Docker is needed or used: the libraries connect to a stand-in (docker_api.py). After the installation, all tests run
in a network of their own, which has only a loopback interface.
"""

import argparse
import signal
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

import installation
import namespaces
from callers import CALLERS, Test
from container import Image
from examples import EXAMPLES
from installation import Failure
from replays import REPLAYS, run_tests

NAMES = [*CALLERS, *EXAMPLES, *REPLAYS]


def prepare(name: str, scratch: Path) -> Test:
    """Installs what a test needs. If that fails, the returned test reports the error, so that the others still run."""
    if name in REPLAYS:
        return REPLAYS[name].run
    work = scratch / name
    work.mkdir()
    try:
        return (CALLERS | EXAMPLES)[name](work)
    except Failure as failure:
        message = f"preparation failed: {failure}"

    def report_error(image: Image) -> None:
        raise Failure(message)

    return report_error


def main() -> int:
    parser = argparse.ArgumentParser("run", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--image", action="store_true", help="test the image of `make image` instead of $CAIRN_BIN")
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"{', '.join(NAMES)} [all]")
    arguments = parser.parse_args()
    unknown = [name for name in arguments.names if name not in NAMES]
    if unknown:
        parser.error(f"unknown test: {', '.join(unknown)}; known tests: {', '.join(NAMES)}")
    # Treat SIGTERM like Ctrl-C, so that containers and temporary directories are removed.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        image = Image.load(use_real_image=arguments.image)
        installation.programs("curl", "ip")
        with tempfile.TemporaryDirectory(prefix="callers-") as scratch:
            tests = {name: prepare(name, Path(scratch)) for name in dict.fromkeys(arguments.names or NAMES)}
            try:
                namespaces.leave_network()
            except OSError as error:
                raise Failure(f"cannot create a network namespace ({error}): run this as root") from error
            return run_tests(tests, image)
    except Failure as failure:
        print(f"testcontainers: {failure}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
