//! Parser for untrusted XML. Builds a small tree, with limits on depth and number of elements.
//!
//! In a request, but not in a [`Reply`], the parser rejects:
//! - document types, processing instructions, and entities that XML does not predefine
//! - text between elements
//! - a second root, or text after the root
//! - elements beyond the limits
//!
//! Names are compared without their namespace prefix, because clients disagree about the namespace and S3
//! accepts all of them. Only the attribute `type` is kept: in ACLs it distinguishes the kinds of grantees.

use quick_xml::Reader;
use quick_xml::escape::{EscapeError, ParseCharRefError};
use quick_xml::events::{BytesRef, BytesStart, Event};

use crate::code::Code;
use crate::error::S3Error;

/// Maximum nesting of elements. The documents of S3 need six levels.
const DEPTH_LIMIT: usize = 8;

/// Maximum nesting and number of elements in a reply. A full page of a listing has about 15,000 elements.
const REPLY_DEPTH_LIMIT: usize = 32;
const REPLY_ELEMENT_LIMIT: usize = 500_000;

/// Error for a document that is malformed or has unexpected elements. `From` converts it to `MalformedXML`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Malformed;

impl From<Malformed> for S3Error {
    fn from(_: Malformed) -> Self {
        Self::new(Code::MalformedXML)
    }
}

/// Creates a `MalformedXML` error for an element with an invalid value. The hint names the element, the value
/// that was found and the expected values.
pub(crate) fn invalid_text(element: &str, found: &str, expected: &str) -> S3Error {
    S3Error::from(Malformed).hint(&format!("{element} must be {expected}, not \"{found}\""))
}

/// Creates a `MalformedXML` error with a hint.
pub(crate) fn malformed(hint: &str) -> S3Error {
    S3Error::from(Malformed).hint(hint)
}

/// Returns all children. An unknown one is an error, because a rule that ignored a misspelled condition would
/// select more objects than the client intends.
pub(crate) fn known_children<'a>(
    parent: &'a Element,
    allowed: &[&str],
) -> Result<&'a [Element], S3Error> {
    parent.children(allowed).map_err(|_| {
        let mut names = parent.children.iter().map(Element::name);
        let found = names.find(|name| !allowed.contains(name)).unwrap_or("text");
        let allowed = allowed.join(", ");
        malformed(&format!(
            "{} can only contain {allowed}, not {found}",
            parent.name
        ))
    })
}

/// Parses the required `Status` of a rule or an option.
pub(crate) fn is_enabled(parent: &Element) -> Result<bool, S3Error> {
    match parent.optional("Status")?.unwrap_or_default().trim() {
        "Enabled" => Ok(true),
        "Disabled" => Ok(false),
        other => Err(invalid_text("Status", other, "Enabled or Disabled")),
    }
}

/// Adds a hint about the encoding to a parse error if `document` is not UTF-8.
pub fn explain_encoding(error: S3Error, document: &[u8]) -> S3Error {
    // UTF-16 text without a byte-order mark can pass as valid UTF-8, so check for zero bytes too.
    if document.contains(&0) || std::str::from_utf8(document).is_err() {
        error.hint("the document must be encoded in UTF-8")
    } else {
        error
    }
}

/// Body of a response, from any server.
///
/// Invalid UTF-8 is replaced, and declarations are skipped. Unknown references and line breaks stay as they are.
#[derive(Debug)]
pub struct Reply {
    /// Nameless element around all that precedes the first syntax error.
    pub document: Element,
    /// Whether the whole body was read, and closes all its elements.
    pub is_complete: bool,
}

impl Reply {
    /// Parses any bytes in one pass.
    pub fn parse(body: &[u8]) -> Self {
        let mut builder = Builder::new(REPLY_ELEMENT_LIMIT, false);
        builder.open.push(Element::default());
        let is_read = builder.read(&String::from_utf8_lossy(body)).is_ok();
        let is_complete = is_read && builder.open.len() == 1;
        while builder.end().is_ok() {}
        Self {
            document: builder.root.unwrap_or_default(),
            is_complete,
        }
    }

    /// Returns the root element; `None` if the body is not XML.
    pub fn into_root(mut self) -> Option<Element> {
        self.document.children.pop().filter(|_| self.is_complete)
    }
}

/// XML element, which contains either other elements or text.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Element {
    name: String,
    kind: Option<String>,
    children: Vec<Element>,
    text: String,
}

