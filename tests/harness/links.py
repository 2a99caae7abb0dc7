"""Finds dead links in a copy of the manual, whose pages are Markdown or HTML.

As a program, `links.py DIRECTORY` prints them, and fails if there are any.
"""

import re
import sys
from dataclasses import dataclass
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


@dataclass
class Page:
    """The anchors of a page, and the addresses in it that must lead to a file of the manual."""

    anchors: set[str]
    links: list[str]


def markdown_page(text: str) -> Page:
    prose = re.sub(r"(?ms)^ *```.*?^ *```", "", text)
    titles = re.findall(r"(?m)^#+ (.*)", prose)
    names = [re.sub(r"[^\w-]", "", title.strip().lower().replace(" ", "-")) for title in titles]
    anchors = {*names, *(f"{name}-{repeat}" for name in names for repeat in range(1, names.count(name)))}
    return Page(anchors, re.findall(r"\]\(([^:)]+)\)", re.sub(r"`[^`]*`", "", prose)))


def html_page(text: str) -> Page:
    """Parses a page of the site. A hyperlink may lead to another site, but no picture, script or style sheet."""
    page = Page(set(), [])

    class Parser(HTMLParser):
        def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
            for name, value in attrs:
                if value and name == "id":
                    page.anchors.add(value)
                elif value and name in ("href", "src") and not (tag == "a" and urlsplit(value).scheme):
                    page.links.append(value)

    Parser().feed(text)
    return page


PARSERS = {".md": markdown_page, ".html": html_page}


def dead_links(manual: Path) -> list[str]:
    """Returns the links, as `PAGE: LINK`, whose file or heading is not within the directory."""
    manual = manual.resolve()
    files = {path for path in manual.rglob("*") if path.is_file()}
    pages = {path: PARSERS[path.suffix](path.read_text(encoding="utf-8")) for path in files if path.suffix in PARSERS}

    def is_alive(page: Path, link: str) -> bool:
        path, _, anchor = unquote(link).partition("#")
        target = (page.parent / path).resolve() if path else page
        return target in files and (not anchor or target not in pages or anchor in pages[target].anchors)

    return [
        f"{path.relative_to(manual)}: {link}"
        for path in sorted(pages)
        for link in pages[path].links
        if not is_alive(path, link)
    ]


if __name__ == "__main__":
    if len(sys.argv) != 2 or not Path(sys.argv[1]).is_dir():
        sys.exit(__doc__)
    if dead := dead_links(Path(sys.argv[1])):
        sys.exit("\n".join(f"dead link in {link}" for link in dead))
