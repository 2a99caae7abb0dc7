//! Names and defaults in the page of settings. The meanings and the order of the rows are written by hand.

/// Path of the page from the root of the repository.
pub const SETTINGS_PAGE: &str = "docs/reference/settings.md";

/// Returns `page` with the settings in `defaults`, which has a line `NAME: DEFAULT` for each.
///
/// A new setting gets a row without a meaning, after the last one of its section, or else at the end of the page. An
/// empty default leaves its cell as it is, because that may have a word such as "required".
pub fn with_settings(page: &str, defaults: &str) -> String {
    let mut lines: Vec<String> = page.lines().map(str::to_owned).collect();
    for (name, default) in defaults.lines().filter_map(|line| line.split_once(':')) {
        let default = default.trim();
        let start = format!("| `{name}` |");
        let cells = format!("{start} {default}");
        let cells = cells.trim_end();
        if let Some(row) = lines.iter_mut().find(|line| line.starts_with(&start)) {
            let meaning = row.splitn(4, '|').nth(3).unwrap_or_default();
            if !default.is_empty() {
                *row = format!("{cells} |{meaning}");
            }
        } else {
            let section = name.split_once('.').map_or(name, |(section, _)| section);
            let sibling = format!("| `{section}.");
            let last = lines.iter().rposition(|line| line.starts_with(&sibling));
            let position = last.map_or(lines.len(), |last| last + 1);
            lines.insert(position, format!("{cells} | |"));
        }
    }
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_and_rows_follow_the_program_and_meanings_stay() {
        let page = "| `a.x` | `1` | first |\n| `a.y` | required | second |\n\nText.\n";
        let defaults = "a.x: `:2`\na.y: \na.z: \nb.x: `3`\n";

        let written = with_settings(page, defaults);

        assert_eq!(
            written,
            "| `a.x` | `:2` | first |\n| `a.y` | required | second |\n| `a.z` | | |\n\nText.\n| `b.x` | `3` | |\n"
        );
        assert_eq!(with_settings(&written, defaults), written);
    }
}
