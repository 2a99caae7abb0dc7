"""Setup script of nextest: starts the server that the S3 tests share. The server ends with nextest."""

import os
import select
import tempfile
from pathlib import Path

# As in .ci/environment, so that this server is the one that nextest has built.
os.environ.setdefault("BUILD_PROFILE", "quick")

from dev_server import DevServer
from paths import BUILT
from pidfd import pidfd_open


def serve(ready: int, nextest: int) -> None:
    """Runs the server until the process with the descriptor `nextest` has ended. Writes to `ready` once it serves."""
    # Always on a disk: on a tmpfs, the server would neither preallocate nor use direct I/O.
    scratch = BUILT / "scratch"
    scratch.mkdir(exist_ok=True)
    # Six directories are the minimum for 4+2, the default erasure profile of clusters.
    with tempfile.TemporaryDirectory(dir=scratch) as home, DevServer(Path(home), disks=6) as server:
        variables = {"ENDPOINT": server.endpoint, "ACCESS_KEY": server.access_key, "SECRET_KEY": server.secret_key}
        with open(os.environ["NEXTEST_ENV"], "a") as file:
            file.writelines(f"CAIRN_TEST_{name}={value}\n" for name, value in variables.items())
        os.write(ready, b"+")
        select.select([nextest], [], [])


def main() -> None:
    nextest = pidfd_open(os.getppid())
    reader, writer = os.pipe()
    if os.fork() == 0:
        os.setsid()
        serve(writer, nextest)
        return
    os.close(writer)
    if not os.read(reader, 1):
        raise SystemExit("the shared server did not start")


if __name__ == "__main__" and "CAIRN_TEST_ENDPOINT" not in os.environ:
    main()
