//! Lifecycle rules.

use cairn_s3::operations::Operation;
use cairn_types::storage_class::StorageClass;
use serde_json::{Value, json};

use super::tags::Tag;
use super::{RuleLists, Section, Sentence, all_of};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::json::{at, set, take};
use crate::settings::store::{Store, Stored, Subresource};
use crate::{Document, documents, format, pointer, text};

documents! {
    struct Configuration { Rules: Vec<Value> }
    struct Rule {
        ID: String, Status: String, Prefix: String, Filter: Filter,
        Transitions: Vec<Action>, Expiration: Action,
        NoncurrentVersionTransitions: Vec<Action>, NoncurrentVersionExpiration: Action,
        AbortIncompleteMultipartUpload: Action,
    }
    struct Filter { And: Conditions, Prefix: String }
    /// Conditions in a rule, in its `Filter`, or in the `And` of that.
    struct Conditions {
        Prefix: String, Tag: Vec<Tag>, Tags: Vec<Tag>,
        ObjectSizeGreaterThan: Option<u64>, ObjectSizeLessThan: Option<u64>,
    }
    /// Transition, expiration or abort. Each has only some of the members.
    struct Action {
        Days: Option<u64>, Date: Option<String>, NoncurrentDays: Option<u64>, NewerNoncurrentVersions: Option<u64>,
        DaysAfterInitiation: Option<u64>, StorageClass: String, ExpiredObjectDeleteMarker: bool,
    }
}

pub(super) const SECTION: Section = Section {
    name: "lifecycle",
    title: text::lifecycle::title(),
    about: text::lifecycle::about(),
    unset: text::lifecycle::unset(),
    store: Store::S3(Subresource {
        parameter: "lifecycle",
        root: Some("LifecycleConfiguration"),
        option: "--lifecycle-configuration",
        get: Operation::GetBucketLifecycleConfiguration,
        put: Operation::PutBucketLifecycleConfiguration,
        delete: Some(Operation::DeleteBucketLifecycle),
    }),
    rules: Some(RuleLists {
        lists: &[(pointer!(Configuration: Rules), "")],
        add: Some(text::lifecycle::add()),
    }),
    form: Form {
        rows: FIELDS,
        prepare,
        finish,
    },
    describe,
    warning,
};

const PREFIX: &str = pointer!(Rule: Prefix);
const FILTER: &str = pointer!(Rule: Filter);
const AND: &str = pointer!(Rule: Filter.And);
const OLD_DAYS: &str = pointer!(Rule: NoncurrentVersionExpiration.NoncurrentDays);
const OLD_KEPT: &str = pointer!(Rule: NoncurrentVersionExpiration.NewerNoncurrentVersions);
const UPLOAD_DAYS: &str = pointer!(Rule: AbortIncompleteMultipartUpload.DaysAfterInitiation);
const MOVE_CLASS: &str = pointer!(Rule: Transitions[0].StorageClass);

#[rustfmt::skip]
const FIELDS: &[&[Field]] = &[
    &[
        Field::new(pointer!(Rule: ID), text::settings::rule_name(), Input::Text),
        Field::new(pointer!(Rule: Status), text::lifecycle::status(), Input::Menu(STATES)),
    ],
    &[Field::new(PREFIX, text::settings::prefix(), Input::Prefix).hint(text::lifecycle::prefix_hint())],
    &[
        Field::new(pointer!(Rule: Expiration.Days), text::lifecycle::expire_days(), Input::Number),
        Field::new(UPLOAD_DAYS, text::lifecycle::upload_days(), Input::Number),
    ],
    &[
        Field::new(OLD_DAYS, text::lifecycle::old_days(), Input::Number),
        Field::new(OLD_KEPT, text::lifecycle::old_kept(), Input::Number),
    ],
    &[
        Field::new(pointer!(Rule: Transitions[0].Days), text::lifecycle::move_days(), Input::Number),
        Field::new(MOVE_CLASS, text::lifecycle::move_class(), Input::Menu(CLASSES)),
    ],
    &[Field::new(pointer!(Rule: Expiration.ExpiredObjectDeleteMarker), text::lifecycle::markers(), Input::Switch)],
];

const STATES: Choices = &[
    ("Enabled", text::settings::enabled()),
    ("Disabled", text::lifecycle::disabled()),
];

const CLASSES: Choices = &[
    ("", text::lifecycle::no_move()),
    class(StorageClass::StandardIa),
    class(StorageClass::IntelligentTiering),
    class(StorageClass::OnezoneIa),
    class(StorageClass::GlacierIr),
    class(StorageClass::Glacier),
    class(StorageClass::DeepArchive),
];

const fn class(class: StorageClass) -> (&'static str, &'static str) {
    (class.name(), class.name())
}

