"""Finds dead links in a copy of the manual."""

import re
from pathlib import Path


def prose(page: Path) -> str:
    return re.sub(r"(?ms)^ *```.*?^ *```", "", page.read_text(encoding="utf-8"))


def anchors(page: Path) -> set[str]:
    titles = re.findall(r"(?m)^#+ (.*)", prose(page))
    names = [re.sub(r"[^\w-]", "", title.strip().lower().replace(" ", "-")) for title in titles]
    return {*names, *(f"{name}-{repeat}" for name in names for repeat in range(1, names.count(name)))}


def is_alive(manual: Path, page: Path, link: str) -> bool:
    path, _, anchor = link.partition("#")
    target = (page.parent / path if path else page).resolve()
    if not target.is_relative_to(manual.resolve()) or not target.exists():
        return False
    return not anchor or target.suffix != ".md" or anchor in anchors(target)


def dead_links(manual: Path) -> list[str]:
    """Returns the relative links, as `PAGE: LINK`, whose file or heading is not within the directory."""
    return [
        f"{page.relative_to(manual)}: {link}"
        for page in sorted(manual.rglob("*.md"))
        for link in re.findall(r"\]\(([^:)]+)\)", re.sub(r"`[^`]*`", "", prose(page)))
        if not is_alive(manual, page, link)
    ]
