//! Types for the documents of AWS's APIs: XML replies, and settings and policies in JSON.
//!
//! A field has the name and the spelling of its member, so a page cannot name a member that no type declares.
//! Reading never fails, because the gateway has written or accepted the document: an absent member is empty or
//! `None`, and a single value counts as a list of one.

use cairn_s3::date::parse_iso8601;
use cairn_s3::xml::Element;
use cairn_types::time::Timestamp;
use serde_json::{Map, Value};

use crate::settings::json::{elements, plain};

/// Document, or part of one.
pub(crate) trait Document: Sized {
    fn read(value: &Value) -> Self;

    fn read_xml(element: &Element) -> Self {
        Self::read(&value_of(element))
    }
}

/// Declares structs that implement `Document`.
macro_rules! documents {
    ($($(#[$doc:meta])* struct $name:ident { $($member:ident: $type:ty),* $(,)? })*) => {$(
        $(#[$doc])*
        #[derive(Default)]
        #[allow(non_snake_case, reason = "the fields are spelled as in the document")]
        pub(crate) struct $name {
            $(pub(crate) $member: $type,)*
        }

        impl $crate::document::Document for $name {
            fn read(value: &serde_json::Value) -> Self {
                let member = |name: &str| value.get(name).unwrap_or(&serde_json::Value::Null);
                Self { $($member: $crate::document::Document::read(member(stringify!($member))),)* }
            }
        }
    )*};
}

/// Returns the JSON pointer of a member, for changes that keep the rest of a document as it is. A path such as
/// `Rule: Transitions[0].Days` compiles only if the types have these fields.
macro_rules! pointer {
    ($type:ty: $($member:ident $([$index:literal])?).+) => {{
        let _: fn(&$type) -> Option<()> = |part| {
            $(let part = &part.$member; $(let part = part.first()?; let _ = $index;)?)+
            let _ = part;
            None
        };
        concat!($("/", stringify!($member) $(, "/", $index)?),+)
    }};
}
pub(crate) use {documents, pointer};

/// List in a reply of IAM or SNS.
#[derive(Default)]
pub(crate) struct Members<T>(pub(crate) Vec<T>);

impl<T: Document> Document for Members<T> {
    fn read(value: &Value) -> Self {
        Self(value.get("member").map_or_default(Vec::read))
    }
}

impl<T: Document> Document for Vec<T> {
    fn read(value: &Value) -> Self {
        elements(value).iter().map(T::read).collect()
    }
}

impl<T: Document> Document for Option<T> {
    fn read(value: &Value) -> Self {
        (!value.is_null()).then(|| T::read(value))
    }
}

impl Document for Option<u64> {
    fn read(value: &Value) -> Self {
        plain(value).trim().parse().ok()
    }
}

impl Document for Option<Timestamp> {
    fn read(value: &Value) -> Self {
        parse_iso8601(value.as_str()?)
    }
}

impl Document for bool {
    fn read(value: &Value) -> Self {
        plain(value) == "true"
    }
}

impl Document for String {
    fn read(value: &Value) -> Self {
        plain(value)
    }
}

impl Document for Value {
    fn read(value: &Value) -> Self {
        value.clone()
    }
}

/// Converts an element to its text, or to an object in which repeated children form a list.
fn value_of(element: &Element) -> Value {
    if element.elements().is_empty() {
        return element.text().into();
    }
    let mut members = Map::new();
    for child in element.elements() {
        match members.entry(child.name()).or_insert(Value::Null) {
            absent @ Value::Null => *absent = value_of(child),
            Value::Array(list) => list.push(value_of(child)),
            single => *single = vec![single.take(), value_of(child)].into(),
        }
    }
    Value::Object(members)
}

#[cfg(test)]
mod tests {
    use cairn_s3::xml::Reply;

    use super::*;

    documents! {
        struct Page { Row: Vec<Row>, Names: Members<String>, Empty: Option<String>, Absent: Option<String> }
        struct Row { Size: Option<u64>, IsLatest: bool }
    }

    #[test]
    fn reply_keeps_order_spaces_and_empty_values() {
        let xml = b"<P><Row><Size>1</Size></Row><Empty/><Row/><Row><IsLatest>true</IsLatest></Row>\
                    <Names><member> a&#13;</member></Names></P>";
        let page = Page::read_xml(&Reply::parse(xml).into_root().unwrap());
        let rows: Vec<_> = page
            .Row
            .iter()
            .map(|row| (row.Size, row.IsLatest))
            .collect();
        assert_eq!(rows, [(Some(1), false), (None, false), (None, true)]);
        assert_eq!(page.Names.0, [" a\r"]);
        assert_eq!((page.Empty, page.Absent), (Some(String::new()), None));
        assert_eq!(pointer!(Page: Row[0].Size), "/Row/0/Size");
    }
}
