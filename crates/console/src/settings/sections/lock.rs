//! Object Lock and the default retention.

use cairn_s3::operations::Operation;
use serde_json::Value;

use super::{Section, Sentence};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::json::{at, set, take};
use crate::settings::store::{Store, Stored, Subresource};
use crate::text;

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

const MODE: &str = "/Rule/DefaultRetention/Mode";
const DAYS: &str = "/Rule/DefaultRetention/Days";
const YEARS: &str = "/Rule/DefaultRetention/Years";

const FIELDS: &[&[Field]] = &[
    &[Field::new(
        MODE,
        text::object_lock::mode(),
        Input::OneOf(MODES),
    )],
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

fn finish(document: &mut Value) -> Result<(), &'static str> {
    if at(document, MODE).is_null() {
        take(document, "", "Rule");
    } else if at(document, DAYS).is_null() == at(document, YEARS).is_null() {
        return Err(text::object_lock::needs_period());
    }
    set(document, "/ObjectLockEnabled", "Enabled".into());
    Ok(())
}

fn describe(document: &Value) -> Sentence {
    let days = at(document, DAYS)
        .as_u64()
        .map(text::object_lock::day_count);
    let period = days.or(at(document, YEARS)
        .as_u64()
        .map(text::object_lock::year_count));
    let sentence = match period {
        Some(period) if at(document, MODE) == "COMPLIANCE" => {
            text::object_lock::in_compliance(period)
        }
        Some(period) => text::object_lock::in_governance(period),
        None => text::object_lock::without_default().to_owned(),
    };
    Sentence::new(sentence).marked(text::settings::enabled(), "ok")
}

fn warning(stored: &Stored, proposed: &Value) -> Option<&'static str> {
    if at(proposed, MODE) == "COMPLIANCE" {
        return Some(text::object_lock::compliance_warning());
    }
    stored
        .document
        .is_null()
        .then_some(text::object_lock::warning())
}
