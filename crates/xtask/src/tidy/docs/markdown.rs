//! The parts of Markdown that the checks of the manual need: code fences, headings and links.

use std::collections::BTreeSet;

/// A line of a page, other than a fence.
#[derive(Debug, Clone, Copy)]
pub(super) struct Line<'a> {
    /// Position in the page, from 1.
    pub(super) number: usize,
    pub(super) text: &'a str,
    /// Label of the code block that contains the line; `None` outside of code blocks.
    pub(super) language: Option<&'a str>,
}

/// Returns whether a path has the extension of Markdown.
pub(super) fn is_page(path: &str) -> bool {
    path.rsplit_once('.').is_some_and(|(_, end)| end == "md")
}

/// Returns the lines of a page without its fences.
pub(super) fn lines(page: &str) -> Vec<Line<'_>> {
    let mut found = Vec::new();
    let mut language = None;
    for (index, text) in page.lines().enumerate() {
        match text.trim().strip_prefix("```") {
            Some(label) => language = language.is_none().then_some(label),
            None => found.push(Line {
                number: index + 1,
                text,
                language,
            }),
        }
    }
    found
}

/// Returns the lines of a page that are outside of code blocks.
pub(super) fn prose(page: &str) -> impl Iterator<Item = Line<'_>> {
    let lines = lines(page).into_iter();
    lines.filter(|line| line.language.is_none())
}

/// Returns the targets of the links in a line, except those with a scheme.
pub(super) fn relative_links(line: &str) -> impl Iterator<Item = &str> {
    let targets = line.split("](").skip(1);
    let targets = targets.filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.contains(':'))
}

/// Returns the anchors of a page's headings, as GitHub forms them. A repeated heading gets `-1`, `-2`, ….
pub(super) fn anchors(page: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for line in prose(page).filter(|line| line.text.starts_with('#')) {
        let title = line.text.trim_start_matches('#').trim().to_lowercase();
        let mut first = title.replace(' ', "-");
        first.retain(|letter| letter.is_alphanumeric() || matches!(letter, '-' | '_'));
        let mut anchor = first.clone();
        let mut repeats = 0;
        while !found.insert(anchor) {
            repeats += 1;
            anchor = format!("{first}-{repeats}");
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchors_are_formed_from_headings_outside_of_code() {
        let page = "# A `[dev]`: b_c?\n```sh\n# comment\n```\n## Same\n### Same\n";

        let found: Vec<String> = anchors(page).into_iter().collect();

        assert_eq!(found, ["a-dev-b_c", "same", "same-1"]);
    }

    #[test]
    fn indented_fences_enclose_code() {
        let page = "1. Step\n   ```sh\n   ls\n   ```\nend\n";

        let found = lines(page).into_iter();
        let found: Vec<_> = found.map(|line| (line.number, line.language)).collect();

        assert_eq!(found, [(1, None), (3, Some("sh")), (5, None)]);
    }
}
