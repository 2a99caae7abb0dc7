//! Object Lock and the default retention.

use cairn_s3::operations::Operation;
use serde_json::Value;

use super::{Section, Sentence};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::json::{set, take};
use crate::settings::store::{Store, Stored, Subresource};
use crate::{Document, documents, pointer, text};

documents! {
    struct Configuration { ObjectLockEnabled: String, Rule: Rule }
    struct Rule { DefaultRetention: Retention }
    struct Retention { Mode: String, Days: Option<u64>, Years: Option<u64> }
}

pub(super) const SECTION: Section = Section {
    name: "lock",
    title: text::object_lock::title(),
    about: text::object_lock::about(),
    unset: text::object_lock::unset(),
    store: Store::S3(Subresource {
        parameter: "object-lock",
        root: Some("ObjectLockConfiguration"),
        option: "--object-lock-configuration",
        get: Operation::GetObjectLockConfiguration,
        put: Operation::PutObjectLockConfiguration,
        delete: None,
    }),
    rules: None,
    form: Form {
        finish,
        ..Form::new(FIELDS)
    },
    describe,
    warning,
};

const MODE: &str = pointer!(Configuration: Rule.DefaultRetention.Mode);
const DAYS: &str = pointer!(Configuration: Rule.DefaultRetention.Days);
const YEARS: &str = pointer!(Configuration: Rule.DefaultRetention.Years);

#[rustfmt::skip]
const FIELDS: &[&[Field]] = &[
    &[Field::new(MODE, text::object_lock::mode(), Input::OneOf(MODES))],
    &[
        Field::new(DAYS, text::object_lock::days(), Input::Number),
        Field::new(YEARS, text::object_lock::years(), Input::Number),
    ],
];

const MODES: Choices = &[
    ("", text::object_lock::no_default()),
    ("GOVERNANCE", text::object_lock::governance()),
    ("COMPLIANCE", text::object_lock::compliance()),
];

fn retention(document: &Value) -> Retention {
    Configuration::read(document).Rule.DefaultRetention
}

fn finish(document: &mut Value) -> Result<(), &'static str> {
    let retention = retention(document);
    if retention.Mode.is_empty() {
        take(document, pointer!(Configuration: Rule));
    } else if retention.Days.is_none() == retention.Years.is_none() {
        return Err(text::object_lock::needs_period());
    }
    set(
        document,
        pointer!(Configuration: ObjectLockEnabled),
        "Enabled".into(),
    );
    Ok(())
}

fn describe(document: &Value) -> Sentence {
    let retention = retention(document);
    let days = retention.Days.map(text::object_lock::day_count);
    let period = days.or(retention.Years.map(text::object_lock::year_count));
    let sentence = match period {
        Some(period) if retention.Mode == "COMPLIANCE" => text::object_lock::in_compliance(period),
        Some(period) => text::object_lock::in_governance(period),
        None => text::object_lock::without_default().to_owned(),
    };
    Sentence::new(sentence).marked(text::settings::enabled(), "ok")
}

fn warning(stored: &Stored, proposed: &Value) -> Option<&'static str> {
    if retention(proposed).Mode == "COMPLIANCE" {
        return Some(text::object_lock::compliance_warning());
    }
    stored
        .document
        .is_null()
        .then_some(text::object_lock::warning())
}
