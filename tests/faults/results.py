"""Sections of results.md, one for each scenario."""

import re
import textwrap

COLUMNS = 100


def wrapped(text: str, bullet: str = "") -> str:
    indents = {"initial_indent": bullet, "subsequent_indent": " " * len(bullet)}
    return textwrap.fill(text, COLUMNS, break_long_words=False, break_on_hyphens=False, **indents)


def with_result(page: str, name: str, description: str, options: str, seen: list[str]) -> str:
    """Returns the page with a new section for a scenario: in place of its old one, or else at the end."""
    heading = f"### `{name}`\n"
    command = f'`make faults ARGS="{name} {options}"`'
    bullets = "\n".join(wrapped(line, "- ") for line in seen)
    section = f"{heading}\n{wrapped(f'Scenario: {description}.')}\n\n{command}\n\n{bullets}"
    sections = [part.strip() for part in re.split(r"(?m)^(?=### )", page)]
    sections = [section if part.startswith(heading) else part for part in sections]
    return "\n\n".join(sections if section in sections else [*sections, section]) + "\n"