impl Element {
    /// Parses a document with this root element and at most `element_limit` elements.
    ///
    /// Cost: one pass over `body`, up to the first error; no recursion.
    pub(crate) fn parse(body: &[u8], root: &str, element_limit: usize) -> Result<Self, Malformed> {
        let text = std::str::from_utf8(body).map_err(|_| Malformed)?;
        let mut builder = Builder::new(element_limit, true);
        builder.read(text)?;
        let element = builder.root.filter(|element| element.name == root);
        element.ok_or(Malformed)
    }

    /// Like `parse`, for an operation that rejects an empty body with `MissingRequestBodyError`.
    pub(crate) fn parse_body(body: &[u8], root: &str, limit: usize) -> Result<Self, S3Error> {
        if body.is_empty() {
            return Err(Code::MissingRequestBodyError.into());
        }
        Ok(Self::parse(body, root, limit)?)
    }

    /// Returns the name without its namespace prefix.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the text with all whitespace, and with its references resolved.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the children, whatever their names are.
    pub fn elements(&self) -> &[Self] {
        &self.children
    }

    /// Returns the elements at any depth that have one of these names, in document order.
    pub fn find_all(&self, names: &[&str]) -> Vec<&Self> {
        let mut found = Vec::new();
        for child in &self.children {
            found.extend(names.contains(&child.name()).then_some(child));
            found.extend(child.find_all(names));
        }
        found
    }

    /// Returns the text of the first element at any depth that has this name and is not empty.
    pub fn find(&self, name: &str) -> Option<&str> {
        let mut texts = self.find_all(&[name]).into_iter().map(Self::text);
        texts.find(|text| !text.is_empty())
    }

    /// Returns the value of the attribute `type`, whose name may have any namespace prefix.
    pub(crate) fn kind(&self) -> Option<&str> {
        self.kind.as_deref()
    }

    /// Returns the child with this name, or `None`. Two such children are an error.
    pub(crate) fn optional_child(&self, name: &str) -> Result<Option<&Element>, Malformed> {
        let mut found = self.children.iter().filter(|child| child.name == name);
        match (found.next(), found.next()) {
            (found, None) => Ok(found),
            (_, Some(_)) => Err(Malformed),
        }
    }

    /// Returns the child with this name. It is an error if there is none, or more than one.
    pub(crate) fn required_child(&self, name: &str) -> Result<&Element, Malformed> {
        self.optional_child(name)?.ok_or(Malformed)
    }

    /// Returns the texts of all children with this name, which must be leaves.
    pub(crate) fn texts(&self, name: &str) -> Result<Vec<String>, Malformed> {
        let found = self.children.iter().filter(|child| child.name == name);
        let texts = found.map(|child| child.leaf_text().map(str::to_owned));
        texts.collect()
    }

    /// Returns all children. A child with a name that is not in `allowed` is an error.
    pub(crate) fn children(&self, allowed: &[&str]) -> Result<&[Element], Malformed> {
        let known = |child: &Element| allowed.contains(&child.name.as_str());
        if self.children.iter().all(known) && self.text.trim().is_empty() {
            Ok(&self.children)
        } else {
            Err(Malformed)
        }
    }

    /// Returns the text of a leaf (an element without children), with all whitespace.
    pub(crate) fn leaf_text(&self) -> Result<&str, Malformed> {
        if self.children.is_empty() {
            Ok(&self.text)
        } else {
            Err(Malformed)
        }
    }

    /// Returns the text of the child with this name, or `None`. Two such children are an error.
    pub(crate) fn optional(&self, name: &str) -> Result<Option<&str>, Malformed> {
        self.optional_child(name)?.map(Self::leaf_text).transpose()
    }

    /// Returns the text of the child with this name. It is an error if there is none, or more than one.
    pub(crate) fn required(&self, name: &str) -> Result<&str, Malformed> {
        self.optional(name)?.ok_or(Malformed)
    }
}

/// Parser state: the open elements, outermost first, and the root once it is closed.
struct Builder {
    open: Vec<Element>,
    root: Option<Element>,
    elements_left: usize,
    is_strict: bool,
}

impl Builder {
    fn new(element_limit: usize, is_strict: bool) -> Self {
        Self {
            open: Vec::new(),
            root: None,
            elements_left: element_limit,
            is_strict,
        }
    }

