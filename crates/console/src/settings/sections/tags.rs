//! Tags of the bucket.

use cairn_s3::operations::Operation;
use serde_json::Value;

use super::{RuleLists, Section, Sentence};
use crate::settings::form::{Field, Form, Input};
use crate::settings::json::{at, plain, set};
use crate::settings::store::{Store, Subresource};
use crate::text;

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
        lists: &[("/TagSet", "")],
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
    Field::new("/Key", text::bucket_tags::key(), Input::Text),
    Field::new("/Value", text::bucket_tags::value(), Input::Text),
]];

fn finish(tag: &mut Value) -> Result<(), &'static str> {
    tag.get("Key").ok_or(text::bucket_tags::needs_key())?;
    set(tag, "/Value", plain(at(tag, "/Value")).into());
    Ok(())
}

fn describe(tag: &Value) -> Sentence {
    Sentence::new(plain(at(tag, "/Value"))).named(at(tag, "/Key"))
}
