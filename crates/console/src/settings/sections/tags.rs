//! Tags of the bucket.

use cairn_s3::operations::Operation;
use serde_json::Value;

use super::{RuleLists, Section, Sentence};
use crate::settings::form::{Field, Form, Input};
use crate::settings::json::set;
use crate::settings::store::{Store, Subresource};
use crate::{Document, documents, pointer, text};

documents! {
    struct Tagging { TagSet: Vec<Tag> }
    struct Tag { Key: String, Value: String }
}

pub(super) const SECTION: Section = Section {
    name: "tags",
    title: text::bucket_tags::title(),
    about: text::bucket_tags::about(),
    unset: text::bucket_tags::unset(),
    store: Store::S3(Subresource {
        parameter: "tagging",
        root: Some("Tagging"),
        option: "--tagging",
        get: Operation::GetBucketTagging,
        put: Operation::PutBucketTagging,
        delete: Some(Operation::DeleteBucketTagging),
    }),
    rules: Some(RuleLists {
        lists: &[(pointer!(Tagging: TagSet), "")],
        add: Some(text::bucket_tags::add()),
    }),
    form: Form {
        finish,
        ..Form::new(FIELDS)
    },
    describe,
    warning: |_, _| None,
};

const FIELDS: &[&[Field]] = &[&[
    Field::new(pointer!(Tag: Key), text::bucket_tags::key(), Input::Text),
    Field::new(
        pointer!(Tag: Value),
        text::bucket_tags::value(),
        Input::Text,
    ),
]];

fn finish(tag: &mut Value) -> Result<(), &'static str> {
    tag.pointer(pointer!(Tag: Key))
        .ok_or(text::bucket_tags::needs_key())?;
    set(tag, pointer!(Tag: Value), Tag::read(tag).Value.into());
    Ok(())
}

fn describe(tag: &Value) -> Sentence {
    let tag = Tag::read(tag);
    Sentence::new(tag.Value).named(tag.Key)
}
