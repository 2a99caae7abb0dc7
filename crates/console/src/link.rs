//! Relative links to pages, and the encoding of queries and forms.

use std::fmt::{self, Display};

pub(crate) use cairn_s3::uri::{encode, encode_path, encode_query};
use percent_encoding::percent_decode_str;

use crate::{PageError, Route, text};

/// Maximum number of fields of a form or a query.
const FIELDS_MAX: usize = 10_000;

/// Route of the console with a query. No value can make it lead elsewhere.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Link(String);

impl Link {
    pub(crate) fn to(route: &'static str) -> Self {
        Self(if route.is_empty() { "./" } else { route }.to_owned())
    }

    /// Reads a link from a browser; `None` unless it names a page of the route table.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (name, query) = text.split_once('?').unwrap_or((text, ""));
        let route = Route::find(false, name.trim_start_matches("./"))?;
        Some(Self::to(route.name).with_all(&Fields::parse(query).ok()?))
    }

    /// Appends a parameter, unless its value is empty.
    pub(crate) fn with(mut self, name: &str, value: impl Display) -> Self {
        let value = value.to_string();
        if !value.is_empty() {
            let separator = if self.0.contains('?') { "&" } else { "?" };
            self.0
                .extend([separator, &encode(name), "=", &encode_path(&value)]);
        }
        self
    }

    pub(crate) fn with_optional(self, name: &str, value: Option<impl Display>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    pub(crate) fn with_all(self, fields: &Fields) -> Self {
        fields
            .0
            .iter()
            .fold(self, |link, (name, value)| link.with(name, value))
    }
}

impl Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Decoded names and values of a query or a form. Has no `Debug`, because forms contain passwords.
#[derive(Default)]
pub(crate) struct Fields(Vec<(String, String)>);

impl Fields {
    pub(crate) fn parse(text: &str) -> Result<Self, PageError> {
        let mut fields = Vec::new();
        for field in text.split('&').filter(|field| !field.is_empty()) {
            if fields.len() == FIELDS_MAX {
                return Err(PageError::invalid(text::error::too_large()));
            }
            let (name, value) = field.split_once('=').unwrap_or((field, ""));
            fields.push((decode(name)?, decode(value)?));
        }
        Ok(Self(fields))
    }

    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self.0.iter();
        pairs.map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub(crate) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter_map(move |(key, value)| (key == name).then_some(value.as_str()))
    }
}

/// Decodes `%XX`, and `+` as a space. Rejects invalid UTF-8, because a replacement would name another key.
pub(crate) fn decode(encoded: &str) -> Result<String, PageError> {
    let bytes = percent_decode_str(&encoded.replace('+', " ")).collect();
    String::from_utf8(bytes).map_err(|_| PageError::invalid(text::error::encoding()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_value_survives_a_link() {
        let key = "a/../b +&=?#%2F\r\n\u{202e}\"<";
        let link = Link::to("object").with("version", "").with("key", key);
        let query = Fields::parse(link.0.strip_prefix("object?").unwrap()).unwrap();
        assert_eq!(query.0, [("key".to_owned(), key.to_owned())]);
        assert_eq!(Link::parse(&link.0), Some(link));
        assert!(decode("%FF").is_err());
    }
}
