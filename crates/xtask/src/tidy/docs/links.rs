//! Checks that links and mentions of the manual lead to existing files and headings, and that the index has
//! every page.

use super::markdown;
use crate::tidy::{Finding, Tree};

const INDEX: &str = "docs/README.md";

/// Names of the manual's folder: in the repository, and in the packages.
const FOLDERS: &[&str] = &["docs/", "cairn/manual/"];

/// Prefix of the paths of these checks, whose tests mention invented pages.
const OWN_FILES: &str = "crates/xtask/src/tidy/docs";

/// Checks every file of the repository.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = links(tree);
    found.extend(mentions(tree));
    found.extend(pages_outside_index(tree));
    found
}

fn links(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    let files = tree.files().iter();
    for page in files.filter(|file| markdown::is_page(&file.path)) {
        for line in markdown::prose(&page.text) {
            for link in markdown::relative_links(line.text) {
                if !exists(tree, &resolve(&page.path, link)) {
                    let message = format!("link to `{link}`, which does not exist");
                    found.push(Finding::at_line(&page.path, line.number, message));
                }
            }
        }
    }
    found
}

/// Finds paths of pages, with or without an anchor, that do not exist: in code, comments and messages.
fn mentions(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    let files = tree.files().iter();
    for file in files.filter(|file| !file.path.starts_with(OWN_FILES)) {
        for (index, line) in file.text.lines().enumerate() {
            for target in mentioned_pages(line) {
                if !exists(tree, &target) {
                    let message = format!("mentions `{target}`, which does not exist");
                    found.push(Finding::at_line(&file.path, index + 1, message));
                }
            }
        }
    }
    found
}

/// Returns the pages that a line mentions, as paths from the root. The targets of links and URLs are left out.
fn mentioned_pages(line: &str) -> Vec<String> {
    if !FOLDERS.iter().any(|folder| line.contains(folder)) {
        return Vec::new();
    }
    let line = line.replace("](", "]://");
    let paths = line.split(|letter: char| !letter.is_alphanumeric() && !"/#._-:".contains(letter));
    paths
        .filter(|path| !path.contains("://"))
        .filter_map(|path| FOLDERS.iter().find_map(|folder| path.split_once(folder)))
        .filter_map(|(_, rest)| rest.trim_end_matches(['.', ':']).split(':').next())
        .filter(|rest| markdown::is_page(split_anchor(rest).0))
        .map(|rest| format!("docs/{rest}"))
        .collect()
}

fn pages_outside_index(tree: &Tree) -> Vec<Finding> {
    let index = tree.file(INDEX).map_or("", |file| file.text.as_str());
    let links = index.lines().flat_map(markdown::relative_links);
    let listed: Vec<String> = links.map(|link| resolve(INDEX, link)).collect();
    let paths = tree.files().iter().map(|file| &file.path);
    paths
        .filter(|path| path.starts_with("docs/") && markdown::is_page(path))
        .filter(|path| *path != INDEX && !listed.contains(path))
        .map(|path| Finding::at(path, format!("has no link in {INDEX}")))
        .collect()
}

fn split_anchor(target: &str) -> (&str, Option<&str>) {
    let parts = target.split_once('#');
    parts.map_or((target, None), |(path, anchor)| (path, Some(anchor)))
}

/// Resolves a link in `page` to a path relative to the repository root. An anchor is kept.
fn resolve(page: &str, link: &str) -> String {
    if link.starts_with('#') {
        return format!("{page}{link}");
    }
    let mut path: Vec<&str> = page.split('/').collect();
    path.pop();
    for part in link.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                path.pop();
            }
            part => path.push(part),
        }
    }
    path.join("/")
}

/// Returns whether a file, a folder, or a heading of a page exists.
fn exists(tree: &Tree, target: &str) -> bool {
    match split_anchor(target) {
        (path, Some(anchor)) if markdown::is_page(path) => tree
            .file(path)
            .is_some_and(|page| markdown::anchors(&page.text).contains(anchor)),
        (path, _) => {
            let folder = format!("{path}/");
            let mut files = tree.files().iter();
            files.any(|file| file.path == path || file.path.starts_with(&folder))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the findings in a small manual with one more file.
    fn findings_with(path: &str, text: &str) -> usize {
        let files = [
            (INDEX, "[A](use/a.md), [B](b.md)"),
            ("docs/use/a.md", "# A\n## First part\n"),
            ("crates/b/README.md", ""),
            (path, text),
        ];
        let page_b = (path != "docs/b.md").then_some(("docs/b.md", ""));
        let files: Vec<(&str, &str)> = files.into_iter().chain(page_b).collect();
        check(&Tree::made_of(&files)).len()
    }

    #[test]
    fn broken_links_are_found() {
        let with_link = |link| findings_with("docs/b.md", &format!("# Top\nSee [this]({link})."));

        for link in [
            "use/a.md",
            "#top",
            "use/a.md#first-part",
            "../crates/b/README.md",
            "../crates/b",
            "https://example.com/docs/x.md",
        ] {
            assert_eq!(with_link(link), 0, "{link}");
        }
        for link in [
            "a.md",
            "../b.md",
            "crates/b",
            "#first-part",
            "use/a.md#top",
            "../docs/a.md",
        ] {
            assert_eq!(with_link(link), 1, "{link}");
        }
    }

    #[test]
    fn mentions_of_missing_pages_and_headings_are_found() {
        for (text, expected) in [
            ("# See docs/use/a.md.", 0),
            ("# See docs/use/a.md#first-part: it has more.", 0),
            ("read(\"../../docs/use/a.md\")", 0),
            ("# See /usr/share/doc/cairn/manual/use/a.md.", 0),
            ("# Pictures are in docs/images.", 0),
            ("# See https://example.com/docs/a.md.", 0),
            ("# See docs/a.md.", 1),
            ("# See `docs/use/a.md#second-part`.", 1),
            ("read(\"../../docs/a.md\")", 1),
            ("# See /usr/share/doc/cairn/manual/a.md.", 1),
        ] {
            assert_eq!(findings_with("deploy/script", text), expected, "{text}");
        }
    }

    #[test]
    fn page_outside_the_index_is_found() {
        assert_eq!(findings_with("docs/images/c.webp", ""), 0);
        assert_eq!(findings_with("docs/use/c.md", ""), 1);
    }
}
