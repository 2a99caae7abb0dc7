//! Rules for requests from web pages of other origins.

use cairn_s3::operations::Operation;
use serde_json::Value;

use super::{RuleLists, Section, Sentence, all_of};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::store::{Store, Subresource};
use crate::{Document, documents, pointer, text};

documents! {
    struct Configuration { CORSRules: Vec<Rule> }
    struct Rule {
        ID: String, AllowedOrigins: Vec<String>, AllowedMethods: Vec<String>,
        AllowedHeaders: Vec<String>, ExposeHeaders: Vec<String>, MaxAgeSeconds: Option<u64>,
    }
}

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
        lists: &[(pointer!(Configuration: CORSRules), "")],
        add: Some(text::cors::add()),
    }),
    form: Form {
        finish,
        ..Form::new(FIELDS)
    },
    describe,
    warning: |_, _| None,
};

const ORIGINS: &str = pointer!(Rule: AllowedOrigins);
const METHODS: &str = pointer!(Rule: AllowedMethods);

#[rustfmt::skip]
const FIELDS: &[&[Field]] = &[
    &[Field::new(ORIGINS, text::cors::origins(), Input::Lines).hint(text::cors::origins_hint())],
    &[Field::new(METHODS, text::cors::methods(), Input::AnyOf(METHOD_NAMES))],
    &[
        Field::new(pointer!(Rule: AllowedHeaders), text::cors::allowed(), Input::Lines)
            .hint(text::cors::allowed_hint()),
        Field::new(pointer!(Rule: ExposeHeaders), text::cors::exposed(), Input::Lines).hint(text::cors::exposed_hint()),
    ],
    &[
        Field::new(pointer!(Rule: ID), text::settings::rule_name(), Input::Text),
        Field::new(pointer!(Rule: MaxAgeSeconds), text::cors::max_age(), Input::Number),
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
    let rule = Rule::read(rule);
    if rule.AllowedOrigins.is_empty() || rule.AllowedMethods.is_empty() {
        return Err(text::cors::incomplete());
    }
    Ok(())
}

fn describe(rule: &Value) -> Sentence {
    let rule = Rule::read(rule);
    let origins = rule.AllowedOrigins;
    let methods = all_of(rule.AllowedMethods);
    let sentence = if origins.iter().any(|origin| origin == "*") {
        text::cors::rule_for_all(methods)
    } else {
        text::cors::rule(all_of(origins), methods)
    };
    Sentence::new(sentence).named(rule.ID)
}
