//! Makes all that a page shows printable, whichever template has written it.

use cairn_admin_api::printable;

/// Starts of the attributes that browsers show or read out. All others, such as values and links, are for programs.
const SHOWN_ATTRIBUTES: [&str; 6] = [
    " alt=\"",
    " aria-description=\"",
    " aria-label=\"",
    " data-confirm=\"",
    " placeholder=\"",
    " title=\"",
];

/// Marks the unsafe characters in the text of a page. Links and the values of fields stay exact.
///
/// Templates escape `<`, `>` and `"` in data, so these characters always belong to the markup.
pub(crate) fn page(html: String) -> String {
    if !html.contains(|character| printable::is_unsafe(character) && character != '\n') {
        return html;
    }
    let mut page = String::with_capacity(html.len());
    let mut is_field = false;
    for piece in html.split_inclusive('>') {
        let (text, tag) = piece.split_at(piece.find('<').unwrap_or(piece.len()));
        append(&mut page, text, !is_field);
        is_field = tag.starts_with("<textarea");
        let mut is_shown = false;
        for part in tag.split_inclusive('"') {
            append(&mut page, part, is_shown);
            is_shown = SHOWN_ATTRIBUTES.iter().any(|start| part.ends_with(start));
        }
    }
    page
}

fn append(page: &mut String, text: &str, is_shown: bool) {
    if is_shown {
        // Browsers send the lines of a field with both characters.
        page.push_str(&printable::text(&text.replace("\r\n", "\n")));
    } else {
        page.push_str(text);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_and_labels_are_marked_and_values_stay_exact() {
        let html =
            r#"<p title="S">S</p><input value="X" aria-label="S"><textarea name="a">X</textarea>S"#;
        let page = super::page(html.replace(['S', 'X'], "\u{202e}\u{9b}"));
        let expected = html
            .replace('S', "⟨U+202E⟩⟨U+009B⟩")
            .replace('X', "\u{202e}\u{9b}");
        assert_eq!(page, expected);
    }
}
