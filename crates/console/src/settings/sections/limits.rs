//! The limits of the quota.

use serde_json::Value;

use super::{Section, Sentence, all_of};
use crate::settings::form::{Field, Form, Input};
use crate::settings::json::at;
use crate::settings::store::Store;
use crate::{format, text};

pub(super) const SECTION: Section = Section {
    name: "quota",
    title: text::quota::title(),
    about: text::quota::about(),
    unset: text::quota::unset(),
    store: Store::Quota,
    rules: None,
    form: Form::new(FIELDS),
    describe,
    warning: |_, _| None,
};

const FIELDS: &[&[Field]] = &[
    &[Field::new("/bytes", text::quota::bytes(), Input::Size).hint(text::quota::bytes_hint())],
    &[
        Field::new("/objects", text::quota::objects(), Input::Number),
        Field::new("/requests_per_second", text::quota::rate(), Input::Number),
    ],
];

fn describe(document: &Value) -> Sentence {
    let limit = |pointer| at(document, pointer).as_u64();
    let limits = [
        limit("/bytes").map(format::size),
        limit("/objects").map(text::quota::object_count),
        limit("/requests_per_second").map(text::quota::request_count),
    ];
    Sentence::new(text::quota::at_most(all_of(limits.into_iter().flatten())))
}
