"""Tests of the table of contents and of the links of the manual's site. They need `.ci/setup book`."""

import runpy
import subprocess
import tempfile
import unittest
from pathlib import Path

from links import dead_links
from paths import REPOSITORY

summary = runpy.run_path(str(REPOSITORY / "deploy/package/book/summary"))["summary"]


class Book(unittest.TestCase):
    def create(self, files: dict[str, str]) -> Path:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in files.items():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_text(text)
        return directory

    def contents(self, files: dict[str, str]) -> list[str]:
        """Returns the lines of the table of contents after the front page."""
        return [line for line in summary(self.create(files)).splitlines()[2:] if line]

    def test_manual_becomes_a_site_without_dead_links(self) -> None:
        directory = self.create({})

        subprocess.run([REPOSITORY / "deploy/package/book/build", directory], check=True)

        self.assertIn("Install", (directory / "book/start/install.html").read_text())

    def test_sections_are_parts_and_each_page_stands_at_its_first_link(self) -> None:
        front_page = "# Manual\n[c](c.md)\n## One\n[b](b.md), [c](c.md#top), [a](a.md)\n## Two\n[a](a.md), [c](c.md)"
        pages = {"a.md": "# A", "b.md": "<!-- note -->\n# B", "c.md": "# C", "source/d/README.md": "# D"}

        contents = self.contents({"README.md": front_page, **pages})

        manual = ["# One", "- [B](b.md)", "- [A](a.md)", "# Two", "- [C](c.md)"]
        self.assertEqual(contents, [*manual, "# From the source code", "- [D](source/d/README.md)"])

    def test_pages_in_the_folder_of_a_chapter_are_its_sub_chapters(self) -> None:
        chapter = "# A\n[d](../d.md) [c](a/c.md) [b](a/b.md)"
        pages = {"x/a.md": chapter, "x/a/b.md": "# B", "x/a/c.md": "# C", "d.md": "# D"}

        contents = self.contents({"README.md": "## One\n[a](x/a.md) [d](d.md) [b](x/a/b.md)", **pages})

        self.assertEqual(contents[1:5], ["- [A](x/a.md)", "  - [C](x/a/c.md)", "  - [B](x/a/b.md)", "- [D](d.md)"])

    def test_page_that_is_not_listed_stops_the_build(self) -> None:
        with self.assertRaisesRegex(SystemExit, r"not in the table of contents: \S+/a/c.md, \S+/b.md"):
            self.contents({"README.md": "## One\n[a](a.md)", "a.md": "# A\n[b](b.md)", "b.md": "# B", "a/c.md": "# C"})

    def test_page_without_a_title_stops_the_build(self) -> None:
        with self.assertRaisesRegex(SystemExit, "a.md of the manual has no title"):
            self.contents({"README.md": "## One\n[a](a.md)", "a.md": "## A"})

    def test_missing_files_and_anchors_and_files_from_other_sites_are_dead(self) -> None:
        alive = '<a href="#top"><a href="../b.html#%C3%A9"><a href="https://example.com"><img src="../c.webp">'
        dead = '<a href="../b.html#top"><a href="/b.html"><img src="c.webp"><script src="https://example.com/d.js">'
        site = self.create({"use/a.html": f'<h1 id="top">{alive}{dead}', "b.html": '<h1 id="é">', "c.webp": ""})

        links = ["../b.html#top", "/b.html", "c.webp", "https://example.com/d.js"]
        self.assertEqual(dead_links(site), [f"use/a.html: {link}" for link in links])
