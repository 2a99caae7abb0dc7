//! Rows of listings, as the model expects them and as responses contain them.

use std::collections::BTreeMap;

use cairn_dev_tests::request::Request;

use crate::call::{Difference, child};
use crate::document::Element;
use crate::model::{Object, Page, Pattern};
use crate::observed_time::ObservedTime;
use crate::text::url_decoded;

/// Row of a listing: element name, and texts of its child elements by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) element: String,
    pub(crate) fields: BTreeMap<String, String>,
}

impl Row {
    pub(crate) fn new(element: &str, fields: &[(&str, &str)]) -> Self {
        let owned = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
        Self {
            element: element.to_owned(),
            fields: fields.iter().map(owned).collect(),
        }
    }

    /// Adds the fields that describe an object.
    pub(crate) fn describe(&mut self, object: &Object) {
        let mut add = |name: &str, text: String| self.fields.insert(name.to_owned(), text);
        add("ETag", format!("\"{}\"", object.etag));
        add("Size", object.body.len().to_string());
        add("StorageClass", object.settings.listed_class().to_owned());
        if let Some(checksum) = &object.checksum {
            add("ChecksumAlgorithm", checksum.algorithm.name().to_owned());
            add("ChecksumType", checksum.form.name().to_owned());
        }
    }

    /// Reads a row from a response, without the fields that only the server can choose: times and owners.
    fn read(element: &Element, is_encoded: bool) -> Result<Self, Difference> {
        let mut row = Self::new(&element.name, &[]);
        for field in &element.children {
            if ["LastModified", "Initiated", "Owner", "Initiator"].contains(&field.name.as_str()) {
                continue;
            }
            let text = match field.name.as_str() {
                "Key" => decoded(&field.text, is_encoded)?,
                _ => field.text.clone(),
            };
            row.fields.insert(field.name.clone(), text);
        }
        Ok(row)
    }
}

/// Parameters that all listings of keys have in common.
#[derive(Clone, Debug)]
pub(crate) struct ListParameters {
    pub(crate) pattern: Pattern,
    pub(crate) limit: Option<usize>,
    /// Whether the response encodes keys as in URLs (`encoding-type=url`).
    pub(crate) is_encoded: bool,
}

impl ListParameters {
    /// Maximum number of rows and common prefixes on a page.
    pub(crate) fn page_len(&self) -> usize {
        let limit = self.limit.unwrap_or(crate::model::MAX_PAGE_LEN);
        limit.min(crate::model::MAX_PAGE_LEN)
    }

    /// Adds the parameters to a request; `limit` is the name of the page length parameter.
    pub(crate) fn apply_to(&self, mut request: Request, limit: &str) -> Request {
        for (name, text) in [
            ("prefix", &self.pattern.prefix),
            ("delimiter", &self.pattern.delimiter),
        ] {
            if !text.is_empty() {
                request = request.query(name, text.clone());
            }
        }
        if let Some(len) = self.limit {
            request = request.query(limit, len.to_string());
        }
        if self.is_encoded {
            request = request.query("encoding-type", "url");
        }
        request
    }

    /// Checks the elements that all listings have in common, and compares the listed rows with `rows`, which
    /// the model expects.
    ///
    /// # Errors
    /// Returns the first difference.
    pub(crate) fn check<Item>(
        &self,
        root: &Element,
        page: &Page<Item>,
        rows: &[Row],
        limit: &str,
    ) -> Result<(), Difference> {
        let encoding = self.is_encoded.then_some("url");
        expect_text(root, "EncodingType", encoding)?;
        expect_text(root, limit, Some(&self.page_len().to_string()))?;
        let is_truncated = page.next.is_some().to_string();
        expect_text(root, "IsTruncated", Some(&is_truncated))?;
        if root.name == "ListMultipartUploadsResult" && self.pattern.prefix.is_empty() {
            expect_text(root, "Prefix", None)?;
        } else {
            self.expect_key(root, "Prefix", &self.pattern.prefix)?;
        }
        if !self.pattern.delimiter.is_empty() {
            self.expect_key(root, "Delimiter", &self.pattern.delimiter)?;
        }
        let prefixes: Result<Vec<String>, Difference> = root
            .all("CommonPrefixes")
            .map(|prefix| decoded(child(prefix, "Prefix")?, self.is_encoded))
            .collect();
        expect_list("common prefixes", &page.prefixes, &prefixes?)?;
        let actual: Result<Vec<Row>, Difference> = root
            .children
            .iter()
            .filter(|child| ROWS.contains(&child.name.as_str()))
            .map(|row| Row::read(row, self.is_encoded))
            .collect();
        expect_list("rows", rows, &actual?)
    }

    /// Checks an element that contains a key or a prefix.
    ///
    /// # Errors
    /// Returns a difference when the element is missing or has another text.
    pub(crate) fn expect_key(
        &self,
        root: &Element,
        name: &str,
        expected: &str,
    ) -> Result<(), Difference> {
        let actual = decoded(child(root, name)?, self.is_encoded)?;
        crate::call::expect_equal(name, &expected, &actual.as_str())
    }
}

const ROWS: [&str; 4] = ["Contents", "Version", "DeleteMarker", "Upload"];

/// Checks the text of a child element. If `expected` is `None`, the element must be absent.
///
/// # Errors
/// Returns a difference when the element does not match `expected`.
pub(crate) fn expect_text(
    root: &Element,
    name: &str,
    expected: Option<&str>,
) -> Result<(), Difference> {
    crate::call::expect_equal(name, &expected, &root.child(name))
}

/// Compares two lists item by item.
///
/// # Errors
/// Returns the first item that differs.
pub(crate) fn expect_list<Item: PartialEq + std::fmt::Debug>(
    what: &str,
    expected: &[Item],
    actual: &[Item],
) -> Result<(), Difference> {
    let len = expected.len().max(actual.len());
    for at in 0..len {
        let wanted = expected.get(at);
        let found = actual.get(at);
        if wanted != found {
            let what = format!("{what}, item {at} of {}/{}", expected.len(), actual.len());
            return Err(Difference::new(&what, &wanted, &found));
        }
    }
    Ok(())
}

/// Reads a time from the child element `name` of `row`, and records it in `observed`.
///
/// # Errors
/// Returns a difference when the time is missing or malformed, or an earlier response contained another one.
pub(crate) fn observe_time(
    observed: &mut ObservedTime,
    row: &Element,
    name: &str,
) -> Result<(), Difference> {
    let time = child(row, name)?;
    observed
        .observe(time)
        .map_err(|known| Difference::new(name, &known, &row))
}

fn decoded(text: &str, is_encoded: bool) -> Result<String, Difference> {
    if !is_encoded {
        return Ok(text.to_owned());
    }
    url_decoded(text).ok_or_else(|| Difference::new("encoding", &"URL encoding", &text))
}
