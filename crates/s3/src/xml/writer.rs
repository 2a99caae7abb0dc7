//! XML writer with the conventions of S3: no indentation, one namespace, control characters as references.

/// XML namespace of most S3 documents. Error documents and a few others have no namespace.
const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";

/// Namespace of the attribute `type`.
const SCHEMA_INSTANCE: &str = "http://www.w3.org/2001/XMLSchema-instance";

/// Start of every document. If an operation may take long, its response starts with this declaration at once.
/// Spaces follow while the operation runs, then the root element.
pub const XML_DECLARATION: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";

/// Writer for one document. Element names are written unchanged, texts are escaped.
#[derive(Debug)]
pub struct XmlWriter {
    text: String,
    /// Element that `finish` closes.
    root: Option<&'static str>,
}

impl XmlWriter {
    /// Creates a document that starts with the XML declaration.
    pub fn document() -> Self {
        Self {
            text: XML_DECLARATION.to_owned(),
            root: None,
        }
    }

    /// Creates a document and opens its root, in the namespace of S3. [`Self::finish`] closes the root.
    pub fn with_root(name: &'static str) -> Self {
        let mut xml = Self::document();
        xml.open_root(name);
        xml.root = Some(name);
        xml
    }

    /// Creates a document whose root is an empty-element tag, in the namespace of S3.
    pub fn with_empty_root(name: &str) -> Self {
        let mut xml = Self::document();
        xml.push_tag("<", name, &format!(" xmlns=\"{NAMESPACE}\"/>"));
        xml
    }

    /// Creates a document without the XML declaration, which is sent separately.
    pub const fn fragment() -> Self {
        Self {
            text: String::new(),
            root: None,
        }
    }

    /// Writes the start tag of the root element, with the namespace of S3.
    pub fn open_root(&mut self, name: &str) {
        self.open_in_namespace(name, NAMESPACE);
    }

    /// Writes a start tag that declares a default namespace.
    pub fn open_in_namespace(&mut self, name: &str, namespace: &str) {
        self.push_tag("<", name, " xmlns=\"");
        self.text.push_str(namespace);
        self.text.push_str("\">");
    }

    /// Writes a start tag.
    pub fn open(&mut self, name: &str) {
        self.push_tag("<", name, ">");
    }

    /// Writes a start tag with an `xsi:type` attribute.
    pub fn open_of_type(&mut self, name: &str, kind: &str) {
        self.push_tag("<", name, " xmlns:xsi=\"");
        self.text.push_str(SCHEMA_INSTANCE);
        self.text.push_str("\" xsi:type=\"");
        push_escaped(&mut self.text, kind);
        self.text.push_str("\">");
    }

    /// Writes an end tag.
    pub fn close(&mut self, name: &str) {
        self.push_tag("</", name, ">");
    }

    /// Writes an element that contains text.
    pub fn text(&mut self, name: &str, value: &str) {
        if value.is_empty() {
            self.push_tag("<", name, "/>");
            return;
        }
        self.open(name);
        push_escaped(&mut self.text, value);
        self.close(name);
    }

    /// Writes an element that contains a value such as a number or an id.
    pub fn value(&mut self, name: &str, value: &impl ToString) {
        self.text(name, &value.to_string());
    }

    /// Writes an element that contains text, or nothing for `None`.
    pub fn optional_text(&mut self, name: &str, value: Option<&str>) {
        if let Some(value) = value {
            self.text(name, value);
        }
    }

    /// Writes text into the open element.
    pub fn characters(&mut self, value: &str) {
        push_escaped(&mut self.text, value);
    }

    /// Returns a document with one level of elements below its root, without declaration and namespace.
    pub fn flat(root: &str, texts: &[(&str, &str)]) -> String {
        let mut xml = Self::fragment();
        xml.group(root, texts);
        xml.finish()
    }

    /// Writes an element whose children contain text.
    pub fn group(&mut self, name: &str, texts: &[(&str, &str)]) {
        self.open(name);
        for (child, text) in texts {
            self.text(child, text);
        }
        self.close(name);
    }

    /// Returns the document.
    pub fn finish(mut self) -> String {
        if let Some(root) = self.root {
            self.close(root);
        }
        self.text
    }

    fn push_tag(&mut self, start: &str, name: &str, end: &str) {
        self.text.push_str(start);
        self.text.push_str(name);
        self.text.push_str(end);
    }
}

/// Appends escaped text. Control characters are written as references (`&#x1;`), as in S3, although XML 1.0
/// forbids them. Clients can avoid such references by requesting `encoding-type=url`.
fn push_escaped(text: &mut String, mut value: &str) {
    let is_special = |byte: u8| matches!(byte, b'&' | b'<' | b'>' | b'"' | 0..0x20);
    while let Some(at) = value.bytes().position(is_special) {
        let (plain, rest) = value.split_at(at);
        let (special, rest) = rest.split_at(1);
        text.push_str(plain);
        value = rest;
        match special {
            "&" => text.push_str("&amp;"),
            "<" => text.push_str("&lt;"),
            ">" => text.push_str("&gt;"),
            "\"" => text.push_str("&quot;"),
            "\r" => text.push_str("&#13;"),
            "\t" | "\n" => text.push_str(special),
            control => text.extend(control.bytes().map(|byte| format!("&#x{byte:x};"))),
        }
    }
    text.push_str(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped_as_in_s3() {
        let mut xml = XmlWriter::fragment();
        xml.text("Key", "a<b>&\"c\"\u{1}\u{1f}\r\n\té'");
        xml.text("Prefix", "");
        assert_eq!(
            xml.finish(),
            "<Key>a&lt;b&gt;&amp;&quot;c&quot;&#x1;&#x1f;&#13;\n\té'</Key><Prefix/>"
        );
    }

    #[test]
    fn document_starts_with_declaration_and_namespace() {
        let mut xml = XmlWriter::with_root("Root");
        xml.value("Count", &7);
        xml.optional_text("Missing", None);
        assert_eq!(
            xml.finish(),
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <Root xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Count>7</Count></Root>"
        );
    }
}
