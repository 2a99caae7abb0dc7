"""Reads the code blocks of the manual, so that tests run what its pages print."""

import re
import textwrap
from dataclasses import dataclass
from pathlib import Path

from paths import REPOSITORY

DOCS = REPOSITORY / "docs"
BLOCK = re.compile(r"(?ms)^(?: *<!-- (?P<mark>[^\n]*) -->\n+)? *```(?P<language>\w*)\n(?P<text>.*?)^ *```$")


@dataclass(frozen=True)
class Block:
    """Fenced code block, without the indentation of a list."""

    language: str
    text: str
    # Text of the HTML comment before the block, or an empty string.
    mark: str
    # Text of the page between the previous block and this one.
    introduction: str


def code_blocks(page: Path, heading: str | None = None) -> list[Block]:
    """Returns the code blocks of a page, or of the section with this second-level heading."""
    text = page.read_text()
    if heading is not None:
        text = text.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    blocks, end = [], 0
    for found in BLOCK.finditer(text):
        code = textwrap.dedent(found["text"])
        blocks.append(Block(found["language"], code, found["mark"] or "", text[end : found.start()]))
        end = found.end()
    assert blocks, f"{page.name} has no example under the heading {heading!r}"
    return blocks
