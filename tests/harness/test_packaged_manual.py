"""Tests of deploy/package/manual and links.py: `python3 -m unittest discover -s tests/harness`."""

import runpy
import subprocess
import tempfile
import unittest
from pathlib import Path

from links import dead_links
from paths import REPOSITORY

SCRIPT = REPOSITORY / "deploy/package/manual"
write_manual = runpy.run_path(str(SCRIPT))["write_manual"]


class PackagedManual(unittest.TestCase):
    def setUp(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.repository, self.manual = directory / "repository", directory / "manual"

    def create(self, files: dict[str, str]) -> None:
        """Writes files whose names are relative to the folder docs."""
        for name, text in files.items():
            path = (self.repository / "docs" / name).resolve()
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)

    def package(self, files: dict[str, str]) -> dict[str, str]:
        self.create(files)
        write_manual(self.repository, self.manual)
        copies = (path for path in self.manual.rglob("*") if path.is_file())
        return {str(path.relative_to(self.manual)): path.read_text() for path in copies}

    def test_real_manual_is_complete_and_has_no_dead_link(self) -> None:
        subprocess.run([SCRIPT, self.manual], check=True)

        docs = REPOSITORY / "docs"
        self.assertEqual([path for path in docs.rglob("*") if not (self.manual / path.relative_to(docs)).exists()], [])
        self.assertEqual(dead_links(self.manual), [])

    def test_linked_file_outside_docs_is_copied(self) -> None:
        packaged = self.package({"use/a.md": "[the\nfile](../../deploy/b.cfg)", "../deploy/b.cfg": "[x](y)"})

        self.assertEqual(packaged, {"use/a.md": "[the\nfile](../source/deploy/b.cfg)", "source/deploy/b.cfg": "[x](y)"})

    def test_copied_page_links_back_and_names_what_is_not_packaged(self) -> None:
        page = "[a](../docs/a.md#top), [code](c.rs), [`crates/d`](d)"

        packaged = self.package({"a.md": "[map](../crates/b.md)", "../crates/b.md": page, "../crates/c.rs": ""})

        expected = "[a](../../a.md#top), code (`crates/c.rs` in the source code), `crates/d` (in the source code)"
        self.assertEqual(packaged, {"a.md": "[map](source/crates/b.md)", "source/crates/b.md": expected})

    def test_other_links_and_code_stay_as_they_are(self) -> None:
        page = "[a](#top) [b](https://example.com/b) ![c](c.webp) `[d](../d)`\n```\n[e](../e)\n```\n"

        self.assertEqual(self.package({"a.md": page, "c.webp": ""})["a.md"], page)

    def test_link_to_a_missing_page_stops_the_build(self) -> None:
        with self.assertRaisesRegex(SystemExit, "a.md links to b.md"):
            self.package({"a.md": "[b](b.md)"})

    def test_missing_files_and_headings_and_links_that_leave_are_dead(self) -> None:
        page = "# The `top`\n[a](#the-top) [b](#bottom) [c](c.md) [d](../d.md) `[e](e.md)`"
        self.create({"a.md": page, "../d.md": ""})

        self.assertEqual(dead_links(self.repository / "docs"), ["a.md: #bottom", "a.md: c.md", "a.md: ../d.md"])
