"""Reads the commands of a page in docs/operate, so that the tests run what the guide prints."""

import re
import textwrap
from pathlib import Path

from paths import REPOSITORY


def commands(heading: str, page: str = "cluster.md", checkout: Path = REPOSITORY) -> list[str]:
    """Returns the shell blocks between a heading and the next one."""
    text = (checkout / "docs/operate" / page).read_text()
    [section] = [part for part in re.split(r"(?m)^##+ ", text) if part.startswith(f"{heading}\n")]
    return [textwrap.dedent(block) for block in re.findall(r"(?ms)^ *```sh\n(.*?)^ *```$", section)]


def after_build(block: str, build: str) -> str:
    """Returns a block without its first command, `build`, whose result exists before the tests start."""
    first, rest = block.split("\n", 1)
    assert first.startswith(build), f"the block starts with {first!r}, not with {build!r}"
    return rest
