//! Event notifications.

use cairn_admin::events::{TARGETS_PATH, Target};
use cairn_policy::Resource;
use cairn_s3::operations::Operation;
use serde_json::{Value, json};

use super::{RuleLists, Section, Sentence, all_of};
use crate::settings::form::{Choices, Field, Form, Input};
use crate::settings::json::{at, elements, plain, set, take, texts};
use crate::settings::store::{Store, Subresource};
use crate::{Context, text};

pub(super) const SECTION: Section = Section {
    name: "events",
    title: text::events::title(),
    about: text::events::about(),
    unset: text::events::unset(),
    store: Store::S3(Subresource {
        parameter: "notification",
        root: Some("NotificationConfiguration"),
        option: "--notification-configuration",
        get: Operation::GetBucketNotificationConfiguration,
        put: Operation::PutBucketNotificationConfiguration,
        delete: None,
    }),
    rules: Some(RuleLists {
        lists: LISTS,
        add: Some(text::events::add()),
    }),
    form: Form {
        rows: FIELDS,
        prepare,
        finish,
    },
    describe,
    warning: |_, _| None,
};

const LISTS: &[(&str, &str)] = &[
    ("/QueueConfigurations", "/QueueArn"),
    ("/TopicConfigurations", "/TopicArn"),
    ("/LambdaFunctionConfigurations", "/LambdaFunctionArn"),
];

const FILTERS: &str = "/Filter/Key/FilterRules";

const FIELDS: &[&[Field]] = &[
    &[Field::new("/Id", text::settings::rule_name(), Input::Text)],
    &[
        Field::new("/receiver", text::events::receiver(), Input::Receiver)
            .hint(text::events::receiver_hint()),
    ],
    &[Field::new(
        "/Events",
        text::events::title(),
        Input::AnyOf(EVENTS),
    )],
    &[
        Field::new("/prefix", text::settings::prefix(), Input::Text),
        Field::new("/suffix", text::events::suffix(), Input::Text),
    ],
];

const EVENTS: Choices = &[
    ("s3:ObjectCreated:*", text::events::created()),
    ("s3:ObjectRemoved:*", text::events::removed()),
    ("s3:ObjectTagging:*", text::events::tagged()),
    ("s3:LifecycleExpiration:*", text::events::expired()),
    ("s3:LifecycleTransition", text::events::moved()),
    ("s3:ObjectRestore:*", text::events::restored()),
];

/// Returns the ARNs of the targets and topics that the person may list. They are only suggestions, so a failed
/// listing counts as empty.
pub(in crate::settings) async fn receivers(context: &Context) -> Vec<String> {
    let mut arns = Vec::new();
    if context.is_operator()
        && let Ok(targets) = context.admin_get::<Vec<Target>>(TARGETS_PATH).await
    {
        arns.extend(targets.into_iter().map(|target| target.arn));
    }
    if context.may("sns:ListTopics", Resource::Arn("*")).await
        && let Ok(topics) = context.sns("ListTopics", &[]).await
    {
        arns.extend(
            topics
                .all("Topics/member")
                .map(|topic| topic.text_of("TopicArn").to_owned()),
        );
    }
    arns
}

fn prepare(rule: &mut Value) {
    let original = rule.clone();
    if let Some(arn) = LISTS.iter().find_map(|(_, place)| original.pointer(place)) {
        set(rule, "/receiver", arn.clone());
    }
    take(rule, "", "Filter");
    for filter in elements(at(&original, FILTERS)) {
        let name = plain(at(filter, "/Name")).trim().to_lowercase();
        set(rule, &format!("/{name}"), at(filter, "/Value").clone());
    }
}

fn finish(rule: &mut Value) -> Result<(), &'static str> {
    let arn = take(rule, "", "receiver").filter(|_| rule.get("Events").is_some());
    let arn = plain(&arn.ok_or(text::events::incomplete())?);
    let mut filters = Vec::new();
    for (name, name_of_aws) in [("prefix", "Prefix"), ("suffix", "Suffix")] {
        // The gateway returns these spellings, so the difference has only real changes.
        let spelling = if arn.starts_with("arn:aws") {
            name_of_aws
        } else {
            name
        };
        filters.extend(take(rule, "", name).map(|value| json!({"Name": spelling, "Value": value})));
    }
    if !filters.is_empty() {
        set(rule, FILTERS, filters.into());
    }
    if LISTS.iter().all(|(_, place)| *at(rule, place) != arn) {
        for (_, place) in LISTS {
            take(rule, "", place.trim_start_matches('/'));
        }
        let place = match arn.split(':').nth(2) {
            Some("sns") => "/TopicArn",
            Some("lambda") => "/LambdaFunctionArn",
            _ => "/QueueArn",
        };
        set(rule, place, arn.into());
    }
    Ok(())
}

fn describe(rule: &Value) -> Sentence {
    let mut rule = rule.clone();
    prepare(&mut rule);
    let part = |pointer| at(&rule, pointer).as_str().filter(|part| !part.is_empty());
    let conditions = [
        part("/prefix").map(text::settings::under),
        part("/suffix").map(text::events::ending),
    ];
    let objects = super::objects_with(conditions.into_iter().flatten().collect());
    let events = texts(&rule, "/Events").into_iter().map(|event| {
        let usual = EVENTS.iter().find(|(name, _)| *name == event);
        usual.map_or(event, |(_, label)| label.to_lowercase())
    });
    Sentence::new(text::events::rule(
        objects,
        all_of(events),
        plain(at(&rule, "/receiver")),
    ))
    .named(at(&rule, "/Id"))
}
