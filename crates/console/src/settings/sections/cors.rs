//! Rules for requests from web pages of other origins.

use cairn_s3::operations::Operation;
use serde_json::Value;

use super::{RuleLists, Section, Sentence, all_of};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::json::{at, texts};
use crate::settings::store::{Store, Subresource};
use crate::text;

pub(super) const SECTION: Section = Section {
    name: "cors",
    title: text::cors::title(),
    about: text::cors::about(),
    unset: text::cors::unset(),
    store: Store::S3(Subresource {
        parameter: "cors",
        root: Some("CORSConfiguration"),
        option: "--cors-configuration",
        get: Operation::GetBucketCors,
        put: Operation::PutBucketCors,
        delete: Some(Operation::DeleteBucketCors),
    }),
    rules: Some(RuleLists {
        lists: &[("/CORSRules", "")],
        add: Some(text::cors::add()),
    }),
    form: Form {
        finish,
        ..Form::new(FIELDS)
    },
    describe,
    warning: |_, _| None,
};

const ORIGINS: &str = "/AllowedOrigins";
const METHODS: &str = "/AllowedMethods";

const FIELDS: &[&[Field]] = &[
    &[Field::new(ORIGINS, text::cors::origins(), Input::Lines).hint(text::cors::origins_hint())],
    &[Field::new(
        METHODS,
        text::cors::methods(),
        Input::AnyOf(METHOD_NAMES),
    )],
    &[
        Field::new("/AllowedHeaders", text::cors::allowed(), Input::Lines)
            .hint(text::cors::allowed_hint()),
        Field::new("/ExposeHeaders", text::cors::exposed(), Input::Lines)
            .hint(text::cors::exposed_hint()),
    ],
    &[
        Field::new("/ID", text::settings::rule_name(), Input::Text),
        Field::new("/MaxAgeSeconds", text::cors::max_age(), Input::Number),
    ],
];

const METHOD_NAMES: Choices = &[
    ("GET", "GET"),
    ("HEAD", "HEAD"),
    ("PUT", "PUT"),
    ("POST", "POST"),
    ("DELETE", "DELETE"),
];

fn finish(rule: &mut Value) -> Result<(), &'static str> {
    if at(rule, ORIGINS).is_null() || at(rule, METHODS).is_null() {
        return Err(text::cors::incomplete());
    }
    Ok(())
}

fn describe(rule: &Value) -> Sentence {
    let (origins, methods) = (texts(rule, ORIGINS), all_of(texts(rule, METHODS)));
    let sentence = if origins.iter().any(|origin| origin == "*") {
        text::cors::rule_for_all(methods)
    } else {
        text::cors::rule(all_of(origins), methods)
    };
    Sentence::new(sentence).named(at(rule, "/ID"))
}