    fn read(&mut self, text: &str) -> Result<(), Malformed> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let mut reader = Reader::from_str(text);
        reader.config_mut().allow_dangling_amp = !self.is_strict;
        let mut is_first = true;
        loop {
            let event = reader.read_event().map_err(|_| Malformed)?;
            match event {
                Event::Start(start) => self.start(&start)?,
                Event::Empty(start) => {
                    self.start(&start)?;
                    self.end()?;
                }
                Event::End(_) => self.end()?,
                Event::Text(content) if !self.is_strict => self.character_data(&content)?,
                Event::Text(content) => self.characters(&content.xml10_content())?,
                Event::CData(content) => self.character_data(&content.xml10_content())?,
                Event::GeneralRef(reference) => match resolve(&reference) {
                    Ok(letter) => self.character_data(letter.encode_utf8(&mut [0; 4]))?,
                    Err(malformed) if self.is_strict => return Err(malformed),
                    Err(_) => self.character_data(&["&", &reference, ";"].concat())?,
                },
                Event::Eof => return Ok(()),
                Event::Comment(_) => {}
                Event::Decl(_) if is_first => {}
                _ if !self.is_strict => {}
                Event::Decl(_) | Event::PI(_) | Event::DocType(_) => return Err(Malformed),
            }
            is_first = false;
        }
    }

    fn start(&mut self, tag: &BytesStart<'_>) -> Result<(), Malformed> {
        let depth_limit = if self.is_strict {
            DEPTH_LIMIT
        } else {
            REPLY_DEPTH_LIMIT
        };
        let allowed = self.root.is_none() && self.open.len() < depth_limit;
        self.elements_left = self.elements_left.checked_sub(1).ok_or(Malformed)?;
        if !allowed {
            return Err(Malformed);
        }
        self.open.push(Element {
            name: tag.local_name().as_ref().to_owned(),
            kind: kind_of(tag),
            ..Element::default()
        });
        Ok(())
    }

    fn end(&mut self) -> Result<(), Malformed> {
        let mut closed = self.open.pop().ok_or(Malformed)?;
        if !closed.children.is_empty() {
            if self.is_strict && !closed.text.trim().is_empty() {
                return Err(Malformed);
            }
            closed.text = String::new();
        }
        match self.open.last_mut() {
            Some(parent) => parent.children.push(closed),
            None => self.root = Some(closed),
        }
        Ok(())
    }

    /// Adds text. Outside the root only whitespace is allowed.
    fn characters(&mut self, text: &str) -> Result<(), Malformed> {
        if self.open.is_empty() && text.trim().is_empty() {
            return Ok(());
        }
        self.character_data(text)
    }

    fn character_data(&mut self, text: &str) -> Result<(), Malformed> {
        if self.is_strict && text.chars().any(is_noncharacter) {
            return Err(Malformed);
        }
        self.open.last_mut().ok_or(Malformed)?.text.push_str(text);
        Ok(())
    }
}

/// Returns the value of the attribute `type`. Other attributes and malformed ones are ignored.
fn kind_of(tag: &BytesStart<'_>) -> Option<String> {
    let mut attributes = tag.attributes();
    let mut readable = attributes.with_checks(false).flatten();
    let kind = readable.find(|attribute| attribute.key.local_name().as_ref() == "type")?;
    Some(kind.value.trim().to_owned())
}

/// Returns whether a character is forbidden even when it is written as a character reference. Control
/// characters other than NUL are allowed, because object keys can contain them.
fn is_noncharacter(letter: char) -> bool {
    matches!(letter, '\0' | '\u{fffe}' | '\u{ffff}')
}

