//! XML of S3 and IAM as a tree of elements, without their attributes.

use std::fmt::{self, Display};

use cairn_s3::date::parse_iso8601;
use cairn_types::time::Timestamp;
use quick_xml::Reader;
use quick_xml::escape::{partial_escape, unescape};
use quick_xml::events::Event;

const DEPTH_MAX: usize = 16;

/// Element with either text or children. A path is a list of names with slashes, such as `Owner/ID`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Xml {
    /// Name without its namespace.
    pub name: String,
    /// Unescaped text.
    pub text: String,
    /// Nested elements, in order.
    pub children: Vec<Xml>,
}

impl Xml {
    pub(crate) fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..Self::default()
        }
    }

    /// Parses a response of the gateway; `None` if it is not XML.
    pub fn parse(document: &str) -> Option<Self> {
        let mut reader = Reader::from_str(document);
        reader.config_mut().expand_empty_elements = true;
        let (mut parents, mut current) = (Vec::new(), Self::default());
        loop {
            match reader.read_event().ok()? {
                Event::Start(tag) if parents.len() < DEPTH_MAX => {
                    let child = Self::new(tag.local_name().as_ref());
                    parents.push(std::mem::replace(&mut current, child));
                }
                Event::End(_) => current = parents.pop()?.with(current),
                Event::Text(part) => current.text.push_str(&part.xml10_content()),
                Event::GeneralRef(name) => match &*name.xml10_content() {
                    // XML has no such character, but a key in a listing may.
                    "#x0" => current.text.push('\0'),
                    name => current.text.push_str(&unescape(&format!("&{name};")).ok()?),
                },
                Event::Decl(_) => {}
                Event::Eof if parents.is_empty() => return current.children.pop(),
                _ => return None,
            }
        }
    }

    pub(crate) fn with(self, child: Self) -> Self {
        self.with_all([child])
    }

    pub(crate) fn with_all(mut self, children: impl IntoIterator<Item = Self>) -> Self {
        self.children.extend(children);
        self
    }

    /// Appends a child that has only text.
    pub(crate) fn with_text(self, name: &str, text: impl Display) -> Self {
        self.with(Self {
            text: text.to_string(),
            ..Self::new(name)
        })
    }

    /// Returns the elements at a path, in the order of the document.
    pub(crate) fn all(&self, path: &str) -> std::vec::IntoIter<&Self> {
        let mut found = vec![self];
        for name in path.split('/') {
            let children = found.into_iter().flat_map(|parent| &parent.children);
            found = children.filter(|child| child.name == name).collect();
        }
        found.into_iter()
    }

    pub(crate) fn child(&self, path: &str) -> Option<&Self> {
        self.all(path).next()
    }

    pub(crate) fn get(&self, path: &str) -> Option<&str> {
        Some(&self.child(path)?.text)
    }

    /// Like `get`, but an absent element counts as empty.
    pub(crate) fn text_of(&self, path: &str) -> &str {
        self.get(path).unwrap_or_default()
    }

    pub(crate) fn number(&self, path: &str) -> Option<u64> {
        self.get(path)?.trim().parse().ok()
    }

    pub(crate) fn time(&self, path: &str) -> Option<Timestamp> {
        parse_iso8601(self.get(path)?)
    }
}

impl Display for Xml {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{}>{}", self.name, escape(&self.text))?;
        for child in &self.children {
            write!(f, "{child}")?;
        }
        write!(f, "</{}>", self.name)
    }
}

/// Escapes markup, and also control characters, because parsers rewrite line breaks.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in partial_escape(text).chars() {
        if letter.is_control() {
            escaped.extend(["&#", &u32::from(letter).to_string(), ";"]);
        } else {
            escaped.push(letter);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_survives_writing_and_parsing() {
        let key = " <a>&\"'\r\n\u{1}é ";
        let tree = Xml::new("A").with(Xml::new("B").with_text("Key", key).with_text("Key", " "));
        assert_eq!(Xml::parse(&tree.to_string()).unwrap(), tree);
        assert_eq!((tree.text_of("B/Key"), tree.all("B/Key").count()), (key, 2));
    }

    #[test]
    fn malformed_documents_are_rejected() {
        let deep = "<A>".repeat(17) + &"</A>".repeat(17);
        for wrong in [
            "",
            "<A><B/>",
            "<A></B>",
            "<A>&e;</A>",
            "<!DOCTYPE A><A/>",
            &deep,
        ] {
            assert_eq!(Xml::parse(wrong), None, "{wrong}");
        }
    }
}
