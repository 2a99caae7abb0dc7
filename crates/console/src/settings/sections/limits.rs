//! The limits of the quota.

use serde_json::Value;

use super::{Section, Sentence, all_of};
use crate::settings::form::{Field, Form, Input};
use crate::settings::store::Store;
use crate::{Document, documents, format, pointer, text};

documents! {
    struct Limits { bytes: Option<u64>, objects: Option<u64>, requests_per_second: Option<u64>, bytes_per_second: Option<u64> }
}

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

#[rustfmt::skip]
const FIELDS: &[&[Field]] = &[
    &[Field::new(pointer!(Limits: bytes), text::quota::bytes(), Input::Size).hint(text::quota::bytes_hint())],
    &[
        Field::new(pointer!(Limits: objects), text::quota::objects(), Input::Number),
        Field::new(pointer!(Limits: requests_per_second), text::quota::rate(), Input::Number),
    ],
    &[Field::new(pointer!(Limits: bytes_per_second), text::quota::byte_rate(), Input::Size).hint(text::quota::byte_rate_hint())],
];

fn describe(document: &Value) -> Sentence {
    let quota = Limits::read(document);
    let limits = [
        quota.bytes.map(format::size),
        quota.objects.map(text::quota::object_count),
        quota.requests_per_second.map(text::quota::request_count),
        quota
            .bytes_per_second
            .map(|rate| text::quota::per_second(format::size(rate))),
    ];
    Sentence::new(text::quota::at_most(all_of(limits.into_iter().flatten())))
}
