//! The public access block.

use cairn_s3::operations::Operation;
use serde_json::Value;

use super::{Section, Sentence, all_of};
use crate::settings::form::{Field, Form, Input};
use crate::settings::json::at;
use crate::settings::store::{Store, Stored, Subresource};
use crate::{documents, pointer, text};

documents! {
    struct Block { BlockPublicPolicy: bool, RestrictPublicBuckets: bool, BlockPublicAcls: bool, IgnorePublicAcls: bool }
}

pub(crate) const SECTION: Section = Section {
    name: "public-access",
    title: text::public_access::title(),
    about: text::public_access::about(),
    unset: text::public_access::unset(),
    store: Store::S3(Subresource {
        parameter: "publicAccessBlock",
        root: Some("PublicAccessBlockConfiguration"),
        option: "--public-access-block-configuration",
        get: Operation::GetPublicAccessBlock,
        put: Operation::PutPublicAccessBlock,
        delete: Some(Operation::DeletePublicAccessBlock),
    }),
    rules: None,
    form: Form::new(FIELDS),
    describe,
    warning,
};

const NEW_POLICIES: &str = pointer!(Block: BlockPublicPolicy);
const POLICY: &str = pointer!(Block: RestrictPublicBuckets);
const NEW_ACLS: &str = pointer!(Block: BlockPublicAcls);
const ACLS: &str = pointer!(Block: IgnorePublicAcls);

#[rustfmt::skip]
const FIELDS: &[&[Field]] = &[
    &[Field::new(NEW_POLICIES, text::public_access::block_policies(), Input::Switch)],
    &[Field::new(POLICY, text::public_access::restrict(), Input::Switch).hint(text::public_access::restrict_hint())],
    &[Field::new(NEW_ACLS, text::public_access::block_acls(), Input::Switch)],
    &[Field::new(ACLS, text::public_access::ignore_acls(), Input::Switch)],
];

fn describe(document: &Value) -> Sentence {
    let effects = [
        (NEW_POLICIES, text::public_access::blocks_policies()),
        (POLICY, text::public_access::restricts()),
        (NEW_ACLS, text::public_access::blocks_acls()),
        (ACLS, text::public_access::ignores_acls()),
    ];
    let active = effects
        .iter()
        .filter(|(switch, _)| at(document, switch) == true);
    let active: Vec<_> = active.map(|(_, effect)| *effect).collect();
    match active.len() {
        0 => Sentence::new(text::public_access::unset()),
        count if count == effects.len() => {
            Sentence::new(text::public_access::never()).marked(text::public_access::blocked(), "ok")
        }
        _ => Sentence::new(text::public_access::partly(all_of(active))),
    }
}

fn warning(stored: &Stored, proposed: &Value) -> Option<&'static str> {
    let is_lifted = |switch| at(&stored.document, switch) == true && at(proposed, switch) != true;
    (is_lifted(POLICY) || is_lifted(ACLS)).then_some(text::public_access::warning())
}