/// Returns the JSON pointer of the prefix, which is beside the other conditions of a rule.
fn place_of_prefix(rule: &Value) -> &'static str {
    match (rule.pointer(FILTER), rule.pointer(AND)) {
        (_, Some(_)) => pointer!(Rule: Filter.And.Prefix),
        (Some(_), None) => pointer!(Rule: Filter.Prefix),
        (None, None) => PREFIX,
    }
}

fn prepare(rule: &mut Value) {
    if rule.is_null() {
        set(rule, pointer!(Rule: Status), "Enabled".into());
        set(rule, FILTER, json!({}));
    }
    if let Some(prefix) = take(rule, place_of_prefix(rule)) {
        set(rule, PREFIX, prefix);
    }
}

fn finish(rule: &mut Value) -> Result<(), &'static str> {
    if !Rule::read(rule).Transitions.is_empty() && at(rule, MOVE_CLASS).is_null() {
        return Err(text::lifecycle::needs_class());
    }
    let Some(prefix) = take(rule, PREFIX) else {
        return Ok(());
    };
    // Several conditions must be inside `And`.
    if rule.pointer(AND).is_none()
        && let Some(mut filter) = take(rule, FILTER)
    {
        if let Some(tag) = take(&mut filter, pointer!(Conditions: Tag)) {
            set(&mut filter, pointer!(Conditions: Tags[0]), tag);
        }
        set(rule, if filter == json!({}) { FILTER } else { AND }, filter);
    }
    set(rule, place_of_prefix(rule), prefix);
    Ok(())
}

fn describe(document: &Value) -> Sentence {
    let rule = Rule::read(document);
    let mut actions = Vec::new();
    for (transitions, expiration, subject) in [
        (
            &rule.Transitions,
            &rule.Expiration,
            text::lifecycle::current(),
        ),
        (
            &rule.NoncurrentVersionTransitions,
            &rule.NoncurrentVersionExpiration,
            text::lifecycle::old(),
        ),
    ] {
        for transition in transitions {
            let time = time_of(transition).unwrap_or_else(|| text::lifecycle::after(0_u64));
            actions.push(text::lifecycle::moves(
                subject,
                &transition.StorageClass,
                time,
            ));
        }
        actions.extend(time_of(expiration).map(|time| text::lifecycle::deletes(subject, time)));
    }
    if rule.Expiration.ExpiredObjectDeleteMarker {
        actions.push(text::lifecycle::removes_markers().to_owned());
    }
    let days = rule.AbortIncompleteMultipartUpload.DaysAfterInitiation;
    actions.extend(days.map(|days| text::lifecycle::aborts(text::lifecycle::after(days))));
    let words = text::lifecycle::rule(scope_of(document), all_of(actions));
    let name = Some(rule.ID).filter(|id| !is_generated(id));
    let sentence = Sentence::new(words).named(name.unwrap_or_default());
    if rule.Status == "Disabled" {
        sentence.marked(text::lifecycle::disabled(), "")
    } else {
        sentence
    }
}

/// Whether an id has the form of those that the gateway gives to rules without a name.
fn is_generated(id: &str) -> bool {
    id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn scope_of(rule: &Value) -> String {
    let mut phrases = Vec::new();
    // The dialect `ceph` accepts conditions both beside and inside `And`.
    for conditions in [rule, at(rule, FILTER), at(rule, AND)].map(Conditions::read) {
        if !conditions.Prefix.is_empty() {
            phrases.push(text::settings::under(conditions.Prefix));
        }
        for tag in conditions.Tag.into_iter().chain(conditions.Tags) {
            phrases.push(text::lifecycle::tagged(tag.Key, tag.Value));
        }
        let lower = conditions.ObjectSizeGreaterThan.map(format::size);
        let upper = conditions.ObjectSizeLessThan.map(format::size);
        phrases.extend(lower.map(text::lifecycle::larger));
        phrases.extend(upper.map(text::lifecycle::smaller));
    }
    super::objects_with(phrases)
}

fn time_of(action: &Action) -> Option<String> {
    let days = action.Days.or(action.NoncurrentDays);
    let date = action.Date.as_ref().and_then(|date| date.split('T').next());
    let time = days
        .map(text::lifecycle::after)
        .or(date.map(text::lifecycle::from_date))?;
    Some(match action.NewerNoncurrentVersions {
        Some(kept) => text::lifecycle::except_newest(time, kept),
        None => time,
    })
}

fn warning(stored: &Stored, proposed: &Value) -> Option<&'static str> {
    let deletes = |rule: Rule| {
        let expirations = [rule.Expiration, rule.NoncurrentVersionExpiration];
        rule.Status != "Disabled" && expirations.iter().any(|action| time_of(action).is_some())
    };
    let known = Configuration::read(&stored.document).Rules;
    let mut rules = Configuration::read(proposed).Rules.into_iter();
    rules
        .any(|rule| !known.contains(&rule) && deletes(Rule::read(&rule)))
        .then_some(text::lifecycle::warning())
}
