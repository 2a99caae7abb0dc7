//! Lifecycle rules.

use cairn_s3::operations::Operation;
use cairn_types::storage_class::StorageClass;
use serde_json::{Value, json};

use super::{RuleLists, Section, Sentence, all_of};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::json::{at, elements, plain, set, take};
use crate::settings::store::{Store, Stored, Subresource};
use crate::{format, text};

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
        lists: &[("/Rules", "")],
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

const OLD_DAYS: &str = "/NoncurrentVersionExpiration/NoncurrentDays";
const OLD_KEPT: &str = "/NoncurrentVersionExpiration/NewerNoncurrentVersions";
const UPLOAD_DAYS: &str = "/AbortIncompleteMultipartUpload/DaysAfterInitiation";
const MARKERS: &str = "/Expiration/ExpiredObjectDeleteMarker";
const MOVE_CLASS: &str = "/Transitions/0/StorageClass";

const FIELDS: &[&[Field]] = &[
    &[
        Field::new("/ID", text::settings::rule_name(), Input::Text),
        Field::new("/Status", text::lifecycle::status(), Input::Menu(STATES)),
    ],
    &[Field::new("/Prefix", text::settings::prefix(), Input::Text)
        .hint(text::lifecycle::prefix_hint())],
    &[
        Field::new(
            "/Expiration/Days",
            text::lifecycle::expire_days(),
            Input::Number,
        ),
        Field::new(UPLOAD_DAYS, text::lifecycle::upload_days(), Input::Number),
    ],
    &[
        Field::new(OLD_DAYS, text::lifecycle::old_days(), Input::Number),
        Field::new(OLD_KEPT, text::lifecycle::old_kept(), Input::Number),
    ],
    &[
        Field::new(
            "/Transitions/0/Days",
            text::lifecycle::move_days(),
            Input::Number,
        ),
        Field::new(
            MOVE_CLASS,
            text::lifecycle::move_class(),
            Input::Menu(CLASSES),
        ),
    ],
    &[Field::new(
        MARKERS,
        text::lifecycle::markers(),
        Input::Switch,
    )],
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

/// Returns the JSON pointer of the object that holds the conditions of a rule.
fn conditions_of(rule: &Value) -> &'static str {
    let found = ["/Filter/And", "/Filter"]
        .into_iter()
        .find(|place| rule.pointer(place).is_some());
    found.unwrap_or_default()
}

fn prepare(rule: &mut Value) {
    if rule.is_null() {
        *rule = json!({"Status": "Enabled", "Filter": {}});
    }
    if let Some(prefix) = take(rule, conditions_of(rule), "Prefix") {
        set(rule, "/Prefix", prefix);
    }
}

fn finish(rule: &mut Value) -> Result<(), &'static str> {
    if rule.get("Transitions").is_some() && at(rule, MOVE_CLASS).is_null() {
        return Err(text::lifecycle::needs_class());
    }
    let Some(prefix) = take(rule, "", "Prefix") else {
        return Ok(());
    };
    // Several conditions must be inside `And`.
    let mut filter = at(rule, "/Filter").clone();
    if conditions_of(rule) == "/Filter" && filter != json!({}) {
        if let Some(tag) = take(&mut filter, "", "Tag") {
            set(&mut filter, "/Tags/0", tag);
        }
        set(rule, "/Filter", json!({"And": filter}));
    }
    set(rule, &format!("{}/Prefix", conditions_of(rule)), prefix);
    Ok(())
}

fn describe(rule: &Value) -> Sentence {
    let mut actions = Vec::new();
    for (transitions, expiration, subject) in [
        ("/Transitions", "/Expiration", text::lifecycle::current()),
        (
            "/NoncurrentVersionTransitions",
            "/NoncurrentVersionExpiration",
            text::lifecycle::old(),
        ),
    ] {
        for transition in elements(at(rule, transitions)) {
            let time = time_of(transition).unwrap_or_else(|| text::lifecycle::after(0_u64));
            actions.push(text::lifecycle::moves(
                subject,
                plain(at(transition, "/StorageClass")),
                time,
            ));
        }
        actions.extend(
            time_of(at(rule, expiration)).map(|time| text::lifecycle::deletes(subject, time)),
        );
    }
    if at(rule, MARKERS) == true {
        actions.push(text::lifecycle::removes_markers().to_owned());
    }
    let upload_time = at(rule, UPLOAD_DAYS).as_u64().map(text::lifecycle::after);
    actions.extend(upload_time.map(text::lifecycle::aborts));
    let sentence = Sentence::new(text::lifecycle::rule(scope_of(rule), all_of(actions)))
        .named(at(rule, "/ID"));
    if is_enabled(rule) {
        sentence
    } else {
        sentence.marked(text::lifecycle::disabled(), "")
    }
}

fn scope_of(rule: &Value) -> String {
    let mut phrases = Vec::new();
    // The dialect `ceph` accepts conditions both beside and inside `And`.
    for conditions in [rule, at(rule, "/Filter"), at(rule, "/Filter/And")] {
        let part = |pointer| at(conditions, pointer);
        let size = |pointer| part(pointer).as_u64().map(format::size);
        let prefix = part("/Prefix").as_str().filter(|prefix| !prefix.is_empty());
        phrases.extend(prefix.map(text::settings::under));
        for tag in elements(part("/Tag")).iter().chain(elements(part("/Tags"))) {
            phrases.push(text::lifecycle::tagged(
                plain(at(tag, "/Key")),
                plain(at(tag, "/Value")),
            ));
        }
        phrases.extend(size("/ObjectSizeGreaterThan").map(text::lifecycle::larger));
        phrases.extend(size("/ObjectSizeLessThan").map(text::lifecycle::smaller));
    }
    super::objects_with(phrases)
}

fn time_of(action: &Value) -> Option<String> {
    let days = at(action, "/Days")
        .as_u64()
        .or(at(action, "/NoncurrentDays").as_u64());
    let date = at(action, "/Date")
        .as_str()
        .and_then(|date| date.split('T').next());
    let time = days
        .map(text::lifecycle::after)
        .or(date.map(text::lifecycle::from_date))?;
    Some(match at(action, "/NewerNoncurrentVersions").as_u64() {
        Some(kept) => text::lifecycle::except_newest(time, kept),
        None => time,
    })
}

fn is_enabled(rule: &Value) -> bool {
    at(rule, "/Status") != "Disabled"
}

fn warning(stored: &Stored, proposed: &Value) -> Option<&'static str> {
    let known = elements(at(&stored.document, "/Rules"));
    let deletes = |rule| {
        ["/Expiration/Days", "/Expiration/Date", OLD_DAYS]
            .iter()
            .any(|time| !at(rule, time).is_null())
    };
    let mut rules = elements(at(proposed, "/Rules")).iter();
    rules
        .any(|rule| is_enabled(rule) && deletes(rule) && !known.contains(rule))
        .then_some(text::lifecycle::warning())
}
