//! Default encryption of new objects.

use cairn_s3::operations::Operation;
use serde_json::{Value, json};

use super::{Section, Sentence};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::json::at;
use crate::settings::store::{Store, Stored, Subresource};
use crate::{documents, pointer, text};

documents! {
    struct Configuration { Rules: Vec<Rule> }
    struct Rule { ApplyServerSideEncryptionByDefault: ByDefault, BlockedEncryptionTypes: BlockedTypes }
    struct ByDefault { SSEAlgorithm: Option<String>, KMSMasterKeyID: Option<String> }
    struct BlockedTypes { EncryptionType: Vec<String> }
}

pub(super) const SECTION: Section = Section {
    name: "encryption",
    title: text::encryption::title(),
    about: text::encryption::about(),
    unset: text::encryption::unset(),
    store: Store::S3(Subresource {
        parameter: "encryption",
        root: Some("ServerSideEncryptionConfiguration"),
        option: "--server-side-encryption-configuration",
        get: Operation::GetBucketEncryption,
        put: Operation::PutBucketEncryption,
        delete: Some(Operation::DeleteBucketEncryption),
    }),
    rules: None,
    form: Form {
        finish,
        ..Form::new(FIELDS)
    },
    describe,
    warning,
};

const ALGORITHM: &str =
    pointer!(Configuration: Rules[0].ApplyServerSideEncryptionByDefault.SSEAlgorithm);
const KEY: &str =
    pointer!(Configuration: Rules[0].ApplyServerSideEncryptionByDefault.KMSMasterKeyID);
const BLOCKED: &str = pointer!(Configuration: Rules[0].BlockedEncryptionTypes.EncryptionType[0]);

#[rustfmt::skip]
const FIELDS: &[&[Field]] = &[
    &[Field::new(ALGORITHM, text::encryption::algorithm(), Input::OneOf(ALGORITHMS))],
    &[Field::new(KEY, text::encryption::key(), Input::Text).hint(text::encryption::key_hint())],
    &[Field::new(BLOCKED, text::encryption::customer_keys(), Input::Menu(CUSTOMER_KEYS))],
];

const ALGORITHMS: Choices = &[
    ("", text::encryption::as_cluster()),
    ("AES256", text::encryption::sse_s3()),
    ("aws:kms", text::encryption::sse_kms()),
];

const CUSTOMER_KEYS: Choices = &[
    ("", text::encryption::not_set()),
    ("NONE", text::encryption::allowed()),
    ("SSE-C", text::encryption::refused()),
];

fn finish(document: &mut Value) -> Result<(), &'static str> {
    if at(document, ALGORITHM) != "aws:kms" && !at(document, KEY).is_null() {
        return Err(text::encryption::needs_kms());
    }
    if at(document, pointer!(Configuration: Rules)) == &json!([{"BucketKeyEnabled": false}]) {
        *document = Value::Null;
    }
    Ok(())
}

fn describe(document: &Value) -> Sentence {
    let default = match (at(document, ALGORITHM).as_str(), at(document, KEY).as_str()) {
        (None, _) => text::encryption::unset().to_owned(),
        (Some("AES256"), _) => text::encryption::with_s3().to_owned(),
        (Some(_), None) => text::encryption::with_default_key().to_owned(),
        (Some(_), Some(key)) => text::encryption::with_key(key),
    };
    Sentence::new(if at(document, BLOCKED) == "SSE-C" {
        text::encryption::and_refused(default)
    } else {
        default
    })
}

fn warning(stored: &Stored, proposed: &Value) -> Option<&'static str> {
    let key = at(proposed, KEY);
    (!key.is_null() && key != at(&stored.document, KEY)).then_some(text::encryption::warning())
}
