//! Extraction of the few values that the client needs from XML responses.

/// Returns the escaped text of each XML element with this name and without attributes.
pub fn elements<'a>(xml: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    let tags = xml.split('<');
    tags.filter_map(move |tag| tag.strip_prefix(name)?.strip_prefix('>'))
}

/// Returns the unescaped text of the first XML element with this name.
pub fn text(xml: &str, name: &str) -> Option<String> {
    elements(xml, name).next().map(unescape)
}

/// Replaces the references that servers use in XML text.
pub fn unescape(text: &str) -> String {
    let references = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    let replace =
        |text: String, (reference, character): (&str, &str)| text.replace(reference, character);
    references.into_iter().fold(text.to_owned(), replace)
}