fn resolve(reference: &BytesRef<'_>) -> Result<char, Malformed> {
    match reference.resolve_char_ref() {
        Ok(Some(letter)) => return Ok(letter),
        Ok(None) => {}
        // XML has no such character, but a key in a listing may. `character_data` rejects it in a request.
        Err(quick_xml::Error::Escape(EscapeError::InvalidCharRef(
            ParseCharRefError::IllegalCharacter(code),
        ))) => return char::from_u32(code).ok_or(Malformed),
        Err(_) => return Err(Malformed),
    }
    match reference.xml10_content().as_ref() {
        "lt" => Ok('<'),
        "gt" => Ok('>'),
        "amp" => Ok('&'),
        "apos" => Ok('\''),
        "quot" => Ok('"'),
        _ => Err(Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Element, Malformed> {
        Element::parse(text.as_bytes(), "Root", 100)
    }

    #[test]
    fn texts_are_unchanged_except_for_resolved_references() {
        let root = parse(
            "<?xml version=\"1.0\"?>\n<Root xmlns=\"http://any/\">\n <a> x&lt;&#x1;&amp;é\r\n</a><!-- c --><p:b><![CDATA[<&]]></p:b><c/>\n</Root>\n",
        )
        .unwrap();
        assert_eq!(root.required("a"), Ok(" x<\u{1}&é\n"));
        assert_eq!(root.required("b"), Ok("<&"));
        assert_eq!(root.optional("c"), Ok(Some("")));
        assert_eq!(root.optional("d"), Ok(None));
        assert_eq!(root.required("d"), Err(Malformed));
        assert!(root.children(&["a", "b", "c"]).is_ok());
        assert!(root.children(&["a", "b"]).is_err());
    }

    #[test]
    fn malformed_and_unsafe_documents_are_rejected() {
        let deep = format!("{}{}", "<Root>".repeat(9), "</Root>".repeat(9));
        let bottomless = "<Root>".repeat(200_000);
        let many = format!("<Root>{}</Root>", "<a/>".repeat(100));
        for bad in [
            "",
            "text",
            "<Root>",
            "</Root>",
            "<Root></root>",
            "<Other/>",
            "<Root/><Root/>",
            "<Root/>junk",
            "junk<Root/>",
            "<Root>&unknown;</Root>",
            "<Root>&#0;</Root>",
            "<Root>&#xfffe;</Root>",
            "<Root>&#xd800;</Root>",
            "<Root>a & b</Root>",
            "<Root><a/>text</Root>",
            "<Root><?php x?></Root>",
            "<!DOCTYPE Root><Root/>",
            "<!DOCTYPE lolz [<!ENTITY lol \"lol\"><!ENTITY b \"&lol;&lol;\">]><Root>&b;</Root>",
            "<!DOCTYPE foo [<!ENTITY xxe SYSTEM \"file:///etc/passwd\">]><Root>&xxe;</Root>",
            "<Root><?xml version=\"1.0\"?></Root>",
            &deep,
            &bottomless,
            &many,
        ] {
            assert_eq!(parse(bad), Err(Malformed), "{bad:.60}");
        }
        assert_eq!(
            Element::parse(b"<Root>\xff</Root>", "Root", 9),
            Err(Malformed)
        );
    }

    #[test]
    fn reply_is_read_despite_the_faults_of_other_servers() {
        let cases: [(&[u8], &str); 9] = [
            (b"<R><K> a&#13;&#x0;&amp;lt;\r\n</K></R>", " a\r\0&lt;\r\n"),
            (b"<R><K>a & b&nbsp;</K></R>", "a & b&nbsp;"),
            (b"<R><K>a\xff</K></R>", "a\u{fffd}"),
            (b"<s:R xmlns:s='u'><s:K x='1'>a</s:K></s:R>", "a"),
            (b"<R><Unknown><K/><K>a</K></Unknown></R>", "a"),
            (b" \n<?xml version='1.0'?><!DOCTYPE R><R><K>a</K></R>", "a"),
            (b"<R>text<K>a</K></R>", "a"),
            (b"text<J/><K>a</K>", "a"),
            (b"<R><K><![CDATA[a]]></K></R>", "a"),
        ];
        for (body, text) in cases {
            let reply = Reply::parse(body);
            assert_eq!(reply.document.find("K"), Some(text));
            assert!(reply.is_complete, "{text}");
        }
    }

    #[test]
    fn reply_resolves_references_to_characters_that_xml_forbids() {
        let reply = Reply::parse(b"<K>&#xFFFE;&#xffff;&#65535;&#0;&#xd800;</K>");
        let expected = "\u{fffe}\u{ffff}\u{ffff}\0&#xd800;";
        assert_eq!(reply.document.find("K"), Some(expected));
    }

    #[test]
    fn broken_reply_has_no_root_but_keeps_its_start() {
        let deep = format!("<K>a</K>{}", "<R>".repeat(200_000));
        for body in ["<R><K>a</K>", "<R><K>a</K><hr></R>", "<K>a</K></R>", &deep] {
            let reply = Reply::parse(body.as_bytes());
            assert_eq!(reply.document.find("K"), Some("a"));
            assert_eq!(reply.into_root(), None);
        }
        assert_eq!(Reply::parse(b"Bad Gateway").into_root(), None);
    }

    #[test]
    fn only_the_type_attribute_is_kept() {
        let root = parse(
            "<Root type='r' other='1'><a xmlns:xsi='u' xsi:type=\" Group \"/><b xsi:kind='x'/><c type/></Root>",
        )
        .unwrap();
        assert_eq!(root.kind(), Some("r"));
        let kind = |name| root.required_child(name).unwrap().kind();
        assert_eq!(
            (kind("a"), kind("b"), kind("c")),
            (Some("Group"), None, None)
        );
    }

    #[test]
    fn repeated_single_element_is_rejected() {
        let root = parse("<Root><a>1</a><a>2</a></Root>").unwrap();
        assert_eq!(root.optional("a"), Err(Malformed));
    }

    #[test]
    fn leaf_with_child_elements_is_rejected() {
        let root = parse("<Root><a><b/></a></Root>").unwrap();
        assert_eq!(root.optional("a"), Err(Malformed));
    }
}
