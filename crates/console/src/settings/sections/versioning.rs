//! Versioning of the objects.

use cairn_s3::operations::Operation;
use serde_json::Value;

use super::{Section, Sentence};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::store::{Store, Subresource};
use crate::{Document, documents, pointer, text};

documents! {
    struct Configuration { Status: String }
}

pub(super) const SECTION: Section = Section {
    name: "versioning",
    title: text::versioning::title(),
    about: text::versioning::about(),
    unset: text::versioning::unset(),
    store: Store::S3(Subresource {
        parameter: "versioning",
        root: Some("VersioningConfiguration"),
        option: "--versioning-configuration",
        get: Operation::GetBucketVersioning,
        put: Operation::PutBucketVersioning,
        delete: None,
    }),
    rules: None,
    form: Form::new(FIELDS),
    describe,
    warning: |_, _| None,
};

const FIELDS: &[&[Field]] = &[&[Field::new(
    pointer!(Configuration: Status),
    text::versioning::title(),
    Input::OneOf(STATES),
)
.hint(text::versioning::hint())]];

const STATES: Choices = &[
    ("Enabled", text::settings::enabled()),
    ("Suspended", text::versioning::suspended()),
];

fn describe(document: &Value) -> Sentence {
    if Configuration::read(document).Status == "Enabled" {
        Sentence::new(text::versioning::is_enabled()).marked(text::settings::enabled(), "ok")
    } else {
        Sentence::new(text::versioning::is_suspended())
            .marked(text::versioning::suspended(), "warn")
    }
}
